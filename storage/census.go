package storage

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// Census is the progress of the count of all state. The count visits the keys in their order. The zero
// value has counted nothing.
type Census struct {
	isStarted bool
	next      string // the first key that is not counted; "" at the end
}

// CensusVisitor receives the state that Engine.ContinueCensus finds.
type CensusVisitor struct {
	Link         func(name stream.Name)
	Producer     func(incarnation uint64, id string)
	Stream       func(name stream.Name, s *stream.State) // the tail of s can be old
	Subscription func(number uint64)
}

// IsStarted reports whether the first step is done.
func (c Census) IsStarted() bool { return c.isStarted }

// IsComplete reports whether all state is counted.
func (c Census) IsComplete() bool { return c.isStarted && c.next == "" }

// HasStream reports whether the census has passed the place of a stream.
func (c Census) HasStream(name stream.Name) bool {
	return c.IsComplete() || c.isStarted && string(appendStreamKey(nil, name)) < c.next
}

// HasProducer reports whether the census has passed the place of a producer.
func (c Census) HasProducer(incarnation uint64, id string) bool {
	return c.IsComplete() || c.isStarted && string(appendProducerKey(nil, incarnation, id)) < c.next
}

// HasLink reports whether the census has passed the place of a link.
func (c Census) HasLink(number uint64, name stream.Name) bool {
	return c.IsComplete() || c.isStarted && string(appendLinkedKey(nil, number, name)) < c.next
}

// HasSubscription reports whether the census has passed the place of a subscription.
func (c Census) HasSubscription(number uint64) bool {
	return c.IsComplete() || c.isStarted && string(appendIncarnation(nil, prefixSubscription, number)) < c.next
}

// ContinueCensus passes the next keys of an incomplete census to v, at most limit, and returns the new
// progress.
func (e *Engine) ContinueCensus(c Census, limit int, v CensusVisitor) (Census, error) {
	after := Census{isStarted: true}
	err := e.scan([]byte{prefixLinked}, []byte{prefixSubscription + 1}, func(it *pebble.Iterator) error {
		for _, prefix := range [...]byte{prefixLinked, prefixProducer, prefixStream, prefixSubscription} {
			from, to := max(c.next, string([]byte{prefix})), []byte{prefix + 1}
			if from >= string(to) {
				continue
			}
			it.SetBounds([]byte(from), to)
			err := eachPair(it, func(key, value []byte) (bool, error) {
				if limit--; limit < 0 {
					after.next = string(key)
					return false, nil
				}
				return true, v.visit(key, value)
			})
			if err != nil || limit < 0 {
				return err
			}
		}
		return nil
	})
	return after, wrapError("count the state", e.cfg.Dir, err)
}

func (v *CensusVisitor) visit(key, encoded []byte) error {
	if key[0] == prefixStream {
		name := stream.Name(key[1:])
		s, err := decodeState(name, encoded)
		if err == nil {
			v.Stream(name, s)
		}
		return err
	}
	if len(key) < 9 {
		return fmt.Errorf("%w: key %x is too short", ErrCorrupt, key)
	}
	switch number, rest := binary.BigEndian.Uint64(key[1:]), string(key[9:]); key[0] {
	case prefixLinked:
		v.Link(stream.Name(rest))
	case prefixProducer:
		v.Producer(number, rest)
	case prefixSubscription:
		v.Subscription(number)
	}
	return nil
}

// SetProducerUsage stores the usage of the producers of an incarnation. The zero value removes it.
func (b *Batch) SetProducerUsage(incarnation uint64, u stream.Usage) {
	b.value = appendNumbers(b.value[:0], u.Count, u.Bytes)
	b.putOrDelete(u != stream.Usage{}, appendIncarnation(b.key[:0], prefixUsage, incarnation), b.value)
}

// ProducerUsage returns what SetProducerUsage has stored.
func (e *Engine) ProducerUsage(incarnation uint64) (u stream.Usage, err error) {
	_, err = e.getNumbers("read the number of producers", appendIncarnation(nil, prefixUsage, incarnation), &u.Count, &u.Bytes)
	return u, err
}
