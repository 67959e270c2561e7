package storage

import (
	"bytes"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// CountFolder returns the stored usage of the stream with a name and of all streams below it, with their
// producers. It reads one version of the database, and calls opened as soon as later commits cannot change it.
func (e *Engine) CountFolder(name stream.Name, opened func()) (total stream.Usage, err error) {
	key := appendStreamKey(nil, string(name))
	below := appendStreamKey(nil, string(name)+"/")
	err = e.scan(key, append(key, 0), func(it *pebble.Iterator) (err error) {
		opened()
		bounds := pebble.IterOptions{LowerBound: []byte{prefixUsage}, UpperBound: []byte{prefixUsage + 1}}
		producers, err := it.Clone(pebble.CloneOptions{IterOptions: &bounds})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, producers.Close()) }()
		count := func(name stream.Name, s *stream.State, _ bool) (more bool, err error) {
			total.Add(s.SkipErased(e.ErasedTo).StoredUsage(name))
			key := appendIncarnation(nil, prefixUsage, s.Incarnation)
			if !producers.SeekGE(key) || string(producers.Key()) != string(key) {
				return true, producers.Error()
			}
			var u stream.Usage
			err = parseNumbers(producers.Value(), &u.Count, &u.Bytes)
			total.Bytes += u.Bytes
			return true, err
		}
		if err := errors.Join(eachState(it, tailReader{}, count), it.Error()); err != nil {
			return err
		}
		it.SetBounds(below, successor(bytes.Clone(below)))
		return eachState(it, tailReader{}, count)
	})
	return total, wrapError("count the streams of a folder", e.cfg.Dir, err)
}
