package sim

import (
	"testing"
	"time"

	"mainstem/test/tiers"
)

var hourHeaders = Headers{"Content-Type": "text/plain", "Stream-TTL": "3600"}

func TestOneWrongClockDeletesNothing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c, h := New(t, Options{Dir: dir, Delay: 3 * time.Millisecond}), NewHistory()
		for _, fault := range clockFaults {
			(&trials{cluster: c, history: h}).wrongClock("n1", fault)
		}
		report(t, 0, h, Check(h))
		c.WaitEqual()
	})
}

func TestOneSlowClockOfTwoDoesNotStopTheTimeOfTheLog(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		request(t, c.Node("n1"), "PUT", "earlier", hourHeaders, "x", 201)
		for _, leader := range []string{"n1", "n2"} {
			c.Crash(c.IDs...)
			c.Clock("n1").Set(-wrongSkew)
			c.Start("n1")
			c.Start("n2")
			if !c.Eventually(func() bool {
				_ = c.Node(leader).Cluster.Transfer(t.Context(), leader) // The result is checked below.
				return c.WaitLeader().ID == leader
			}) {
				t.Fatalf("%s has not become the leader", leader)
			}
			time.Sleep(25 * time.Second)
			request(t, c.Node(leader), "PUT", leader, Headers{"Content-Type": "text/plain", "Stream-TTL": "20"}, "x", 201)
			c.Start("n3")
			c.WaitReady()
			time.Sleep(3 * time.Second)
			request(t, c.Node(leader), "HEAD", leader, nil, "", 200)
		}
	})
}

// setClocks sets all clocks, and waits until the nodes have compared them.
func setClocks(c *Cluster, skew time.Duration) {
	for _, id := range c.IDs {
		c.Clock(id).Set(skew)
	}
	time.Sleep(2 * time.Second)
}

// expectLifetimesOnTime checks that new streams expire neither early nor late.
func expectLifetimesOnTime(t *testing.T, c *Cluster) {
	t.Helper()
	n := c.Running()[0]
	at := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	request(t, n, "PUT", "hour", Headers{"Content-Type": "text/plain", "Stream-Expires-At": at}, "x", 201)
	request(t, n, "PUT", "short", ttlHeaders, "x", 201)
	expectExpiry(t, c, "short", time.Now().Add(ttl))
	request(t, n, "HEAD", "hour", nil, "", 200)
}

func TestTheLogFollowsTheClocksBack(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for name, nodes := range map[string]int{"one node": 1, "three nodes": 3} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				c := New(t, Options{Dir: dir, Nodes: nodes})
				setClocks(c, wrongSkew)
				request(t, c.Node("n1"), "PUT", "earlier", Headers{"Content-Type": "text/plain", "Stream-TTL": "10"}, "x", 201)
				c.Crash(c.IDs...)
				setClocks(c, 0)
				for _, id := range c.IDs {
					c.Start(id)
				}
				c.WaitReady()
				expectLifetimesOnTime(t, c)
				request(t, c.Node("n1"), "HEAD", "earlier", nil, "", 200)
				time.Sleep(12 * time.Second)
				request(t, c.Node("n1"), "HEAD", "earlier", nil, "", 404)
				c.WaitEqual()
			})
		})
	}
}

func TestAnOperatorRepairsTheTimeIfTheClocksDisagree(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		setClocks(c, wrongSkew)
		request(t, c.Node("n1"), "PUT", "earlier", hourHeaders, "x", 201)
		c.Crash(c.IDs...)
		c.Clock("n1").Set(0)
		c.Start("n1")
		c.Start("n2")
		c.WaitReady()
		time.Sleep(3 * time.Second)
		n := c.Node(c.Others(c.WaitLeader().ID)[0])
		if ahead := time.Until(time.UnixMilli(int64(n.Machine.LogTime()))); ahead < wrongSkew-time.Minute {
			t.Fatalf("the log is %v ahead: one of three clocks has set it back", ahead)
		}
		if step, err := n.RepairTime(t.Context()); err != nil || (step-wrongSkew).Abs() > time.Minute {
			t.Fatalf("got a step of %v and %v", step, err)
		}
		if step, err := n.RepairTime(t.Context()); err != nil || step != 0 {
			t.Fatalf("second repair: got a step of %v and %v", step, err)
		}
		expectLifetimesOnTime(t, c)
		request(t, n, "HEAD", "earlier", nil, "", 200)
	})
}
