package fsm

import (
	"context"
	"fmt"

	"mainstem/storage"
	"mainstem/stream"
)

// The streams from before stream.PositionsFeatureLevel get their numbers in passes over all names, with
// one step before each log entry of this level. A step counts the messages of stored records, and writes
// the result to tables (storage/numbers.go). It counts at least two records, and an entry adds at most one to a
// stream, so the count reaches the tail of a busy stream too. The state then gets its NextIndex, and each
// later record has its number in its header. A source is numbered before its forks, which continue
// its numbers.

// A step ends at one of these limits. A change of these values requires a new feature level.
const (
	numberingKeysMax  = 1024    // records; a state counts as numberingStateKeys
	numberingBytesMax = 4 << 20 // length of these records, wherever their data is
	// numberingStateKeys is the cost of a state, whose tail can need a search.
	numberingStateKeys = 4
)

// sweepNumberings is the number of steps that the leader requests in one interval of the sweep.
const sweepNumberings = 32

// numberingStep is the work before one log entry.
type numberingStep struct {
	*storage.Numbering
	t                    *transaction
	keys, records, bytes int
	forks                []stream.Name // that wait for the current stream, the nearest one last
}

// continueNumbering executes one step. Like the census, it commits the earlier entries first.
func (m *Machine) continueNumbering(entry []byte) {
	t := m.txn
	if t.globals.Numbering.IsComplete || stream.EntryFeatureLevel(entry) < stream.PositionsFeatureLevel {
		return
	}
	if t.globals.Applied > m.engine.Globals().Applied {
		m.commit()
	}
	step := numberingStep{Numbering: &t.globals.Numbering, t: t}
	for step.IsStarted = true; !step.IsComplete && step.hasRoom(); {
		if step.keys += numberingStateKeys; step.Current == "" {
			step.visitNextName()
		} else {
			step.numberCurrent()
		}
	}
	t.batch.StageNumbers()
}

func (n *numberingStep) hasRoom() bool {
	return n.keys < numberingKeysMax && (n.bytes < numberingBytesMax || n.records < 2)
}

// visitNextName selects the next stream if it needs numbers, and otherwise passes it.
func (n *numberingStep) visitNextName() {
	var name stream.Name
	must(n.t.engine.EachName("", string(n.After), func(next stream.Name) bool {
		name = next
		return false
	}))
	switch {
	case name == "":
		*n.Numbering = storage.Numbering{IsStarted: true, IsComplete: !n.Again}
	case n.t.streams.get(name).current.AwaitsNumbers():
		n.Current = name
	default:
		n.After = name
	}
}

// numberCurrent continues with the current stream, or selects its source.
func (n *numberingStep) numberCurrent() {
	s := n.t.streams.get(n.Current).current
	if s == nil || !s.AwaitsNumbers() {
		n.Current, n.Incarnation = "", 0
		return
	}
	next := *s
	if s.Incarnation != n.Incarnation {
		var source *stream.State
		if s.Origin != nil {
			name := s.Origin.SourceName(n.t.Stream)
			if source = n.t.Stream(name); source.AwaitsNumbers() {
				n.forks, n.Current = append(n.forks, n.Current), name
				return
			}
		}
		next.Unnumbered = s.Compaction != nil || source != nil && source.Unnumbered
		n.Incarnation, n.Pos, n.NextMessage = s.Incarnation, s.OwnStart, n.firstOwnNumber(s)
	}
	if !next.Unnumbered {
		if !n.countRecords() {
			return
		}
		next.NextIndex = stream.IndexOf(n.NextMessage)
	}
	n.t.setStream(&stream.StreamChange{Name: n.Current, State: next})
	n.Current, n.Incarnation = "", 0
	if last := len(n.forks) - 1; last >= 0 {
		n.Current, n.forks = n.forks[last], n.forks[:last]
	}
}

