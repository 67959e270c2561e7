package stream

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// pinsMax limits the pins of a stream. A change of this value requires a new feature level.
const pinsMax = 64

// Pin is own data of a stream that forks inherit, and that a trim therefore keeps. A pin belongs to
// the forks from FirstFork up to the FirstFork of the next pin. Each fork has its own pin until a
// stream has more than pinsMax. Neighbours then share one, which also covers the data between them.
//
// Before BoundsFeatureLevel, all forks share State.RetainedForForks. It becomes the first pin. Before
// ClearingFeatureLevel, consecutive forks with the same range share a pin.
type Pin struct {
	FirstFork uint64 // incarnation; 0 for the forks from before BoundsFeatureLevel
	Forks     uint64 // number of these forks that exist
	Range            // From is the start of a record
}

// addFork counts a new fork of s, and keeps the own data that it inherits.
func (d *decision) addFork(s, fork *State) {
	if s.IsCompacted() {
		s.editCompaction().ForksEnd = s.Earliest
	}
	low := max(s.FreedTo, s.OwnStart) // Earlier data is inherited or does not exist any more.
	inherited := Range{low, max(low, fork.OwnStart)}
	if d.isBounded() || s.Pins != nil {
		s.pin(fork.Incarnation, inherited, d.view.FeatureLevel())
	} else if kept := &s.RetainedForForks; inherited.To > low {
		if kept.To == 0 {
			kept.From = low
		}
		kept.To = max(kept.To, inherited.To)
	}
	s.ForkCount++
}

func (s *State) pin(fork uint64, r Range, level byte) {
	pins := slices.Clone(s.Pins)
	if pins == nil && s.ForkCount > 0 {
		pins = []Pin{{Forks: s.ForkCount, Range: cmp.Or(s.RetainedForForks, Range{r.From, r.From})}}
	}
	if s.RetainedForForks = (Range{}); s.IsCompacted() {
		s.editCompaction().ForkRecordBytes = 0
	}
	if last := len(pins) - 1; last >= 0 && pins[last].Range == r && level < ClearingFeatureLevel {
		pins[last].Forks++
	} else {
		pins = append(pins, Pin{fork, 1, r})
	}
	if len(pins) > pinsMax {
		pins = joinClosest(pins)
	}
	s.Pins = pins
}

// joinClosest replaces the two neighbours that differ least with one pin.
func joinClosest(pins []Pin) []Pin {
	difference := func(i int) uint64 {
		a, b := pins[i-1], pins[i]
		return max(a.From, b.From) - min(a.From, b.From) + max(a.To, b.To) - min(a.To, b.To)
	}
	best := 1
	for i := 2; i < len(pins); i++ {
		if difference(i) < difference(best) {
			best = i
		}
	}
	a, b := &pins[best-1], pins[best]
	a.Forks, a.Range = a.Forks+b.Forks, Range{min(a.From, b.From), max(a.To, b.To)}
	return slices.Delete(pins, best, best+1)
}

// removeFork is called when a fork of s is removed. It frees the data that only this fork has kept,
// in at most pinsMax ranges.
func (d *decision) removeFork(s, fork *State) {
	s.ForkCount--
	if s.Pins != nil {
		d.unpin(s, fork.Incarnation)
	}
	if s.ForkCount == 0 && !s.SoftDeleted {
		d.releaseForkData(s)
	}
}

// pinOf returns the index of the pin of a fork.
func (s *State) pinOf(fork uint64) int {
	i := len(s.Pins) - 1
	for s.Pins[i].FirstFork > fork {
		i--
	}
	return i
}

// releaseTrimmedPin removes the records that a fork has trimmed from its pin, unless other forks need the pin.
func (d *decision) releaseTrimmedPin(fork *State) {
	needsAll := fork.ForkCount > 0 || fork.Compaction != nil || fork.AwaitsNumbers()
	if fork.Origin == nil || needsAll || d.view.FeatureLevel() < ClearingFeatureLevel {
		return
	}
	name := fork.Origin.SourceName(d.stream)
	source := *d.stream(name)
	if source.Pins == nil {
		return
	}
	i := source.pinOf(fork.Incarnation)
	pin := source.Pins[i]
	released := pin.Range
	switch {
	case pin.Forks > 1:
		return
	case fork.Earliest >= fork.OwnStart:
		pin.To = pin.From // From remains the start of a record.
	case fork.Earliest > pin.From:
		pin.From = d.view.FreeableEnd(source.Incarnation, fork.Earliest)
		released.To = pin.From
	default:
		return
	}
	if released.From < released.To {
		source.Pins = slices.Clone(source.Pins)
		source.Pins[i] = pin
		d.freeReleased(&source, released)
		d.put(name, source)
	}
}

// freeReleased removes the unreadable data in a range that a pin has covered.
func (d *decision) freeReleased(s *State, r Range) {
	d.freeUnpinned(s, Range{r.From, min(r.To, s.FreedTo)})
	if d.view.FeatureLevel() >= ClearingFeatureLevel {
		d.free(s) // See State.Unfreed.
	}
	d.clearUnreadable(s, r)
}

