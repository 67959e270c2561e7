package consensus

import (
	"slices"
	"sync"
	"time"

	"mainstem/stream"
)

const (
	// clockTolerance is the difference from the median up to which a node uses its own clock. It is
	// larger than the error of a reading.
	clockTolerance = time.Second
	// clockReadingLife is the time for which the offset of a member is reported.
	clockReadingLife = 5 * time.Minute
)

// clock computes the time on which the members agree: the median of their clocks. Of two medians it
// takes the earlier one, because expired streams cannot be restored. One fast clock therefore has no
// effect if there is any other clock. If only the earlier median is far behind the time of the log, the
// log decides for the later one. Its time would otherwise stand still, and jump when a third member returns.
//
// The reading of a member counts until the member is removed. While one of three nodes is down, its
// reading still decides between the other two.
type clock struct {
	now     func() time.Time
	logTime func() stream.Time
	// ignoresOwn is true on a read replica. Its clock counts only while it has no other.
	ignoresOwn bool

	mu      sync.Mutex // guards members
	members map[string]clockReading
}

// clockReading is the clock of a member at a time of the monotonic clock of this process. Changes
// of the local clock do not affect it.
type clockReading struct {
	clock time.Time
	at    time.Time
}

// clocks contains the current times of all known clocks. They have no monotonic reading, which would
// hide a jump from comparisons.
type clocks struct {
	own    time.Time
	sorted []time.Time // ascending; includes own unless the clock ignores it
	median time.Time
}

func newClock(now func() time.Time, logTime func() stream.Time) *clock {
	return &clock{now: now, logTime: logTime, members: map[string]clockReading{}}
}

// observe stores the current clock of a member. A reading with an unknown delay is only stored if
// there is no other.
func (c *clock) observe(id string, now time.Time, delayed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.members[id]; !known || !delayed {
		c.members[id] = clockReading{clock: now.Round(0), at: time.Now()}
	}
}

func (c *clock) forget(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.members, id)
}

// offsets returns by how much the clock of each other member is ahead of the clock of this node.
func (c *clock) offsets() map[string]time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	own, out := c.now(), map[string]time.Duration{}
	for id, r := range c.members {
		if age := time.Since(r.at); age <= clockReadingLife {
			out[id] = r.clock.Add(age).Sub(own)
		}
	}
	return out
}

// read returns the current times of all known clocks.
func (c *clock) read() clocks {
	own := c.now().Round(0)
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]time.Time, 0, 1+len(c.members))
	if !c.ignoresOwn || len(c.members) == 0 {
		all = append(all, own)
	}
	for _, r := range c.members {
		all = append(all, r.clock.Add(time.Since(r.at)))
	}
	slices.SortFunc(all, time.Time.Compare)
	median := all[(len(all)-1)/2]
	if later := all[len(all)/2]; later.Sub(median) > clockTolerance {
		limit := time.UnixMilli(int64(c.logTime())).Add(-stream.ClockRepairMin)
		if median.Before(limit) && !later.Before(limit) {
			median = later
		}
	}
	return clocks{own, all, median}
}

// withoutLog returns c with the earlier of two medians, whatever the time of the log is.
func (c clocks) withoutLog() clocks {
	c.median = c.sorted[(len(c.sorted)-1)/2]
	return c
}

// agreed returns the time that this node writes into the log as the leader.
func (c clocks) agreed() time.Time {
	if c.own.Sub(c.median).Abs() > clockTolerance {
		return c.median
	}
	return c.own
}

// latest returns the latest time that any member would write into the log as the leader.
func (c clocks) latest() time.Time { return c.sorted[c.countUpTo(c.median.Add(clockTolerance))-1] }

// countUpTo returns the number of clocks that are not after t.
func (c clocks) countUpTo(t time.Time) (n int) {
	for n < len(c.sorted) && !c.sorted[n].After(t) {
		n++
	}
	return n
}
