package storage

import (
	"bytes"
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
// A state with WrittenAt is stored with each record, and needs no such search. Notes usually avoid it too; see tails.go.

// Stream returns the state of a stream, or nil if it does not exist. The caller may keep it.
func (e *Engine) Stream(name stream.Name) (s *stream.State, err error) {
	if e.isUnusedName(name) {
		return nil, nil
	}
	err = e.lookUp([]byte{prefixData}, []byte{prefixStream + 1}, func(it *pebble.Iterator) error {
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
	s, err := storedState(it, name)
	if s == nil {
		return nil, err
	}
	if s.WrittenAt == 0 {
		var t Tail
		t, err = e.verifiedTail(it, name, s)
		t.moveState(s)
	}
	return s.SkipErased(e.ErasedTo), err
}

// verifiedTail returns a tail that moves s as the result of searchTail does. It changes the bounds of it.
//
// Commands depend on the result, so a note only says where to look. Records are contiguous: the last one is the one at
// whose end no other begins. Two exact-key lookups prove that, and a wrong note only costs the search.
func (e *Engine) verifiedTail(it *pebble.Iterator, name stream.Name, s *stream.State) (Tail, error) {
	hint, err := e.tailHint(it, name)
	if err != nil {
		return Tail{}, err
	}
	if hint.Incarnation != s.Incarnation {
		return searchTail(it, s)
	}
	records, t := Headers{it}, Tail{Incarnation: s.Incarnation}
	if hint.End > s.End {
		last, ok, err := records.At(s.Incarnation, hint.Start)
		if err != nil {
			return t, err
		}
		if ok {
			t = tailOf(s.Incarnation, &last)
		}
	}
	if _, hasMore, err := records.At(s.Incarnation, max(t.End, s.End)); !hasMore {
		return t, err
	}
	return searchTail(it, s)
}

// tailHint returns the tail from the memory or from the note, or the zero value. It changes the bounds of it.
func (e *Engine) tailHint(it *pebble.Iterator, name stream.Name) (Tail, error) {
	if in := e.current.Load(); in != nil {
		if t, _, isActive := in.tails.get(name); isActive {
			return t, nil
		}
	}
	it.SetBounds([]byte{prefixNote}, []byte{prefixNote + 1})
	if !it.SeekPrefixGE(appendNoteKey(nil, name)) {
		return Tail{}, it.Error()
	}
	value, err := it.ValueAndErr()
	t, _ := parseNote(name, value) // An empty or invalid note is no hint.
	return t, err
}

// EachStream calls fn with the streams whose names begin with prefix and come after the name after,
// in the order of their bytes, until fn returns false. fn may keep the state. Unlike Stream, EachStream sets WrittenAt
// for each stream that retains data of its own.
func (e *Engine) EachStream(prefix, after string, fn func(name stream.Name, s *stream.State) bool) error {
	err := e.walk(nameKeys(prefix, after), func(it *pebble.Iterator, tails *tailReader) error {
		return eachStoredState(it, func(name stream.Name, s *stream.State) (bool, error) {
			t, err := tails.move(name, s)
			if s.WrittenAt == 0 && t.End == s.End {
				s.WrittenAt = t.At
			}
			return err == nil && fn(name, s.SkipErased(e.ErasedTo)), err
		})
	})
	return wrapError("list streams", e.cfg.Dir, err)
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
	keys := nameKeys(prefix, after)
	err := e.scan(keys.from, keys.to, func(it *pebble.Iterator) error {
		for ok := it.First(); ok && fn(stream.Name(it.Key()[1:])); ok = it.Next() {
		}
		return nil
	})
	return wrapError("list streams", e.cfg.Dir, err)
}

// FindLabelled looks at the next limit streams after a name, and returns those that may have a label with a key. It decodes no
// state. The search continues after next, which is "" at the end.
func (e *Engine) FindLabelled(key string, after stream.Name, limit int) (names []stream.Name, next stream.Name, err error) {
	keys, label := nameKeys("", string(after)), []byte(key+"=")
	err = e.each("list streams", keys.from, keys.to, func(stored, encoded []byte) (bool, error) {
		if bytes.Contains(encoded, label) {
			names = append(names, stream.Name(stored[1:]))
		}
		if limit--; limit == 0 {
			next = stream.Name(stored[1:])
		}
		return limit > 0, nil
	})
	return names, next, err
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

// nameKeys returns the keys of the states whose names begin with prefix and come after the name after.
func nameKeys(prefix, after string) keyRange {
	lower, upper := appendStreamKey(nil, prefix), successor(appendStreamKey(nil, prefix))
	if next := append(appendStreamKey(nil, after), 0); after != "" && string(next) > string(lower) {
		lower = next
	}
	return keyRange{lower, upper}
}

// walk calls fn with an iterator over a consistent state of the database, and with the tails of this state.
func (e *Engine) walk(keys keyRange, fn func(*pebble.Iterator, *tailReader) error) error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	reached := in.globals.Load() // before the iterator exists
	return e.scanReader(in.db, keys.from, keys.to, func(it *pebble.Iterator) (err error) {
		tails := in.newTailReader(it, reached)
		defer func() { err = errors.Join(err, tails.close()) }()
		return fn(it, tails)
	})
}

// eachStoredState calls fn with the state of each stream in the range of it. Its tail can be old.
func eachStoredState(it *pebble.Iterator, fn func(name stream.Name, s *stream.State) (more bool, err error)) error {
	return eachPair(it, func(key, encoded []byte) (bool, error) {
		name := stream.Name(key[1:])
		s, err := decodeState(name, encoded)
		if err != nil {
			return false, err
		}
		return fn(name, s)
	})
}

// storedState returns the state of a stream, or nil. Its tail can be old.
func storedState(it *pebble.Iterator, name stream.Name) (*stream.State, error) {
	var buf [128]byte
	if !it.SeekPrefixGE(appendStreamKey(buf[:0], name)) {
		return nil, it.Error()
	}
	encoded, err := it.ValueAndErr()
	if err != nil {
		return nil, err
	}
	return decodeState(name, encoded)
}

func decodeState(name stream.Name, encoded []byte) (*stream.State, error) {
	s, err := stream.DecodeState(encoded)
	if err != nil {
		return nil, fmt.Errorf("%w: decode stream %q: %w", ErrCorrupt, name, err)
	}
	return &s, nil
}
