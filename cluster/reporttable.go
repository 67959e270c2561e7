package cluster

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/internal/conditions"
)

// reportsReachable is the number of status intervals after which a member without a new report
// counts as unreachable.
const reportsReachable = 3

// report is the status that a member sends to the other members.
type report struct {
	NodeID      string    `json:"node_id"`
	DirectoryID string    `json:"directory_id"`
	Version     string    `json:"version,omitempty"`
	Level       byte      `json:"level"`  // featureLevels.offered
	Agreed      byte      `json:"agreed"` // highest feature level that all members supported at one time
	HTTPAddr    string    `json:"http_addr,omitempty"`
	GossipAddr  string    `json:"gossip_addr,omitempty"`
	PeerAddr    string    `json:"peer_addr,omitempty"`
	Clock       time.Time `json:"clock"`
	Applied     uint64    `json:"applied"`
	LogEnd      uint64    `json:"log_end,omitempty"`
	Stalled     string    `json:"stalled,omitempty"`     // Member.Stalled
	Awaited     uint64    `json:"awaited,omitempty"`     // consensus.Status.Awaited
	NoCommit    string    `json:"no_commit,omitempty"`   // error of Node.commitProblem; only from the leader
	Purged      uint64    `json:"purged,omitempty"`      // Local.Purged
	HasReaders  bool      `json:"has_readers,omitempty"` // clients wait for new data
	Closing     bool      `json:"closing,omitempty"`
	Draining    bool      `json:"draining,omitempty"` // it will stop; see departure
	Promised    bool      `json:"promised,omitempty"` // request: the sender has promised to run until the receiver is back
	Stays       bool      `json:"stays,omitempty"`    // response to Draining: the sender agrees to keep running
	Removed     bool      `json:"removed,omitempty"`  // response: the receiver is not a member
	Disk        Disk      `json:"disk"`
	Full        []string  `json:"full,omitempty"`      // voters without disk space, according to the sender
	Damage      string    `json:"damage,omitempty"`    // of the database
	NotReady    string    `json:"not_ready,omitempty"` // error of Node.Ready

	Started  time.Time     `json:"started,omitzero"`    // tells the processes of a member apart
	SyncTime time.Duration `json:"sync_time,omitempty"` // consensus.Report.SyncTime

	WeightedSyncTime time.Duration              `json:"weighted_sync_time,omitempty"` // consensus.Report.WeightedSyncTime
	Term             uint64                     `json:"term,omitempty"`
	LogStart         uint64                     `json:"log_start,omitempty"`
	Snapshot         consensus.SnapshotProgress `json:"snapshot,omitzero"` // Member.Snapshot

	HoldsLevel    bool   `json:"holds_level,omitempty"`    // Member.HoldsLevel
	CleanIndex    uint64 `json:"clean_index,omitempty"`    // Local.CleanIndex
	HasQuarantine bool   `json:"has_quarantine,omitempty"` // Local.HasQuarantine
	ReachesTier   bool   `json:"reaches_tier,omitempty"`   // Local.ReachesTier

	Conditions []conditions.Condition `json:"conditions,omitempty"` // of the sender
	LastBackup time.Time              `json:"last_backup"`          // Local.LastBackupTime

	Access     accessReport    `json:"access"`
	Conflicts  []Conflict      `json:"conflicts,omitempty"`   // that the sender has detected
	JoinTokens []string        `json:"join_tokens,omitempty"` // fingerprints
	Note       json.RawMessage `json:"note,omitempty"`        // Local.Note
	AdminToken string          `json:"token,omitempty"`       // Config.AdminToken; only sent to members
}

// leaving reports whether the member will stop.
func (r report) leaving() bool { return r.Draining || r.Closing }

// memberReport is the last report of a member.
type memberReport struct {
	report
	at            time.Time // by the monotonic clock of this process
	caughtUpSince time.Time // zero if the member lags by more than ReadyLagMax entries
	farewell      string    // farewell.Cause; "" unless the member has failed
	farewellAt    time.Time
}

// reportTable holds the last report of each other member.
type reportTable struct {
	started time.Time     // of this node
	life    time.Duration // after which a report is outdated
	commits commitHistory
	strain  strain

	mu         sync.Mutex // guards the fields below
	last       map[string]memberReport
	otherToken map[string]bool  // members that have no join token in common with this node
	failures   map[string]error // of the last exchange, by member
}

func (t *reportTable) get(id string) (memberReport, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, ok := t.last[id]
	return r, ok
}

// recent returns the last report of a member unless it is outdated.
func (t *reportTable) recent(id string) (memberReport, bool) {
	r, ok := t.get(id)
	return r, ok && t.isRecent(r)
}

func (t *reportTable) isRecent(r memberReport) bool { return time.Since(r.at) <= t.life }

// put stores a report. caughtUp is true if the member lags by at most ReadyLagMax entries.
func (t *reportTable) put(r report, caughtUp bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	before, known := t.last[r.NodeID]
	sameData := known && before.DirectoryID == r.DirectoryID
	if sameData && before.leaving() && r.Clock.Before(before.Clock) && t.isRecent(before) {
		return // An older report has arrived later. After some time, a corrected clock is the cause.
	}
	if failedStartOf(t.failures[r.NodeID]) != "" { // It has started, even if this node cannot connect to it.
		delete(t.failures, r.NodeID)
	}
	t.strain.observeReport(before.report, r)
	next := memberReport{report: r, at: now}
	if now.Sub(before.farewellAt) < farewellLife { // The report was on its way.
		next.farewell, next.farewellAt = before.farewell, before.farewellAt
	}
	switch {
	case !caughtUp:
	case sameData && !before.caughtUpSince.IsZero() && now.Sub(before.at) <= t.life:
		next.caughtUpSince = before.caughtUpSince
	default:
		next.caughtUpSince = now
	}
	t.last[r.NodeID] = next
}

// keep removes the reports of nodes that are not members.
func (t *reportTable) keep(members []consensus.Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	removed := func(id string) bool {
		_, ok := findMember(members, id)
		return !ok
	}
	maps.DeleteFunc(t.last, func(id string, _ memberReport) bool { return removed(id) })
	maps.DeleteFunc(t.otherToken, func(id string, _ bool) bool { return removed(id) })
	maps.DeleteFunc(t.failures, func(id string, _ error) bool { return removed(id) })
}

// allRecent returns the reports that are not outdated, in the order of the node IDs.
func (t *reportTable) allRecent() (reports []memberReport) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(t.last)) {
		if t.isRecent(t.last[id]) {
			reports = append(reports, t.last[id])
		}
	}
	return reports
}

// setFailure stores the result of an exchange. The cause of a failed start stays until a process of the member responds.
func (t *reportTable) setFailure(id string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if failedStartOf(t.failures[id]) != "" && err != nil && failedStartOf(err) == "" && !isRefusal(err) {
		return
	}
	t.failures[id] = err
}

// hasFailed reports whether the last exchange that this node has begun with a member has failed.
func (t *reportTable) hasFailed(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failures[id] != nil
}

func (t *reportTable) setFarewell(id, cause string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r, ok := t.last[id]; ok {
		r.farewell, r.farewellAt = cause, time.Now()
		t.last[id] = r
	}
}

func (t *reportTable) setOtherJoinToken(id string, other bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.otherToken[id] = other
}

func (t *reportTable) hasOtherJoinToken(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.otherToken[id]
}

func findMember(members []consensus.Member, id string) (consensus.Member, bool) {
	for _, m := range members {
		if m.ID == id {
			return m, true
		}
	}
	return consensus.Member{}, false
}
