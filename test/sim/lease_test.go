package sim

import (
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/stream"
	"mainstem/test/tiers"
)

const lease = 5 * time.Second

var leaseHeaders = Headers{"Content-Type": "text/plain", "Stream-Lease": "5", "Stream-Will": "!"}

// closedStreams returns the number of closed streams in the database of a node.
func closedStreams(t *testing.T, n *Node) (closed int) {
	t.Helper()
	err := n.Machine.List("", "", func(_ stream.Name, s *stream.State) bool {
		if s.Closed {
			closed++
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return closed
}

// expectLeasesExpire checks that all streams stay open for a lease that has just begun, and are
// closed a second later.
func expectLeasesExpire(t *testing.T, n *Node, streams int) {
	t.Helper()
	time.Sleep(lease - 100*time.Millisecond)
	if got := closedStreams(t, n); got != 0 {
		t.Fatalf("%d leases have expired early", got)
	}
	time.Sleep(1100 * time.Millisecond)
	if got := closedStreams(t, n); got != streams {
		t.Fatalf("%d leases have expired, want %d", got, streams)
	}
}

func expectData(t *testing.T, n *Node, want string) {
	t.Helper()
	if got := request(t, n, "GET", "s?offset=-1", nil, "", 200); string(got.Body) != want {
		t.Fatalf("got %q, want %q", got.Body, want)
	}
}

func TestAStreamEndsWhenItsWriterStops(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		time.Sleep(time.Second) // The members exchange their feature levels.
		request(t, c.Node("n1"), "PUT", "s", leaseHeaders, "x", 201)
		for _, n := range c.Running() {
			n.Clock.Set(time.Hour) // Leases do not use this clock.
			time.Sleep(lease - 50*time.Millisecond)
			request(t, n, "POST", "s", Headers{"Stream-Lease": "5"}, "", 204)
			time.Sleep(lease - 50*time.Millisecond)
			request(t, n, "POST", "s", text, "y", 204)
		}
		expectLeasesExpire(t, c.Node("n2"), 1)
		expectData(t, c.Node("n3"), "xyyy!")
		if got := request(t, c.Node("n3"), "HEAD", "s", nil, "", 200).Header.Get("Stream-Close-Reason"); got != "lease_expired" {
			t.Fatalf("got the reason %q", got)
		}
		if got := request(t, c.Node("n3"), "HEAD", "s", nil, "", 200).Header.Get("Stream-Close-Cause"); got != "expiry" {
			t.Fatalf("got the cause %q", got)
		}
		request(t, c.Node("n1"), "POST", "s", leaseHeaders, "", 409)
		c.WaitEqual()
	})
}

func TestAnElectionRestartsAllLeases(t *testing.T) {
	tiers.Require(t, tiers.Release)
	const streams = 10_000
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		time.Sleep(time.Second)
		leader := c.WaitLeader()
		var creates errgroup.Group
		creates.SetLimit(500)
		for i := range streams {
			creates.Go(func() error {
				_, err := leader.Cluster.Submit(t.Context(),
					stream.Create{Name: stream.Name(fmt.Sprint(i)), Lease: &stream.LeaseRequest{Seconds: 5, Will: "!"}})
				return err
			})
		}
		if err := creates.Wait(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lease - time.Second)
		c.isolate(leader.ID)
		expectLeasesExpire(t, c.WaitLeader(c.Others(leader.ID)...), streams)
		c.Net.Heal()
		c.WaitEqual()
	})
}

func TestLeasesWorkAfterARestartWithoutOneMember(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		time.Sleep(2 * time.Second)
		request(t, c.Node("n1"), "PUT", "s", leaseHeaders, "x", 201)
		c.Crash(c.IDs...)
		time.Sleep(time.Minute)
		c.Start("n1")
		c.Start("n2")
		expectLeasesExpire(t, c.WaitLeader(), 1)
		expectData(t, c.Node("n1"), "x!")
	})
}

func TestHeartbeatsKeepALeaseUnderRandomFaults(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for _, seed := range []uint64{1, 2, 3} {
		inBubble(t, func(t *testing.T, dir string) {
			c := New(t, Options{Dir: dir, Seed: seed, Delay: 3 * time.Millisecond})
			time.Sleep(2 * time.Second)
			request(t, c.Node("n1"), "PUT", "s", leaseHeaders, "x", 201)
			var writer errgroup.Group
			stop := make(chan struct{})
			writer.Go(func() error {
				for {
					for _, n := range c.Running() {
						writer.Go(func() error { _, err := n.Request("POST", "s", leaseHeaders, ""); return err })
					}
					select {
					case <-stop:
						return nil
					case <-time.After(time.Second):
					}
				}
			})
			NewFaults(c, seed).Run(faultTime)
			c.WaitReady()
			time.Sleep(20 * time.Second) // Requests from the time of the faults end.
			close(stop)
			_ = writer.Wait() // Requests fail during faults.
			request(t, c.Node("n1"), "POST", "s", leaseHeaders, "", 204)
			expectLeasesExpire(t, c.Node("n1"), 1)
			expectData(t, c.Node("n2"), "x!")
			c.WaitEqual()
		})
	}
}
