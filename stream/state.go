package stream

import "slices"

// State is everything that the rules need to know about a stream, except its data and its
// producers. Positions count bytes from the start of the stream. Values that slices and pointers
// refer to are never changed, so a copy of a State is independent of the original.
type State struct {
	Incarnation     uint64
	ContentType     ContentType
	Policy          // TTLAfterClose is 0 once the stream is closed.
	CreatedAt       Time
	Deadline        Time   // time at which it expires; 0 for never
	IndexedDeadline Time   // deadline in the expiry index, never later than Deadline; 0 for no entry
	OwnStart        uint64 // start of the stream's own data: the fork point of a fork, or else 0
	End             uint64 // end of the data
	Seq             string // last accepted Stream-Seq
	Closed          bool
	CloseReason     CloseReason
	ClosedBy        *Producer // the append that closed the stream, if it had producer headers
	Inherited       []Span    // inherited data of a fork, in order, up to OwnStart
	Aliases         Aliases   // numbers in offsets after a recovery or a restore
	Origin          *Origin   // nil if the stream is not a fork
	ForkCount       uint64    // number of existing forks of this stream
	SoftDeleted     bool      // the data is only kept for forks (§4.2)
	Lease           Lease
	Compaction      *Compaction // nil unless the stream is compacted or inherits rows
	IDs             *IDTables   // nil without message IDs; a fork inherits none

	Earliest         uint64 // start of the records that can be read
	FreedTo          uint64 // own data before this position was removed, except what forks inherit
	Pins             []Pin  // own data that forks inherit
	RetainedForForks Range  // replaces Pins before BoundsFeatureLevel
	TrimAt           Time   // time of the next trim by retention; 0 for none
	ErasedTo         uint64 // end of erased data of sources; not encoded, see SkipErased

	NextIndex   Index // of the next message; see AwaitsNumbers
	Unnumbered  bool  // the stream or one of its sources is compacted, so it never gets numbers
	Checkpoints Checkpoints
	Labels      Labels // A fork inherits none, and a deleted stream keeps none.

	LifetimeFromRule bool    // Lifetime and TTLAfterClose come from Create.Defaults
	Requested        *Policy // of the request that created the stream; nil if the policy has not changed
	BeforeClose      *Policy // the lifetimes of a client that the close has replaced, for forks; nil for none

	// WrittenAt is the time of the last append. It is 0 until the stream has a large record. From then
	// on, package fsm stores the state with each record, so that no reader loads a record for the tail.
	// The states of a listing always have it.
	WrittenAt Time
	// HeldUntil is the earliest value of Deadline. A Touch sets it beyond a long TTL, so that the next reads
	// need no command. It is 0 otherwise.
	HeldUntil Time
}

// Span is inherited data: the bytes from position From to To are stored under another incarnation.
type Span struct{ Incarnation, From, To uint64 }

// Origin describes how a fork was requested. A repeated request must match it (§4.2).
type Origin struct {
	Source            Name
	SourceIncarnation uint64
	Offset            Offset // the fork point
	SubOffset         uint64 // as the client sent it
	InheritsLifetime  bool
	EmptySources      uint64 // streams in the chain of sources that have no Span in State.Inherited
}

// EqualExceptEnd reports whether two states are equal except for End and the number in NextIndex.
// Storage reads both from the last record, so an append that changes nothing else writes no state.
func (s *State) EqualExceptEnd(o *State) bool {
	return s.Incarnation == o.Incarnation && s.ContentType == o.ContentType && s.CreatedAt == o.CreatedAt &&
		s.Policy == o.Policy && s.Deadline == o.Deadline && s.IndexedDeadline == o.IndexedDeadline &&
		s.WrittenAt == o.WrittenAt && s.HeldUntil == o.HeldUntil &&
		s.NextIndex.IsSet() == o.NextIndex.IsSet() && s.Unnumbered == o.Unnumbered &&
		slices.Equal(s.Checkpoints, o.Checkpoints) && s.Labels == o.Labels && s.CloseReason == o.CloseReason &&
		s.LifetimeFromRule == o.LifetimeFromRule &&
		equalPointees(s.Requested, o.Requested) && equalPointees(s.BeforeClose, o.BeforeClose) &&
		s.Closed == o.Closed && equalPointees(s.ClosedBy, o.ClosedBy) && s.Seq == o.Seq && s.Lease == o.Lease &&
		s.SoftDeleted == o.SoftDeleted && s.ForkCount == o.ForkCount && s.OwnStart == o.OwnStart &&
		equalPointees(s.Origin, o.Origin) && slices.Equal(s.Inherited, o.Inherited) && slices.Equal(s.Pins, o.Pins) &&
		s.TrimAt == o.TrimAt && s.Earliest == o.Earliest &&
		s.FreedTo == o.FreedTo && s.RetainedForForks == o.RetainedForForks && s.ErasedTo == o.ErasedTo &&
		equalPointees(s.Compaction, o.Compaction) && slices.Equal(s.Aliases, o.Aliases) && equalPointees(s.IDs, o.IDs)
}

// equalPointees compares the values of two pointers. States that were read from storage have
// pointers of their own.
func equalPointees[T comparable](a, b *T) bool {
	return a == b || a != nil && b != nil && *a == *b
}

// StoredOffsetAt returns a position with the incarnation under which the data before it is stored. A
// fork uses the incarnations of its sources up to the fork point. Clients get OffsetAt.
func (s *State) StoredOffsetAt(pos uint64) Offset {
	for i, span := range s.Inherited {
		if pos <= span.To && (pos > span.From || i == 0) {
			return Offset{Incarnation: span.Incarnation, Pos: pos}
		}
	}
	return Offset{Incarnation: s.Incarnation, Pos: pos}
}

