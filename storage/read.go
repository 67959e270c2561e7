package storage

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// Producer returns the encoded state of a producer. The caller may keep it.
func (e *Engine) Producer(incarnation uint64, id string) (encoded []byte, ok bool, err error) {
	var buf [128]byte
	encoded, ok, err = e.get(appendProducerKey(buf[:0], incarnation, id))
	return encoded, ok, wrapError("read producer "+id, e.cfg.Dir, err)
}

// EachProducer calls fn with the producers of an incarnation in the order of their IDs, until fn returns false.
func (e *Engine) EachProducer(incarnation uint64, fn func(id string, p stream.ProducerState) bool) error {
	lower := appendIncarnation(nil, prefixProducer, incarnation)
	err := e.scan(lower, appendIncarnationEnd(nil, prefixProducer, incarnation), func(it *pebble.Iterator) error {
		for ok := it.First(); ok; ok = it.Next() {
			encoded, err := it.ValueAndErr()
			if err != nil {
				return err
			}
			p, err := stream.DecodeProducerState(encoded)
			if err != nil || !fn(string(it.Key()[len(lower):]), p) {
				return err
			}
		}
		return nil
	})
	return wrapError("list producers", e.cfg.Dir, err)
}

func (e *Engine) get(key []byte) (value []byte, ok bool, err error) {
	in, err := e.acquire()
	if err != nil {
		return nil, false, err
	}
	defer in.release()
	v, closer, err := in.db.Get(key)
	e.cfg.countWork(Work{KeysRead: 1, BytesRead: len(key) + len(v)})
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	value = append(make([]byte, 0, len(v)), v...)
	return value, true, closer.Close()
}

// successor returns the first key after all keys that begin with b. It may modify b. b must have a
// byte below 0xff.
func successor(b []byte) []byte {
	for b[len(b)-1] == 0xff {
		b = b[:len(b)-1]
	}
	b[len(b)-1]++
	return b
}

// Records calls fn with the records of an incarnation in ascending order until fn returns false. It
// begins with the last record that starts at or before pos, or with the first record. fn must not
// retain value. All records are of the same state of the database.
func (e *Engine) Records(incarnation, pos uint64, fn func(start uint64, value []byte) (more bool)) error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	defer e.pins.unpin(e.pins.pin(in))
	r := in.segments.resolver()
	defer r.close()
	return e.records(in, incarnation, pos, r.resolve, fn)
}

// RecordHeaders is Records for a caller that needs no data. Records whose data needs a read of its own are in
// their archived form.
func (e *Engine) RecordHeaders(incarnation, pos uint64, fn func(start uint64, value []byte) (more bool)) error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	return e.records(in, incarnation, pos, withoutBodies, fn)
}

func (e *Engine) records(in *instance, incarnation, pos uint64, convert func(stored []byte) ([]byte, error),
	fn func(start uint64, value []byte) (more bool)) error {
	var low, high, seek [dataKeyLen]byte
	lower := appendIncarnation(low[:0], prefixData, incarnation)
	upper := appendIncarnationEnd(high[:0], prefixData, incarnation)
	err := e.scanInstance(in, lower, upper, func(it *pebble.Iterator) error {
		at := appendDataKey(seek[:0], incarnation, pos)
		ok := it.SeekGE(at) && string(it.Key()) == string(at) // common: a read continues where the previous one ended
		if !ok {
			ok = it.SeekLT(at) || it.First()
		}
		for ; ok; ok = it.Next() {
			record, err := parseDataKey(it.Key())
			if err != nil {
				return err
			}
			v, err := it.ValueAndErr()
			if err == nil {
				v, err = convert(v)
			}
			if err != nil {
				return err
			}
			if !fn(record.First, v) {
				return nil
			}
		}
		return nil
	})
	return wrapError(fmt.Sprintf("read records of incarnation %d", incarnation), e.cfg.Dir, err)
}

// scan calls fn with an iterator over a consistent state of the database.
func (e *Engine) scan(lower, upper []byte, fn func(*pebble.Iterator) error) error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	return e.scanInstance(in, lower, upper, fn)
}

func (e *Engine) scanInstance(in *instance, lower, upper []byte, fn func(*pebble.Iterator) error) (err error) {
	it, err := in.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	defer func() {
		if closeErr := e.cfg.closeIterator(it); err == nil {
			err = closeErr
		}
	}()
	if err := fn(it); err != nil {
		return err
	}
	return it.Error()
}
