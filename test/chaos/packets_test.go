//go:build linux

package chaos

import (
	"maps"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	conditionsMin = 1500 * time.Millisecond
	conditionsMax = 4 * time.Second
	packetRounds  = 5
)

// TestUnreliableNetworkLosesNothing delays, reorders, duplicates and drops packets between all
// nodes and clients, or only packets to and from one node.
func TestUnreliableNetworkLosesNothing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	needSwitch(t)
	cluster := newCluster(t)
	w := newSwitch(t, cluster)
	cluster.Start()
	cluster.WaitReady()
	s := newSuite(t, p, cluster)
	const ms = time.Millisecond
	networks := []struct {
		kind string
		conditions
		affected func() *harness.Node // nil for all nodes
	}{
		{kind: "delayed packets", conditions: conditions{delayMin: 2 * ms, delayMax: 8 * ms}},
		{kind: "reordered packets", conditions: conditions{delayMin: 0, delayMax: 30 * ms}},
		{kind: "duplicated packets", conditions: conditions{delayMin: 0, delayMax: 5 * ms, duplicated: 0.05}},
		{kind: "lost packets", conditions: conditions{lost: 0.03}},
		{kind: "distant leader", conditions: conditions{delayMin: 20 * ms, delayMax: 60 * ms, lost: 0.01},
			affected: func() *harness.Node { return s.cluster.Leader() }},
		{kind: "distant follower", conditions: conditions{delayMin: 30 * ms, delayMax: 120 * ms, lost: 0.02},
			affected: s.follower},
	}
	for n := range p.pick(1, packetRounds) {
		s.round(n, func(c *clients) {
			for _, i := range p.rand.Perm(len(networks)) {
				network := networks[i]
				if network.affected != nil {
					network.node = network.affected()
				}
				s.fault(network.kind)
				w.set(network.conditions)
				time.Sleep(p.between(conditionsMin, conditionsMax))
				if i%2 == 0 { // with an election
					// The restarted node is ready when it has caught up. Its link can be slower than the writers,
					// so the conditions end if that takes long.
					relief := time.AfterFunc(conditionsMax, func() { w.set(conditions{}) })
					s.killLeader()
					relief.Stop()
				}
				c.waitAcks(acksBetween)
				w.set(conditions{})
				s.cluster.WaitReady()
			}
		})
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for kind, n := range maps.All(w.counts) {
		t.Logf("%s: %d", kind, n)
	}
}
