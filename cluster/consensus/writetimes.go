package consensus

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"mainstem/internal/conditions"
)

const (
	// writesKept is the number of writes that describe a disk. Each of them counts for writeLife.
	writesKept = 128
	writeLife  = 5 * time.Minute
	// usualWrites is the number of the newest writes whose median is the usual time of an fsync.
	usualWrites = 9
	// newestWriteLife is the time for which the newest write counts on its own.
	newestWriteLife = 30 * time.Second

	// Above these times of an fsync, a disk is slow and too slow.
	slowSync    = 10 * time.Millisecond
	tooSlowSync = 100 * time.Millisecond
)

// writeTimes measures how long the disk of this node needs for one fsync. It uses the writes of Raft, and makes none itself.
type writeTimes struct {
	mu    sync.Mutex // guards the fields below
	ring  [writesKept]timedWrite
	count int // of all writes
}

type timedWrite struct {
	sync  time.Duration
	ended time.Time
}

// add records a write that has ended now. Its duration is divided by syncs.
func (w *writeTimes) add(took time.Duration, syncs int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ring[w.count%writesKept] = timedWrite{took / time.Duration(syncs), time.Now()}
	w.count++
}

// expected returns the time that the next fsync may need. One slow write raises it, because a vote can be the first write
// after the disk has become slow.
func (w *writeTimes) expected() time.Duration {
	return max(median(w.newest(usualWrites, writeLife)), median(w.newest(1, newestWriteLife)))
}

// faults finds conditions.SlowDisk. A few long writes are no fault, because they also occur on a busy machine.
func (w *writeTimes) faults() []conditions.Fault {
	last, all := w.newest(usualWrites, writeLife), w.newest(writesKept, writeLife)
	usual, slow := median(last), 0
	for _, took := range all {
		if took > slowSync {
			slow++
		}
	}
	fault := conditions.Fault{Cause: fmt.Sprintf("an fsync usually takes %v", usual.Round(time.Millisecond))}
	switch {
	case usual > tooSlowSync && len(last) > usualWrites/2:
	case usual > slowSync && len(last) == usualWrites:
		fault.Severity = conditions.Advice
	case len(all) == writesKept && slow > writesKept/100:
		fault.Severity = conditions.Advice
		fault.Cause = fmt.Sprintf("%d of the last %d writes took longer than %v", slow, len(all), slowSync)
	default:
		return nil
	}
	return []conditions.Fault{fault}
}

// newest returns the times of up to n writes that are younger than life.
func (w *writeTimes) newest(n int, life time.Duration) (times []time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	oldest := time.Now().Add(-life)
	for i := max(w.count-n, 0); i < w.count; i++ {
		if write := w.ring[i%writesKept]; write.ended.After(oldest) {
			times = append(times, write.sync)
		}
	}
	return times
}

// median sorts times, and returns 0 if there are none.
func median(times []time.Duration) time.Duration {
	if len(times) == 0 {
		return 0
	}
	slices.Sort(times)
	return times[(len(times)-1)/2]
}
