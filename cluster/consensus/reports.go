package consensus

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

const (
	// reportLife is the time for which a report of a member counts.
	reportLife = 3 * time.Second
	// sustainedReports is the number of reports, with writes between them, that show that a disk stays slow. A member finds
	// its own disk slow after one more write, so it does not take equally slow disks for faster ones.
	sustainedReports = usualWrites / 2
)

// Report contains the state of another member that this package uses.
type Report struct {
	LogStart   uint64 // see Group.LogStart
	LogEnd     uint64 // index of its last log entry
	Applied    uint64 // index of its last applied entry
	HasReaders bool   // clients wait for new data there
	Awaited    uint64 // see Status.Awaited

	Incoming SnapshotProgress // of the snapshot that it is receiving, or the zero value

	SyncTime         time.Duration // that an fsync may need there; 0 if unknown
	WeightedSyncTime time.Duration // see Group.WeightedSyncTime
}

// reports holds the last report of each other member.
type reports struct {
	mu   sync.Mutex // guards last
	last map[string]timedReport
}

type timedReport struct {
	Report
	at        time.Time
	syncTimes []time.Duration // the last known SyncTime for each of the newest values of LogEnd, oldest first
	weighted  []time.Duration // the same, but at least WeightedSyncTime
}

func (r *reports) put(id string, report Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = map[string]timedReport{}
	}
	before := r.last[id]
	extend := func(times []time.Duration, took time.Duration) []time.Duration {
		switch {
		case took == 0:
			return nil
		case report.LogEnd == before.LogEnd && len(times) > 0:
			return append(times[:len(times)-1], took)
		}
		return append(times[max(len(times)+1-sustainedReports, 0):], took)
	}
	r.last[id] = timedReport{report, time.Now(),
		extend(before.syncTimes, report.SyncTime), extend(before.weighted, max(report.SyncTime, report.WeightedSyncTime))}
}

func (r *reports) logEnd(id string) (index uint64, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last[id].LogEnd, r.last[id].at
}

// logStart returns 0 without a recent report.
func (r *reports) logStart(id string) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if report := r.last[id]; time.Since(report.at) <= reportLife {
		return report.LogStart
	}
	return 0
}

// continuesAfter returns the index after which a member needs entries, or 0 if it is unknown.
func (r *reports) continuesAfter(id string) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.last[id].Incoming.Index, r.last[id].LogEnd)
}

func (r *reports) syncTime(id string) (took time.Duration, isRecent bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	report := r.last[id]
	return report.SyncTime, time.Since(report.at) <= reportLife
}

// SustainedSyncTime returns the fsync time of another member without its spikes, or 0 if it is unknown.
func (g *Group) SustainedSyncTime(id string) time.Duration {
	return g.reports.sustainedSyncTime(id, sustainedReports)
}

// SustainedWeightedSyncTime is SustainedSyncTime for a comparison with RecentSyncTime: it includes stalls that keep recurring.
func (g *Group) SustainedWeightedSyncTime(id string) time.Duration {
	g.reports.mu.Lock()
	defer g.reports.mu.Unlock()
	report := g.reports.last[id]
	if time.Since(report.at) > reportLife || len(report.weighted) == 0 {
		return 0
	}
	return slices.Min(report.weighted)
}

// sustainedSyncTime returns the lowest fsync time of the last n reports with writes between them. It is 0 without a recent report.
func (r *reports) sustainedSyncTime(id string, n int) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	report := r.last[id]
	if time.Since(report.at) > reportLife || len(report.syncTimes) == 0 {
		return 0
	}
	return slices.Min(report.syncTimes[max(len(report.syncTimes)-n, 0):])
}

// diskTime returns the additional time that a member gets for a request. The request can bring a new term, and replace entries.
func (r *reports) diskTime(id string) time.Duration {
	took, _ := r.syncTime(id)
	return electionTimeFor(took)
}

// awaited returns the highest index that a reachable member awaits, or 0.
func (r *reports) awaited() (index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, report := range r.last {
		if time.Since(report.at) <= reportLife {
			index = max(index, report.Awaited)
		}
	}
	return index
}

// committed returns the highest index that a member has applied.
func (r *reports) committed() (index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, report := range r.last {
		index = max(index, report.Applied)
	}
	return index
}

// mayHaveReaders reports whether clients may wait for new data at a member. It is true without a
// recent report.
func (r *reports) mayHaveReaders(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	report, ok := r.last[id]
	return !ok || report.HasReaders || time.Since(report.at) > reportLife
}
