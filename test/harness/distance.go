package harness

import (
	"bytes"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// SetDistance is Relay with a delay, so that a round trip takes the given time.
func (c *Cluster) SetDistance(roundTrip time.Duration) {
	c.t.Helper()
	c.Relay(func(near, far net.Conn) {
		go c.copyLater(near, far, roundTrip/2)
		c.copyLater(far, near, roundTrip/2)
	})
}

// Relay passes each connection between the nodes to forward, which closes both ends. near is the dialler. Call it before
// Start. It needs Linux, where all of 127.0.0.0/8 is loopback: the nodes advertise 127.0.0.2, where a relay listens.
func (c *Cluster) Relay(forward func(near, far net.Conn)) {
	c.t.Helper()
	NeedLinux(c.t)
	const nodeHost, relayHost = "127.0.0.1", "127.0.0.2"
	var join []string
	for _, n := range c.Nodes {
		n.GossipAddr = strings.Replace(n.GossipAddr, nodeHost, relayHost, 1)
		join = append(join, n.GossipAddr)
	}
	for _, n := range c.Nodes {
		n.Join = join
		n.Args = append(slices.Clone(n.Args), "--advertise-host", relayHost)
		l, err := net.Listen("tcp", strings.Replace(n.PeerAddr, nodeHost, relayHost, 1))
		if err != nil {
			c.t.Fatal(err)
		}
		c.t.Cleanup(func() { l.Close() })
		go relay(l, n.PeerAddr, forward)
	}
}

// DropInFlight breaks the open connections of SetDistance, and loses the data that they have not delivered yet.
func (c *Cluster) DropInFlight() { c.drops.Add(1) }

// relay forwards the connections of l until l is closed. Each connection ends with one of its nodes.
func relay(l net.Listener, target string, forward func(near, far net.Conn)) {
	for {
		near, err := l.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", target)
		if err != nil {
			near.Close()
			continue
		}
		go forward(near, far)
	}
}

// copyLater writes each piece of from after a delay. It closes both connections when one of them ends.
func (c *Cluster) copyLater(to, from net.Conn, delay time.Duration) {
	type piece struct {
		due  time.Time
		data []byte
	}
	pieces, drops := make(chan piece, 1024), c.drops.Load()
	var writing sync.WaitGroup
	writing.Go(func() {
		defer to.Close()
		for p := range pieces {
			time.Sleep(time.Until(p.due))
			if c.drops.Load() != drops {
				to.Close()
			}
			if _, err := to.Write(p.data); err != nil {
				from.Close()
			}
		}
	})
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			break
		}
		pieces <- piece{time.Now().Add(delay), bytes.Clone(buffer[:n])}
	}
	close(pieces)
	writing.Wait()
}
