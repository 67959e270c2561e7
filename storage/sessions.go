package storage

import (
	"encoding/binary"
	"fmt"
)

const (
	sessionKeyLen = 1 + 8
	slotKeyLen    = sessionKeyLen + 1
	resultsKeyLen = sessionKeyLen + 8
)

// PutSession sets the encoded state of a proposer's session.
func (b *Batch) PutSession(id uint64, encoded []byte) {
	b.put(appendIncarnation(b.key[:0], prefixSession, id), encoded)
}

// DropSession removes a session with its slots and results.
func (b *Batch) DropSession(id uint64) { b.deleteRange(incarnationKeys(prefixSession, id)) }

// PutSlot sets a slot of a session. It contains the results of a batch and the state of the session
// after it.
func (b *Batch) PutSlot(id uint64, slot byte, encoded []byte) {
	b.put(append(appendIncarnation(b.key[:0], prefixSession, id), slot), encoded)
}

// PutResults sets the encoded results of a batch that has no slot.
func (b *Batch) PutResults(id, sequence uint64, encoded []byte) {
	b.put(appendResultsKey(b.key[:0], id, sequence), encoded)
}

// DeleteResults removes the results of a batch that has no slot.
func (b *Batch) DeleteResults(id, sequence uint64) {
	b.delete(appendResultsKey(b.key[:0], id, sequence))
}

func appendResultsKey(b []byte, id, sequence uint64) []byte {
	return appendNumbers(append(b, prefixSession), id, sequence)
}

// Sessions receives the results of EachSession. Its methods must not retain encoded.
type Sessions interface {
	Session(id uint64, encoded []byte) error
	Slot(id uint64, encoded []byte) error
	Results(id, sequence uint64, encoded []byte) error
}

// EachSession calls the methods of to for every session, followed by its slots and its other
// results.
func (e *Engine) EachSession(to Sessions) error {
	return e.each("read sessions", []byte{prefixSession}, []byte{prefixSession + 1}, func(key, v []byte) (bool, error) {
		switch len(key) {
		case sessionKeyLen:
			return true, to.Session(binary.BigEndian.Uint64(key[1:]), v)
		case slotKeyLen:
			return true, to.Slot(binary.BigEndian.Uint64(key[1:]), v)
		case resultsKeyLen:
			return true, to.Results(binary.BigEndian.Uint64(key[1:]), binary.BigEndian.Uint64(key[sessionKeyLen:]), v)
		}
		return false, fmt.Errorf("%w: session key %x has the wrong length", ErrCorrupt, key)
	})
}
