package resources

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// The heap can grow between two collections by the garbage of gcInterval, within these bounds.
	gcInterval = time.Second
	growthMin  = 8 << 20
	growthMax  = 64 << 20
	// smallHeap is the size to which a heap can grow although it more than doubles. A node that serves live reads
	// of a few streams has 4 MB of live data. The runtime would collect at 8 MB, several times per second,
	// and stop all processors each time.
	smallHeap = 48 << 20
	// longIntervals is the time between collections, in gcInterval, while the heap stays below smallHeap. A collection
	// on any node can delay the appends of a single writer, so one per second would reach their p99. It also applies
	// to a heap with many pointers.
	longIntervals = 4
	// intervalMin keeps a few allocations between two close collections from looking like a high rate.
	intervalMin = gcInterval / 4

	// percentDefault is the GC percentage of the runtime: it collects when the heap has doubled.
	percentDefault = 100
	// percentMin bounds the cost of sweeping, which grows with all live data.
	percentMin = 20
	percentMax = 1100
)

// heap describes the Go heap after a collection, in bytes.
type heap struct {
	live      uint64
	scanned   uint64 // by a collection: the live data with pointers, and the stacks
	allocated uint64 // since the start of the process
}

func readHeap() heap {
	m := read("/gc/heap/live:bytes", "/gc/scan/total:bytes", "/gc/heap/allocs:bytes")
	return heap{live: m[0], scanned: m[1], allocated: m[2]}
}

// read returns metrics of the runtime.
func read(names ...string) []uint64 {
	samples, values := make([]metrics.Sample, len(names)), make([]uint64, len(names))
	for i, name := range names {
		samples[i].Name = name
	}
	metrics.Read(samples)
	for i, s := range samples {
		values[i] = s.Value.Uint64()
	}
	return values
}

// gcPacer changes the GC percentage after each collection.
type gcPacer struct {
	mu       sync.Mutex // guards the rest
	percent  int
	last     heap
	at       time.Time // of the last collection
	wasEarly bool      // It has followed the one before within intervalMin.
	stopped  bool
}

// PaceGC lets the garbage follow the load: the runtime collects about once per second. It does nothing if GOGC is set.
// stop restores the default of the runtime.
//
// By default, a heap doubles between two collections, because their cost is assumed to grow with the live data. But most
// data of a node are blocks and memtables of Pebble, which lie on the Go heap without cgo, and which have no pointers to
// follow. Here, the growth depends on the load and on the data with pointers. docs/design/memory.md has the reasons.
//
// Package embed does not call PaceGC, because the percentage belongs to the whole process.
func PaceGC() (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	p := &gcPacer{percent: percentDefault, at: time.Now()}
	p.adjust()
	return p.stop
}

// adjust sets the percentage, and creates an object whose cleanup calls adjust after the next collection.
func (p *gcPacer) adjust() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return
	}
	h, now := readHeap(), time.Now()
	load, isEarly := float64(h.allocated-p.last.allocated), now.Sub(p.at) < intervalMin
	if !isEarly || !p.wasEarly { // A new memtable is no load. A cache that fills in several quick steps is one.
		load = max(load-float64(h.live)+float64(p.last.live), 0)
	}
	inInterval := load * float64(gcInterval) / float64(max(now.Sub(p.at), intervalMin))
	p.last, p.at, p.wasEarly = h, now, isEarly
	if want := percentFor(h, uint64(inInterval)); isWorthChange(p.percent, want) {
		p.percent = want
		debug.SetGCPercent(want)
	}
	garbage := new([8]*byte) // a smaller object could share its memory block with live objects
	runtime.AddCleanup(garbage, (*gcPacer).adjust, p)
}

func (p *gcPacer) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	debug.SetGCPercent(percentDefault)
}

// percentFor returns the GC percentage for a heap with inInterval bytes of garbage in gcInterval.
func percentFor(h heap, inInterval uint64) int {
	live := max(h.live, 1)
	growth := max(h.scanned, min(max(inInterval, growthMin), growthMax))
	// With many cached streams, a collection takes several tenths of a second, so a busy node spends memory to have fewer.
	growth = max(growth, min(2*h.scanned, longIntervals*inInterval, 2*growthMax))
	room := smallHeap - min(live, smallHeap)
	growth = max(min(growth, max(live, room)), min(longIntervals*inInterval, room))
	return int(min(max(growth*100/live, percentMin), percentMax))
}

// isWorthChange reports whether two percentages differ by more than a tenth. Each change stops all
// goroutines for a moment.
func isWorthChange(from, to int) bool { return 10*max(to-from, from-to) > from }
