package storage

import (
	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// SetLeased adds a stream to the index of writer leases, or removes it.
func (b *Batch) SetLeased(name stream.Name, leased bool) {
	b.key = append(append(b.key[:0], prefixLease), name...)
	if leased {
		b.put()
	} else {
		b.delete()
	}
}

// EachLease calls fn with each stream that has a writer lease. It stops at the first error.
func (e *Engine) EachLease(fn func(stream.Name) error) error {
	err := e.scan([]byte{prefixLease}, []byte{prefixLease + 1}, func(it *pebble.Iterator) error {
		for ok := it.First(); ok; ok = it.Next() {
			if err := fn(stream.Name(it.Key()[1:])); err != nil {
				return err
			}
		}
		return nil
	})
	return wrapError("read the index of writer leases", e.cfg.Dir, err)
}
