package storage

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

const idKeyLen = 1 + 8 + 8 + len(stream.IDDigest{})

// PutID stores the record of a message ID.
func (b *Batch) PutID(key stream.IDKey, r stream.IDRecord) {
	b.value = stream.AppendIDRecord(b.value[:0], r)
	b.put(appendIDKey(b.key[:0], key), b.value)
}

// DropIDs removes the committed records of a table.
func (b *Batch) DropIDs(t stream.IDTable) error {
	return b.deleteStored(keyRange{appendIDTable(nil, t), successor(appendIDTable(nil, t))})
}

// FindID returns the record of a message ID. Most IDs are new, so it uses an iterator: Get ignores the Bloom filters
// of the last level, and would load a block for each missing key.
func (e *Engine) FindID(key stream.IDKey) (r stream.IDRecord, ok bool, err error) {
	err = e.lookUp([]byte{prefixMessageID}, []byte{prefixMessageID + 1}, func(it *pebble.Iterator) (err error) {
		if ok = it.SeekPrefixGE(appendIDKey(make([]byte, 0, idKeyLen), key)); !ok { // The prefix of a key is the whole key.
			return it.Error()
		}
		if r, err = stream.DecodeIDRecord(it.Value()); err != nil {
			return fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		return nil
	})
	return r, ok, wrapError("read a message ID", e.cfg.Dir, err)
}

// EachID calls fn with the key of every stored message ID, until fn returns an error.
func (e *Engine) EachID(fn func(stream.IDKey) error) error {
	return e.each("read message IDs", keyAfter([]byte{prefixMessageID}), []byte{prefixMessageID + 1}, func(stored, _ []byte) (bool, error) {
		var key stream.IDKey
		numbers := stored[1:max(len(stored)-len(key.Digest), 1)]
		if err := parseNumbers(numbers, &key.Incarnation, &key.From); err != nil {
			return false, err
		}
		key.Digest = stream.IDDigest(stored[1+len(numbers):])
		return true, fn(key)
	})
}

func appendIDTable(b []byte, t stream.IDTable) []byte {
	return appendNumbers(append(b, prefixMessageID), t.Incarnation, t.From)
}

func appendIDKey(b []byte, key stream.IDKey) []byte {
	return append(appendIDTable(b, key.IDTable), key.Digest[:]...)
}
