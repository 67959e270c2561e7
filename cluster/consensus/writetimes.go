package consensus

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"mainstem/internal/conditions"
	"mainstem/internal/tasks"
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
	// A disk is much slower than another one if an fsync takes longer than muchSlowerSync, and muchSlowerFactor times as long.
	// Smaller differences also occur between equal disks, because the times include the wait for a processor.
	muchSlowerSync   = 50 * time.Millisecond
	muchSlowerFactor = 4
	// A disk stalls if stallsMin separate writes take longer than stallSync, and than twice the longest pause of the process.
	stallSync = 250 * time.Millisecond
	stallsMin = 3
	// probeInterval is the time without a write after which a disk that is too slow is measured again.
	probeInterval = time.Second
)

// DiskProber is a StableStore that can make one fsync on its disk without a change of its values.
type DiskProber interface {
	ProbeDisk() error
}

// writeTimes measures how long the disk of this node needs for one fsync. It uses the writes of Raft, and makes its own
// only while the disk is too slow.
type writeTimes struct {
	mu    sync.Mutex // guards the fields below
	ring  [writesKept]timedWrite
	count int // of all writes

	weighted weightedTimes // of the writes of Raft

	pauses []timedWrite // of the process; only those that raise the limit for a stall

	ofRaft, slowOfRaft int // writes since the start, without probes
}

type timedWrite struct {
	sync    time.Duration
	ended   time.Time
	isProbe bool
}

// IsMuchSlower compares the fsync times of two disks.
func IsMuchSlower(one, other time.Duration) bool {
	return one > muchSlowerSync && one > muchSlowerFactor*other
}

// UsualSyncTime returns the median fsync time of the newest writes, or 0 if there are too few to rule out a spike.
func (g *Group) UsualSyncTime() time.Duration {
	if last := g.node.timeouts.own.newest(usualWrites, writeLife); len(last) > usualWrites/2 {
		return median(last)
	}
	return 0
}

// RecentSyncTime returns the fsync time that writers have met within the last period, and whether there were any writes.
// That is WeightedSyncTime if it is too slow, and otherwise the median: a busy processor also causes shorter outliers.
func (g *Group) RecentSyncTime(period time.Duration) (took time.Duration, hasWritten bool) {
	if weighted := g.WeightedSyncTime(period); weighted > tooSlowSync {
		return weighted, true
	}
	return g.node.timeouts.own.recent(period)
}

// WeightedSyncTime returns the time-weighted mean of the fsyncs within the last period, or 0 if there were none.
func (g *Group) WeightedSyncTime(period time.Duration) time.Duration {
	w := &g.node.timeouts.own
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.weighted.mean(time.Now(), period)
}

// recent ignores fast probes. They are small, so a disk with little bandwidth can still be slow for appends.
func (w *writeTimes) recent(period time.Duration) (took time.Duration, hasWritten bool) {
	times := w.newestWhere(usualWrites, period, func(write timedWrite) bool { return !write.isProbe || write.sync > tooSlowSync })
	return median(times), len(times) > 0
}

// add records a write of Raft that has ended now. Its duration is divided by syncs.
func (w *writeTimes) add(took time.Duration, syncs int) {
	took /= time.Duration(syncs)
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.push(timedWrite{sync: took, ended: now})
	w.weighted.add(now, took)
	w.ofRaft++
	if took > slowSync {
		w.slowOfRaft++
	}
}

// push adds an fsync to the ring. The caller holds mu.
func (w *writeTimes) push(write timedWrite) {
	w.ring[w.count%writesKept] = write
	w.count++
}

// ObservePause records by how much a timer of this process was late. The disk is not blamed for writes of a similar duration.
func (g *Group) ObservePause(delay time.Duration) { g.node.timeouts.own.addPause(delay) }

