package stream

import (
	"encoding/binary"
	"hash/crc32"
	"strings"
	"time"
)

// A temporary producer makes the retries of a plain append safe, and leaves nothing in the stream. Its client sends one
// append at a time, to any stream, each with a higher epoch and the sequence number 0. The rules therefore need only
// the last append of each producer, and a forgotten producer causes no gap. docs/design/streams.md has the reasons.

const (
	// TemporaryProducerPrefix begins the ID of a temporary producer.
	TemporaryProducerPrefix = "temp~"
	// TemporaryProducerLifetime is the least time for which the last append of a temporary producer is remembered. A
	// change of this value requires a new feature level.
	TemporaryProducerLifetime = 15 * time.Minute
	// DropProducersMax is the number of IDs in a DropProducers command.
	DropProducersMax = 256

	// The random part of the ID has a length in this range.
	temporaryIDBytesMin, temporaryIDBytesMax = 16, 64
)

// IsTemporaryProducer reports whether an ID has the reserved form.
func IsTemporaryProducer(id string) bool {
	random, ok := strings.CutPrefix(id, TemporaryProducerPrefix)
	return ok && len(random) >= temporaryIDBytesMin && len(random) <= temporaryIDBytesMax
}

// TemporaryView is the part of View that temporary producers need.
type TemporaryView interface {
	// HasTemporaryProducers reports whether any command so far had TemporaryProducersFeatureLevel. Until then, a
	// temporary producer is an ordinary producer of each of its streams.
	HasTemporaryProducers() bool
	// LastAppend returns the last stored append of a temporary producer, if it is remembered.
	LastAppend(producer string) (LastAppend, bool)
}

// LastAppend is what is remembered of a temporary producer.
type LastAppend struct {
	Epoch     uint64
	NameSum   uint32 // of the stream; the name itself would outlast an erase
	Next      Offset
	NextIndex Index
	Closed    bool
}

// LastAppendChange replaces the last append of a temporary producer.
type LastAppendChange struct {
	Producer string // "" for no change
	LastAppend
}

// AgeProducers forgets the temporary producers that have stored nothing since the previous AgeProducers. It does nothing
// within TemporaryProducerLifetime of that command. Package fsm executes it.
//
// Bound: it writes two keys and one for each producer in the journal, which has at most 4,096. It reads none.
type AgeProducers struct{}

// DropProducers removes temporary producers that a stream has stored below TemporaryProducersFeatureLevel.
//
// Bound: one state, and one key for each ID.
type DropProducers struct {
	Name Name
	IDs  []string // in ascending order
}

func (AgeProducers) kind() commandKind  { return kindAgeProducers }
func (DropProducers) kind() commandKind { return kindDropProducers }

func (AgeProducers) streamName() Name    { return "" }
func (c DropProducers) streamName() Name { return c.Name }

// appendOnce executes an append of a temporary producer. A retry gets the result of the first attempt, whatever has
// happened to the stream since.
func (d *decision) appendOnce(c Append) (Outcome, *Rejection) {
	p, nameSum := c.Producer, crc32.ChecksumIEEE([]byte(c.Name))
	state := &ProducerState{Epoch: p.Epoch}
	switch last, known := d.view.LastAppend(p.ID); {
	case known && p.Epoch == last.Epoch && nameSum == last.NameSum:
		return Outcome{Next: last.Next, NextIndex: last.NextIndex, Closed: last.Closed, Producer: state, Duplicate: true, Replayed: true}, nil
	case known && p.Epoch <= last.Epoch:
		return Outcome{}, &Rejection{Code: ProducerFenced, Epoch: last.Epoch}
	case !known && d.streamRemembers(c.Name, p): // The feature level has risen since the first attempt.
		return d.append(c)
	}
	c.Producer = nil
	out, rej := d.appendOrCreate(c)
	if rej != nil {
		return Outcome{}, rej
	}
	d.change.LastAppend = LastAppendChange{p.ID, LastAppend{p.Epoch, nameSum, out.Next, out.NextIndex, out.Closed}}
	out.Producer = state
	return out, nil
}

// hasTemporaryProducer reports whether appendOnce executes an append. A heartbeat stores no producer.
func (d *decision) hasTemporaryProducer(c *Append) bool {
	p := c.Producer
	return p != nil && p.Seq == 0 && IsTemporaryProducer(p.ID) && !c.IsHeartbeat() && d.view.HasTemporaryProducers()
}

// streamRemembers reports whether a stream itself has stored this append of a producer, or a later one.
func (d *decision) streamRemembers(name Name, p *Producer) bool {
	s := d.stream(name)
	if s == nil {
		return false
	}
	last, known := d.view.Producer(s.Incarnation, p.ID)
	return known && p.Epoch <= last.Epoch
}

func (d *decision) dropProducers(c DropProducers) *Rejection {
	s, rej := d.existing(c.Name)
	if rej != nil {
		return rej
	}
	for _, id := range c.IDs {
		if _, known := d.view.Producer(s.Incarnation, id); known {
			d.change.DroppedProducers = append(d.change.DroppedProducers, id)
		}
	}
	d.put(c.Name, *s)
	return nil
}

func (c DropProducers) isInRange() bool {
	for i, id := range c.IDs {
		if !IsTemporaryProducer(id) || i > 0 && id <= c.IDs[i-1] {
			return false
		}
	}
	return true
}

func (c DropProducers) appendTo(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(c.IDs)))
	for _, id := range c.IDs {
		b = appendBytes(b, id)
	}
	return b
}

func (d *decoder) dropProducers(name Name) DropProducers {
	c := DropProducers{Name: name}
	for range d.countUpTo(DropProducersMax) {
		c.IDs = append(c.IDs, d.string())
	}
	return c
}

// AppendLastAppend appends the encoding of a to b.
func AppendLastAppend(b []byte, a LastAppend) []byte {
	b = appendNumbers(b, a.Epoch, uint64(a.NameSum))
	return AppendResult(b, Result{Outcome: Outcome{Next: a.Next, NextIndex: a.NextIndex, Closed: a.Closed}})
}

// DecodeLastAppend decodes the result of AppendLastAppend.
func DecodeLastAppend(b []byte) (LastAppend, error) {
	d := decoder{b: b}
	return d.lastAppend(), d.done()
}

func (d *decoder) lastAppend() LastAppend {
	epoch, nameSum, out := d.uvarint(), d.uvarint(), d.result().Outcome
	return LastAppend{epoch, uint32(nameSum), out.Next, out.NextIndex, out.Closed}
}

// AppendLastAppendChange appends the encoding of c to b.
func AppendLastAppendChange(b []byte, c LastAppendChange) []byte {
	return AppendLastAppend(appendBytes(b, c.Producer), c.LastAppend)
}

// DecodeLastAppendChanges decodes the results of several calls of AppendLastAppendChange.
func DecodeLastAppendChanges(b []byte) (changes []LastAppendChange, err error) {
	d := decoder{b: b}
	for len(d.b) > 0 {
		changes = append(changes, LastAppendChange{d.string(), d.lastAppend()})
	}
	return changes, d.done()
}
