package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"mainstem/internal/tasks"
)

// pollPause is the shortest time between two polls of the voters. Clients without credentials can
// cause a poll.
const pollPause = 100 * time.Millisecond

// voterPoll requests new reports from all voters. Concurrent callers share one poll.
type voterPoll struct {
	reporter *reporter
	count    atomic.Uint64 // of the polls that have begun

	lock    tasks.Mutex // held during a poll; guards the fields below
	began   time.Time
	reports map[string]report
}

// get returns the result of a poll that began after the call. The caller must not change it.
func (p *voterPoll) get(ctx context.Context) map[string]report {
	before := p.count.Load()
	p.lock.Lock()
	defer p.lock.Unlock()
	if p.count.Load() == before {
		time.Sleep(time.Until(p.began.Add(pollPause)))
		p.began = time.Now()
		p.count.Add(1)
		p.reports = p.reporter.reportsOfVoters(ctx)
	}
	return p.reports
}

// ClusterChecks returns the conditions under which a node can be stopped without harm. A cluster with
// one node never passes all checks.
//
// It requests a new report from each voter, and waits up to two election timeouts for them. The last
// report is not sufficient: in a rolling upgrade, it can be from the process that has just stopped.
func (n *Node) ClusterChecks() []Check {
	applied := n.machine.AppliedIndex()
	reports := n.poll.get(n.ctx)
	st := n.Status(n.ctx)
	var unreachable, damaged, behind, notReady []string
	for i, m := range st.Members {
		r, responded := reports[m.NodeID]
		if m.NodeID == n.cfg.NodeID {
			r, responded = n.reporter.ownReport(), true
		}
		st.Members[i].Reachable, st.Members[i].Stalled = responded, r.Stalled
		switch {
		case m.ReadReplica:
		case !m.Voter:
			notReady = append(notReady, m.NodeID+" (not a voter yet)")
		case !responded:
			unreachable = append(unreachable, m.NodeID)
		case r.Damage != "":
			damaged = append(damaged, m.NodeID)
		case r.Stalled != "", r.Applied+n.cfg.ReadyLagMax < applied:
			behind = append(behind, m.NodeID)
		case r.leaving():
			notReady = append(notReady, m.NodeID+" (stopping)")
		case r.NotReady != "":
			notReady = append(notReady, fmt.Sprintf("%s (%s)", m.NodeID, r.NotReady))
		}
	}
	st.FailureTolerance = failureTolerance(st.Members)
	tolerant := error(nil)
	if toleranceWithCuts(st) < 1 {
		tolerant = errors.New("the failure tolerance is 0")
	}
	return []Check{
		{"leader", n.checkLeader()},
		{"failure-tolerance", tolerant},
		{"voters-reachable", errorIfAny("unreachable: ", unreachable)},
		{"voters-undamaged", errorIfAny("damaged databases: ", damaged)},
		{"voters-caught-up", errorIfAny("behind in the log: ", behind)},
		{"members-ready", errorIfAny("not ready: ", notReady)},
		{"disk-space", errorIfAny("full disks: ", st.OutOfSpace)},
	}
}

// errorIfAny returns nil if there are no nodes.
func errorIfAny(message string, nodes []string) error {
	if len(nodes) == 0 {
		return nil
	}
	return errors.New(message + strings.Join(nodes, ", "))
}