func (w *writeTimes) addPause(delay time.Duration) {
	if 2*delay <= stallSync {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pauses = slices.DeleteFunc(w.pauses, func(p timedWrite) bool { return p.sync <= delay || time.Since(p.ended) >= writeLife })
	w.pauses = append(w.pauses, timedWrite{sync: delay, ended: time.Now()})
}

// countStalls counts the writes that no pause of the process explains. Consecutive ones are one stall.
func (w *writeTimes) countStalls(times []time.Duration) (stalls int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	limit := stallSync
	for _, p := range w.pauses {
		if time.Since(p.ended) < writeLife {
			limit = max(limit, 2*p.sync)
		}
	}
	for i, took := range times {
		if took > limit && (i == 0 || times[i-1] <= limit) {
			stalls++
		}
	}
	return stalls
}

// probe measures an idle disk while it is too slow, until ctx ends. Otherwise only clients could show that it has recovered.
func (w *writeTimes) probe(ctx context.Context, disk DiskProber) {
	for tasks.Sleep(ctx, probeInterval) == nil {
		if !isTooSlow(w.newest(usualWrites, writeLife)) || len(w.newest(1, probeInterval)) > 0 {
			continue
		}
		began := time.Now()
		if disk.ProbeDisk() == nil { // A full or damaged disk has its own condition.
			w.mu.Lock()
			w.push(timedWrite{sync: time.Since(began), ended: time.Now(), isProbe: true})
			w.mu.Unlock()
		}
	}
}

// expected returns the time that the next fsync may need. One slow write raises it, because a vote can be the first write
// after the disk has become slow.
func (w *writeTimes) expected() time.Duration {
	return max(median(w.newest(usualWrites, writeLife)), median(w.newest(1, newestWriteLife)))
}

// faults finds conditions.SlowDisk. Some long writes are no fault: the time includes the wait for a processor, which
// delays up to a tenth of the writes on an overloaded machine.
func (w *writeTimes) faults() []conditions.Fault {
	last, all := w.newest(usualWrites, writeLife), w.newest(writesKept, writeLife)
	usual, stalls, slow := median(last), w.countStalls(all), 0
	for _, took := range all {
		if took > slowSync {
			slow++
		}
	}
	fault := conditions.Fault{Cause: fmt.Sprintf("an fsync usually takes %v", usual.Round(time.Millisecond))}
	switch {
	case isTooSlow(last):
		return []conditions.Fault{fault}
	case usual > slowSync && len(last) == usualWrites:
	case len(all) == writesKept && slow > writesKept/4:
		fault.Cause = fmt.Sprintf("%d of the last %d writes took longer than %v", slow, len(all), slowSync)
	case stalls >= stallsMin:
		fault.Cause = fmt.Sprintf("it has stalled %d times in the last %d writes, for up to %v",
			stalls, len(all), slices.Max(all).Round(time.Millisecond))
	default:
		return nil
	}
	fault.Severity = conditions.Notice
	if w.isOftenSlow() {
		fault.Severity = conditions.Advice
	}
	return []conditions.Fault{fault}
}

func isTooSlow(last []time.Duration) bool {
	return len(last) > usualWrites/2 && median(last) > tooSlowSync
}

// isOftenSlow reports whether the 99th percentile since the start is known and slow. An advice changes the exit code of
// doctor, which the first appends after an installation, or one busy moment, must not do.
func (w *writeTimes) isOftenSlow() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ofRaft >= writesKept && w.slowOfRaft > w.ofRaft/100
}

// newest returns the times of up to n writes that are younger than life.
func (w *writeTimes) newest(n int, life time.Duration) []time.Duration {
	return w.newestWhere(n, life, func(timedWrite) bool { return true })
}

func (w *writeTimes) newestWhere(n int, life time.Duration, counts func(timedWrite) bool) (times []time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	oldest := time.Now().Add(-life)
	for i := max(w.count-n, 0); i < w.count; i++ {
		if write := w.ring[i%writesKept]; write.ended.After(oldest) && counts(write) {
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
