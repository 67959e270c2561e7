package storage

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// sortedIncarnationsMax is the number of streams whose producers CountFolder reads together. In the order of the names,
// each stream could need another block.
const sortedIncarnationsMax = 128 << 10

// CountFolder returns the stored usage of the stream with a name and of all streams below it, with their
// producers. It reads one version of the database, and calls opened as soon as later commits cannot change it.
func (e *Engine) CountFolder(name stream.Name, opened func()) (total stream.Usage, err error) {
	key := appendStreamKey(nil, string(name))
	below := appendStreamKey(nil, string(name)+"/")
	err = e.walk(keyRange{key, keyAfter(key)}, func(it *pebble.Iterator, tails *tailReader) error {
		opened()
		var incarnations []uint64
		countProducers := func() error {
			n, err := producerBytes(it, incarnations)
			total.Bytes, incarnations = total.Bytes+n, incarnations[:0]
			return err
		}
		count := func(name stream.Name, s *stream.State) (more bool, err error) {
			_, err = tails.move(name, s)
			total.Add(s.SkipErased(e.ErasedTo).StoredUsage(name))
			if incarnations = append(incarnations, s.Incarnation); err == nil && len(incarnations) == sortedIncarnationsMax {
				err = countProducers()
			}
			return true, err
		}
		if err := eachStoredState(it, count); err != nil {
			return err
		}
		it.SetBounds(below, successor(bytes.Clone(below)))
		if err := eachStoredState(it, count); err != nil {
			return err
		}
		return countProducers()
	})
	return total, wrapError("count the streams of a folder", e.cfg.Dir, err)
}

// producerBytes returns the size of the producers of some incarnations, in the version of it. It sorts them.
func producerBytes(it *pebble.Iterator, incarnations []uint64) (n uint64, err error) {
	bounds := pebble.IterOptions{LowerBound: []byte{prefixUsage}, UpperBound: []byte{prefixUsage + 1}}
	producers, err := it.Clone(pebble.CloneOptions{IterOptions: &bounds})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, producers.Close()) }() // Close returns an error of a search.
	slices.Sort(incarnations)
	var key []byte
	for _, incarnation := range incarnations {
		key = appendIncarnation(key[:0], prefixUsage, incarnation)
		if !producers.SeekGE(key) {
			break
		}
		if bytes.Equal(producers.Key(), key) {
			var u stream.Usage
			if err := parseNumbers(producers.Value(), &u.Count, &u.Bytes); err != nil {
				return 0, err
			}
			n += u.Bytes
		}
	}
	return n, nil
}
