package fsm

import (
	"mainstem/storage"
	"mainstem/stream"
)

// Observer receives the events of a Machine. The goroutine that applies log entries can call Committed,
// so it must not block.
type Observer interface {
	// Committed is called after each write to the database, with the last applied entry.
	Committed(index, term uint64)
	// ReportCorruption is called by each read that finds damaged data, on the goroutine of the read.
	ReportCorruption(err error)
}

// RangeHandler executes stream.ChecksumRange commands. *scrub.Scrubber implements it.
type RangeHandler interface {
	// HandleRange receives a view of the database as of the entry at index. It must not block. The
	// handler closes the view.
	HandleRange(index uint64, r stream.ChecksumRange, v *storage.View)
}

type noObserver struct{}

func (noObserver) Committed(uint64, uint64) {}
func (noObserver) ReportCorruption(error)   {}
