package storage

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// foundTailsMax limits the notes that a walk writes at once, because commits wait meanwhile.
const foundTailsMax = 256

// tailReader finds the tails of the streams that an iterator visits, in the same version of the database.
type tailReader struct {
	of *pebble.Iterator

	// Without an instance, find always searches the records.
	instance *instance
	applied  uint64 // an index that the version has reached
	room     func(withReserve bool) int64

	notes, records *pebble.Iterator // nil until they are needed
	key            []byte           // buffer
	found          []foundTail      // without a note
}

// newTailReader needs globals that the version of it has reached.
func (in *instance) newTailReader(it *pebble.Iterator, reached *Globals) *tailReader {
	if !reached.notesTails() {
		return &tailReader{of: it}
	}
	return &tailReader{of: it, instance: in, applied: reached.Applied, room: in.segments.cfg.Room}
}

// move sets the current tail in s. The result is zero if s is stored with each record.
func (r *tailReader) move(name stream.Name, s *stream.State) (t Tail, err error) {
	if s.WrittenAt == 0 {
		t, err = r.find(name, s)
		t.moveState(s)
	}
	return t, err
}

// find returns the tail of a stream. It searches the records only if it must.
func (r *tailReader) find(name stream.Name, s *stream.State) (Tail, error) {
	t, ok, err := r.known(name, s.Incarnation)
	if ok || err != nil {
		return t, err
	}
	if t, err = r.search(s); err != nil || r.instance == nil {
		return t, err
	}
	if _, _, isActive := r.instance.tails.get(name); !isActive {
		r.found = append(r.found, foundTail{name, t})
	}
	if len(r.found) == foundTailsMax {
		err = r.noteFound()
	}
	return t, err
}

// known returns the tail from the memory or from the note.
func (r *tailReader) known(name stream.Name, incarnation uint64) (_ Tail, ok bool, _ error) {
	if r.instance == nil {
		return Tail{}, false, nil
	}
	if t, applied, isActive := r.instance.tails.get(name); isActive && applied <= r.applied && t.Incarnation == incarnation {
		return t, true, nil
	}
	return r.noted(name, incarnation)
}

func (r *tailReader) noted(name stream.Name, incarnation uint64) (t Tail, ok bool, err error) {
	if err := r.open(&r.notes, prefixNote); err != nil {
		return t, false, err
	}
	r.key = appendNoteKey(r.key[:0], name)
	if !r.notes.SeekGE(r.key) || string(r.notes.Key()) != string(r.key) {
		return t, false, r.notes.Error()
	}
	value, err := r.notes.ValueAndErr()
	if err != nil || len(value) == 0 {
		return t, false, err
	}
	t, err = parseNote(name, value)
	return t, err == nil && t.Incarnation == incarnation, err
}

func (r *tailReader) search(s *stream.State) (Tail, error) {
	if err := r.open(&r.records, prefixData); err != nil {
		return Tail{}, err
	}
	return searchTail(r.records, s)
}

func (r *tailReader) open(it **pebble.Iterator, prefix byte) (err error) {
	if *it == nil {
		bounds := pebble.IterOptions{LowerBound: []byte{prefix}, UpperBound: []byte{prefix + 1}}
		*it, err = r.of.Clone(pebble.CloneOptions{IterOptions: &bounds})
	}
	return err
}

// noteFound leaves the last space of a disk to the appends.
func (r *tailReader) noteFound() (err error) {
	if len(r.found) > 0 && r.room(false) > 0 {
		err = r.instance.noteFound(r.found)
	}
	r.found = r.found[:0]
	return err
}

func (r *tailReader) close() error {
	err := r.noteFound()
	for _, it := range [...]*pebble.Iterator{r.notes, r.records} {
		if it != nil {
			err = errors.Join(err, it.Close())
		}
	}
	return err
}

// searchTail reads the last record of a stream. It changes the bounds of it.
func searchTail(it *pebble.Iterator, s *stream.State) (Tail, error) {
	var low, high [dataKeyLen]byte
	// The search ends at FreedTo, so that it does not pass the deleted records of a stream that has no others.
	it.SetBounds(appendDataKey(low[:0], s.Incarnation, s.FreedTo), appendIncarnationEnd(high[:0], prefixData, s.Incarnation))
	t := Tail{Incarnation: s.Incarnation}
	if !it.Last() {
		return t, it.Error()
	}
	last, err := currentRecord(it, withoutBodies)
	if err != nil {
		return t, err
	}
	return tailOf(s.Incarnation, &last), nil
}

func tailOf(incarnation uint64, last *stream.Record) Tail {
	t := Tail{Incarnation: incarnation, Start: last.Start, End: last.End(), Next: last.Index.Add(last.Messages())}
	last.EachAppend(func(_, _ uint64, at stream.Time) bool {
		t.At = at
		return true
	})
	return t
}

// moveState adds the appends after a stored state to it. It changes nothing if the records end before the stored tail.
// A read at the missing position then returns an error, unless retention has removed it.
func (t Tail) moveState(s *stream.State) {
	if t.End > s.End {
		s.End, s.NextIndex = t.End, t.Next
		if s.Deadline != 0 {
			s.Deadline = s.DeadlineAfterUse(t.At)
		}
	}
}
