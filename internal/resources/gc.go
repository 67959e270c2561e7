package resources

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

const (
	// heapMin is the size to which the heap can grow before it is collected. A node that serves live reads
	// of a few streams has 4 MB of live data. The runtime would collect at 8 MB, several times per second,
	// and stop all processors each time.
	heapMin = 48 << 20
	// limitShare is the part of the memory limit that heapMin can be, as a divisor.
	limitShare = 8
	// percentDefault is the GC percentage of the runtime: it collects when the heap has doubled.
	percentDefault = 100
	percentMax     = 1100
	// liveMetric is the live data after the last collection.
	liveMetric = "/gc/heap/live:bytes"
)

// gcTuner changes the GC percentage after each collection.
type gcTuner struct {
	heapMin uint64

	mu      sync.Mutex // guards the rest
	percent int
	stopped bool
}

// DelayGC lets a small heap grow to 48 MB before it is collected, or to an eighth of the memory limit if
// that is less. It does nothing if GOGC is set. stop restores the default of the runtime.
//
// The default applies when more than half of this size is live data. With 100 long-polls and 5,000 responses
// per second, a node collects 2 instead of 29 times in 5 s, and each collection can stop two busy cores for 2 to
// 33 ms. The CPU time for each message falls by a tenth. A small node needs up to 40 MB more: 96 instead of
// 77 MB for 10,000 idle SSE connections, and 110 MB with a size of 64 MiB.
//
// A higher percentage for all heaps would multiply the memory of a node with much live data. A large unused
// allocation would delay the collections of every heap, and count for the memory limit. Package embed does not
// call DelayGC, because the percentage belongs to the whole process.
func DelayGC() (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	heap := uint64(heapMin)
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
		heap = min(heap, uint64(limit)/limitShare)
	}
	t := &gcTuner{heapMin: heap, percent: percentDefault}
	t.adjust()
	return t.stop
}

// adjust sets the percentage, and creates an object whose cleanup calls adjust after the next collection.
func (t *gcTuner) adjust() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	live := []metrics.Sample{{Name: liveMetric}}
	metrics.Read(live)
	if want := percentFor(live[0].Value.Uint64(), t.heapMin); isWorthChange(t.percent, want) {
		t.percent = want
		debug.SetGCPercent(want)
	}
	garbage := new([8]*byte) // a smaller object could share its memory block with live objects
	runtime.AddCleanup(garbage, func(t *gcTuner) { t.adjust() }, t)
}

func (t *gcTuner) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	debug.SetGCPercent(percentDefault)
}

// percentFor returns the GC percentage at which a heap with this much live data is collected at heapMin.
func percentFor(live, heapMin uint64) int {
	if live >= heapMin {
		return percentDefault
	}
	return int(min(max((heapMin-live)*100/max(live, 1), percentDefault), percentMax))
}

// isWorthChange reports whether two percentages differ by more than a tenth. Each change stops all
// goroutines for a moment.
func isWorthChange(from, to int) bool {
	return from != to && (to == percentDefault || 10*max(to-from, from-to) > from)
}

// ReleaseMemory returns all unused memory of the process to the operating system. The runtime needs minutes for
// that in an idle process.
func ReleaseMemory() {
	runtime.GC() // A sync.Pool keeps its content for one collection.
	debug.FreeOSMemory()
}
