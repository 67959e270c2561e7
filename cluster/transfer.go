package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"mainstem/consensus"
	"mainstem/peer"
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
	ctx, cancel := context.WithTimeout(ctx, transferElections*t.cfg.ElectionTimeout)
	defer cancel()
	targets := t.targets(ctx, id)
	if len(targets) == 0 {
		return errors.New("transfer leadership: no other voter is reachable")
	}
	return t.group.Transfer(ctx, targets)
}

// targets returns the voters that can take over the leadership, in order of preference. It waits
// until at least one voter has responded: nothing can be written while Raft tries to reach a
// target.
func (t *leadershipTransfer) targets(ctx context.Context, id string) []consensus.Member {
	for {
		reports := t.reporter.reportsOfVoters(ctx)
		members, _ := t.group.Members()
		targets := slices.DeleteFunc(members, func(m consensus.Member) bool {
			r, responded := reports[m.ID]
			return !responded || id != "" && m.ID != id || r.Damage != "" ||
				r.LogEnd+t.cfg.ReadyLagMax < t.group.Status().LastIndex
		})
		slices.SortStableFunc(targets, func(a, b consensus.Member) int {
			one, other := reports[a.ID], reports[b.ID]
			if one.leaving() != other.leaving() {
				if one.leaving() {
					return 1
				}
				return -1
			}
			return cmp.Compare(other.LogEnd, one.LogEnd)
		})
		if len(targets) > 0 {
			return targets
		}
		select {
		case <-time.After(transferPause):
		case <-ctx.Done():
			return nil
		}
	}
}

// serve transfers the leadership at the request of an operator, to one voter or to any if to is "".
func (t *leadershipTransfer) serve(ctx context.Context, to string) error {
	members, _ := t.group.Members()
	target, ok := findMember(members, to)
	switch {
	case to == t.cfg.NodeID:
		return nil // it is already the leader
	case to != "" && !ok:
		return notMemberError(to)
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
