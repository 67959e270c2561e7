package sim

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/storage/tier"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// copyCluster stops a cluster and copies its data directories. The copy is not running.
func copyCluster(t *testing.T, c *Cluster) (start func(configure func(*Node, *tier.Config)) *Cluster) {
	for _, id := range c.IDs {
		c.Stop(id)
	}
	opts := c.opts
	opts.Dir = filepath.Join(filepath.Dir(c.opts.Dir), "copy")
	if err := os.CopyFS(opts.Dir, os.DirFS(c.opts.Dir)); err != nil {
		t.Fatal(err)
	}
	return func(configure func(*Node, *tier.Config)) *Cluster {
		opts.Tier = configure
		return New(t, opts)
	}
}

// onAnotherMachine hides the original from the copy.
func onAnotherMachine(t *testing.T, c *Cluster) {
	paths, err := filepath.Glob(filepath.Join(filepath.Dir(c.opts.Dir), "copy", "*", "location.json"))
	for _, path := range paths {
		err = errors.Join(err, os.Remove(path))
	}
	if err != nil || len(paths) != len(c.IDs) {
		t.Fatal(paths, err)
	}
}

func withArchiveOnDisk(t *testing.T, nodes int, test func(t *testing.T, c *Cluster, b *bucket)) {
	inBubble(t, func(t *testing.T, dir string) {
		b := newBucket(1)
		c := New(t, Options{Dir: filepath.Join(dir, "original"), OnDisk: true, Nodes: nodes, Tier: b.configure})
		request(t, c.Node("n1"), "PUT", "kept", text, archivedText, 201)
		mustSettle(t, c, b)
		test(t, c, b)
	})
}

func TestACopyOnAnotherMachineDeletesNothing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	deleteStream := func(t *testing.T, c *Cluster) { request(t, c.Node("n1"), "DELETE", "kept", nil, "", 204) }
	for name, test := range map[string]struct {
		nodes int
		use   func(*testing.T, *Cluster)
	}{
		"delete":   {3, deleteStream},
		"tier off": {1, func(t *testing.T, c *Cluster) { setTierMode(t, c, stream.TierOff) }},
		"new marker": {1, func(t *testing.T, c *Cluster) {
			setTierMode(t, c, stream.TierPaused)
			setTierMode(t, c, stream.TierOn)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withArchiveOnDisk(t, test.nodes, func(t *testing.T, c *Cluster, b *bucket) {
				start, marker := copyCluster(t, c), b.find("/marker-")
				onAnotherMachine(t, c)
				NewFaults(c, 0).startAll()
				c.WaitReady()
				other := start(b.configure)
				test.use(t, other)
				time.Sleep(10 * tierDeleteAfter)
				s, _ := other.WaitLeader().Tier.Summary()
				if wantRead(t, c.Node("n1"), ""); s.Problem == nil || b.content()[marker] == nil {
					t.Fatalf("got %+v and the marker %q", s, b.content()[marker])
				}
				// The original continues after the steps of the guide.
				other.Close()
				for _, name := range b.leaderReceipts() {
					b.set(name, nil)
				}
				if deleteStream(t, c); name == "delete" {
					mustSettle(t, c, b)
				}
			})
		})
	}
}

// A copy of a running cluster has the name of its current receipt. The original must answer in time,
// although the copy has a much shorter tier.delete_after.
func TestACopyWaitsForTheAnswerOfARunningOriginal(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchiveOnDisk(t, 1, func(t *testing.T, c *Cluster, b *bucket) {
		restartWithTier(c, func(n *Node, cfg *tier.Config) {
			b.configure(n, cfg)
			cfg.DeleteAfter = time.Hour
		})
		time.Sleep(5 * time.Second)
		opts := c.opts
		opts.Dir = filepath.Join(filepath.Dir(c.opts.Dir), "copy")
		if err := os.CopyFS(opts.Dir, os.DirFS(c.opts.Dir)); err != nil {
			t.Fatal(err)
		}
		onAnotherMachine(t, c)
		opts.Tier = b.configure
		request(t, New(t, opts).Node("n1"), "DELETE", "kept", nil, "", 204)
		time.Sleep(3 * time.Minute)
		wantRead(t, c.Node("n1"), "")
	})
}

func TestACopyWritesNothingUntilItsOriginalIsRemoved(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchiveOnDisk(t, 1, func(t *testing.T, c *Cluster, b *bucket) {
		other, before := copyCluster(t, c)(b.configure), b.content()
		request(t, other.Node("n1"), "DELETE", "kept", nil, "", 204)
		request(t, other.Node("n1"), "PUT", "next", text, archivedText, 201)
		time.Sleep(10 * tierDeleteAfter)
		s, _ := other.Node("n1").Tier.Summary()
		if s.Problem == nil || !maps.EqualFunc(b.content(), before, bytes.Equal) {
			t.Fatalf("got %+v and the objects %q", s, slices.Collect(maps.Keys(b.content())))
		}
		if err := os.RemoveAll(string(c.DataDir("n1"))); err != nil {
			t.Fatal(err)
		}
		mustSettle(t, other, b)
	})
}

func TestRestartsDoNotStopAnEraseInTheTier(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n := c.Node("n1")
		request(t, n, "PUT", "fork", Headers{"Stream-Forked-From": Base + "secret"}, "", 201)
		request(t, n, "GET", "fork?offset=-1", nil, "", 200)
		request(t, n, "DELETE", "secret", nil, "", 204)
		n.Cluster.Submit(t.Context(), stream.Erase{Name: "secret"})
		for range 6 { // Each node reuses the slots of its leader receipts.
			restartWithTier(c, b.configure)
		}
		mustSettle(t, c, b)
		files, _ := c.disks["n1"].fs().List(c.DataDir("n1").TierCache())
		if s, _ := c.WaitLeader().Tier.Summary(); b.find("password") != "" || len(files) > 0 || s.Problem != nil {
			t.Fatalf("got the object %q, the cache %v and %+v", b.find("password"), files, s)
		}
	})
}

func TestACopyWaitsOnlyForAnOriginalWithTheSameStore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	at := func(b *bucket, url string) func(*Node, *tier.Config) {
		return func(n *Node, cfg *tier.Config) {
			b.configure(n, cfg)
			cfg.URL = url
		}
	}
	withArchiveOnDisk(t, 1, func(t *testing.T, c *Cluster, b *bucket) {
		restartWithTier(c, at(b, "s3://first/tier"))
		start, own := copyCluster(t, c), newBucket(2)
		own.objects = b.content()
		other := start(at(own, "s3://second/tier"))
		request(t, other.Node("n1"), "PUT", "next", text, archivedText, 201)
		mustSettle(t, other, own)

		n := restartWithTier(other, at(b, "s3://first/tier/?region=eu"))
		time.Sleep(10 * tierDeleteAfter)
		if s, _ := n.Tier.Summary(); s.Problem == nil || !strings.Contains(s.Problem.Error(), "is a copy of") {
			t.Fatalf("with the store of the original: got %+v", s)
		}
	})
}
