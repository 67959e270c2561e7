package storage

import (
	"mainstem/stream"
)

// SetLeased adds a stream to the index of writer leases, or removes it.
func (b *Batch) SetLeased(name stream.Name, leased bool) {
	b.putOrDelete(leased, append(append(b.key[:0], prefixLease), name...))
}

// EachLease calls fn with each stream that has a writer lease. It stops at the first error.
func (e *Engine) EachLease(fn func(stream.Name) error) error {
	return e.each("read the index of writer leases", []byte{prefixLease}, []byte{prefixLease + 1}, func(key, _ []byte) (bool, error) {
		return true, fn(stream.Name(key[1:]))
	})
}
