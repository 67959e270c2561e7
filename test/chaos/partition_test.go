//go:build linux

package chaos

import (
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	partitionMin    = 1200 * time.Millisecond // enough for several elections
	partitionMax    = 3500 * time.Millisecond
	flaps           = 6
	flapMin         = 100 * time.Millisecond
	flapMax         = 500 * time.Millisecond
	partitionRounds = 10
)

// TestPartitionsLoseNothing blocks links between the nodes in all combinations. Clients can reach
// all nodes. A node in a minority must not return stale data as current.
func TestPartitionsLoseNothing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	needNamespaces(t)
	cluster := newCluster(t)
	w := &partitioned{net: newNetwork(t, cluster)}
	cluster.Start()
	cluster.WaitReady()
	w.suite = newSuite(t, p, cluster)
	w.suite.alwaysChecksArchive = true
	actions := []func(*partitioned){
		(*partitioned).minorityLeader, (*partitioned).deafLeader, (*partitioned).muteLeader,
		(*partitioned).bridge, (*partitioned).flapping, (*partitioned).allSeparate,
	}
	for n := range p.pick(1, partitionRounds) {
		w.suite.round(n, func(c *clients) {
			for _, i := range p.rand.Perm(len(actions)) {
				actions[i](w)
				w.net.heal()
				w.suite.cluster.WaitReady()
				c.waitAcks(acksBetween)
			}
		})
	}
}

// partitioned is a cluster whose network can be partitioned.
type partitioned struct {
	suite *suite
	net   *network
}

// partition blocks links for some time.
func (w *partitioned) partition(kind string, links blocked) {
	w.suite.t.Helper()
	w.suite.fault(kind)
	w.net.block(links)
	time.Sleep(w.suite.plan.between(partitionMin, partitionMax))
}

// leader returns the leader and the other nodes.
func (w *partitioned) leader() (leader, a, b *harness.Node) {
	leader = w.suite.cluster.Leader()
	rest := []*harness.Node{}
	for _, n := range w.suite.cluster.Nodes {
		if n != leader {
			rest = append(rest, n)
		}
	}
	return leader, rest[0], rest[1]
}

// minorityLeader separates the leader from the other nodes.
func (w *partitioned) minorityLeader() {
	l, a, b := w.leader()
	w.partition("partition: leader in the minority", append(both(l, a), both(l, b)...))
}

// deafLeader blocks all packets to the leader.
func (w *partitioned) deafLeader() {
	l, a, b := w.leader()
	w.partition("partition: deaf leader", blocked{{a, l}, {b, l}})
}

// muteLeader blocks all packets from the leader.
func (w *partitioned) muteLeader() {
	l, a, b := w.leader()
	w.partition("partition: mute leader", blocked{{l, a}, {l, b}})
}

// bridge blocks the link between two nodes. Both can reach the third node.
func (w *partitioned) bridge() {
	l, a, b := w.leader()
	if w.suite.plan.rand.IntN(2) == 0 {
		w.partition("partition: leader as bridge", both(a, b))
	} else {
		w.partition("partition: follower as bridge", both(l, a))
	}
}

// allSeparate blocks all links, so that there is no quorum.
func (w *partitioned) allSeparate() {
	l, a, b := w.leader()
	w.partition("partition: all separate", append(append(both(l, a), both(l, b)...), both(a, b)...))
}

// flapping separates random nodes repeatedly. The time is too short for the cluster to become
// stable.
func (w *partitioned) flapping() {
	w.suite.fault("partition: flapping")
	for range flaps {
		nodes := w.suite.any(3)
		w.net.block(append(both(nodes[0], nodes[1]), both(nodes[0], nodes[2])...))
		time.Sleep(w.suite.plan.between(flapMin, flapMax))
		w.net.heal()
		time.Sleep(w.suite.plan.between(flapMin, flapMax))
	}
}
