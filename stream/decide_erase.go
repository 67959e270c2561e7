package stream

import "math"

// AllErased is the result of View.ErasedTo for an erased stream.
const AllErased = math.MaxUint64

// ContinueErase removes further copies of erased data after the rejection EraseUnfinished, which is
// also its own result while copies remain. Package fsm executes it.
//
// Bound: 64 copies or 1 MiB of their records, and a Trim of the fork of each copy.
type ContinueErase struct{}

func (ContinueErase) kind() commandKind { return kindContinueErase }
func (ContinueErase) streamName() Name  { return "" }

// Copy is the first append of a fork with a sub-offset. It repeats the start of an append of Holder.
type Copy struct {
	Holder uint64 // incarnation under which the original is stored
	Pos    uint64 // of the original and of the copy
	Fork   uint64 // incarnation
	Name   Name   // with which the fork was created
}

// CopyChange adds or removes a Copy in the index that an erase uses.
type CopyChange struct {
	Copy
	Removed bool
}

// HasCopy reports whether the own data of s began with a Copy.
func (s *State) HasCopy() bool { return s.Origin != nil && s.Origin.SubOffset > 0 }

// Copy describes the Copy of the fork s, which has the given name and source.
func (s *State) Copy(name Name, source *State) Copy {
	holder, _ := source.IncarnationAt(s.OwnStart)
	return Copy{Holder: holder, Pos: s.OwnStart, Fork: s.Incarnation, Name: name}
}

// erase removes the data of a soft-deleted stream. Its forks keep the data that was written to
// them. The stream itself remains until its last fork is deleted (§4.2). The command can be
// repeated. Package fsm then removes the first copies of the data; see ContinueErase.
func (d *decision) erase(c Erase) (Outcome, *Rejection) {
	s := d.unexpired(c.Name)
	switch {
	case s == nil:
		return Outcome{}, &Rejection{Code: NotFound}
	case !s.SoftDeleted:
		return Outcome{}, &Rejection{Code: NotDeleted}
	}
	if rej := d.checkPrecondition(c.If, s); rej != nil {
		return Outcome{}, rej
	}
	next := *s
	next.Earliest, next.FreedTo, next.RetainedForForks, next.Pins = s.End, s.End, Range{}, nil
	next.Compaction = nil
	if d.view.FeatureLevel() >= ClearingFeatureLevel {
		next.Seq, next.Checkpoints = "", nil
	}
	d.put(c.Name, next)
	d.change.Dropped = append(d.change.Dropped, s.Incarnation)
	d.change.ErasedIncarnation = s.Incarnation
	return Outcome{Next: s.Tail(), Closed: s.Closed}, nil
}

// SkipErased returns s with the earliest position after the last inherited or copied data that was
// erased, or s itself if nothing was erased. Views and readers use only such states, so that they do
// not look for erased data. Forks are not updated when their source is erased, because a source does
// not know all its forks. For erasedTo, see View.ErasedTo.
func (s *State) SkipErased(erasedTo func(incarnation uint64) uint64) *State {
	to := s.ErasedTo
	for _, span := range s.Inherited {
		if span.To > to {
			to = max(to, min(span.To, erasedTo(span.Incarnation)))
		}
	}
	if s.HasCopy() {
		if own := erasedTo(s.Incarnation); own != AllErased {
			to = max(to, own)
		}
	}
	if to == s.ErasedTo {
		return s
	}
	next := *s
	next.ErasedTo, next.Earliest = to, max(s.Earliest, to)
	next.Compaction = nil // Inherited rows precede all other data.
	return &next
}