// Tail returns the offset at the end of the data.
func (s *State) Tail() Offset { return s.OffsetAt(s.End) }

// LeaseVersion returns the current version of the writer lease.
func (s *State) LeaseVersion() LeaseVersion {
	return LeaseVersion{s.Incarnation, s.End, s.Lease.Number}
}

// EarliestOffset returns the first offset that can be read.
func (s *State) EarliestOffset() Offset {
	if s.Compaction != nil {
		return s.OffsetAt(0)
	}
	return s.OffsetAt(s.Earliest)
}

// IsTrimmed reports whether the start of the stream was removed.
func (s *State) IsTrimmed() bool { return s.Earliest > 0 && s.Compaction == nil }

// IsCompacted reports whether the stream was created with Stream-Compact.
func (s *State) IsCompacted() bool { return s.Compaction != nil && s.Compaction.Enabled }

// editCompaction replaces s.Compaction with a copy that the caller may change.
func (s *State) editCompaction() *Compaction {
	c := *s.Compaction
	s.Compaction = &c
	return &c
}

// checkMessages rejects a body that the stream cannot compact.
func (s *State) checkMessages(body Payload) *Rejection {
	if !s.IsCompacted() {
		return nil
	}
	return checkStateChanges(body)
}

// isTail reports whether o is the tail. The zero offset is the tail of a stream without data.
func (s *State) isTail(o Offset) bool {
	if o.IsZero() {
		return s.End == 0
	}
	return o == s.Tail()
}

// Location is the relation between an offset and a stream.
type Location uint8

const (
	InStream         Location = iota // a position of the stream, not necessarily the end of an append
	BeyondTail                       // after the tail of this replica
	NewerIncarnation                 // of an incarnation that this replica does not have yet
	OlderIncarnation                 // of an older incarnation that this stream does not inherit from
	NeverReturned                    // of an incarnation of this stream, at a position that it never returned
)

// locateStored is like Locate for an offset without an alias.
func (s *State) locateStored(o Offset) (pos uint64, at Location) {
	if o.IsZero() {
		return 0, InStream
	}
	if o.Incarnation > s.Incarnation {
		return 0, NewerIncarnation
	}
	if o.Incarnation == s.Incarnation {
		switch {
		case o.Pos > s.End:
			return 0, BeyondTail
		case o.Pos > s.OwnStart || o.Pos == 0 && len(s.Inherited) == 0:
			return o.Pos, InStream
		}
		return 0, NeverReturned
	}
	at = OlderIncarnation
	for i, span := range s.Inherited {
		if span.Incarnation != o.Incarnation {
			continue
		}
		if o.Pos <= span.To && (o.Pos > span.From || i == 0) {
			return o.Pos, InStream
		}
		at = NeverReturned
	}
	return 0, at
}

// IncarnationAt returns the incarnation under which the data after pos is stored, and the position
// at which the data of this incarnation ends.
func (s *State) IncarnationAt(pos uint64) (incarnation, end uint64) {
	for _, span := range s.Inherited {
		if pos < span.To {
			return span.Incarnation, span.To
		}
	}
	return s.Incarnation, s.End
}

// inheritedBy returns the inherited data of a fork at pos. It has at least one element, so that the
// fork also uses the start offset of its source.
func (s *State) inheritedBy(pos uint64) []Span {
	var spans []Span
	for _, span := range s.Inherited {
		if span.From < pos || len(spans) == 0 {
			span.To = min(span.To, pos)
			spans = append(spans, span)
		}
	}
	if pos > s.OwnStart || len(spans) == 0 {
		spans = append(spans, Span{s.Incarnation, s.OwnStart, pos})
	}
	return spans
}

// Info returns the description of the stream for readers.
func (s *State) Info() Info {
	return Info{
		Incarnation:  s.Incarnation,
		Aliases:      s.Aliases,
		ContentType:  s.ContentType,
		Policy:       s.Policy,
		Deadline:     s.Deadline,
		Earliest:     s.EarliestOffset(),
		Tail:         s.Tail(),
		TailIndex:    s.NextIndex,
		Closed:       s.Closed,
		CloseReason:  s.ReasonForReaders(),
		Labels:       s.Labels,
		SoftDeleted:  s.SoftDeleted,
		Trimmed:      s.IsTrimmed(),
		Compacted:    s.IsCompacted(),
		RecordsStart: s.Earliest,
		LeaseSeconds: s.Lease.Seconds,

		PolicyChanged: s.Requested != nil,
	}
}

// Exists reports whether the stream is neither deleted nor expired at now.
func (s *State) Exists(now Time) bool { return !s.SoftDeleted && !s.expired(now) }

func (s *State) expired(now Time) bool {
	return s.Deadline != 0 && now >= s.Deadline && !s.SoftDeleted
}

// DeadlineAfterUse returns the deadline of a stream that is used at now.
func (s *State) DeadlineAfterUse(now Time) Time { return max(s.Lifetime.deadline(now), s.HeldUntil) }

// renewDeadline sets the deadline after a use at now. The expiry index is only updated if the
// deadline becomes earlier. Otherwise Expire corrects it when the old entry is due.
func (s *State) renewDeadline(now Time) {
	s.Deadline = s.DeadlineAfterUse(now)
	if s.Deadline != 0 && (s.IndexedDeadline == 0 || s.Deadline < s.IndexedDeadline) {
		s.IndexedDeadline = s.Deadline
	}
}