func (d *decision) unpin(s *State, fork uint64) {
	i := s.pinOf(fork)
	s.Pins = slices.Clone(s.Pins)
	if s.Pins[i].Forks--; s.Pins[i].Forks > 0 {
		return
	}
	released := s.Pins[i].Range
	if s.Pins = slices.Delete(s.Pins, i, i+1); len(s.Pins) == 0 {
		s.Pins = nil
	}
	d.freeReleased(s, released)
	if !s.SoftDeleted {
		d.releaseUnpinnedRows(s)
	}
}

// releaseUnpinnedRows calls releaseRows for the end of the last pin.
func (d *decision) releaseUnpinnedRows(s *State) {
	if s.IsCompacted() && s.Pins != nil && s.Pins[0].FirstFork != 0 {
		last := slices.MaxFunc(s.Pins, func(a, b Pin) int { return cmp.Compare(a.To, b.To) })
		d.releaseRows(s, last.To)
	}
}

// releaseForkData is called when the last fork is deleted. It schedules the removal of the rows and
// of State.RetainedForForks.
func (d *decision) releaseForkData(s *State) {
	if s.IsCompacted() {
		s.editCompaction().ForkRecordBytes = 0
		d.releaseRows(s, 0)
	}
	if s.RetainedForForks.To == 0 {
		return
	}
	s.FreedTo = min(s.FreedTo, s.RetainedForForks.From)
	s.RetainedForForks = Range{}
	if s.Earliest > s.FreedTo {
		s.TrimAt = d.dueNow(s.TrimAt)
	}
}

// releaseRows lets cleaning search for the hidden rows from pos on, which no fork reads any more.
func (d *decision) releaseRows(s *State, pos uint64) {
	if pos < s.Compaction.ForksEnd {
		c := s.editCompaction()
		c.ForksEnd, c.CleanFrom, c.RetentionStart, c.DueAt = pos, 0, 1, d.dueNow(c.DueAt)
	}
}

// freeUnpinned removes the records that begin in r and in no pin.
func (d *decision) freeUnpinned(s *State, r Range) {
	isErasable := s.SoftDeleted && d.view.FeatureLevel() >= ClearingFeatureLevel
	for _, gap := range s.unpinned(r) {
		d.change.Freed = append(d.change.Freed, FreedRange{s.Incarnation, gap, isErasable})
	}
}

// pinsByStart returns the pins in the order of From. Only the trim of a fork makes it differ from the stored order.
func (s *State) pinsByStart() []Pin {
	byStart := func(a, b Pin) int { return cmp.Compare(a.From, b.From) }
	if slices.IsSortedFunc(s.Pins, byStart) {
		return s.Pins
	}
	return slices.SortedFunc(slices.Values(s.Pins), byStart)
}

// unpinned returns the parts of r that no pin covers.
func (s *State) unpinned(r Range) (gaps []Range) {
	for _, p := range s.pinsByStart() {
		if p.From == p.To {
			continue
		}
		if end := min(p.From, r.To); r.From < end {
			gaps = append(gaps, Range{r.From, end})
		}
		r.From = max(r.From, p.To)
	}
	if r.From < r.To {
		gaps = append(gaps, r)
	}
	return gaps
}

// keptForForks returns the number of own bytes before pos that are kept for forks.
func (s *State) keptForForks(pos uint64) uint64 {
	n := min(s.RetainedForForks.To, pos) - min(s.RetainedForForks.From, pos)
	counted := uint64(0) // position
	for _, p := range s.pinsByStart() {
		if from, to := max(p.From, counted), min(p.To, pos); from < to {
			n, counted = n+to-from, to
		}
	}
	return n
}

// depth returns the number of streams in the chain of sources. It can be too low for a chain from before
// BoundsFeatureLevel.
func (s *State) depth() uint64 {
	if s.Origin == nil {
		return 0
	}
	return uint64(len(s.Inherited)) + s.Origin.EmptySources
}

// Tags of the optional fields of a State that belong to forks.
const (
	tagPins = tagWrittenAt + 1 + iota
	tagEmptySources
	tagHiddenBytes
)

func appendForkFields(b []byte, s *State) []byte {
	if s.Pins != nil {
		b = binary.AppendUvarint(append(b, tagPins), uint64(len(s.Pins)))
		for _, p := range s.Pins {
			b = appendNumbers(b, p.FirstFork, p.Forks, p.From, p.To)
		}
	}
	if s.Origin != nil && s.Origin.EmptySources > 0 {
		b = binary.AppendUvarint(append(b, tagEmptySources), s.Origin.EmptySources)
	}
	if s.Compaction != nil && s.Compaction.HiddenBytes > 0 {
		b = binary.AppendUvarint(append(b, tagHiddenBytes), s.Compaction.HiddenBytes)
	}
	return b
}

func (d *decoder) forkFields(s *State) {
	if d.hasTag(tagPins) {
		for range d.count() {
			s.Pins = append(s.Pins, Pin{d.uvarint(), d.uvarint(), Range{d.uvarint(), d.uvarint()}})
		}
	}
	if s.Origin != nil && d.hasTag(tagEmptySources) {
		s.Origin.EmptySources = d.uvarint()
	}
	if s.Compaction != nil && d.hasTag(tagHiddenBytes) {
		s.Compaction.HiddenBytes = d.uvarint()
	}
}
