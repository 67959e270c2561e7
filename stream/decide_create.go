package stream

import "cmp"

// forkCopyBytesMax is the number of bytes that the rules copy from the source of a fork. A change of
// this value requires a new feature level.
const forkCopyBytesMax = 4 << 10

// create implements §5.1 and, for forks, §4.2.
func (d *decision) create(c Create) (Outcome, *Rejection) {
	if rej := d.checkBlocks(c.Name); rej != nil {
		return Outcome{}, rej
	}
	d.retireIfErased(c.Name)
	if s := d.unexpired(c.Name); s != nil {
		return d.recreate(c, s)
	}
	if rej := c.If.checkState(nil); rej != nil {
		return Outcome{}, rej
	}
	s := State{
		Incarnation: d.view.LastAllocated() + 1,
		ContentType: c.ContentType,
		Policy:      c.Policy,
		CreatedAt:   d.now,
		Closed:      c.Closed,
		Labels:      Labels("").With(c.Labels),
	}
	var partial StoredAppend
	if c.Fork != nil {
		var rej *Rejection
		if partial, rej = d.fork(c, &s); rej != nil {
			return Outcome{}, rej
		}
	}
	if s.ContentType == "" {
		s.ContentType = DefaultContentType
	}
	if rej := c.enableCompaction(&s); rej != nil {
		return Outcome{}, rej
	}
	c.applyDefaults(&s, d.now)
	lease, rej := requestedLease(&s, c.Lease)
	if rej != nil {
		return Outcome{}, rej
	}
	if s.Closed {
		s.CloseReason = d.recordedReason(c.CloseReason)
	} else {
		s.Lease = lease
	}
	body, rej := c.firstAppend(&s, d.view.FeatureLevel())
	if rej != nil {
		return Outcome{}, rej
	}
	d.startNumbers(&s)
	if rej := s.setCheckpoint(c.Checkpoint, s.End+partial.Len(), body); rej != nil {
		return Outcome{}, rej
	}
	if s.End+partial.Len()+body.Len() > offsetMax {
		return Outcome{}, &Rejection{Code: StreamTooLong}
	}
	if rej := d.checkNewStream(c.Name, &s, partial.Len()+body.Len()); rej != nil {
		return Outcome{}, rej
	}
	// All checks have passed. The source is changed only now, so that a rejected fork leaves no
	// reference.
	if s.Origin != nil {
		source := *d.stream(s.Origin.Source)
		d.addFork(&source, &s)
		if s.HasCopy() {
			d.change.Copies = append(d.change.Copies, CopyChange{Copy: s.Copy(c.Name, &source)})
		}
		d.put(s.Origin.Source, source)
	}
	d.change.Allocated = s.Incarnation
	if partial.Len() > 0 {
		d.write(&s, partial)
	}
	if !body.Empty() {
		d.write(&s, StoredAppend{Data: body.Data, Messages: body.Messages, At: d.now, Packed: body.Packed})
	}
	s.renewDeadline(d.now)
	d.put(c.Name, s)
	return d.createOutcome(&s, true), nil
}

// firstAppend returns the checked body for the new stream s.
func (c *Create) firstAppend(s *State, level byte) (Payload, *Rejection) {
	body := c.Body
	mustFrame := body.Raw && s.ContentType.JSON()
	if mustFrame || s.IsCompacted() { // Only these rules read the messages.
		body = body.unpacked()
	}
	if mustFrame {
		var err error
		if body, err = frameAt(level, s.ContentType, body.Data); err != nil {
			return body, err.(*Rejection)
		}
	}
	return body, s.checkMessages(body)
}

// enableCompaction applies Stream-Compact to the new stream s.
func (c *Create) enableCompaction(s *State) *Rejection {
	switch {
	case !c.Compact:
		return nil
	case c.Fork != nil:
		return malformed("Stream-Compact", "is not possible for a fork", "omit it, or copy the rows to a new stream")
	case !s.ContentType.JSON():
		return malformed("Stream-Compact", "needs a JSON stream", "send Content-Type: application/json")
	case !c.Retention.IsNone():
		return malformed("Stream-Compact", "keeps all current rows", "omit Stream-Retention-Bytes and Stream-Retention-Age")
	}
	s.Compaction = &Compaction{Owner: s.Incarnation, Enabled: true}
	return nil
}

