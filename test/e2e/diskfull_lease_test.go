package e2e

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"mainstem/test/harness"
)

const fullDiskLeaseSeconds = 3

// holdLease creates a stream with a lease, and sends heartbeats until a full disk rejects one. It
// closes the channel then.
func holdLease(t *testing.T, n *harness.Node, name string) <-chan struct{} {
	t.Helper()
	client, ended := n.Client(), make(chan struct{})
	h := harness.Headers("Content-Type", text, "Stream-Lease", strconv.Itoa(fullDiskLeaseSeconds), "Stream-Will", "!")
	harness.Eventually(t, recoveryTimeout, "the stream with a lease is created", func() error {
		a, err := client.Create(name, h, "")
		if err == nil && a.Status >= 300 {
			err = &harness.Refused{Answer: a}
		}
		return err
	})
	go func() {
		defer close(ended)
		for t.Context().Err() == nil {
			if a, err := client.Append(name, h, ""); err == nil && a.Status == statusInsufficientStorage {
				return
			}
			time.Sleep(200 * time.Millisecond)
		}
	}()
	t.Cleanup(func() { <-ended })
	return ended
}

// checkLeaseRemains checks that a stream is still open when the last heartbeat is older than its lease.
func checkLeaseRemains(t *testing.T, c *harness.Cluster, name string, heartbeatsEnded <-chan struct{}) {
	t.Helper()
	select {
	case <-heartbeatsEnded:
	case <-time.After(recoveryTimeout):
		t.Fatal("the full disk does not reject heartbeats")
	}
	time.Sleep((fullDiskLeaseSeconds + 1) * time.Second)
	harness.Eventually(t, fullTimeout, "the stream is open and has its lease", func() error {
		leader := c.Leader()
		a, err := leader.Client().Head(name, nil)
		if err != nil || a.Header.Get("Stream-Closed") != "" || a.Header.Get("Stream-Lease") == "" {
			return fmt.Errorf("got %s, error %w", a, err)
		}
		if got, err := metric(leader, "mainstem_writer_leases"); err != nil || got != 1 {
			return fmt.Errorf("got %v active leases, error %w", got, err)
		}
		return nil
	})
}

// checkLeaseExpires waits for the will of a stream, and for the total number of expiries.
func checkLeaseExpires(t *testing.T, n *harness.Node, name string, expiries int) {
	t.Helper()
	client := n.Client()
	harness.Eventually(t, recoveryTimeout, "the lease expires", func() error {
		a, err := client.Read(name, "-1", nil)
		if err != nil || string(a.Body) != "!" || a.Header.Get("Stream-Closed") != "true" {
			return fmt.Errorf("got %s, error %w", a, err)
		}
		if got, err := metric(n, "mainstem_writer_lease_expiries_total"); err != nil || int(got) != expiries {
			return fmt.Errorf("got %v expiries, want %d, error %w", got, expiries, err)
		}
		return nil
	})
}
