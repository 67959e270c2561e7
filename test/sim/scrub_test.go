package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/storage"
	"mainstem/storage/scrub"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// With scrubOften, a pass over the small database begins every scrubInterval.
const (
	scrubInterval    = 20 * time.Second
	detectionTimeout = 2 * scrubInterval
)

func scrubOften(cfg *scrub.Config) { cfg.Interval, cfg.Poll = scrubInterval, 500*time.Millisecond }

// clusterWithData returns a cluster with some streams, and the node that the test will damage: the
// leader or a follower.
func clusterWithData(t *testing.T, dir string, isLeader bool, change func(*scrub.Config)) (c *Cluster, victim *Node) {
	t.Helper()
	c = New(t, Options{Dir: dir, Scrub: change})
	for i := range 20 {
		name := fmt.Sprintf("s-%02d", i)
		request(t, c.Running()[i%3], "PUT", name, text, "", 201)
		request(t, c.Running()[i%3], "POST", name, text, strings.Repeat("x", 2000), 204)
	}
	c.WaitEqual() // the victim has all data too
	victim = c.WaitLeader()
	if !isLeader {
		victim = c.Node(c.Others(victim.ID)[0])
	}
	return c, victim
}

// expectNoReads checks that a damaged node rejects reads, accepts writes, does not become the
// leader, and is reported as damaged by the others, which serve reads.
func expectNoReads(t *testing.T, c *Cluster, victim *Node) {
	t.Helper()
	for _, method := range []string{"GET", "HEAD"} {
		r := request(t, victim, method, "s-00", nil, "", 503)
		if method == "GET" && r.Reason() != "REPLICA_DAMAGED" || r.Header.Get("Retry-After") == "" {
			t.Fatalf("%s: got %v %v", method, r, r.Header)
		}
	}
	if r, err := victim.Call(context.Background(), "GET", "/readyz", nil, ""); err != nil || r.Status != 503 ||
		r.Reason() != "REPLICA_DAMAGED" {
		t.Fatalf("readiness: got %v, %v", r, err)
	}
	request(t, victim, "POST", "s-00", text, "!", 204) // writes are forwarded to the leader
	for _, id := range c.Others(victim.ID) {
		n := c.Node(id)
		if n.Health.Damage() != "" {
			t.Fatalf("%s is damaged too: %s", id, n.Health.Damage())
		}
		if r := request(t, n, "GET", "s-00?offset=-1", nil, "", 200); !strings.HasSuffix(r.Body, "!") {
			t.Fatalf("%s: got %v", id, r)
		}
		shown := c.Eventually(func() bool {
			for _, m := range n.Cluster.Status(context.Background()).Members {
				if m.NodeID == victim.ID {
					return m.Damage == victim.Health.Damage()
				}
			}
			return false
		})
		if !shown {
			t.Fatalf("the status of %s does not show the damage", id)
		}
	}
	if leader := c.WaitLeader(); leader.ID == victim.ID {
		t.Fatal("the damaged node is the leader")
	}
	if err := c.WaitLeader().Cluster.Transfer(context.Background(), victim.ID); err == nil || c.WaitLeader().ID == victim.ID {
		t.Fatalf("the damaged node became the leader: %v", err)
	}
}

// expectRestore checks that a node does not start with damaged data, and that it receives all data
// with an empty disk.
func expectRestore(t *testing.T, c *Cluster, victim *Node) {
	t.Helper()
	c.Stop(victim.ID)
	if _, err := c.TryStart(victim.ID); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("a start with damaged data: got %v", err)
	}
	c.disks[victim.ID] = newDisk(filepath.Join(c.opts.Dir, "new"), victim.ID)
	c.Start(victim.ID)
	c.WaitReady()
	c.WaitEqual()
	request(t, c.Node(victim.ID), "GET", "s-00?offset=-1", nil, "", 200)
}

// TestDivergedReplicaStopsServing changes the database of one node. No checksum of a file detects
// this, only the comparison with the other nodes.
func TestDivergedReplicaStopsServing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for name, isLeader := range map[string]bool{"follower": false, "leader": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				c, victim := clusterWithData(t, dir, isLeader, scrubOften)
				ctx, cancel := context.WithTimeout(context.Background(), detectionTimeout)
				defer cancel()
				tail, _, err := victim.Follow(ctx, "s-01", "now")
				if err != nil || tail == nil {
					t.Fatal(err)
				}
				defer tail.Close()
				polled := make(chan Reply, 1)
				at := request(t, victim, "HEAD", "s-02", nil, "", 200).Header.Get("Stream-Next-Offset")
				go func() {
					for {
						if r, err := victim.Request("GET", "s-02?live=long-poll&offset="+at, nil, ""); err != nil ||
							r.Status != 204 {
							polled <- r
							return
						}
					}
				}()
				begun := time.Now()
				state, err := victim.Engine.Stream("s-00")
				if err != nil || state == nil {
					t.Fatal(state, err)
				}
				b := victim.Engine.NewBatch()
				b.PutStream("additional", stream.AppendState(nil, state))
				if err := victim.Engine.Commit(b, victim.Engine.Globals()); err != nil {
					t.Fatal(err)
				}
				select {
				case <-victim.Health.Damaged():
				case <-time.After(detectionTimeout):
					t.Fatal("the damage was not detected")
				}
				t.Logf("detected after %v", time.Since(begun))
				for {
					if _, err := tail.Event(); err != nil {
						if !errors.Is(err, io.EOF) {
							t.Fatalf("the SSE connection ended with %v", err)
						}
						break
					}
				}
				if r := <-polled; r.Reason() != "REPLICA_DAMAGED" {
					t.Fatalf("the long-poll ended with %v", r)
				}
				expectNoReads(t, c, victim)
				for _, id := range c.Others(victim.ID) {
					if n := mismatches(t, c.Node(id)); n == 0 {
						t.Fatalf("%s has no mismatch in its metrics", id)
					}
				}
				expectRestore(t, c, victim)
			})
		})
	}
}

