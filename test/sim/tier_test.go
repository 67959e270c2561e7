package sim

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/storage/tier"
	"mainstem/stream"
	"mainstem/test/tiers"
)

var archivedText = strings.Repeat("history ", 200)

// withArchive runs a test with two streams, "kept" and "secret", that share one object.
func withArchive(t *testing.T, test func(t *testing.T, c *Cluster, b *bucket)) {
	inBubble(t, func(t *testing.T, dir string) {
		b := newBucket(1)
		b.down.Store(true)
		c := New(t, Options{Dir: dir, Tier: b.configure})
		request(t, c.Node("n1"), "PUT", "secret", text, "password", 201)
		request(t, c.Node("n1"), "PUT", "kept", text, archivedText, 201)
		b.down.Store(false)
		mustSettle(t, c, b)
		test(t, c, b)
	})
}

func mustSettle(t *testing.T, c *Cluster, b *bucket) {
	t.Helper()
	if err := b.settle(c); err != nil {
		t.Fatal(err)
	}
}

// wantRead reads the stream "kept". An empty reason means success.
func wantRead(t *testing.T, n *Node, reason string) {
	t.Helper()
	r, err := n.Request("GET", "kept?offset=-1", nil, "")
	failed := r.Status == 503 && r.Header.Get("Retry-After") != ""
	if err != nil || r.Reason() != reason || !failed && r.Body != archivedText {
		t.Errorf("got %v, %v; want the reason %q", r, err, reason)
	}
}

// find returns the name of an object that contains a text, or "".
func (b *bucket) find(text string) string {
	for name, content := range b.content() {
		if bytes.Contains(content, []byte(text)) {
			return name
		}
	}
	return ""
}

func TestFailuresOfTheTierAreExplained(t *testing.T) {
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n, name := c.Node("n1"), b.find(archivedText)
		b.down.Store(true)
		wantRead(t, n, "TIER_UNAVAILABLE")
		request(t, n, "POST", "secret", text, "more", 204)
		b.down.Store(false)
		b.set(name, bytes.Replace(b.content()[name], []byte("history"), []byte("History"), 1))
		wantRead(t, n, "TIER_DAMAGED")
		if err := b.check(n); !errors.Is(err, tier.ErrDamaged) {
			t.Fatalf("the verification returns %v", err)
		}
		c.opts.Tier = nil
		n = c.Add("n4")
		c.WaitReady()
		wantRead(t, n, "TIER_NOT_CONFIGURED")
	})
}

func TestReadersShareARequestAndTheCacheSurvivesARestart(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		b.reads.Store(0)
		var readers sync.WaitGroup
		for range 20 {
			readers.Go(func() { wantRead(t, c.Node("n1"), "") })
		}
		readers.Wait()
		c.Stop("n1")
		c.Start("n1")
		c.WaitReady()
		wantRead(t, c.Node("n1"), "")
		if got := b.reads.Load(); got != 1 {
			t.Fatalf("got %d requests, want 1", got)
		}
	})
}

func TestEraseRemovesDataFromSharedObjectsAndCaches(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n := c.Node("n1")
		cached := func() int {
			files, _ := c.disks[n.ID].fs().List(c.DataDir(n.ID).TierCache())
			return len(files)
		}
		request(t, n, "PUT", "fork", Headers{"Stream-Forked-From": Base + "secret"}, "", 201)
		request(t, n, "GET", "fork?offset=-1", nil, "", 200)
		request(t, n, "DELETE", "secret", nil, "", 204)
		if b.find("password") != b.find(archivedText) || cached() != 1 {
			t.Fatal("the data is not in a shared object and in the cache")
		}
		n.Cluster.Submit(t.Context(), stream.Erase{Name: "secret"})
		mustSettle(t, c, b)
		if name := b.find("password"); name != "" || cached() != 0 {
			t.Fatalf("the object %q and %d files remain", name, cached())
		}
		wantRead(t, n, "")
	})
}

func TestDeletionWaitsForMembersAndBackups(t *testing.T) {
	for _, obstacle := range []string{"member", "read replica", "backup"} {
		withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
			n := c.Node("n1")
			switch obstacle {
			case "member":
				c.Stop("n3")
			case "read replica":
				c.opts.Cluster = func(cfg *cluster.Config) { cfg.ReadReplica = true }
				c.Add("standby")
				c.WaitReady()
				c.Stop("standby")
			default:
				if err := n.Tier.Submit(t.Context(), stream.HoldObjects{ID: "b"}); err != nil {
					t.Fatal(err)
				}
			}
			request(t, n, "DELETE", "kept", nil, "", 204)
			time.Sleep(10 * tierDeleteAfter)
			if b.find(archivedText) == "" {
				t.Fatalf("the deletion has not waited for the %s", obstacle)
			}
			NewFaults(c, 0).startAll()
			n.Tier.Submit(t.Context(), stream.ReleaseHold{ID: "b"})
			if mustSettle(t, c, b); b.find(archivedText) != "" {
				t.Fatal("the deleted data remains")
			}
		})
	}
}

func TestOnlyFencedObjectsOfThisClusterAreOrphans(t *testing.T) {
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n := c.WaitLeader()
		s, _ := n.Engine.Tier().State()
		old, running := stream.ObjectID{Epoch: 1, Sequence: 9}, s.Last
		running.Sequence++
		orphan := tier.ObjectName(s.Owner, old)
		for _, name := range []string{
			orphan, orphan + ".copy", tier.ObjectName(s.Owner, running),
			tier.ObjectName("other", old), s.Owner + "/notes",
		} {
			b.set(name, []byte("x"))
		}
		if g, err := n.Tier.Garbage(t.Context()); err != nil || !slices.Equal(g.Orphans, []string{orphan}) {
			t.Fatalf("got %+v, %v", g, err)
		}
	})
}

func TestNothingIsArchivedInAStoreThatIsNotShared(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Tier: func(n *Node, cfg *tier.Config) { newBucket(1).configure(n, cfg) }})
		request(t, c.Node("n1"), "PUT", "kept", text, archivedText, 201)
		time.Sleep(20 * time.Second)
		s, err := c.WaitLeader().Tier.Status(t.Context())
		if err != nil || s.State.Objects != 0 || len(s.Unconfirmed) != 2 || s.Problem == nil {
			t.Fatalf("got %+v, %v", s, err)
		}
	})
}

func TestVerifyChecksDeletedExtentsThatABackupHolds(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n, name := c.WaitLeader(), b.find("password")
		n.Tier.Submit(t.Context(), stream.HoldObjects{ID: "b"})
		n.Tier.Submit(t.Context(), stream.SealHold{ID: "b"})
		request(t, n, "DELETE", "secret", nil, "", 204)
		mustSettle(t, c, b)
		b.set(name, bytes.Replace(b.content()[name], []byte("password"), []byte("Password"), 1))
		if err := b.check(n); !errors.Is(err, tier.ErrDamaged) {
			t.Fatalf("got %v, want damage", err)
		}
		n.Tier.Submit(t.Context(), stream.ReleaseHold{ID: "b"})
		if err := b.check(n); err != nil {
			t.Fatalf("got %v without a backup", err)
		}
	})
}
