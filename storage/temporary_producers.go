package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// Generations describes the two tables of the temporary producers. Appends go to the current one. The zero value is that
// of a database without such appends.
type Generations struct {
	Current uint64      // number of the current table; the previous one has the number before
	Since   stream.Time // at which the current table began; 0 if both are empty
	IsUsed  bool        // The current table has a producer.
}

// Generations returns what SetGenerations has stored.
func (e *Engine) Generations() (g Generations, err error) {
	var since, isUsed uint64
	_, err = e.getNumbers("read the generations of temporary producers", []byte{prefixTemporary}, &g.Current, &since, &isUsed)
	g.Since, g.IsUsed = stream.Time(since), isUsed != 0
	return g, err
}

// SetGenerations stores the result of Engine.Generations.
func (b *Batch) SetGenerations(g Generations) {
	var isUsed uint64
	if g.IsUsed {
		isUsed = 1
	}
	b.put([]byte{prefixTemporary}, appendNumbers(nil, g.Current, uint64(g.Since), isUsed))
}

// PutLastAppend stores the last append of a temporary producer in a generation.
func (b *Batch) PutLastAppend(generation uint64, producer string, a stream.LastAppend) {
	b.value = stream.AppendLastAppend(b.value[:0], a)
	b.put(append(appendIncarnation(b.key[:0], prefixTemporary, generation), producer...), b.value)
}

// DropGeneration removes all temporary producers of a generation, including those in this batch.
func (b *Batch) DropGeneration(generation uint64) {
	b.deleteRange(incarnationKeys(prefixTemporary, generation))
}

// LastAppend returns the last append of a temporary producer from the current generation or the one before.
// Most producers that it looks for are new, so it uses an iterator, as FindID does.
func (e *Engine) LastAppend(current uint64, producer string) (a stream.LastAppend, ok bool, err error) {
	err = e.lookUp([]byte{prefixTemporary}, []byte{prefixTemporary + 1}, func(it *pebble.Iterator) (err error) {
		for age := range min(current, 1) + 1 {
			if ok = it.SeekPrefixGE(append(appendIncarnation(nil, prefixTemporary, current-age), producer...)); ok {
				if a, err = stream.DecodeLastAppend(it.Value()); err != nil {
					return fmt.Errorf("%w: %w", ErrCorrupt, err)
				}
				return nil
			}
			if err := it.Error(); err != nil {
				return err
			}
		}
		return nil
	})
	return a, ok, wrapError("read a temporary producer", e.cfg.Dir, err)
}

// IncarnationsWithProducers returns the incarnations that have a producer whose ID begins with a prefix.
func (e *Engine) IncarnationsWithProducers(idPrefix string) (map[uint64]bool, error) {
	found := map[uint64]bool{}
	err := e.scan([]byte{prefixProducer}, []byte{prefixProducer + 1}, func(it *pebble.Iterator) error {
		for ok := it.First(); ok && hasProducerID(it.Key()); {
			incarnation := binary.BigEndian.Uint64(it.Key()[1:])
			first := appendProducerKey(nil, incarnation, idPrefix)
			if it.SeekGE(first) && bytes.HasPrefix(it.Key(), first) {
				found[incarnation] = true
			}
			ok = it.Error() == nil && it.SeekGE(appendIncarnationEnd(nil, prefixProducer, incarnation))
		}
		return nil
	})
	return found, wrapError("search the producers", e.cfg.Dir, err)
}