func (d *decision) createOutcome(s *State, isNew bool) Outcome {
	out := Outcome{Next: s.Tail(), NextIndex: s.NextIndex, Closed: s.Closed, Created: isNew, ContentType: s.ContentType}
	if d.view.FeatureLevel() >= PreconditionsFeatureLevel {
		out.Incarnation = s.Incarnation
	}
	if d.view.FeatureLevel() >= AliasPreconditionFeatureLevel {
		out.Incarnation = max(s.Incarnation, out.Next.Incarnation) // Info.NewestIncarnation
	}
	return out
}

// recreate handles the creation of a stream that exists. It succeeds if the configuration is the
// same (§5.1).
func (d *decision) recreate(c Create, s *State) (Outcome, *Rejection) {
	if s.SoftDeleted {
		return Outcome{}, cmp.Or(c.If.checkState(nil), &Rejection{Code: PathSoftDeleted})
	}
	if rej := d.checkPrecondition(c.If, s); rej != nil {
		return Outcome{}, rej
	}
	difference := c.mismatch(s)
	if difference == "" && s.Origin != nil && s.Origin.SourceName(d.stream).IsRetired() {
		difference = "source (an erased stream with the name in Stream-Forked-From)"
	}
	if difference != "" {
		return Outcome{}, &Rejection{Code: ConfigMismatch,
			Detail: "a stream exists at this path with a different " + difference +
				"; send the same configuration, which HEAD returns, or use another path"}
	}
	d.renewTTL(c.Name, s)
	return d.createOutcome(s, false), nil
}

// mismatch returns the name of the first part of the configuration that differs, or "". Each value of
// the policy can be the one that the first request has sent, or the current one.
func (c *Create) mismatch(s *State) string {
	inherits := c.Fork != nil && s.Origin != nil
	want := c.ContentType
	if want == "" && inherits {
		want = s.ContentType
	}
	if want == "" {
		want = DefaultContentType
	}
	first := s.requested()
	sameLifetime := c.Lifetime.Equal(s.Lifetime) || c.Lifetime.Equal(first.Lifetime) ||
		inherits && c.Lifetime.IsNone() && s.Origin.InheritsLifetime
	switch {
	case !want.SameMediaType(s.ContentType):
		return "content type"
	case !sameLifetime:
		return "lifetime (Stream-TTL or Stream-Expires-At)"
	case c.TTLAfterClose != s.TTLAfterClose && c.TTLAfterClose != first.TTLAfterClose:
		return "lifetime (Stream-TTL-After-Close)"
	case c.Retention != s.Retention && c.Retention != first.Retention:
		return "retention (Stream-Retention-Bytes or Stream-Retention-Age)"
	case c.Compact != s.IsCompacted():
		return "compaction (Stream-Compact)"
	case c.Closed != s.Closed:
		return "closed status (Stream-Closed)"
	case (c.Fork == nil) != (s.Origin == nil):
		return "origin (Stream-Forked-From)"
	case c.Fork == nil:
		return ""
	}
	return c.Fork.mismatch(s.Origin)
}

// mismatch compares the request for a fork with the request that created it. A request without an
// offset matches any fork point. The sub-offset is compared as it was sent.
func (f *Fork) mismatch(o *Origin) string {
	start := f.Offset != nil && f.Offset.IsZero() && o.Offset.Pos == 0
	switch {
	case f.Source != o.Source:
		return "source (Stream-Forked-From)"
	case f.Offset != nil && *f.Offset != o.Offset && !start:
		return "fork point (Stream-Fork-Offset)"
	case f.SubOffset != o.SubOffset:
		return "fork point (Stream-Fork-Sub-Offset)"
	}
	return ""
}

