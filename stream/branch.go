package stream

import "slices"

// An offset must never name other bytes, also if another cluster has returned it at the same
// address. Two rules ensure this from BoundsFeatureLevel on:
//
//   - The replicated counter follows the time of the log (LeastNumber). A new cluster therefore does
//     not repeat the incarnations of an earlier one.
//   - A recovery or a restore can lose the last appends of a stream, and new appends then take their
//     positions. After a Branch, the next append to each stream allocates an alias. Offsets after this
//     point contain the alias in place of the incarnation:
//
//	old cluster   7_0 ---- 7_100 ---- 7_150 (lost)
//	new cluster   7_0 ---- 7_100 ---- 9_150
//
// The data remains stored under the incarnation.
//
// Indexes have no gaps, so new messages take those of lost ones. An index is therefore certain only together with the
// incarnation or alias that was the newest when the client got it. Clients get this number as Stream-Incarnation, and in the
// key of a message. See State.CheckIndex.

const (
	numbersPerMillisecond = 1000
	// leastNumberMax keeps the numbers below IntegerMax if the clock is wrong by centuries.
	leastNumberMax = 8_000_000_000_000_000
	// BranchSkipMax is the largest value of Branch.Skip.
	BranchSkipMax = 1 << 32
)

// LeastNumber returns the value that the replicated counter has at least at a time of the log.
func LeastNumber(now Time) uint64 {
	return uint64(min(max(now, 0), leastNumberMax/numbersPerMillisecond)) * numbersPerMillisecond
}

// Branch is the first command after a recovery or a restore. It makes all existing streams use new
// offsets for their next appends. Package fsm executes it.
//
// Bound: one key.
type Branch struct {
	// Skip is added to the replicated counter. A recovery sets it so that the numbers exceed those of the lost
	// entries.
	Skip uint64
}

func (Branch) kind() commandKind { return kindBranch }
func (Branch) streamName() Name  { return "" }

// Aliases lists the ranges of a stream whose offsets contain another number than the incarnation
// under which the data is stored. Span.Incarnation is this number, and applies to the positions after
// From and up to To. The list is sorted. It has at most one element for each Branch.
type Aliases []Span

// Apply returns the offset that clients get for a position of an incarnation.
func (a Aliases) Apply(stored Offset) Offset {
	for _, span := range a {
		if span.From < stored.Pos && stored.Pos <= span.To {
			stored.Incarnation = span.Incarnation
		}
	}
	return stored
}

// upTo returns a copy of the aliases for the positions up to pos.
func (a Aliases) upTo(pos uint64) (kept Aliases) {
	for _, span := range a {
		if span.From < pos {
			span.To = min(span.To, pos)
			kept = append(kept, span)
		}
	}
	return kept
}

// OffsetAt returns the offset at a position, in the form that clients get.
func (s *State) OffsetAt(pos uint64) Offset { return s.Aliases.Apply(s.StoredOffsetAt(pos)) }

// EndOfIncarnation returns the last position whose offset has the same incarnation as that of the append after pos.
func EndOfIncarnation(s *State, pos uint64) uint64 {
	_, end := s.IncarnationAt(pos)
	for _, span := range s.Aliases {
		for _, bound := range [...]uint64{span.From, span.To} {
			if bound > pos {
				end = min(end, bound)
			}
		}
	}
	return end
}

// Locate returns the position of an offset. The position is valid only if the location is InStream.
func (s *State) Locate(o Offset) (pos uint64, at Location) {
	i := slices.IndexFunc(s.Aliases, func(span Span) bool { return span.Incarnation == o.Incarnation })
	switch {
	case i < 0:
		pos, at = s.locateStored(o)
	case o.Pos <= s.End:
		pos, at = o.Pos, InStream
	case o.Pos <= s.Aliases[i].To:
		return 0, BeyondTail
	default:
		return 0, NeverReturned
	}
	if at == InStream && len(s.Aliases) > 0 && !o.IsZero() && s.OffsetAt(pos).Incarnation != o.Incarnation {
		return 0, NeverReturned // The append that ended here was lost.
	}
	return pos, at
}

// NewestIncarnation returns the last alias that the stream has allocated, or else its incarnation.
func (i *Info) NewestIncarnation() uint64 { return max(i.Incarnation, i.Tail.Incarnation) }

// HasIncarnation reports whether n has ever been the result of NewestIncarnation. Aliases below the incarnation belong
// to the sources of a fork.
func (i *Info) HasIncarnation(n uint64) bool {
	return n == i.Incarnation || n > i.Incarnation && slices.ContainsFunc(i.Aliases, func(a Span) bool { return a.Incarnation == n })
}

// CheckIndex rejects an index if a Branch can have changed the messages before it since Position.Incarnation. The index
// lies in the append that begins at pos, and isInside means that it is not the first one of this append.
func (s *State) CheckIndex(p Position, pos uint64, isInside bool) *Rejection {
	if p.Incarnation < s.Incarnation { // The client has sent none, or its precondition is false.
		return nil
	}
	for _, a := range s.Aliases {
		if a.Incarnation > p.Incarnation && (pos > a.From || pos == a.From && isInside) {
			return &Rejection{Code: InvalidOffset, Detail: "a restore or a recovery can have given this index to another message; " +
				"use an offset, such as " + s.OffsetAt(a.From).String() + " for the end of the surviving data, " +
				"or send a newer index with the current Stream-Incarnation"}
		}
	}
	return nil
}

// NeedsAlias reports whether the stream has had no append since a Branch. branchedAt is View.BranchedAt.
func (s *State) NeedsAlias(branchedAt uint64) bool {
	newest := s.Incarnation
	if n := len(s.Aliases); n > 0 {
		newest = max(newest, s.Aliases[n-1].Incarnation)
	}
	return newest <= branchedAt
}

// aliasAfterBranch gives s a new alias before its first append after a Branch.
func (d *decision) aliasAfterBranch(s *State) {
	if !s.NeedsAlias(d.view.BranchedAt()) {
		return
	}
	d.change.Allocated = d.view.LastAllocated() + 1
	s.Aliases = append(s.Aliases.upTo(s.End), Span{d.change.Allocated, s.End, offsetMax})
}