// TestScrubFindsDamagedTables damages files that no client reads.
func TestScrubFindsDamagedTables(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for name, isLeader := range map[string]bool{"follower": false, "leader": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				c, victim := clusterWithData(t, dir, isLeader, scrubOften)
				tables := damageTables(t, c, victim)
				select {
				case <-victim.Health.Damaged():
				case <-time.After(detectionTimeout):
					t.Fatal("the damage was not detected")
				}
				what := victim.Health.Damage()
				if !slices.ContainsFunc(tables, func(table string) bool { return strings.Contains(what, table) }) {
					t.Fatalf("detected %q; the damage is in %v", what, tables)
				}
				expectNoReads(t, c, victim)
				expectRestore(t, c, victim)
			})
		})
	}
}

// TestReadsOfDamagedTablesStopServing reads damaged files. No response may have wrong data.
func TestReadsOfDamagedTablesStopServing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c, victim := clusterWithData(t, dir, false, nil) // the scrub runs too seldom to detect the damage first
		damageTables(t, c, victim)
		for i := range 20 {
			r := request(t, victim, "GET", fmt.Sprintf("s-%02d?offset=-1", i), nil, "", 200, 503)
			if r.Status == 503 && r.Reason() != "REPLICA_DAMAGED" || r.Status == 200 && r.Body != strings.Repeat("x", 2000) {
				t.Fatalf("got %v", r)
			}
		}
		if victim.Health.Damage() == "" {
			t.Fatal("reads of all streams did not detect the damage")
		}
		expectNoReads(t, c, victim)
	})
}

// damageTables overwrites some bytes in all tables of a database, and returns the names of the
// tables.
func damageTables(t *testing.T, c *Cluster, victim *Node) (tables []string) {
	t.Helper()
	if err := victim.Engine.Flush(); err != nil {
		t.Fatal(err)
	}
	fs := c.disks[victim.ID].mem
	dirs, err := fs.List(c.DataDir(victim.ID).Database())
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range dirs {
		if !strings.HasPrefix(dir, "db-") {
			continue
		}
		names, err := fs.List(fs.PathJoin(c.DataDir(victim.ID).Database(), dir))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if !strings.HasSuffix(name, ".sst") {
				continue
			}
			tables = append(tables, name)
			f, err := fs.OpenReadWrite(fs.PathJoin(c.DataDir(victim.ID).Database(), dir, name), vfs.WriteCategoryUnspecified)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.WriteAt([]byte("other bytes than those of the table"), 100); err != nil {
				t.Fatal(err)
			}
			f.Close()
		}
	}
	if len(tables) == 0 {
		t.Fatal("the database has no table")
	}
	return tables
}

func mismatches(t *testing.T, n *Node) (sum float64) {
	t.Helper()
	families, err := n.Metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "mainstem_scrub_mismatch_total" {
			sum += f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	return sum
}

// TestFindsOfDamageEndWithTheData uses the status of the damaged node, which has the conditions of all.
func TestFindsOfDamageEndWithTheData(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for kind, damage := range map[*conditions.Kind]func(*testing.T, *Cluster, *Node){
		conditions.DamageFound: func(t *testing.T, c *Cluster, n *Node) { damageTables(t, c, n) },
		conditions.ReplicasDiffer: func(t *testing.T, _ *Cluster, n *Node) {
			state, err := n.Engine.Stream("s-00")
			if err == nil {
				b := n.Engine.NewBatch()
				b.PutStream("additional", stream.AppendState(nil, state))
				err = n.Engine.Commit(b, n.Engine.Globals())
			}
			if err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(kind.Name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				c, victim := clusterWithData(t, dir, false, scrubOften)
				own := func() []conditions.Condition {
					return slices.DeleteFunc(c.Node(victim.ID).Cluster.Status(t.Context()).Conditions,
						func(o conditions.Condition) bool { return o.Node != victim.ID })
				}
				conditionstest.Cycle(t, kind, own, func() { damage(t, c, victim) }, func() { expectRestore(t, c, victim) })
			})
		})
	}
}
