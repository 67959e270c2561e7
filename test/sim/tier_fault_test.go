package sim

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/storage/tier"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// refusingStore fails to put and to delete objects with the text "refuse", and hangs in reads of 8 bytes.
type refusingStore struct{ *bucketClient }

func (s refusingStore) Put(ctx context.Context, name string, content []byte) error {
	if bytes.Contains(content, []byte("refuse")) {
		return errBucket
	}
	return s.bucketClient.Put(ctx, name, content)
}

func (s refusingStore) Delete(ctx context.Context, name string) error {
	if name == s.find("refuse") {
		return errBucket
	}
	return s.bucketClient.Delete(ctx, name)
}

func (s refusingStore) ReadAt(ctx context.Context, name string, into []byte, offset int64) error {
	if len(into) == len("password") {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.bucketClient.ReadAt(ctx, name, into, offset)
}

func (b *bucket) configureRefusing(n *Node, c *tier.Config) {
	b.configure(n, c)
	c.Store = refusingStore{c.Store.(*bucketClient)}
}

// restartWithTier returns the new leader.
func restartWithTier(c *Cluster, configure func(*Node, *tier.Config)) *Node {
	c.opts.Tier = configure
	for _, id := range c.IDs {
		c.Stop(id)
		c.Start(id)
		c.WaitReady()
	}
	return c.WaitLeader()
}

func eraseSecret(t *testing.T, n *Node) {
	t.Helper()
	request(t, n, "PUT", "fork", Headers{"Stream-Forked-From": Base + "secret"}, "", 201)
	request(t, n, "DELETE", "secret", nil, "", 204)
	n.Cluster.Submit(t.Context(), stream.Erase{Name: "secret"})
	time.Sleep(8 * tierDeleteAfter)
}

func TestAnOldCopyOfAClusterDeletesNoObjects(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		s, _ := c.WaitLeader().Engine.Tier().State()
		own := tier.ReceiptName(s.Owner, s.Last)
		if b.content()[own] == nil {
			t.Fatal("the object has no receipt")
		}
		s.Last.Sequence++ // The original has recorded one more object.
		b.set(tier.ObjectName(s.Owner, s.Last), []byte("newer"))
		b.set(tier.ReceiptName(s.Owner, s.Last), []byte("x"))
		n := restartWithTier(c, b.configure)
		request(t, n, "DELETE", "kept", nil, "", 204)
		request(t, n, "PUT", "next", text, archivedText, 201)
		eraseSecret(t, n)
		status, _ := n.Tier.Summary()
		if b.find("newer") == "" || b.find("password") == "" || status.State.Objects != 1 || status.Problem == nil {
			t.Fatalf("got %+v", status)
		}
		b.set(tier.ReceiptName(s.Owner, s.Last), nil)
		mustSettle(t, c, b)
	})
}

func TestAnEraseContinuesDespiteOtherFailuresOfTheTier(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for _, failure := range []string{"index", "upload", "member"} {
		withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
			switch name := b.find("password"); failure {
			case "index":
				b.set(name, bytes.Replace(b.content()[name], []byte("crc32c"), []byte("Crc32c"), 1))
			case "upload":
				request(t, restartWithTier(c, b.configureRefusing), "PUT", "next", text, "refuse"+archivedText, 201)
				time.Sleep(tierDeleteAfter)
			case "member":
				c.opts.Tier = nil
				c.Add("n4")
				c.WaitReady()
			}
			if eraseSecret(t, c.Node("n1")); b.find("password") != "" {
				t.Fatalf("%s: the erased data remains", failure)
			}
			wantRead(t, c.Node("n1"), "")
		})
	}
}

func TestADamagedExtentWaitsForItsRepairAndDelaysNoUploads(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n, name := c.WaitLeader(), b.find("password")
		intact := b.content()[name]
		b.set(name, bytes.Replace(intact, []byte("history"), []byte("History"), 1))
		eraseSecret(t, n)
		for i := range 60 {
			request(t, n, "PUT", fmt.Sprint("s", i), text, archivedText+archivedText, 201)
		}
		time.Sleep(9 * time.Second)
		if s, _ := n.Tier.Summary(); s.Problem == nil || s.LocalBytes != 0 {
			t.Fatalf("got %+v", s)
		}
		b.set(name, intact)
		mustSettle(t, c, b)
		if s, _ := n.Tier.Summary(); s.Problem != nil || b.find("password") != "" {
			t.Fatalf("got %+v after the repair", s)
		}
	})
}

func TestAnUndeletableOrphanStopsNoOtherUpkeep(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		s, _ := c.WaitLeader().Engine.Tier().State()
		receipt := tier.ReceiptName(s.Owner, s.Last)
		b.set(receipt, nil)
		b.set(tier.ObjectName(s.Owner, stream.ObjectID{Epoch: 1, Sequence: 1}), []byte("refuse"))
		b.set(tier.ObjectName(s.Owner, stream.ObjectID{Epoch: 1, Sequence: 2}), []byte("orphan"))
		restartWithTier(c, b.configureRefusing)
		time.Sleep(4 * tierDeleteAfter)
		if b.find("refuse") == "" || b.find("orphan") != "" || b.content()[receipt] == nil {
			t.Fatalf("got %q", b.content())
		}
	})
}

