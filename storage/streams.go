package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// An append stores only a record, and not the state of the stream. Therefore the stored state can
// have an old tail. The functions in this file return states with the current tail, which is the
// end of the last record. The last append has also renewed the TTL.
// A state with WrittenAt is stored with each record, and needs no such search.

// Stream returns the state of a stream, or nil if it does not exist. The caller may keep it.
func (e *Engine) Stream(name stream.Name) (s *stream.State, err error) {
	err = e.scan([]byte{prefixData}, []byte{prefixStream + 1}, func(it *pebble.Iterator) error {
		s, err = e.readState(it, name)
		return err
	})
	if err != nil {
		return nil, wrapError("read stream "+string(name), e.cfg.Dir, err)
	}
	return s, nil
}

// readState returns the state of a stream, or nil. It changes the bounds of it.
func (e *Engine) readState(it *pebble.Iterator, name stream.Name) (*stream.State, error) {
	var buf [128]byte
	if !it.SeekPrefixGE(appendStreamKey(buf[:0], name)) {
		return nil, it.Error()
	}
	encoded, err := it.ValueAndErr()
	if err != nil {
		return nil, err
	}
	s, err := decodeState(name, encoded)
	if err != nil {
		return nil, err
	}
	if s.WrittenAt == 0 {
		_, err = moveToTail(it, s)
	}
	return s.SkipErased(e.ErasedTo), err
}

// EachStream calls fn with the streams whose names begin with prefix and come after the name after,
// in the order of their bytes, until fn returns false. fn may keep the state.
func (e *Engine) EachStream(prefix, after string, fn func(name stream.Name, s *stream.State) bool) error {
	return e.scanNames(prefix, after, func(it *pebble.Iterator) error {
		return eachState(it, tailReader{}, func(name stream.Name, s *stream.State, _ bool) (more bool, err error) {
			return fn(name, s.SkipErased(e.ErasedTo)), nil
		})
	})
}

// EachStreamInPages visits all streams until fn returns an error. No iterator is open during fn, so fn may wait.
func (e *Engine) EachStreamInPages(ctx context.Context, fn func(name stream.Name, s *stream.State) error) error {
	const pageLen = 1024
	for after := ""; ; {
		var names []stream.Name
		var states []*stream.State
		err := e.EachStream("", after, func(name stream.Name, s *stream.State) bool {
			names, states, after = append(names, name), append(states, s), string(name)
			return len(names) < pageLen
		})
		for i := 0; err == nil && i < len(names); i++ {
			err = cmp.Or(fn(names[i], states[i]), ctx.Err())
		}
		if err != nil || len(names) < pageLen {
			return err
		}
	}
}

// EachName is EachStream without the states, which is faster.
func (e *Engine) EachName(prefix, after string, fn func(name stream.Name) bool) error {
	return e.scanNames(prefix, after, func(it *pebble.Iterator) error {
		for ok := it.First(); ok && fn(stream.Name(it.Key()[1:])); ok = it.Next() {
		}
		return nil
	})
}

// CountStreams returns the number of streams that are not deleted. It reads the state of each stream.
func (e *Engine) CountStreams(ctx context.Context) (n int64, err error) {
	err = e.each("list streams", []byte{prefixStream}, []byte{prefixStream + 1}, func(_, encoded []byte) (bool, error) {
		s, err := stream.DecodeState(encoded)
		if err == nil && !s.SoftDeleted {
			n++
		}
		return ctx.Err() == nil, err
	})
	return n, cmp.Or(err, ctx.Err())
}

func (e *Engine) scanNames(prefix, after string, fn func(*pebble.Iterator) error) error {
	lower, upper := appendStreamKey(nil, prefix), successor(appendStreamKey(nil, prefix))
	if next := append(appendStreamKey(nil, after), 0); after != "" && string(next) > string(lower) {
		lower = next
	}
	return wrapError("list streams", e.cfg.Dir, e.scan(lower, upper, fn))
}

// eachState calls fn with the state of each stream in the range of it. For isShort, see moveToTail.
func eachState(
	it *pebble.Iterator, tails tailReader, fn func(name stream.Name, s *stream.State, isShort bool) (more bool, err error),
) (err error) {
	defer func() { err = errors.Join(err, tails.close()) }()
	return eachPair(it, func(key, encoded []byte) (bool, error) {
		name := stream.Name(key[1:])
		s, err := decodeState(name, encoded)
		if err != nil {
			return false, err
		}
		isShort, err := tails.move(it, s)
		if err != nil {
			return false, err
		}
		return fn(name, s, isShort)
	})
}

// tailReader calls moveToTail while another iterator visits the streams. It reads the same state of
// the database as this iterator.
type tailReader struct {
	records   *pebble.Iterator
	checksAll bool // also searches the last record of a stream whose stored tail is current
}

func (r *tailReader) move(it *pebble.Iterator, s *stream.State) (isShort bool, err error) {
	if s.WrittenAt != 0 && !r.checksAll {
		return false, nil
	}
	if r.records == nil {
		bounds := pebble.IterOptions{LowerBound: []byte{prefixData}, UpperBound: []byte{prefixData + 1}}
		if r.records, err = it.Clone(pebble.CloneOptions{IterOptions: &bounds}); err != nil {
			return false, err
		}
	}
	return moveToTail(r.records, s)
}

func (r *tailReader) close() error {
	if r.records == nil {
		return nil
	}
	return r.records.Close()
}

// moveToTail sets the tail of s to the end of the last record. It changes the bounds of it. If the
// records end before the stored tail, moveToTail does not change the tail. isShort then reports
// whether records are missing that retention has not removed. A read at the missing position
// returns an error.
func moveToTail(it *pebble.Iterator, s *stream.State) (isShort bool, err error) {
	var low, high [dataKeyLen]byte
	// The search ends at FreedTo, so that it does not pass the deleted records of a stream that has no others.
	it.SetBounds(appendDataKey(low[:0], s.Incarnation, s.FreedTo), appendIncarnationEnd(high[:0], prefixData, s.Incarnation))
	var last stream.Record
	if it.Last() {
		last, err = currentRecord(it, withoutBodies)
	} else {
		err = it.Error()
	}
	end := last.End()
	isShort = end < s.End && max(s.OwnStart, s.Earliest) < s.End
	if end > s.End {
		s.End, s.NextIndex = end, last.Index.Add(last.Messages())
		if s.Deadline != 0 {
			last.EachAppend(func(_, _ uint64, at stream.Time) bool {
				s.Deadline = s.DeadlineAfterUse(at)
				return true
			})
		}
	}
	return isShort, err
}

func decodeState(name stream.Name, encoded []byte) (*stream.State, error) {
	s, err := stream.DecodeState(encoded)
	if err != nil {
		return nil, fmt.Errorf("%w: decode stream %q: %w", ErrCorrupt, name, err)
	}
	return &s, nil
}
