package storage

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// TimeIndex is an index that orders streams by the time at which the leader must submit a command.
type TimeIndex byte

// The time indexes.
const (
	ExpiryIndex     TimeIndex = prefixExpiry
	TrimIndex       TimeIndex = prefixTrim
	CompactionIndex TimeIndex = prefixCompaction
	BlockIndex      TimeIndex = prefixBlockEnd // has the digests of folders in place of names
)

// Reschedule moves a stream in an index. The time 0 means that the stream is not in the index.
func (b *Batch) Reschedule(index TimeIndex, name stream.Name, from, to stream.Time) {
	if from == to {
		return
	}
	if from != 0 {
		b.delete(appendTimeKey(b.key[:0], byte(index), from, name))
	}
	if to != 0 {
		b.put(appendTimeKey(b.key[:0], byte(index), to, name))
	}
}

// Due is an entry of a TimeIndex.
type Due struct {
	At   stream.Time
	Name stream.Name
}

// Due returns the entries of an index that follow after, up to now, oldest first, and at most limit. It does not pass
// the deleted entries before after.
func (e *Engine) Due(index TimeIndex, after Due, now stream.Time, limit int) (due []Due, err error) {
	if now <= 0 || limit <= 0 {
		return nil, nil
	}
	lower := append(appendTimeKey(nil, byte(index), after.At, after.Name), 0)
	upper := binary.BigEndian.AppendUint64([]byte{byte(index)}, uint64(now)+1)
	err = e.each("read a time index", lower, upper, func(key, _ []byte) (bool, error) {
		if len(key) < 9 {
			return false, fmt.Errorf("%w: key %x of a time index is too short", ErrCorrupt, key)
		}
		due = append(due, Due{stream.Time(binary.BigEndian.Uint64(key[1:])), stream.Name(key[9:])})
		return len(due) < limit, nil
	})
	return due, err
}

// SortByIncarnation sorts streams into the order of their records.
func (e *Engine) SortByIncarnation(due []Due) error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	slices.SortFunc(due, func(a, b Due) int { return cmp.Compare(a.Name, b.Name) }) // the order of the states
	incarnations := make(map[stream.Name]uint64, len(due))
	err = e.scanReader(in.db, []byte{prefixStream}, []byte{prefixStream + 1}, func(it *pebble.Iterator) error {
		for _, d := range due {
			if t, _, isActive := in.tails.get(d.Name); isActive {
				incarnations[d.Name] = t.Incarnation
			} else if s, err := storedState(it, d.Name); err != nil {
				return err
			} else if s != nil {
				incarnations[d.Name] = s.Incarnation
			}
		}
		return nil
	})
	slices.SortFunc(due, func(a, b Due) int { return cmp.Compare(incarnations[a.Name], incarnations[b.Name]) })
	return wrapError("sort streams", e.cfg.Dir, err)
}

// appendTimeKey appends a key of a TimeIndex.
func appendTimeKey(b []byte, prefix byte, at stream.Time, name stream.Name) []byte {
	b = binary.BigEndian.AppendUint64(append(b, prefix), uint64(at))
	return append(b, name...)
}
