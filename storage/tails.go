package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// States are in the order of their names, and records in the order of their incarnations. A walk that searched the last
// record of each stream would load a block of data for each. A note has the result of this search under the name of
// the stream, so a walk reads the notes beside the states.
//
// One rule holds in each version of the database: a note is current, or it is empty or missing. Notes are local, so
// checksums and exports omit them, and the state machine uses them only as hints; see verifiedTail.
//
//	first commit with an append    writes the note, and the stream becomes active
//	second commit                  empties the note
//	further commits                change only the memory
//	close, or tailIdle later       writes the note, and the stream is no longer active
//	a walk that finds no note      searches the record, and writes the note
//
// The last step serves the streams that were active at a crash, and those of earlier versions and of a restore.

const (
	// tailIdle is the time of the log without an append after which a stream is no longer active. Appends that are
	// further apart write a note each, which doubles their keys.
	tailIdle stream.Time = 60_000
	// cacheBytesPerTail gives twice as many active streams as the writer of the state machine caches.
	cacheBytesPerTail = 512
	// idleChecksMin is the number of active streams that a commit can check, beside one for each of its changes.
	idleChecksMin = 64
)

// notesTails is true from the first entry of a level that older programs refuse. They would leave outdated notes.
func (g *Globals) notesTails() bool { return g.Level >= stream.TailNotesFeatureLevel }

// Tail describes the last record of an incarnation.
type Tail struct {
	Incarnation uint64
	Start, End  uint64       // both are 0 if there is no record
	Next        stream.Index // of the message after the record
	At          stream.Time  // of the last append
}

// activeTails has the tails of the streams with recent appends.
type activeTails struct {
	mu     sync.Mutex // guards the rest; a writer also holds instance.committing
	byName map[stream.Name]*activeTail
	queue  []*activeTail // in the order of checkedAt
}

type activeTail struct {
	Tail
	name      stream.Name // "" once the stream is not active
	applied   uint64      // index of the commit with this tail
	checkedAt stream.Time
	isNoted   bool
}

// tailChange is a call of PutTail, SettleTail or DeleteStream.
type tailChange struct {
	kind tailChangeKind
	name stream.Name
	tail Tail
}

type tailChangeKind uint8

const (
	tailMoved tailChangeKind = iota
	tailSettled
	tailDeleted
)

// PutTail must be called for each stream that is new or has a new record in this batch. It has no effect below
// stream.TailNotesFeatureLevel.
func (b *Batch) PutTail(name stream.Name, t Tail) {
	b.tails = append(b.tails, tailChange{tailMoved, name, t})
}

// SettleTail writes the note of a stream at once, because no quick series of appends is expected.
func (b *Batch) SettleTail(name stream.Name) {
	b.tails = append(b.tails, tailChange{kind: tailSettled, name: name})
}

// commit adds the notes for the changes of a commit to its batch, and those of some idle streams.
func (a *activeTails) commit(to *pebble.Batch, changes []tailChange, g *Globals, activeMax int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range changes {
		t := a.byName[c.name]
		switch {
		case c.kind == tailMoved:
			a.move(to, t, c, g)
		case c.kind == tailDeleted:
			a.forget(t)
			must(to.Delete(appendNoteKey(nil, c.name), nil))
		case t != nil:
			a.settle(to, t)
		}
	}
	for range min(len(a.queue), idleChecksMin+len(changes)) {
		t, isFull := a.queue[0], len(a.queue) > activeMax
		if t.name != "" && !isFull && isRecent(t.checkedAt, g.Now) {
			return
		}
		a.queue[0], a.queue = nil, a.queue[1:]
		if t.name != "" && !isFull && isRecent(t.At, g.Now) {
			t.checkedAt, a.queue = g.Now, append(a.queue, t)
		} else if t.name != "" {
			a.settle(to, t)
		}
	}
}

// isRecent is false for a time in the future, which a step back of the time of the log has left.
func isRecent(at, now stream.Time) bool { return at <= now && now < at+tailIdle }

