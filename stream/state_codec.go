package stream

import "encoding/binary"

// stateVersion is the first byte of an encoded State.
const stateVersion = 1

const (
	stateClosed = 1 << iota
	stateClosedBy
	stateOrigin
	stateInheritsLifetime
	stateDeleted
	stateRetention  // the state has fields of retention
	stateLease      // the stream has or had a writer lease
	stateCompaction // the last free flag; further fields need a tag
)

// Optional fields follow all others, in the order of their tags. Each begins with its tag.
const (
	tagAliases     = 1
	tagWrittenAt   = 2
	tagHeldUntil   = 18
	tagLabels      = 19 // also in commands
	tagCloseReason = 20 // also in commands
)

// AppendState appends the encoding of s to b.
func AppendState(b []byte, s *State) []byte {
	b = append(b, stateVersion, s.flags())
	b = binary.AppendUvarint(b, s.Incarnation)
	b = appendBytes(b, s.ContentType)
	b = appendLifetime(b, s.Lifetime)
	b = binary.AppendVarint(b, int64(s.CreatedAt))
	b = binary.AppendVarint(b, int64(s.Deadline))
	b = binary.AppendVarint(b, int64(s.IndexedDeadline))
	b = binary.AppendUvarint(b, s.OwnStart)
	b = binary.AppendUvarint(b, s.End)
	b = appendBytes(b, s.Seq)
	b = binary.AppendUvarint(b, s.ForkCount)
	if p := s.ClosedBy; p != nil {
		b = appendBytes(b, p.ID)
		b = binary.AppendUvarint(b, p.Epoch)
		b = binary.AppendUvarint(b, p.Seq)
	}
	b = appendSpans(b, s.Inherited)
	if o := s.Origin; o != nil {
		b = appendBytes(b, o.Source)
		b = binary.AppendUvarint(b, o.SourceIncarnation)
		b = appendOffset(b, o.Offset)
		b = binary.AppendUvarint(b, o.SubOffset)
	}
	if s.hasRetentionFields() {
		b = appendRetention(b, s.Retention)
		b = appendNumbers(b, s.Earliest, s.FreedTo, s.RetainedForForks.From, s.RetainedForForks.To)
		b = binary.AppendVarint(b, int64(s.TrimAt))
	}
	if s.Lease != (Lease{}) {
		b = binary.AppendUvarint(b, s.Lease.Seconds)
		b = appendBytes(b, s.Lease.Will)
		b = binary.AppendUvarint(b, s.Lease.Number)
	}
	if s.Compaction != nil {
		b = appendCompaction(b, s.Compaction)
	}
	if len(s.Aliases) > 0 {
		b = appendSpans(append(b, tagAliases), s.Aliases)
	}
	if s.WrittenAt != 0 {
		b = binary.AppendVarint(append(b, tagWrittenAt), int64(s.WrittenAt))
	}
	b = appendForkFields(b, s)
	b = appendPositionFields(b, s)
	b = appendPolicyFields(b, s)
	if s.HeldUntil != 0 {
		b = binary.AppendVarint(append(b, tagHeldUntil), int64(s.HeldUntil))
	}
	return appendIDTables(appendCloseReason(appendLabels(b, s.Labels), s.CloseReason), s.IDs)
}

// hasRetentionFields reports whether a field that belongs to retention or trimming is set.
func (s *State) hasRetentionFields() bool {
	return !s.Retention.IsNone() || s.Earliest|s.FreedTo|s.RetainedForForks.To != 0 || s.TrimAt != 0
}

func (s *State) flags() (f byte) {
	if s.Closed {
		f |= stateClosed
	}
	if s.ClosedBy != nil {
		f |= stateClosedBy
	}
	if s.Origin != nil {
		f |= stateOrigin
		if s.Origin.InheritsLifetime {
			f |= stateInheritsLifetime
		}
	}
	if s.SoftDeleted {
		f |= stateDeleted
	}
	if s.hasRetentionFields() {
		f |= stateRetention
	}
	if s.Lease != (Lease{}) {
		f |= stateLease
	}
	if s.Compaction != nil {
		f |= stateCompaction
	}
	return f
}

