package s3

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const modeIsSet = "the mode is set"

func TestLeaderIsKilledWhileTheTierTurnsOff(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	// By default, nothing returns from the tier if the disk of this machine is 90 % full.
	c := newFaultyCluster(t, "--disk-soft-free=512MiB", "--disk-hard-free=256MiB").start()
	c.write(2, appendBytes)
	c.waitArchived(0)
	c.waitReceipts()
	var reads atomic.Int64
	reached := c.store.block(1, func(r *http.Request) bool {
		return matches(r, http.MethodGet, "/objects/") && reads.Add(1) > 1
	})
	c.expect("tier off", modeIsSet)
	c.killWhen("after the first of two extents", reached)
	c.expect("tier status", "off; to archive data again")
	harness.Eventually(t, within, "the bucket is empty", func() error {
		for _, pattern := range []string{"objects/*", "receipts/*-*", "receipts/leaders/*", "marker-*"} {
			if keys, _ := c.store.objects(pattern); len(keys) > 0 {
				return fmt.Errorf("got %v", keys)
			}
		}
		return nil
	})
	for _, n := range c.Nodes { // These are the first reads, so the caches are empty.
		c.read(n, c.streams)
	}
	c.WaitEqual()
	c.expect("tier resume", modeIsSet)
	c.checkIntact(0)
}

// copyTo runs mainstem tier copy.
func (c *cluster) copyTo(target *store) (string, error) {
	return command(c.t, secretKey, "tier copy "+tierURL(c.store.proxyAddr)+" "+tierURL(target.proxyAddr))
}

func TestTierMovesToAnotherServerAfterAFailedCopy(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	target := startStore(t)
	c := newFaultyCluster(t).start()
	c.write(2, appendBytes)
	c.waitArchived(0)
	c.expect("tier pause", modeIsSet)
	c.write(1, appendBytes) // stays local until the move is complete

	target.interceptOnce(http.MethodPut, target.executeAndFlip(t))
	if out, err := c.copyTo(target); err == nil || !strings.Contains(out, "the target has changed the content") {
		t.Fatalf("got %s, %v, want a failure because of the changed object", out, err)
	}
	if markers, _ := target.objects("marker-*"); len(markers) > 0 {
		t.Fatalf("the incomplete copy has the markers %v", markers)
	}
	for _, want := range []string{"copied", "copied 0 objects"} { // The first run replaces the changed object.
		if out, err := c.copyTo(target); err != nil || !strings.Contains(out, want) {
			t.Fatalf("got %s, %v, want %q", out, err, want)
		}
	}

	for _, n := range c.Nodes {
		n.Stop()
		n.Args = faultyArgs(target)
		c.start()
	}
	c.store.inject(disconnect)
	c.store = target
	c.expect("tier resume", modeIsSet)
	c.checkIntact(0)
}
