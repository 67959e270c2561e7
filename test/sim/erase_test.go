package sim

import (
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/test/tiers"
)

// The follower has a snapshot of the last entry, so Raft applies nothing after its start.
func TestAnIdleFollowerContinuesAnEraseAfterACrash(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		leader, n := c.WaitLeader(), c.Node("n1")
		if n == leader {
			n = c.Node("n2")
		}
		request(t, leader, "PUT", "secret", text, "password", 201)
		request(t, leader, "PUT", "fork", Headers{"Stream-Forked-From": Base + "secret"}, "", 201)
		request(t, leader, "DELETE", "secret", nil, "", 204)
		backup, err := n.Engine.View()
		if err != nil {
			t.Fatal(err)
		}
		leader.Cluster.Submit(t.Context(), stream.Erase{Name: "secret"})
		c.WaitEqual()
		n.Cluster.RequestSnapshot()
		time.Sleep(3 * time.Second)
		backup.Close()
		c.Crash(n.ID)
		if n = c.Start(n.ID); !n.Engine.Reclaimer().Backlog().HasErase {
			t.Fatal("the node has lost the erase")
		}
		c.WaitReady()
		if time.Sleep(5 * time.Second); n.Engine.Reclaimer().Backlog().HasErase {
			t.Fatal("the node has not completed the erase")
		}
		c.WaitEqual()
	})
}