// DecodeState decodes a State. It does not refer to the memory of b.
func DecodeState(b []byte) (State, error) {
	d := decoder{b: b}
	if v := d.byte(); v != stateVersion {
		return State{}, unknownVersion("the state of a stream", v, stateVersion)
	}
	flags := d.byte()
	s := State{
		Incarnation:     d.uvarint(),
		ContentType:     d.contentType(),
		Policy:          Policy{Lifetime: d.lifetime()},
		CreatedAt:       Time(d.varint()),
		Deadline:        Time(d.varint()),
		IndexedDeadline: Time(d.varint()),
		OwnStart:        d.uvarint(),
		End:             d.uvarint(),
		Seq:             d.string(),
		ForkCount:       d.uvarint(),
		Closed:          flags&stateClosed != 0,
		SoftDeleted:     flags&stateDeleted != 0,
	}
	if flags&stateClosedBy != 0 {
		s.ClosedBy = &Producer{ID: d.string(), Epoch: d.uvarint(), Seq: d.uvarint()}
	}
	s.Inherited = d.spans()
	if flags&stateOrigin != 0 {
		s.Origin = &Origin{
			Source:            Name(d.string()),
			SourceIncarnation: d.uvarint(),
			Offset:            d.offset(),
			SubOffset:         d.uvarint(),
			InheritsLifetime:  flags&stateInheritsLifetime != 0,
		}
	}
	if flags&stateRetention != 0 {
		s.Retention = d.retention()
		s.Earliest, s.FreedTo = d.uvarint(), d.uvarint()
		s.RetainedForForks = Range{From: d.uvarint(), To: d.uvarint()}
		s.TrimAt = Time(d.varint())
	}
	if flags&stateLease != 0 {
		s.Lease = Lease{Seconds: d.uvarint(), Will: d.string(), Number: d.uvarint()}
	}
	if flags&stateCompaction != 0 {
		s.Compaction = d.compaction(s.Incarnation)
	}
	if d.hasTag(tagAliases) {
		s.Aliases = d.spans()
	}
	if d.hasTag(tagWrittenAt) {
		s.WrittenAt = Time(d.varint())
	}
	d.forkFields(&s)
	d.positionFields(&s)
	d.policyFields(&s)
	if d.hasTag(tagHeldUntil) {
		s.HeldUntil = Time(d.varint())
	}
	s.Labels, s.CloseReason = d.labels(), d.closeReason()
	s.IDs = d.idTables()
	return s, d.done()
}

// hasTag consumes the next byte if it is the given tag.
func (d *decoder) hasTag(tag byte) bool { return len(d.b) > 0 && d.b[0] == tag && d.byte() == tag }

func appendSpans(b []byte, spans []Span) []byte {
	b = binary.AppendUvarint(b, uint64(len(spans)))
	for _, span := range spans {
		b = appendNumbers(b, span.Incarnation, span.From, span.To)
	}
	return b
}

func (d *decoder) spans() (spans []Span) {
	if n := d.count(); n > 0 {
		spans = make([]Span, n)
	}
	for i := range spans {
		spans[i] = Span{Incarnation: d.uvarint(), From: d.uvarint(), To: d.uvarint()}
	}
	return spans
}

// AppendProducerState appends the encoding of p to b.
func AppendProducerState(b []byte, p ProducerState) []byte {
	b = binary.AppendUvarint(b, p.Epoch)
	return binary.AppendUvarint(b, p.LastSeq)
}

// DecodeProducerState decodes a ProducerState.
func DecodeProducerState(b []byte) (ProducerState, error) {
	d := decoder{b: b}
	p := ProducerState{Epoch: d.uvarint(), LastSeq: d.uvarint()}
	return p, d.done()
}
