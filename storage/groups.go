package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"mainstem/stream"
)

// The tables of a consumer group. Their keys follow the last possible entry of its queue.
const (
	groupWorkers   = 1 + iota // name: the encoded worker
	groupDeadlines            // time kind name: no value
	// name: the last error of a stream. The text can contain user data. As a key of its own, it leaves a tombstone, which an erase finds.
	groupErrors
	groupReasons // like groupErrors, for the streams that wait with a reason
	groupNames   // name: no value; see subs.NameIndex
)

func appendGroupKey(b []byte, number uint64, table byte) []byte {
	return append(appendQueueKey(b, number, math.MaxUint64), table)
}

// PutWorker sets an encoded worker of a subscription; nil removes it.
func (b *Batch) PutWorker(number uint64, name string, encoded []byte) {
	b.putOrDelete(encoded != nil, append(appendGroupKey(b.key[:0], number, groupWorkers), name...), encoded)
}

// PutLinkError sets the last error of a stream in a subscription; "" removes it.
func (b *Batch) PutLinkError(number uint64, name stream.Name, text string) {
	b.putOrDelete(text != "", append(appendGroupKey(b.key[:0], number, groupErrors), name...), []byte(text))
}

// PutWaitReason sets the reason why a stream waits in a subscription; "" removes it.
func (b *Batch) PutWaitReason(number uint64, name stream.Name, text string) {
	b.putOrDelete(text != "", append(appendGroupKey(b.key[:0], number, groupReasons), name...), []byte(text))
}

// SetNamed adds a stream to those that a subscription names, or removes it.
func (b *Batch) SetNamed(number uint64, name stream.Name, isNamed bool) {
	b.putOrDelete(isNamed, append(appendGroupKey(b.key[:0], number, groupNames), name...), nil)
}

// MoveDeadline moves an entry in the time index of a subscription. The time 0 means no entry.
func (b *Batch) MoveDeadline(number uint64, kind byte, name string, from, to stream.Time) {
	for _, at := range [...]stream.Time{from, to} {
		if at != 0 && from != to {
			key := appendNumbers(appendGroupKey(b.key[:0], number, groupDeadlines), uint64(at))
			b.putOrDelete(at == to, append(append(key, kind), name...), nil)
		}
	}
}

// Worker returns an encoded worker of a subscription.
func (e *Engine) Worker(number uint64, name string) (encoded []byte, ok bool, err error) {
	return e.get("read a worker", append(appendGroupKey(nil, number, groupWorkers), name...))
}

// EachWorker calls fn with the workers of a subscription in the order of their names, until fn returns false.
func (e *Engine) EachWorker(number uint64, fn func(encoded []byte) (bool, error)) error {
	return e.eachOfGroup(number, groupWorkers, nil, func(_, v []byte) (bool, error) { return fn(v) })
}

// EachLinkError calls fn with the failing streams of a subscription whose names have a prefix, in order, until fn returns false.
func (e *Engine) EachLinkError(number uint64, prefix string, fn func(name stream.Name, text string) bool) error {
	return e.eachText(number, groupErrors, prefix, fn)
}

// EachWaitReason is EachLinkError for the streams that wait with a reason.
func (e *Engine) EachWaitReason(number uint64, prefix string, fn func(name stream.Name, text string) bool) error {
	return e.eachText(number, groupReasons, prefix, fn)
}

func (e *Engine) eachText(number uint64, table byte, prefix string, fn func(name stream.Name, text string) bool) error {
	return e.eachOfGroup(number, table, []byte(prefix), func(key, v []byte) (bool, error) {
		return bytes.HasPrefix(key, []byte(prefix)) && fn(stream.Name(key), string(v)), nil
	})
}

// EachNamed calls fn with the streams of SetNamed in order, until fn returns false.
func (e *Engine) EachNamed(number uint64, fn func(name stream.Name) bool) error {
	return e.eachOfGroup(number, groupNames, nil, func(key, _ []byte) (bool, error) { return fn(stream.Name(key)), nil })
}

// EachDeadline calls fn with the deadlines of a subscription from a place in the index on, in order, until fn returns false.
func (e *Engine) EachDeadline(
	number uint64, from stream.Time, fromKind byte, fromName string, fn func(at stream.Time, kind byte, name string) bool,
) error {
	first := append(append(appendNumbers(nil, uint64(from)), fromKind), fromName...)
	return e.eachOfGroup(number, groupDeadlines, first, func(key, _ []byte) (bool, error) {
		if len(key) <= 9 {
			return false, fmt.Errorf("%w: deadline key %x is too short", ErrCorrupt, key)
		}
		return fn(stream.Time(binary.BigEndian.Uint64(key)), key[8], string(key[9:])), nil
	})
}

// eachOfGroup visits a table. The keys, like from, omit its prefix.
func (e *Engine) eachOfGroup(number uint64, table byte, from []byte, fn func(key, v []byte) (bool, error)) error {
	lower, upper := append(appendGroupKey(nil, number, table), from...), appendGroupKey(nil, number, table+1)
	return e.each("read a consumer group", lower, upper, func(key, v []byte) (bool, error) { return fn(key[len(upper):], v) })
}
