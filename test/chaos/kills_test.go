package chaos

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	frozenMin   = 600 * time.Millisecond // longer than an election
	frozenMax   = 2500 * time.Millisecond
	downMax     = 1500 * time.Millisecond
	killRounds  = 10
	loadBetween = 300 * time.Millisecond // the longest time between two faults
	headsFrozen = 90                     // requests to a frozen node
	headsBefore = 100 * time.Millisecond // time from these requests to the end of the freeze
)

// TestKillsAndFreezesLoseNothing kills and freezes processes under load. The page cache survives,
// so the faults are faster than power failures. They find errors in elections, retries, sessions,
// read indexes and live reads.
func TestKillsAndFreezesLoseNothing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	cluster := newCluster(t)
	cluster.Start()
	cluster.WaitReady()
	s := newSuite(t, p, cluster)
	s.alwaysChecksArchive = true
	actions := []func(*suite){
		(*suite).killLeader, (*suite).freezeLeader, (*suite).killAll, (*suite).killMajority,
		(*suite).killOne, (*suite).freezeFollower, (*suite).rollingRestart, (*suite).wipeOne,
	}
	for n := range p.pick(1, killRounds) {
		s.round(n, func(c *clients) {
			for _, i := range p.rand.Perm(len(actions)) {
				time.Sleep(p.between(0, loadBetween))
				actions[i](s)
				c.waitAcks(acksBetween)
			}
		})
	}
}

// any returns random nodes.
func (s *suite) any(nodes int) []*harness.Node {
	var chosen []*harness.Node
	for _, i := range s.plan.rand.Perm(len(s.cluster.Nodes))[:nodes] {
		chosen = append(chosen, s.cluster.Nodes[i])
	}
	return chosen
}

// kill kills some nodes, starts them again, and waits until they are ready.
func (s *suite) kill(kind string, nodes []*harness.Node) {
	s.t.Helper()
	s.fault(kind)
	defer s.away(nodes...)()
	for _, n := range nodes {
		n.Kill()
	}
	time.Sleep(s.plan.between(0, downMax))
	for _, n := range nodes {
		n.Start()
	}
	for _, n := range nodes {
		n.WaitReady()
	}
}

func (s *suite) killOne()      { s.kill("kill of 1", s.any(1)) }
func (s *suite) killMajority() { s.kill("kill of 2", s.any(2)) }
func (s *suite) killAll()      { s.kill("kill of 3", s.any(3)) }
func (s *suite) killLeader() {
	s.kill("kill of the leader", []*harness.Node{s.cluster.Leader()})
}

// freezeLeader freezes the process of the leader until another node has been elected. When the old
// leader continues, it finds reads in its sockets and does not know yet that it has been replaced.
// Its responses must not be stale.
func (s *suite) freezeLeader() {
	s.t.Helper()
	s.freeze("freeze of the leader", s.cluster.Leader())
}

func (s *suite) freezeFollower() {
	s.t.Helper()
	followers := s.cluster.Followers()
	s.freeze("freeze of a follower", followers[s.plan.rand.IntN(len(followers))])
}

func (s *suite) freeze(kind string, n *harness.Node) {
	s.t.Helper()
	s.fault(kind)
	defer s.away(n)()
	n.Pause()
	time.Sleep(s.plan.between(frozenMin, frozenMax))
	requests := s.open.sendHeads(n.ID)
	time.Sleep(headsBefore)
	n.Resume()
	requests.Wait()
	n.WaitReady()
}

// sendHeads sends many HEAD requests to a frozen node. They are the first requests that the node
// handles when it continues.
func (c *clients) sendHeads(node string) *sync.WaitGroup {
	var requests sync.WaitGroup
	for _, n := range c.nodes {
		for i := range headsFrozen {
			if n.id == node {
				s := c.streams[i%len(c.streams)]
				o := op{Client: fmt.Sprintf("head-%d", i), Stream: s.name, Node: n.id, Call: c.history.now()}
				requests.Go(func() { _ = c.read(o, opHead, n) }) // The history has the result.
			}
		}
	}
	return &requests
}

// rollingRestart restarts the nodes, one after the other.
func (s *suite) rollingRestart() {
	s.t.Helper()
	for _, n := range s.any(3) {
		s.fault("graceful restart")
		end := s.away(n)
		n.Stop()
		n.Start()
		n.WaitReady()
		end()
	}
}

// wipeOne removes the data of a follower and starts it with the same ID. The node must not vote
// before it has received the data again.
func (s *suite) wipeOne() {
	s.t.Helper()
	followers := s.cluster.Followers()
	n := followers[s.plan.rand.IntN(len(followers))]
	s.fault("removed data")
	defer s.away(n)()
	n.Kill()
	if err := os.RemoveAll(n.Dir); err != nil {
		s.t.Fatal(fmt.Errorf("remove the data of %s: %w", n.ID, err))
	}
	n.Start()
	n.WaitReady()
	s.waitVoters() // Until then, the cluster tolerates no other fault.
}
