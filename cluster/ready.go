package cluster

import (
	"errors"
	"fmt"
	"time"
)

// readySyncMax is the longest fsync with which a follower can serve reads. A read waits for up to two of them, and by
// default fails after two seconds.
const readySyncMax = time.Second

// Check is the result of one health check.
type Check struct {
	Name string
	Err  error // nil if the check has passed
}

// CheckError is the error of a Check that has its own reason in responses to clients.
type CheckError struct{ Reason, Detail string }

func (e *CheckError) Error() string { return e.Detail }

// Ready returns nil if this node can serve requests. Otherwise it returns the first error of Checks.
func (n *Node) Ready() error {
	for _, c := range n.Checks() {
		if c.Err != nil {
			return c.Err
		}
	}
	return nil
}

// Checks returns the conditions under which this node can serve requests. If a check fails, later
// ones may fail for the same reason.
func (n *Node) Checks() []Check {
	return []Check{
		{"running", n.checkRunning()},
		{"database", n.checkDatabase()},
		{"member", n.checkMember()},
		{"leader", n.checkLeader()},
		{"caught-up", n.checkCaughtUp()},
	}
}

func (n *Node) checkRunning() error {
	switch {
	case n.exclusion.isExcluded():
		return errors.New("this node was removed from its cluster")
	case n.group.Closing():
		return errors.New("this node is stopping")
	}
	return nil
}

func (n *Node) checkDatabase() error {
	if damage := n.cfg.Health.Damage(); damage != "" {
		return &CheckError{"REPLICA_DAMAGED", "the database of this node is damaged and serves no reads: " + damage}
	}
	return nil
}

func (n *Node) checkMember() error {
	if !n.admission.isMember() {
		return errors.New("this node has not been admitted to a cluster yet")
	}
	return n.CheckSplit()
}

func (n *Node) checkLeader() error {
	if n.group.Leader().ID == "" {
		return errors.New("no leader is known")
	}
	if err := n.commitProblem(); err != nil {
		return fmt.Errorf("nothing can be written, because %w", err)
	}
	return nil
}

func (n *Node) checkCaughtUp() error {
	leader := n.group.Leader().ID
	switch leader {
	case "":
		return errors.New("without a leader, the lag of this node is unknown")
	case n.cfg.NodeID:
		if !n.group.Status().LeaderReady {
			return errors.New("this node is the leader but has not applied all entries of earlier leaders yet")
		}
		return nil
	}
	r, ok := n.reports.recent(leader)
	if incoming := n.group.Status().Incoming; !ok && incoming.TotalBytes > 0 {
		return errors.New("this node " + describeSnapshot(incoming))
	}
	if !ok {
		return fmt.Errorf("the leader %q has not sent a report yet, so the lag of this node is unknown", leader)
	}
	if applied := n.machine.AppliedIndex(); applied+n.cfg.ReadyLagMax < r.Applied {
		return fmt.Errorf("this node is %d log entries behind the leader", r.Applied-applied)
	}
	if !n.catchUp.isCaughtUp() {
		return errors.New("this node has not applied the entries that the leader has committed yet")
	}
	// Without a faster quorum, commits wait for a slow disk, and this node does not fall behind them.
	if own := n.group.UsualSyncTime(); own > readySyncMax && len(n.drainer.transfer.fasterQuorum(own)) > 0 {
		return errors.New("the disk of this node is too slow to keep up with the leader")
	}
	return nil
}
