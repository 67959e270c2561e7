package consensus

import (
	"sync"
	"time"
)

// reportLife is the time for which a report of a member counts.
const reportLife = 3 * time.Second

// Report contains the state of another member that this package uses.
type Report struct {
	LogEnd     uint64 // index of its last log entry
	Applied    uint64 // index of its last applied entry
	HasReaders bool   // clients wait for new data there
	Awaited    uint64 // see Status.Awaited

	SyncTime time.Duration // that an fsync may need there; 0 if unknown
}

// reports holds the last report of each other member.
type reports struct {
	mu   sync.Mutex // guards last
	last map[string]timedReport
}

type timedReport struct {
	Report
	at          time.Time
	earlierSync time.Duration // SyncTime of the last report with another LogEnd
}

func (r *reports) put(id string, report Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = map[string]timedReport{}
	}
	before := r.last[id]
	earlierSync := before.earlierSync
	if report.LogEnd != before.LogEnd {
		earlierSync = before.SyncTime
	}
	r.last[id] = timedReport{report, time.Now(), earlierSync}
}

func (r *reports) logEnd(id string) (index uint64, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last[id].LogEnd, r.last[id].at
}

func (r *reports) syncTime(id string) (took time.Duration, isRecent bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	report := r.last[id]
	return report.SyncTime, time.Since(report.at) <= reportLife
}

// sustainedSyncTime returns the lower fsync time of two reports with a write between them, so a single spike does not
// raise it. It is 0 without a recent report.
func (r *reports) sustainedSyncTime(id string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	report := r.last[id]
	if time.Since(report.at) > reportLife {
		return 0
	}
	return min(report.SyncTime, report.earlierSync)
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
