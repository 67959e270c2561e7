package storage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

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

// JournalPages is the number of pages that the journal of a generation keeps. A change requires a new feature level.
const JournalPages = 32

// JournalPage is what PutJournalPage has stored.
type JournalPage struct {
	Number  uint64
	changes []byte
}

// Changes decodes the page. It has each producer at most once.
func (p JournalPage) Changes() ([]stream.LastAppendChange, error) {
	changes, err := stream.DecodeLastAppendChanges(p.changes)
	if err != nil {
		return nil, fmt.Errorf("%w: page %d of the journal of temporary producers: %w", ErrCorrupt, p.Number, err)
	}
	return changes, nil
}

// MayHave is false if the page lacks a producer. It is much faster than Changes.
func (p JournalPage) MayHave(producer string) bool {
	return bytes.Contains(p.changes, []byte(producer))
}

// PutJournalPage replaces the page whose number is lower by JournalPages. changes come from stream.AppendLastAppendChange.
func (b *Batch) PutJournalPage(generation, page uint64, changes []byte) {
	b.value = append(appendNumbers(b.value[:0], page), changes...)
	b.put(append(appendJournalKey(b.key[:0], generation), byte(page%JournalPages)), b.value)
}

// Journal returns the pages of a generation, oldest first.
func (e *Engine) Journal(generation uint64) (pages []JournalPage, err error) {
	from, to := appendJournalKey(nil, generation), successor(appendJournalKey(nil, generation))
	err = e.lookUpEach("read the journal of temporary producers", from, to, func(_, value []byte) (bool, error) {
		number := value[:min(len(value), 8)]
		pages = append(pages, JournalPage{changes: bytes.Clone(value[len(number):])})
		return true, parseNumbers(number, &pages[len(pages)-1].Number)
	})
	slices.SortFunc(pages, func(a, b JournalPage) int { return cmp.Compare(a.Number, b.Number) })
	return pages, err
}

// appendJournalKey appends the prefix of a journal's keys. No ID of a producer begins with a zero.
func appendJournalKey(b []byte, generation uint64) []byte {
	return append(appendIncarnation(b, prefixTemporary, generation), 0)
}

// DropGeneration removes all temporary producers of a generation, including those in this batch.
func (b *Batch) DropGeneration(generation uint64) {
	b.deleteRange(incarnationKeys(prefixTemporary, generation))
}

// LastAppend returns what PutLastAppend has stored in the current generation or the one before. The journal can be newer.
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
