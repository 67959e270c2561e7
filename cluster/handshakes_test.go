package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster/clustertest"
	"mainstem/cluster/peer/peertls"
	"mainstem/test/tiers"
)

// The test opens 2,000 connections per second to every node and finishes no handshake. Half of the
// connections begin with TLS. A node that starts in the meantime must reach the others.
func TestUnfinishedHandshakesDoNotBlockOtherNodes(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for _, mode := range []peertls.Mode{peertls.Off, peertls.Required} {
		t.Run(string(mode), func(t *testing.T) {
			s := newSecured(t)
			s.all(mode)
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.Of(t, 3, s.options())
				follower := c.Follower().ID
				c.Stop(follower)
				flood := func() {
					for i := range 200 {
						for _, id := range c.IDs() {
							conn, err := c.Net.Host("attacker").Dial(t.Context(), clustertest.Addr(id))
							if err == nil && i%2 == 0 {
								conn.Write([]byte{0x16, 3, 1})
							}
						}
					}
				}
				for range 40 { // longer than a handshake may take
					flood()
					time.Sleep(100 * time.Millisecond)
				}
				c.Start(follower, 3, "n1", "n2", "n3")
				for i := range 50 {
					flood()
					time.Sleep(100 * time.Millisecond)
					if i == 30 {
						submit(t, c.Node(follower), "through the flood")
					}
				}
				c.WaitReady(c.IDs()...)
				c.Close()
			})
		})
	}
}
