package storage

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// PutSubscription sets the encoded state of a subscription.
func (b *Batch) PutSubscription(number uint64, encoded []byte) {
	b.put(appendIncarnation(b.key[:0], prefixSubscription, number), encoded)
}

// DeleteSubscription removes a subscription. Its links must be removed before.
func (b *Batch) DeleteSubscription(number uint64) {
	b.delete(appendIncarnation(b.key[:0], prefixSubscription, number))
}

// PutLink sets the encoded cursor of a subscription on a stream. isNew must be true for the first
// cursor.
func (b *Batch) PutLink(name stream.Name, number uint64, encoded []byte, isNew bool) {
	b.put(appendLinkKey(b.key[:0], name, number), encoded)
	if isNew {
		b.put(appendLinkedKey(b.key[:0], number, name))
		b.names = append(b.names, hashName(name))
	}
}

// DeleteLink removes the cursor of a subscription on a stream.
func (b *Batch) DeleteLink(name stream.Name, number uint64) {
	b.delete(appendLinkKey(b.key[:0], name, number))
	b.delete(appendLinkedKey(b.key[:0], number, name))
}

// PutQueueEntry adds a stream to the queue of a subscription.
func (b *Batch) PutQueueEntry(number, rank uint64, name stream.Name) {
	b.value = append(b.value[:0], name...)
	b.put(appendQueueKey(b.key[:0], number, rank), b.value)
}

// DeleteQueueEntry removes a stream from the queue of a subscription.
func (b *Batch) DeleteQueueEntry(number, rank uint64) {
	b.delete(appendQueueKey(b.key[:0], number, rank))
}

// PutFeed sets the encoded feed of a stream; nil removes it.
func (b *Batch) PutFeed(name stream.Name, encoded []byte) {
	b.putOrDelete(encoded != nil, append(append(b.key[:0], prefixFeed), name...), encoded)
}

// PutSigningKeys sets the encoded signing keys.
func (b *Batch) PutSigningKeys(encoded []byte) {
	b.put([]byte{prefixSigning}, encoded)
}

// appendLinkPrefix appends the prefix of all links of a stream. Names have no zero byte, therefore
// the prefix does not match longer names.
func appendLinkPrefix(b []byte, name stream.Name) []byte {
	return append(append(append(b, prefixLink), name...), 0)
}

func appendLinkKey(b []byte, name stream.Name, number uint64) []byte {
	return binary.BigEndian.AppendUint64(appendLinkPrefix(b, name), number)
}

func appendLinkedKey(b []byte, number uint64, name stream.Name) []byte {
	return append(appendIncarnation(b, prefixLinked, number), name...)
}

func appendQueueKey(b []byte, number, rank uint64) []byte {
	return binary.BigEndian.AppendUint64(appendIncarnation(b, prefixQueue, number), rank)
}

// EachSubscription calls fn with all subscriptions in the order of their numbers. fn must not
// retain encoded.
func (e *Engine) EachSubscription(fn func(number uint64, encoded []byte) error) error {
	return e.each("read subscriptions", []byte{prefixSubscription}, []byte{prefixSubscription + 1}, func(key, v []byte) (bool, error) {
		if len(key) != 9 {
			return false, fmt.Errorf("%w: subscription key %x has the wrong length", ErrCorrupt, key)
		}
		return true, fn(binary.BigEndian.Uint64(key[1:]), v)
	})
}

// EachFeed calls fn with all feeds in the order of the stream names. fn must not retain encoded.
func (e *Engine) EachFeed(fn func(name stream.Name, encoded []byte) error) error {
	return e.each("read feeds", []byte{prefixFeed}, []byte{prefixFeed + 1}, func(key, v []byte) (bool, error) {
		return true, fn(stream.Name(key[1:]), v)
	})
}

// LinksOf calls fn with the links of a stream to subscriptions above a number, in ascending order,
// until fn returns false. fn must not retain encoded.
func (e *Engine) LinksOf(name stream.Name, above uint64, fn func(number uint64, encoded []byte) (bool, error)) error {
	if e.isUnusedName(name) {
		return nil
	}
	prefix := len(appendLinkPrefix(nil, name))
	lower, upper := keyAfter(appendLinkKey(nil, name, above)), successor(appendLinkPrefix(nil, name))
	return e.lookUpEach("read links of "+string(name), lower, upper, func(key, v []byte) (bool, error) {
		if len(key) != prefix+8 {
			return false, fmt.Errorf("%w: link key %x has the wrong length", ErrCorrupt, key)
		}
		return fn(binary.BigEndian.Uint64(key[prefix:]), v)
	})
}

// LinksAmong is LinksOf for the subscriptions with some numbers. It uses exact keys, so Bloom filters rule out most tables.
func (e *Engine) LinksAmong(name stream.Name, numbers []uint64, fn func(number uint64, encoded []byte) error) error {
	if e.isUnusedName(name) {
		return nil
	}
	err := e.lookUp([]byte{prefixLink}, []byte{prefixLink + 1}, func(it *pebble.Iterator) (err error) {
		for i := 0; i < len(numbers) && err == nil; i++ {
			if it.SeekPrefixGE(appendLinkKey(nil, name, numbers[i])) {
				err = fn(numbers[i], it.Value())
			}
			err = cmp.Or(it.Error(), err)
		}
		return err
	})
	return wrapError("read links of "+string(name), e.cfg.Dir, err)
}

// Link returns the encoded cursor of a subscription on a stream.
func (e *Engine) Link(name stream.Name, number uint64) (encoded []byte, ok bool, err error) {
	return e.get("read a link of "+string(name), appendLinkKey(nil, name, number))
}

// Linked calls fn with the streams that a subscription is linked to and that come after a name, in
// ascending order, until fn returns false.
func (e *Engine) Linked(number uint64, after stream.Name, fn func(name stream.Name) bool) error {
	lower, upper := keyAfter(appendLinkedKey(nil, number, after)), appendIncarnationEnd(nil, prefixLinked, number)
	return e.each("list the streams of a subscription", lower, upper, func(key, _ []byte) (bool, error) {
		return fn(stream.Name(key[9:])), nil
	})
}

// Queue calls fn with the entries of the queue of a subscription whose ranks are greater than after and at
// most upTo, in ascending order, until fn returns false.
func (e *Engine) Queue(number, after, upTo uint64, fn func(rank uint64, name stream.Name) bool) error {
	if after >= upTo {
		return nil
	}
	lower, upper := appendQueueKey(nil, number, after+1), keyAfter(appendQueueKey(nil, number, upTo))
	return e.lookUpEach("read the queue of a subscription", lower, upper, func(key, v []byte) (bool, error) {
		if len(key) != len(lower) {
			return false, fmt.Errorf("%w: queue key %x has the wrong length", ErrCorrupt, key)
		}
		return fn(binary.BigEndian.Uint64(key[9:]), stream.Name(v)), nil
	})
}

// SigningKeys returns the encoded signing keys.
func (e *Engine) SigningKeys() (encoded []byte, ok bool, err error) {
	return e.get("read signing keys", []byte{prefixSigning})
}
