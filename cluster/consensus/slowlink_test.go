package consensus_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster/clustertest"
	"mainstem/cluster/peer"
	"mainstem/test/tiers"
)

// slowNetwork limits how many bytes per second a node receives over each accepted connection.
type slowNetwork struct {
	peer.Network
	rate int
}

func (n slowNetwork) Listen() (net.Listener, error) {
	l, err := n.Network.Listen()
	return slowListener{l, n.rate}, err
}

type slowListener struct {
	net.Listener
	rate int
}

func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return slowConn{c, l.rate}, nil
}

type slowConn struct {
	net.Conn
	rate int
}

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(time.Duration(n) * time.Second / time.Duration(c.rate))
	return n, err
}

// Raft allows only 5 s for a request.
func TestAFollowerOnASlowLinkCatchesUp(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const rate = 1 << 20
	for name, missed := range map[string][]int{
		"several large appends": {2 << 20, 2 << 20, 2 << 20, 2 << 20, 2 << 20, 2 << 20, 2 << 20, 2 << 20},
		"one that takes 20 s":   {20 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := options()
				o.Network = func(id string, n peer.Network) peer.Network {
					if id == "n3" {
						return slowNetwork{n, rate}
					}
					return n
				}
				c := clustertest.Of(t, 3, o)
				if c.WaitLeader().ID == "n3" {
					if err := c.Node("n3").StepDown(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				leader := c.WaitLeader("n1", "n2")
				c.Net.Isolate("n3", "n1", "n2")
				total := 0
				for _, size := range missed {
					submit(t, leader, incompressible(size))
					total += size
				}
				time.Sleep(10 * time.Second)
				c.Net.Heal()
				start := time.Now()
				if !c.Eventually(func() bool { return len(logOf(c.Node("n3"))) == len(missed) }) {
					t.Fatalf("%d of %d appends after %v", len(logOf(c.Node("n3"))), len(missed), time.Since(start))
				}
				if took, least := time.Since(start), time.Duration(total/rate)*time.Second; took > 2*least+5*time.Second {
					t.Errorf("it took %v, and the link needs %v", took, least)
				}
			})
		})
	}
}
