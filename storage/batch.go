package storage

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// batchBytesRetained is the size of the buffer that Reset keeps. It is sufficient for the largest
// log entry.
const batchBytesRetained = 4 << 20

// Batch collects changes for one Commit. It can be reused after Reset. It is not safe for
// concurrent use. Its methods do not retain their arguments.
type Batch struct {
	engine *Engine
	target *instance // that inner belongs to
	inner  *pebble.Batch
	key    [256]byte // buffer
	value  []byte    // buffer

	// The following fields list the additions since Reset. DropIncarnation and FreeRecords need
	// them, because their iterators do not see this batch.
	records   []recordKey
	producers []uint64 // incarnations
	numbers   []numberTable

	references batchReferences
	tails      []tailChange
	names      []uint64        // hashes; see nameFilter
	erased     []uint64        // incarnations; see PutErased
	unmarked   map[uint64]bool // incarnations; see erasures.dropped
	late       lateNotes
}

// NewBatch returns an empty batch.
func (e *Engine) NewBatch() *Batch { return &Batch{engine: e} }

// PutStream sets the encoded state of a stream.
func (b *Batch) PutStream(name stream.Name, encoded []byte) {
	b.put(appendStreamKey(b.key[:0], name), encoded)
	b.names = append(b.names, hashName(name))
}

// DeleteStream removes the state of a stream. DropIncarnation removes its data.
func (b *Batch) DeleteStream(name stream.Name) {
	b.delete(appendStreamKey(b.key[:0], name))
	b.tails = append(b.tails, tailChange{kind: tailDeleted, name: name})
}

// PutProducer sets the encoded state of a producer.
func (b *Batch) PutProducer(incarnation uint64, id string, encoded []byte) {
	b.put(appendProducerKey(b.key[:0], incarnation, id), encoded)
	b.producers = append(b.producers, incarnation)
}

// DeleteProducer removes a producer.
func (b *Batch) DeleteProducer(incarnation uint64, id string) {
	b.delete(appendProducerKey(b.key[:0], incarnation, id))
}

// PutRecord stores a record at pos. Its value is the concatenation of encoded.
func (b *Batch) PutRecord(incarnation, pos uint64, encoded ...[]byte) {
	size := b.put(appendDataKey(b.key[:0], incarnation, pos), encoded...)
	b.target.busy.addRecord(incarnation, size)
	b.records = append(b.records, recordKey{incarnation, pos})
}

// Empty reports whether the batch has no changes.
func (b *Batch) Empty() bool { return b.inner == nil || b.inner.Empty() }

// Bytes returns the encoded size of the batch, and of the data to which its records refer.
func (b *Batch) Bytes() int {
	if b.inner == nil {
		return 0
	}
	return b.inner.Len() + b.references.bytes
}

// Reset empties the batch.
func (b *Batch) Reset() {
	if b.isIndexed() { // The index would slow down later commits.
		must(b.inner.Close())
		b.inner = nil
	}
	if b.inner != nil {
		b.inner.Reset()
	}
	b.records, b.producers, b.numbers = b.records[:0], b.producers[:0], nil
	clear(b.tails) // An erase must leave no names in the memory.
	b.tails, b.names = b.tails[:0], b.names[:0]
	b.references, b.erased, b.unmarked, b.late = batchReferences{}, nil, nil, lateNotes{}
}

// Index makes the changes of the batch visible to its Tier, until Reset.
func (b *Batch) Index() {
	b.engine.awaitWrites()
	if plain := b.open(); !plain.Indexed() {
		b.inner = b.target.db.NewIndexedBatch()
		must(b.inner.Apply(plain, nil))
		must(plain.Close())
	}
}

func (b *Batch) isIndexed() bool { return b.inner != nil && b.inner.Indexed() }

// put copies the values directly into the buffer of the pebble batch. It returns their size.
func (b *Batch) put(key []byte, values ...[]byte) (n int) {
	for _, v := range values {
		n += len(v)
	}
	op := b.open().SetDeferred(len(key), n)
	copy(op.Key, key)
	at := 0
	for _, v := range values {
		at += copy(op.Value[at:], v)
	}
	must(op.Finish())
	return n
}

func (b *Batch) delete(key []byte) { must(b.open().Delete(key, nil)) }

func (b *Batch) deleteRange(r keyRange) { must(b.open().DeleteRange(r.from, r.to, nil)) }

// putOrDelete stores a pair if it exists, and removes the key otherwise.
func (b *Batch) putOrDelete(exists bool, key []byte, values ...[]byte) {
	if exists {
		b.put(key, values...)
	} else {
		b.delete(key)
	}
}

// open returns the pebble batch. If Replace was called, an empty batch is created again for the new
// instance. A batch with changes is not, because the changes depend on the old data; Commit rejects
// it.
func (b *Batch) open() *pebble.Batch {
	current := b.engine.current.Load()
	if b.inner == nil || b.target != current && b.inner.Empty() {
		if current == nil {
			panic(ErrClosed)
		}
		b.target, b.inner = current, current.db.NewBatch(pebble.WithMaxRetainedSizeBytes(batchBytesRetained))
	}
	return b.inner
}

// must panics if err is not nil. Pebble documents that changes of a batch in memory do not fail.
func must(err error) {
	if err != nil {
		panic(fmt.Errorf("build batch: %w", err))
	}
}

// WriteRecord stores a record like Batch.PutRecord, but at once and without the globals.
func (e *Engine) WriteRecord(incarnation, pos uint64, encoded ...[]byte) error {
	b := e.NewBatch()
	b.PutRecord(incarnation, pos, encoded...)
	return wrapError("write a record", b.target.dir, errors.Join(b.target.iterators.commit(b.inner), b.inner.Close()))
}

// Commit applies b and g atomically. It does not sync, because the Raft log is the write-ahead log.
// The caller must treat an error as fatal. Commit does not reset b.
func (e *Engine) Commit(b *Batch, g Globals) error {
	if e.current.Load() == nil {
		return ErrClosed
	}
	b.finishReferences(g.Applied)
	b.value = g.appendTo(b.value[:0])
	b.put([]byte{prefixGlobals}, b.value)
	if b.target != e.current.Load() {
		return fmt.Errorf("commit index %d: the database was replaced after the batch was created", g.Applied)
	}
	b.target.committing.Lock()
	defer b.target.committing.Unlock()
	if len(b.erased) > 0 || len(b.late.writes) > 0 {
		if err := b.target.erases.add(b.erased, b.late); err != nil { // An erase must also work with a full disk.
			e.cfg.Log.Warn("erased data can stay on the disk if the node stops before it has removed it", "err", err)
		}
	}
	if len(b.names) > 0 {
		b.target.names.add(b.target.db, b.names, int(e.cfg.CacheBytes/cacheBytesPerName))
	}
	if g.notesTails() {
		b.target.tails.commit(b.inner, b.tails, &g, int(e.cfg.CacheBytes/cacheBytesPerTail))
	}
	e.cfg.countWork(Work{KeysWritten: int(b.inner.Count()), BytesWritten: b.inner.Len()})
	if err := b.target.iterators.commit(b.inner); err != nil {
		return wrapError(fmt.Sprintf("commit index %d", g.Applied), b.target.dir, err)
	}
	if before := b.target.globals.Swap(&g); before.Level != 0 && g.Level > before.Level {
		b.target.flushLevel()
	}
	for incarnation := range b.unmarked {
		b.target.erased.dropped = append(b.target.erased.dropped, incarnation)
	}
	return nil
}
