package storage

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// Producer returns the encoded state of a producer. The caller may keep it.
func (e *Engine) Producer(incarnation uint64, id string) (encoded []byte, ok bool, err error) {
	var buf [128]byte
	return e.get("read a producer", appendProducerKey(buf[:0], incarnation, id))
}

// EachProducer calls fn with the producers of an incarnation in the order of their IDs, until fn returns false.
func (e *Engine) EachProducer(incarnation uint64, fn func(id string, p stream.ProducerState) bool) error {
	lower, upper := appendIncarnation(nil, prefixProducer, incarnation), appendIncarnationEnd(nil, prefixProducer, incarnation)
	return e.each("list producers", lower, upper, func(key, encoded []byte) (bool, error) {
		p, err := stream.DecodeProducerState(encoded)
		return err == nil && fn(string(key[len(lower):]), p), err
	})
}

// get returns a copy of a value. operation describes the read in an error.
func (e *Engine) get(operation string, key []byte) (value []byte, ok bool, err error) {
	in, err := e.acquire()
	if err != nil {
		return nil, false, err
	}
	defer in.release()
	ok, err = e.peek(in, key, func(stored []byte) error {
		value = append(make([]byte, 0, len(stored)), stored...)
		return nil
	})
	return value, ok, wrapError(operation, e.cfg.Dir, err)
}

// peek calls fn with the value of a key, if there is one. fn must not retain it. Unlike an iterator, peek opens no table
// below the one that has the key, so it is cheapest for a key that was written recently.
func (e *Engine) peek(in *instance, key []byte, fn func(value []byte) error) (ok bool, err error) {
	value, closer, err := in.db.Get(key)
	e.cfg.countWork(Work{KeysRead: 1, BytesRead: len(key) + len(value)})
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer func() { err = cmp.Or(err, closer.Close()) }()
	return true, fn(value)
}

// HasRecord reports whether a record begins at pos.
func (e *Engine) HasRecord(incarnation, pos uint64) (bool, error) {
	in, err := e.acquire()
	if err != nil {
		return false, err
	}
	defer in.release()
	ok, err := e.peek(in, appendDataKey(nil, incarnation, pos), func([]byte) error { return nil })
	return ok, wrapError("find a record", e.cfg.Dir, err)
}

// getNumbers is get for a result of appendNumbers.
func (e *Engine) getNumbers(operation string, key []byte, numbers ...*uint64) (ok bool, err error) {
	value, ok, err := e.get(operation, key)
	if ok && err == nil {
		err = wrapError(operation, e.cfg.Dir, parseNumbers(value, numbers...))
	}
	return ok && err == nil, err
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
	var low, high, seek [dataKeyLen]byte
	lower := appendIncarnation(low[:0], prefixData, incarnation)
	upper := appendIncarnationEnd(high[:0], prefixData, incarnation)
	err := e.withBodies(func(in *instance, bodies *resolver) error {
		return e.lookUpIn(in, lower, upper, func(it *pebble.Iterator) error {
			at := appendDataKey(seek[:0], incarnation, pos)
			ok := it.SeekGE(at)
			if !ok || string(it.Key()) != string(at) { // Each seek clears the error of the previous one.
				ok = it.Error() == nil && it.SeekLT(at) || it.Error() == nil && it.First()
			}
			for ; ok; ok = it.Next() {
				record, err := parseDataKey(it.Key())
				if err != nil {
					return err
				}
				if value, err := bodies.replicatedValue(it); err != nil || !fn(record.First, value) {
					return err
				}
			}
			return nil
		})
	})
	return wrapError(fmt.Sprintf("read records of incarnation %d", incarnation), e.cfg.Dir, err)
}

// fewRecordsMax is about the number of tables that a range seek visits under load.
const fewRecordsMax = 8

// FewRecords is Records for a short read that is expected to stop at end. It looks up the first records by their exact keys, and
// so loads only their blocks. A range seek loads a block of each table that spans the stream, even if the records are still in
// memory. It takes over once the rest has room for more records of the same size than lookups remain.
// The records can be of different states of the database.
func (e *Engine) FewRecords(incarnation, pos, end uint64, fn func(start uint64, value []byte) (more bool)) error {
	next, more := pos, true
	err := e.withBodies(func(in *instance, bodies *resolver) error {
		visit := func(stored []byte) error {
			value, err := bodies.resolve(stored)
			if err != nil {
				return err
			}
			r, err := parseRecord(incarnation, next, value)
			more, next = err == nil && fn(next, value), r.End()
			return err
		}
		var key [dataKeyLen]byte
		for left := uint64(fewRecordsMax - 1); ; left-- {
			start := next
			isFound, err := e.peek(in, appendDataKey(key[:0], incarnation, start), visit)
			if err != nil || !isFound || !more || left == 0 || end > next+left*(next-start) {
				return err
			}
		}
	})
	if err != nil || !more {
		return wrapError("read records", e.cfg.Dir, err)
	}
	return e.Records(incarnation, next, func(start uint64, value []byte) bool {
		isVisited := pos < next && start < next
		return isVisited || fn(start, value)
	})
}

// withBodies calls fn with the current database, and keeps the bodies of its records readable meanwhile.
func (e *Engine) withBodies(fn func(in *instance, bodies *resolver) error) error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	defer e.pins.unpin(e.pins.pin(in))
	bodies := in.segments.resolver()
	defer bodies.close()
	return fn(in, &bodies)
}

// pairVisitor receives a pair. It must not retain key and value.
type pairVisitor = func(key, value []byte) (more bool, err error)

// eachPair calls fn with the pairs within the bounds of it.
func eachPair(it *pebble.Iterator, fn pairVisitor) error {
	for more := it.First(); more; more = more && it.Next() {
		value, err := it.ValueAndErr()
		if err == nil {
			more, err = fn(it.Key(), value)
		}
		if err != nil {
			return err
		}
	}
	return it.Error()
}

// each calls fn with the pairs from lower to before upper. operation describes the read in an error.
func (e *Engine) each(operation string, lower, upper []byte, fn pairVisitor) error {
	return wrapError(operation, e.cfg.Dir, e.scan(lower, upper, func(it *pebble.Iterator) error { return eachPair(it, fn) }))
}

// scan calls fn with an iterator over a consistent state of the database.
func (e *Engine) scan(lower, upper []byte, fn func(*pebble.Iterator) error) error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	return e.scanReader(in.db, lower, upper, fn)
}

func (e *Engine) scanReader(r pebble.Reader, lower, upper []byte, fn func(*pebble.Iterator) error) (err error) {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, e.cfg.closeIterator(it)) }() // Close returns an error of the iterator.
	return fn(it)
}
