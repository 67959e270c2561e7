package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
)

const (
	// drainPause is the time between two checks whether this node can stop.
	drainPause = 100 * time.Millisecond
	// drainLogInterval is the time between two log messages of a node that waits to stop.
	drainLogInterval = 5 * time.Second
	// togetherTime is the time before the start of Drain in which other nodes must have begun to
	// stop to count as stopped together with this node.
	togetherTime = 3 * time.Second
	// noQuorumTime is the time without a leader after which the stop of this node makes no difference. It
	// is at least noQuorumElections election timeouts.
	noQuorumTime      = 2 * time.Second
	noQuorumElections = 4
)

// drainer prepares the stop of this node.
type drainer struct {
	cfg       Config
	log       *slog.Logger
	machine   Machine
	group     *consensus.Group
	admission *admission
	exclusion *exclusion
	reports   *reportTable
	reporter  *reporter
	transfer  *leadershipTransfer

	departure *departure
}

// run implements Node.Drain.
func (d *drainer) run(ctx context.Context) (others bool) {
	defer d.departure.finished.Store(true)
	since := d.departure.begin()
	d.group.DeclineLeadership()
	d.reporter.exchangeSoon()
	others = d.waitUntilDispensable(ctx, since)
	if d.finishSnapshots(ctx) {
		others = d.waitUntilDispensable(ctx, since) // A voter can have failed meanwhile.
	}
	d.departure.decide()
	if !others {
		return false
	}
	if err := d.transfer.stepDown(context.WithoutCancel(ctx)); err != nil {
		// The others can have begun to stop after their promises. Then no node needs a leader.
		if now := d.checkDispensable(ctx, since, countPlannedVoters(d.group.Members())); now.canStop && !now.others {
			return false
		}
		d.log.Warn("leadership not transferred", "err", err)
	}
	return true
}

// finishSnapshots waits while this node sends a snapshot, because another sender would have to start over. It reports
// whether it has waited, and time is left.
func (d *drainer) finishSnapshots(ctx context.Context) (hasWaited bool) {
	isSending := func(t consensus.Transfer) bool {
		m, _ := findMember(d.group.Members(), t.Member)
		r, isReachable := d.reports.recent(t.Member)
		return t.IsSending && !m.ReadReplica && isReachable && !r.leaving()
	}
	notes := loglimit.Limiter{Interval: drainLogInterval}
	for slices.ContainsFunc(d.group.Transfers(), isSending) && tasks.Sleep(ctx, drainPause) == nil {
		hasWaited = true
		if notes.Allow("") {
			d.log.Info("waiting until a member has received the snapshot of this node; a second signal stops it at once")
		}
	}
	return hasWaited && ctx.Err() == nil
}

func (d *drainer) waitUntilDispensable(ctx context.Context, since time.Time) (others bool) {
	notes := loglimit.Limiter{Interval: drainLogInterval}
	notes.Allow("") // skips the first message: usually there is nothing to wait for
	// A member that returns without its data is removed for a moment, which must not end the wait.
	size := countPlannedVoters(d.group.Members())
	for {
		result := d.checkDispensable(ctx, since, size)
		if result.canStop {
			if members := d.group.Members(); len(members) > 1 {
				d.log.Info("this node can stop", "why", result.reason)
			}
			return result.others
		}
		if notes.Allow("") {
			d.log.Info("waiting until the other members have a quorum without this node; "+
				"a second signal stops it at once", "for", result.reason)
		}
		if tasks.Sleep(ctx, drainPause) != nil {
			d.log.Warn("this node stops although the other members have no quorum without it", "missing", result.reason)
			return true
		}
	}
}

// dispensability states whether this node can stop.
type dispensability struct {
	canStop bool
	others  bool // other members continue
	reason  string
}

// countPlannedVoters counts the voters, and the members that get a vote when they have caught up.
func countPlannedVoters(members []consensus.Member) (n int) {
	for _, m := range members {
		if !m.ReadReplica {
			n++
		}
	}
	return n
}

func (d *drainer) checkDispensable(ctx context.Context, since time.Time, plannedVoters int) dispensability {
	members := d.group.Members()
	voters := slices.DeleteFunc(slices.Clone(members), func(m consensus.Member) bool { return !m.Voter })
	quorum := len(voters)/2 + 1
	_, votes := findMember(voters, d.cfg.NodeID)
	switch {
	case !d.admission.isMember():
		return dispensability{canStop: true, reason: "it is not a member yet"}
	case d.exclusion.isExcluded():
		return dispensability{canStop: true, others: true, reason: "it is not a member any more"}
	case !votes:
		return dispensability{canStop: true, others: len(voters) > 0, reason: "it is not a voter"}
	case len(voters) == 1, plannedVoters <= 2:
		return dispensability{canStop: true, reason: fmt.Sprintf("a quorum of %d voters needs all of them", len(voters))}
	}
	reports := d.reporter.reportsOfVoters(ctx)
	applied, leaving := d.machine.AppliedIndex(), 0
	var staying, missing []string
	for _, v := range voters {
		if v.ID == d.cfg.NodeID {
			continue
		}
		r, responded := reports[v.ID]
		last, _ := d.reports.get(v.ID)
		switch {
		case responded && r.Stays && r.Stalled != "":
			missing = append(missing, fmt.Sprintf("%s (%s)", v.ID, r.Stalled))
		case responded && r.Stays && r.Applied+d.cfg.ReadyLagMax >= applied:
			staying = append(staying, v.ID)
		case responded && r.Stays:
			missing = append(missing, fmt.Sprintf("%s (%d entries behind)", v.ID, applied-r.Applied))
		case responded:
			missing = append(missing, v.ID+" (stopping)")
		default:
			missing = append(missing, v.ID+" (no response)")
		}
		if responded && r.leaving() || !responded && last.leaving() && last.at.After(since.Add(-togetherTime)) {
			leaving++
		}
	}
	isJoining := false
	for _, m := range members {
		if !m.Voter && !m.ReadReplica {
			missing = append(missing, m.ID+" (not a voter yet)")
			r, isReachable := d.reports.recent(m.ID)
			isJoining = isJoining || isReachable && !r.leaving()
		}
	}
	cuts := cutsOf(d.cfg.Conditions.Current())
	for _, pair := range slices.Sorted(maps.Keys(cuts)) {
		missing = append(missing, pair+" (cannot reach each other)")
	}
	switch {
	case leaving == len(voters)-1 && !isJoining:
		return dispensability{canStop: true, reason: "all voters are stopping"}
	case canElect(staying, cuts, quorum):
		return dispensability{canStop: true, others: true,
			reason: fmt.Sprintf("%d of %d voters stay", len(staying), len(voters))}
	case d.group.LeaderlessFor() >= max(noQuorumTime, noQuorumElections*d.group.ElectionTimeout()):
		return dispensability{canStop: true, reason: "there is no leader"}
	}
	return dispensability{reason: strings.Join(missing, ", ")}
}