// move sets the tail of a stream. t is nil if the stream is not active.
func (a *activeTails) move(to *pebble.Batch, t *activeTail, c tailChange, g *Globals) {
	if t == nil {
		if a.byName == nil {
			a.byName = map[stream.Name]*activeTail{}
		}
		t = &activeTail{Tail: c.tail, name: c.name, applied: g.Applied, checkedAt: g.Now, isNoted: true}
		a.byName[c.name], a.queue = t, append(a.queue, t)
		putNote(to, c.name, c.tail)
		return
	}
	if t.isNoted { // A tombstone would count as removed data, for which a round compacts the table.
		must(to.Set(appendNoteKey(nil, c.name), nil, nil))
	}
	t.Tail, t.applied, t.isNoted = c.tail, g.Applied, false
}

func (a *activeTails) settle(to *pebble.Batch, t *activeTail) {
	if !t.isNoted {
		putNote(to, t.name, t.Tail)
	}
	a.forget(t)
}

func (a *activeTails) forget(t *activeTail) {
	if t != nil {
		delete(a.byName, t.name)
		t.name = ""
	}
}

// get returns the tail of an active stream, and the index of its commit.
func (a *activeTails) get(name stream.Name) (_ Tail, applied uint64, isActive bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t := a.byName[name]; t != nil {
		return t.Tail, t.applied, true
	}
	return Tail{}, 0, false
}

// settleTails writes the notes of all active streams, and releases their memory.
func (in *instance) settleTails() error {
	return in.writeNotes(func(to *pebble.Batch) error {
		a := &in.tails
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, t := range a.byName {
			a.settle(to, t)
		}
		a.byName, a.queue = nil, nil
		return nil
	})
}

// foundTail is the result of a search in a version of the database that has notes.
type foundTail struct {
	name stream.Name
	Tail
}

// noteFound writes the notes for the results that are still current. After a later append, a stream is active or has a note.
func (in *instance) noteFound(found []foundTail) error {
	return in.writeNotes(func(to *pebble.Batch) error {
		return iterate(in.db, []byte{prefixStream}, []byte{prefixStream + 1}, func(states *pebble.Iterator) (err error) {
			now := tailReader{of: states}
			defer func() { err = errors.Join(err, now.close()) }()
			for _, f := range found {
				if _, _, isActive := in.tails.get(f.name); isActive {
					continue
				}
				s, err := storedState(states, f.name)
				if err != nil {
					return err
				}
				_, isNoted, err := now.noted(f.name, f.Incarnation)
				if err != nil {
					return err
				}
				if s != nil && s.Incarnation == f.Incarnation && !isNoted {
					putNote(to, f.name, f.Tail)
				}
			}
			return nil
		})
	})
}

// writeNotes commits what fill adds. No other commit runs meanwhile.
func (in *instance) writeNotes(fill func(*pebble.Batch) error) (err error) {
	in.committing.Lock()
	defer in.committing.Unlock()
	b := in.db.NewBatch()
	if err = fill(b); err == nil && !b.Empty() {
		err = b.Commit(pebble.NoSync)
	}
	return errors.Join(err, b.Close())
}

func appendNoteKey(b []byte, name stream.Name) []byte { return append(append(b, prefixNote), name...) }

// putNote stores these uvarints: incarnation | start | length | time | number of the next message, if there is one.
func putNote(to *pebble.Batch, name stream.Name, t Tail) {
	var buf [256]byte
	key := appendNoteKey(buf[:0], name)
	value := key[len(key):]
	for _, n := range [...]uint64{t.Incarnation, t.Start, t.End - t.Start, uint64(t.At)} {
		value = binary.AppendUvarint(value, n)
	}
	if t.Next.IsSet() {
		value = binary.AppendUvarint(value, t.Next.Number())
	}
	op := to.SetDeferred(len(key), len(value))
	copy(op.Key, key)
	copy(op.Value, value)
	must(op.Finish())
}

func parseNote(name stream.Name, value []byte) (Tail, error) {
	var numbers [5]uint64
	count := 0
	for ; count < len(numbers); count++ {
		n, size := binary.Uvarint(value)
		if size <= 0 {
			break
		}
		numbers[count], value = n, value[size:]
	}
	if count < len(numbers)-1 || len(value) > 0 {
		return Tail{}, fmt.Errorf("%w: the note of the tail of stream %q is invalid", ErrCorrupt, name)
	}
	t := Tail{Incarnation: numbers[0], Start: numbers[1], End: numbers[1] + numbers[2], At: stream.Time(numbers[3])}
	if count == len(numbers) {
		t.Next = stream.IndexOf(numbers[4])
	}
	return t, nil
}
