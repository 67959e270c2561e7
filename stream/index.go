package stream

import (
	"encoding/binary"
	"errors"
	"strconv"
)

// Index is the number of a message. Messages count from 0, and each append to a stream without JSON is
// one message. The zero value means that there is no number.
type Index struct{ plusOne uint64 }

// IndexOf returns the Index with the number n.
func IndexOf(n uint64) Index { return Index{n + 1} }

// IsSet reports whether i has a number.
func (i Index) IsSet() bool { return i.plusOne != 0 }

// Number returns the number. i must be set.
func (i Index) Number() uint64 { return i.plusOne - 1 }

// Add returns the index n messages later. It is set only if i is.
func (i Index) Add(n uint64) Index {
	if i.IsSet() {
		i.plusOne += n
	}
	return i
}

// String returns the decimal number, or "" if there is none.
func (i Index) String() string { return string(i.AppendTo(make([]byte, 0, 20))) }

// AppendTo appends the result of String to b.
func (i Index) AppendTo(b []byte) []byte {
	if !i.IsSet() {
		return b
	}
	return strconv.AppendUint(b, i.Number(), 10)
}

// ErrAwaitsNumbers is the error of a read that needs the numbers of a stream; see State.AwaitsNumbers.
var ErrAwaitsNumbers = errors.New("the messages of the stream have no numbers yet")

// ContinueNumbering changes nothing. Package fsm numbers the streams from before PositionsFeatureLevel
// in one step before each entry of this level, and an idle cluster has no other entries.
//
// Bound: no key. The step visits 1,024 states or records, or 4 MiB of data and one more record.
type ContinueNumbering struct{}

func (ContinueNumbering) kind() commandKind { return kindContinueNumbering }
func (ContinueNumbering) streamName() Name  { return "" }

// AwaitsNumbers reports whether the messages of the stream have no numbers yet, but will get them.
func (s *State) AwaitsNumbers() bool { return !s.NextIndex.IsSet() && !s.Unnumbered }

// startNumbers sets the number of the first own message of a new stream. A fork of a stream that awaits
// its numbers awaits them too.
func (d *decision) startNumbers(s *State) {
	if s.Origin == nil {
		switch {
		case d.view.FeatureLevel() < PositionsFeatureLevel:
		case s.IsCompacted():
			s.Unnumbered = true
		default:
			s.NextIndex = IndexOf(0)
		}
		return
	}
	source := d.stream(s.Origin.Source)
	s.NextIndex, s.Unnumbered = source.NextIndex, source.Unnumbered
	if source.NextIndex.IsSet() && s.OwnStart < source.End {
		incarnation, _ := source.IncarnationAt(s.OwnStart)
		s.NextIndex = d.view.IndexAt(incarnation, s.OwnStart)
	}
}

// Tags of the optional fields of a State that belong to positions.
const (
	tagNextIndex   = 10
	tagUnnumbered  = 11
	tagCheckpoints = 12
)

func appendPositionFields(b []byte, s *State) []byte {
	if s.NextIndex.IsSet() {
		b = binary.AppendUvarint(append(b, tagNextIndex), s.NextIndex.Number())
	}
	if s.Unnumbered {
		b = append(b, tagUnnumbered)
	}
	if len(s.Checkpoints) > 0 {
		b = binary.AppendUvarint(append(b, tagCheckpoints), uint64(len(s.Checkpoints)))
		for _, c := range s.Checkpoints {
			b = binary.AppendUvarint(appendBytes(b, c.Name), c.Pos)
		}
	}
	return b
}

func (d *decoder) positionFields(s *State) {
	if d.hasTag(tagNextIndex) {
		s.NextIndex = d.index()
	}
	s.Unnumbered = d.hasTag(tagUnnumbered)
	if d.hasTag(tagCheckpoints) {
		for range d.count() {
			s.Checkpoints = append(s.Checkpoints, Checkpoint{d.string(), d.uvarint()})
		}
	}
}

func (d *decoder) index() Index {
	n := d.uvarint()
	if n > offsetMax { // Each message has at least one byte.
		d.fail()
	}
	return IndexOf(n)
}
