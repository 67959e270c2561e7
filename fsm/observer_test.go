package fsm_test

import (
	"mainstem/storage"
	"mainstem/stream"
)

// observer is an fsm.Observer that calls the functions that are set.
type observer struct {
	onCommit func(index, term uint64)
	onDamage func(error)
}

func (o observer) Committed(index, term uint64) {
	if o.onCommit != nil {
		o.onCommit(index, term)
	}
}

func (o observer) ReportCorruption(err error) {
	if o.onDamage != nil {
		o.onDamage(err)
	}
}

// rangeFunc is an fsm.RangeHandler.
type rangeFunc func(index uint64, r stream.ChecksumRange, v *storage.View)

func (f rangeFunc) HandleRange(index uint64, r stream.ChecksumRange, v *storage.View) { f(index, r, v) }
