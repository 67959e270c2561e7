package storage

import (
	"sync"

	"mainstem/stream"

	"github.com/cockroachdb/pebble/v2"
)

// A first read of a stream waits for the disk once for each block and each body, because appends of other
// streams lie between them. Keys are positions, so several goroutines can load different parts at the same time.
const (
	// readAheadBytesMin is the smallest part for one goroutine.
	readAheadBytesMin = 128 << 10
	readAheadBytesMax = 4 << 20 // for one call
	readAheadParts    = 8       // of one call, and the number of all goroutines
	// readAheadStride is less than the data of a block, so that each block is searched at least once.
	readAheadStride = blockBytes / 2
	readAheadSlots  = 256
)

// readAhead remembers which data was requested recently, and limits the goroutines.
type readAhead struct {
	mu        sync.Mutex // guards the following fields
	running   int
	requested [readAheadSlots]stream.Span // by incarnation
}

// ReadAhead loads the records between two positions into the caches in the background. It skips what the last
// call for the incarnation has requested, and does less if the disk is busy. A later read reports errors.
func (e *Engine) ReadAhead(incarnation, from, to uint64) {
	if to < from+2*readAheadBytesMin {
		return
	}
	a, to := &e.ahead, min(to, from+readAheadBytesMax)
	part := max((to-from)/readAheadParts, readAheadBytesMin)
	a.mu.Lock()
	defer a.mu.Unlock()
	s := &a.requested[incarnation%readAheadSlots]
	if s.Incarnation != incarnation || from < s.From || from > s.To {
		s.Incarnation, s.To = incarnation, from
	}
	for s.From = from; s.To < to && a.running < readAheadParts; a.running++ {
		in, err := e.acquire()
		if err != nil {
			return
		}
		span := stream.Span{Incarnation: incarnation, From: s.To, To: min(s.To+part, to)}
		s.To = span.To
		go func() { // Close waits for the release.
			defer in.release()
			e.load(in, span)
			a.mu.Lock()
			defer a.mu.Unlock()
			a.running--
		}()
	}
}

// load reads the blocks of a span into the block cache, and starts the reads of its bodies.
func (e *Engine) load(in *instance, s stream.Span) {
	bodies := in.segments.resolver()
	defer bodies.close()
	keys := recordKeys(s)
	_ = iterate(in.db, keys.from, keys.to, func(it *pebble.Iterator) error {
		var next [dataKeyLen]byte
		for ok := it.First(); ok; {
			value, err := it.ValueAndErr()
			if err != nil {
				return err
			}
			if hasReferences(value) {
				bodies.prefetch(value)
				ok = it.Next()
				continue
			}
			_, pos, _ := ParseRecordKey(it.Key())
			ok = it.SeekGE(appendDataKey(next[:0], s.Incarnation, pos+readAheadStride))
		}
		it.Last() // The last stride can skip a block.
		return nil
	})
}

// prefetch makes the kernel read the bodies of a record, without waiting for them.
func (r *resolver) prefetch(value []byte) {
	refs, err := parseReferences(value)
	for err == nil && len(refs.appends) > 0 {
		var b body
		if _, b, err = refs.next(); err == nil && b.offset != 0 && r.open(refs.segment) == nil {
			err = r.file.Prefetch(int64(b.offset), int64(b.length))
		}
	}
}