// fork sets the fields of s that a fork inherits from its source. If the fork point is inside an
// append, it returns the part of this append that belongs to the fork.
func (d *decision) fork(c Create, s *State) (partial StoredAppend, rej *Rejection) {
	source := d.unexpired(c.Fork.Source)
	switch {
	case source == nil:
		return partial, &Rejection{Code: ForkSourceNotFound}
	case source.SoftDeleted:
		return partial, &Rejection{Code: ForkSourceDeleted}
	case c.ContentType != "" && !c.ContentType.SameMediaType(source.ContentType):
		return partial, &Rejection{Code: ForkTypeMismatch}
	}
	pos, rej := d.forkPoint(c.Fork, source)
	if rej != nil {
		return partial, rej
	}
	if partial, rej = d.partialAppend(c.Fork, source, pos); rej != nil {
		return partial, rej
	}
	if c.ContentType == "" {
		s.ContentType = source.ContentType
	}
	inherits := c.Lifetime.IsNone() && !source.LifetimeFromRule // A rule applies only to its pattern.
	inherited := source.policyForForks(d.now)
	s.Origin = &Origin{
		Source:            c.Fork.Source,
		SourceIncarnation: source.Incarnation,
		Offset:            source.OffsetAt(pos),
		SubOffset:         c.Fork.SubOffset,
		InheritsLifetime:  inherits && !inherited.Lifetime.IsNone(),
	}
	if inherits { // §4.2, table of lifetimes
		s.Lifetime, s.TTLAfterClose = inherited.Lifetime, cmp.Or(c.TTLAfterClose, inherited.TTLAfterClose)
	}
	if !s.Retention.IsNone() && pos > source.Earliest {
		s.TrimAt = max(d.now, 1) // inherited data can exceed the retention of the fork
	}
	s.OwnStart, s.End, s.Earliest, s.Inherited = pos, pos, source.Earliest, source.inheritedBy(pos)
	s.Compaction, s.Aliases = source.Compaction.inherited(), source.Aliases.upTo(pos)
	s.Checkpoints = source.Checkpoints.before(pos + partial.Len())
	if d.isBounded() {
		s.Origin.EmptySources = source.depth() + 1 - uint64(len(s.Inherited))
		*s = *s.SkipErased(d.view.ErasedTo) // A replica that reads the state from its database does the same.
	}
	if s.depth() > ForkSourcesMax && d.view.FeatureLevel() != ConvertedFeatureLevel {
		return partial, &Rejection{Code: ForkTooDeep}
	}
	return partial, nil
}

// forkPoint returns the position of the fork point, without the sub-offset.
func (d *decision) forkPoint(f *Fork, source *State) (uint64, *Rejection) {
	if f.Offset == nil {
		return source.End, nil
	}
	pos, at := source.Locate(*f.Offset)
	switch at {
	case BeyondTail, NewerIncarnation:
		return 0, &Rejection{Code: ForkOffsetBeyondTail}
	case OlderIncarnation, NeverReturned:
		return 0, &Rejection{Code: InvalidOffset, Detail: "Stream-Fork-Offset is not an offset of the source"}
	}
	if rej := source.CheckRetained(pos); rej != nil {
		return 0, rej
	}
	if pos != source.Earliest && !d.view.IsAppendEnd(source.StoredOffsetAt(pos).Incarnation, pos) {
		return 0, &Rejection{Code: InvalidOffset,
			Detail: "the source did not return the offset in Stream-Fork-Offset"}
	}
	return pos, nil
}

// partialAppend returns the first messages (JSON) or bytes (other content types) of the append that
// follows pos. f.SubOffset is their number. The command must carry them if they are archived or
// exceed forkCopyBytesMax, so that a small command does not store a large append.
func (d *decision) partialAppend(f *Fork, source *State, pos uint64) (StoredAppend, *Rejection) {
	if f.SubOffset == 0 {
		return StoredAppend{}, nil
	}
	incarnation, _ := source.IncarnationAt(pos)
	n, ok := d.view.PrefixBytes(incarnation, pos, f.SubOffset)
	if !ok || pos == source.End {
		return StoredAppend{}, &Rejection{Code: InvalidSubOffset}
	}
	at := Offset{Incarnation: incarnation, Pos: pos}
	mustCarry := d.isBounded() && n > forkCopyBytesMax || d.view.IsArchived(incarnation, pos)
	if mustCarry && (f.Loaded == nil || f.Loaded.At != at || unpackedLen(f.Loaded.Data, f.Loaded.Packed) != n) {
		return StoredAppend{}, &Rejection{Code: NeedsBytes, Next: at, Expected: n}
	}
	a := d.view.Prefix(incarnation, pos, f.SubOffset)
	if a.At = d.now; mustCarry {
		a.Data, a.Packed = f.Loaded.Data, f.Loaded.Packed
	}
	return a, nil
}
