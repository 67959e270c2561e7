package cluster

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
	"mainstem/internal/tasks"
)

const (
	// transferElections limits a leadership transfer, in election timeouts. Nothing can be written
	// meanwhile.
	transferElections = 3
	// transferPause is the time between two attempts to find a target.
	transferPause = 10 * time.Millisecond
	// stepDownPause is the time between two attempts of a damaged leader to transfer the leadership.
	stepDownPause = 500 * time.Millisecond
)

// leadershipTransfer transfers the leadership of this node.
type leadershipTransfer struct {
	cfg      Config
	log      *slog.Logger
	group    *consensus.Group
	reporter *reporter
}

// stepDown implements Node.StepDown.
func (t *leadershipTransfer) stepDown(ctx context.Context) error { return t.to(ctx, "") }

// to is stepDown with one voter as the target, or any if id is "".
func (t *leadershipTransfer) to(ctx context.Context, id string) error {
	if !t.group.Status().Leading {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, transferElections*t.group.ElectionTimeout())
	defer cancel()
	targets, obstacles := t.targets(ctx, id)
	if len(targets) == 0 {
		return fmt.Errorf("node %q remains the leader: %s", t.cfg.NodeID,
			cmp.Or(strings.Join(obstacles, "; "), "there is no other voter"))
	}
	return t.group.Transfer(ctx, targets)
}

// targets returns the voters that can take over the leadership, in order of preference. It waits
// until at least one voter has responded: nothing can be written while Raft tries to reach a
// target. If there is no target, obstacles contains the reason for each voter.
func (t *leadershipTransfer) targets(ctx context.Context, id string) (targets []consensus.Member, obstacles []string) {
	for {
		reports := t.reporter.reportsOfVoters(ctx)
		members := t.group.Members()
		var found []string
		for _, m := range members {
			if m.ID == t.cfg.NodeID || !m.Voter || id != "" && m.ID != id {
				continue
			}
			if obstacle := t.obstacle(m, reports); obstacle != "" {
				found = append(found, obstacle)
			} else {
				targets = append(targets, m)
			}
		}
		if obstacles == nil { // the timeout can interrupt a later attempt, and then all voters seem unreachable
			obstacles = found
		}
		slices.SortStableFunc(targets, func(a, b consensus.Member) int {
			one, other := reports[a.ID], reports[b.ID]
			if one.leaving() != other.leaving() {
				if one.leaving() {
					return 1
				}
				return -1
			}
			switch {
			case consensus.IsMuchSlower(one.SyncTime, other.SyncTime):
				return 1
			case consensus.IsMuchSlower(other.SyncTime, one.SyncTime):
				return -1
			}
			return cmp.Compare(other.LogEnd, one.LogEnd)
		})
		if len(targets) > 0 {
			return targets, nil
		}
		if tasks.Sleep(ctx, transferPause) != nil {
			return nil, obstacles
		}
	}
}

// obstacle returns why a voter cannot become the leader, or "" if it can.
func (t *leadershipTransfer) obstacle(m consensus.Member, reports map[string]report) string {
	r, responded := reports[m.ID]
	switch last := t.group.Status().LastIndex; {
	case !responded:
		return fmt.Sprintf("node %q is unreachable at %s (start it, or check the network)", m.ID, m.Address)
	case r.Damage != "":
		return fmt.Sprintf("the database of node %q is damaged (see docs/runbooks/CorruptionDetected.md)", m.ID)
	case r.Stalled != "":
		return fmt.Sprintf("node %q %s (wait until it has caught up)", m.ID, r.Stalled)
	case r.LogEnd+t.cfg.ReadyLagMax < last: // compares stored entries, not applied entries
		return fmt.Sprintf("node %q is %d log entries behind (wait until it has caught up)", m.ID, last-r.LogEnd)
	}
	return ""
}

// serve transfers the leadership at the request of an operator, to one voter or to any if to is "".
func (t *leadershipTransfer) serve(ctx context.Context, to string) error {
	members := t.group.Members()
	target, ok := findMember(members, to)
	switch {
	case to == t.cfg.NodeID:
		return nil // it is already the leader
	case to != "" && !ok:
		return notMemberError(to)
	case target.ReadReplica:
		return peer.Refuse("node %q is a read replica, which cannot be the leader", to)
	case to != "" && !target.Voter:
		return peer.Refuse("node %q is not a voter yet; it becomes one after it has caught up", to)
	case t.group.Status().OnlyVoter:
		return peer.Refuse("there is no other voter")
	}
	if err := t.to(ctx, to); err != nil {
		return peer.Refuse("%v", err) // a repetition would delay writes again
	}
	return nil
}

// stepDownWhenDamaged transfers the leadership as soon as the database of this node is damaged and
// it is the leader. A damaged node may be elected if it is the only one with an entry. The other
// nodes then receive the entry from it.
func (t *leadershipTransfer) stepDownWhenDamaged(ctx context.Context) {
	select {
	case <-t.cfg.Health.Damaged():
	case <-ctx.Done():
		return
	}
	logged := false
	for ctx.Err() == nil {
		leader := t.group.Leader()
		if t.group.Status().Leading {
			if err := t.stepDown(ctx); err != nil && !logged {
				logged = true
				t.log.Warn("the database of the leader is damaged, and no other voter can take over; "+
					"nothing can be written", "err", err)
			}
		}
		select {
		case <-leader.Changed:
		case <-time.After(stepDownPause):
		case <-ctx.Done():
		}
	}
}

// stepDownWhenWritesFail transfers the leadership if the writes of this leader fail, whatever the cause, and another voter
// can do better. It gives each leadership, and each attempt, the time of an outage. A successor counts only in the second check
// in a row, because a voter can be ahead of the leader for a moment when an outage of all nodes ends.
func (t *leadershipTransfer) stepDownWhenWritesFail(ctx context.Context) {
	var term uint64
	var since time.Time
	hadSuccessor := false
	for {
		select {
		case <-tasks.NextTick(t.cfg.StatusInterval):
		case <-ctx.Done():
			return
		}
		st := t.group.Status()
		if !st.Leading || st.Term != term {
			term, since = st.Term, time.Now()
		}
		var targets []consensus.Member
		if st.WritesFail && time.Since(since) >= max(t.cfg.OutageLimit(), transferElections*t.group.ElectionTimeout()) {
			targets = t.successors(st)
		}
		isDue := hadSuccessor && len(targets) > 0
		hadSuccessor = len(targets) > 0
		if isDue {
			t.log.Warn("the writes of the leader fail, so it transfers the leadership")
			if err := t.group.Transfer(ctx, targets); err != nil {
				t.log.Warn("leadership not transferred", "err", err)
			}
			since = time.Now()
		}
	}
}

// successors returns the voters that have applied all entries for which this leader waits. There is none while the quorum
// or all machines are slow. Another leader would then wait for the same entries.
func (t *leadershipTransfer) successors(st consensus.Status) []consensus.Member {
	awaited := t.reporter.machine.AppliedIndex()
	if st.HasPending {
		awaited = st.LastIndex
	}
	reports := t.recentReports()
	return slices.DeleteFunc(t.group.Members(), func(m consensus.Member) bool {
		return !m.Voter || t.obstacle(m, reports) != "" || reports[m.ID].leaving() || reports[m.ID].Applied < awaited
	})
}

// recentReports returns the reports of the reachable members, by node ID.
func (t *leadershipTransfer) recentReports() map[string]report {
	reports := map[string]report{}
	for _, r := range t.reporter.reports.allRecent() {
		reports[r.NodeID] = r.report
	}
	return reports
}