func TestSmallReadsOfAnExtentNeedNoDiskCache(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n := restartWithTier(c, func(n *Node, cfg *tier.Config) {
			b.configure(n, cfg)
			cfg.CacheBytes, cfg.DeleteAfter = 2<<10, time.Hour // less than one file
		})
		b.reads.Store(0)
		for range 10 {
			wantRead(t, n, "")
		}
		if got := b.reads.Load(); got != 1 {
			t.Fatalf("got %d requests, want 1", got)
		}
	})
}

func TestAHungStoreDoesNotBlockCachedReads(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n := restartWithTier(c, b.configureRefusing)
		wantRead(t, n, "")
		var readers sync.WaitGroup
		n.Machine.List("secret", "", func(_ stream.Name, s *stream.State) bool {
			for range 1100 {
				readers.Go(func() { n.Tier.Load(t.Context(), stream.Span{Incarnation: s.Incarnation, To: s.End}) })
			}
			return false
		})
		time.Sleep(time.Second)
		wantRead(t, n, "")
		readers.Wait()
	})
}

func TestALeaderWithoutAStoreRemovesErasedExtents(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, _ *bucket) {
		request(t, c.Node("n1"), "GET", "secret?offset=-1", nil, "", 200)
		n := restartWithTier(c, nil)
		eraseSecret(t, n)
		files, _ := c.disks["n1"].fs().List(c.DataDir("n1").TierCache())
		if s, _ := n.Engine.Tier().State(); int(s.ArchivedBytes) != len(archivedText) || len(files) > 0 {
			t.Fatalf("got %+v and the cache %v", s, files)
		}
	})
}

func TestCompactedStreamsCauseNoTinyObjects(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n := c.WaitLeader()
		request(t, n, "PUT", "state", Headers{"Content-Type": "application/json", "Stream-Compact": "state"},
			`{"type":"t","key":"k","value":"`+archivedText+`","headers":{"operation":"upsert"}}`, 201)
		time.Sleep(tierDeleteAfter)
		request(t, n, "POST", "kept", text, "tiny", 204)
		if time.Sleep(3 * tierDeleteAfter); b.find("tiny") != "" {
			t.Fatal("a tiny append was archived")
		}
		request(t, n, "POST", "kept", text, strings.Repeat("x", tierLocalBytes), 204)
		if time.Sleep(3 * tierDeleteAfter); b.find("xxxx") == "" {
			t.Fatal("a large append was not archived")
		}
	})
}

func TestDeleteAfterLimitsTheAgeOfDeletedData(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n := restartWithTier(c, func(n *Node, cfg *tier.Config) {
			b.configure(n, cfg)
			cfg.DeleteAfter = 50 * time.Millisecond
		})
		request(t, n, "DELETE", "secret", nil, "", 204)
		if time.Sleep(20 * time.Second); b.find("password") != "" {
			t.Fatal("the deleted data remains")
		}
	})
}

func TestQueuedRewritesWaitForANewMember(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		const objects = 8
		n := c.WaitLeader()
		for i := range objects {
			request(t, n, "PUT", fmt.Sprint("s", i), text, "small", 201)
			request(t, n, "PUT", fmt.Sprint("s", i, "-large"), text, archivedText+archivedText, 201)
		}
		mustSettle(t, c, b)
		b.down.Store(true) // Each failed rewrite delays the rest of the queue.
		for i := range objects {
			request(t, n, "DELETE", fmt.Sprint("s", i, "-large"), nil, "", 204)
		}
		time.Sleep(3 * tierDeleteAfter)
		c.opts.Tier = nil
		c.Add("n4")
		c.WaitReady()
		b.down.Store(false)
		before, _ := n.Tier.Garbage(t.Context())
		time.Sleep(3 * tierDeleteAfter)
		after, err := n.Tier.Garbage(t.Context())
		if err != nil || len(after.Rewrites) == 0 || len(after.Rewrites) != len(before.Rewrites) {
			t.Fatalf("got %v, %v, want %v", after.Rewrites, err, before.Rewrites)
		}
	})
}

// staleStore lists a receipt that no longer exists.
type staleStore struct {
	tier.Store
	receipt string
}

func (s staleStore) Walk(ctx context.Context, dir string, visit func(string) error) error {
	if strings.HasPrefix(s.receipt, dir+"/") {
		if err := visit(s.receipt); err != nil {
			return err
		}
	}
	return s.Store.Walk(ctx, dir, visit)
}

func TestAReceiptThatIsDeletedDuringAListingIsNoConflict(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		s, _ := c.WaitLeader().Engine.Tier().State()
		id := stream.ObjectID{Epoch: 1, Sequence: 1}
		b.set(tier.ObjectName(s.Owner, id), []byte("forgotten"))
		n := restartWithTier(c, func(n *Node, cfg *tier.Config) {
			b.configure(n, cfg)
			cfg.Store = staleStore{cfg.Store, tier.ReceiptName(s.Owner, id)}
		})
		time.Sleep(4 * tierDeleteAfter)
		if status, _ := n.Tier.Summary(); status.Problem != nil || b.find("forgotten") != "" {
			t.Fatalf("got %+v", status)
		}
	})
}