// firstOwnNumber returns the number after the inherited messages. It is 0 if none of them is stored.
func (n *numberingStep) firstOwnNumber(s *stream.State) (number uint64) {
	if s.OwnStart == 0 {
		return 0
	}
	holder := s.StoredOffsetAt(s.OwnStart).Incarnation
	must(n.t.engine.ReadHeaders(func(h storage.Headers) error {
		r, ok, err := h.Containing(holder, s.OwnStart-1)
		if !ok {
			return err
		}
		n.bytes += int(r.End() - r.Start)
		first, err := n.t.batch.RecordIndex(holder, r.Start)
		if first.IsSet() {
			number = first.Number() + r.MessagesBefore(s.OwnStart)
		}
		return err
	}))
	return number
}

// countRecords counts the next records of the current stream. It reports whether none remain.
func (n *numberingStep) countRecords() (done bool) {
	done = true
	must(n.t.engine.ReadHeaders(func(h storage.Headers) error {
		return h.Each(n.Incarnation, n.Pos, func(r *stream.Record) bool {
			if done = n.hasRoom(); done {
				n.t.hasNumbers = true
				n.t.batch.AddNumbers(n.Incarnation, r, n.NextMessage)
				n.Pos, n.NextMessage = r.End(), n.NextMessage+r.Messages()
				n.keys, n.records, n.bytes = n.keys+1, n.records+1, n.bytes+int(r.End()-r.Start)
			}
			return done
		})
	}))
	return done
}

// noteUnnumbered requests another pass if a name has got a stream without numbers, because the current
// pass can be beyond this name.
func (t *transaction) noteUnnumbered(before, after *stream.State) {
	n := &t.globals.Numbering
	if n.IsStarted && after != nil && after.AwaitsNumbers() && (before == nil || before.Incarnation != after.Incarnation) {
		n.Again, n.IsComplete = !n.IsComplete, false
	}
}

// freeNumbers removes the tables of freed records, unless a fork can need earlier ones.
func (t *transaction) freeNumbers(f stream.FreedRange) {
	for i := range t.change.Streams {
		s := &t.change.Streams[i].State
		if s.Incarnation == f.Incarnation && s.ForkCount == 0 && t.globals.Numbering.IsStarted && t.hasNumbers {
			must(t.batch.FreeNumbers(f.Incarnation, f.To))
		}
	}
}

// knownIndex is a result of IndexAt. It never changes.
type knownIndex struct {
	incarnation, pos uint64
	index            stream.Index
}

// IndexAt implements stream.View. Forks at the same point read its record once.
func (t *transaction) IndexAt(incarnation, pos uint64) (index stream.Index) {
	if known := t.lastIndex; known.incarnation == incarnation && known.pos == pos {
		return known.index
	}
	if a, ok := t.uncommittedAppend(incarnation, pos); ok {
		return a.Index
	}
	must(t.engine.ReadHeaders(func(h storage.Headers) error {
		r, ok, err := h.Containing(incarnation, pos)
		if ok && !r.Index.IsSet() {
			r.Index, err = t.batch.RecordIndex(incarnation, r.Start)
		}
		if index = r.Index.Add(r.MessagesBefore(pos)); err == nil && (!ok || !index.IsSet()) {
			return fmt.Errorf("no number for incarnation %d at %d, although this data is retained", incarnation, pos)
		}
		return err
	}))
	t.lastIndex = knownIndex{incarnation, pos, index}
	return index
}

// advanceNumbering writes log entries while the numbering needs them. The cluster refuses the command
// during an upgrade and with a full disk, which must not stop the sweep.
func (m *Machine) advanceNumbering(ctx context.Context, submit Submit) {
	for range sweepNumberings {
		g := m.engine.Globals()
		if g.Numbering.IsComplete || g.Usage.Count == 0 && g.Census.IsComplete() || g.LastAllocated == 0 ||
			submit(ctx, stream.ContinueNumbering{}) != nil {
			return
		}
	}
}
