package recovery_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/cluster"
	"mainstem/node/recovery"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
	"mainstem/storage/scrub"
	"mainstem/test/sim"
	"mainstem/test/tiers"
)

// storedFiles has a pattern for each file and folder that the stores create. TestEachSmallFileCanBeLost in package test
// has the other files of a data directory.
var storedFiles = []string{
	"node.json", "inventory",
	"log", "log/log.json", "log/*.wal",
	"stable", "stable/raft.db", "stable/sequence", "stable/version",
	"database", "database/current.json", "database/db-*", "database/db-*/LOCK", "database/db-*/OWED", "database/db-*/PURGED",
	"database/db-*/PURGE", "database/db-*/*.sst", "database/db-*/*.seg", "database/db-*/*.log", "database/db-*/MANIFEST-*",
	"database/db-*/OPTIONS-*", "database/db-*/marker.manifest.*", "database/db-*/marker.format-version.*",
	"snapshots", "snapshots/*", "snapshots/*/meta.json", "snapshots/*/database", "snapshots/*/database/PURGE",
	"snapshots/*/database/*.sst", "snapshots/*/database/*.seg", "snapshots/*/database/*.log", "snapshots/*/database/MANIFEST-*",
	"snapshots/*/database/OPTIONS-*", "snapshots/*/database/marker.manifest.*", "snapshots/*/database/marker.format-version.*",
}

const (
	victim = "n1" // loses its files
	behind = "n3" // lacks the last appends, so that it may lead only if the victim has forgotten them
)

// history has copies of the data directories of a cluster.
type history struct {
	nodes   int
	older   map[string]string // of the victim, by their age
	last    string            // of all nodes
	want    string            // the content of the stream "s"
	flushed int               // the number of its bytes that the files of the database have
	id      datadir.Identity
	scrub   func(*scrub.Config) // for the nodes that start with the copies; may be nil
}

func simOptions(dir string, nodes int) sim.Options {
	return sim.Options{Dir: dir, OnDisk: true, Nodes: nodes, Cluster: func(cfg *cluster.Config) { cfg.TrailingLogs = 2 }}
}

func memoryDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "mainstem-loss-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// record runs a cluster until it is stopped or killed. A copy of the directory of an idle node is what a kill leaves.
func record(t *testing.T, nodes int, isKilled bool) *history {
	dir, copies := memoryDir(t), memoryDir(t)
	h := &history{nodes: nodes, older: map[string]string{}, last: filepath.Join(copies, "last")}
	synctest.Test(t, func(t *testing.T) {
		c := sim.New(t, simOptions(dir, nodes))
		add := func(sizes ...int) {
			for _, size := range sizes {
				part := make([]byte, size)
				_, _ = rand.Read(part)
				ask(t, c.Node(victim), "POST", "s", string(part), 204)
				h.want += string(part)
			}
			time.Sleep(3 * time.Second)
		}
		keep := func(age string) {
			synctest.Wait()
			h.older[age] = filepath.Join(copies, age)
			copyTree(t, string(c.DataDir(victim)), h.older[age])
		}
		time.Sleep(5 * time.Second) // for the feature level
		ask(t, c.Node(victim), "PUT", "s", "", 201)
		add(10, 17<<10)
		eraseAndWait(t, c.Node(victim), "first")
		add(10, 17<<10)
		keep("before a snapshot and a vote")
		c.Stop(victim)
		c.Start(victim)
		c.WaitReady()
		eraseAndWait(t, c.Node(victim), "second")
		add(10, 40<<10, 40<<10, 17<<10)
		must(t, c.Node(victim).Engine.Flush())
		must(t, c.Node(victim).Engine.Reclaimer().SaveOwed(storage.Owed{}))
		h.flushed = len(h.want)
		add(10)
		keep("before the last appends")
		if nodes > 1 {
			c.Crash(behind)
			c.WaitLeader()
		}
		add(10, 17<<10, 10)
		if !isKilled {
			c.Stop(victim)
			c.Close()
		}
		synctest.Wait()
		copyTree(t, dir, h.last)
	})
	var err error
	h.id, _, err = datadir.LoadIdentity(vfs.Default, datadir.Dir(filepath.Join(h.last, victim)))
	must(t, err)
	h.older["before the join"] = filepath.Join(copies, "new")
	must(t, datadir.SaveIdentity(vfs.Default, datadir.Dir(h.older["before the join"]),
		datadir.Identity{NodeID: victim, DirectoryID: h.id.DirectoryID}))
	return h
}

// eraseAndWait causes a snapshot, a new beginning of the log, and the files that record erases.
func eraseAndWait(t *testing.T, n *sim.Node, name string) {
	ask(t, n, "PUT", "gone/"+name, "data", 201)
	_, err := n.Request("PUT", "fork-of-"+name, sim.Headers{"Stream-Forked-From": "/v1/stream/gone/" + name}, "")
	must(t, err)
	if r, err := n.Call(t.Context(), "DELETE", "/v1/streams?erase=true&prefix=gone/", nil, ""); err != nil || r.Status != 200 {
		t.Fatalf("erase: got %v, %v", r, err)
	}
	time.Sleep(10 * time.Second)
}

// copyTree copies a file or a folder. It keeps the hard links within it, as cp -a does.
func copyTree(t *testing.T, from, to string) {
	copied := map[string]fs.FileInfo{}
	must(t, filepath.Walk(from, func(path string, info fs.FileInfo, err error) error {
		target := to + strings.TrimPrefix(path, from)
		if err != nil || info.IsDir() {
			return errors.Join(err, os.MkdirAll(target, 0o700))
		}
		for other, otherInfo := range copied {
			if os.SameFile(info, otherInfo) {
				return os.Link(other, target)
			}
		}
		copied[target] = info
		content, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(target, content, 0o600))
	}))
}

// paths returns the first and the last path of the victim for each pattern. It fails for a file without a pattern.
func (h *history) paths(t *testing.T) (paths []string) {
	byPattern := map[string][]string{}
	must(t, fs.WalkDir(os.DirFS(filepath.Join(h.last, victim)), ".", func(path string, _ fs.DirEntry, err error) error {
		i := slices.IndexFunc(storedFiles, func(pattern string) bool {
			ok, _ := filepath.Match(pattern, path)
			return ok
		})
		if i >= 0 {
			byPattern[storedFiles[i]] = append(byPattern[storedFiles[i]], path)
		} else if path != "." {
			t.Errorf("add %s to storedFiles, and to the table of the data directory in docs/design/storage.md", path)
		}
		return err
	}))
	for _, pattern := range storedFiles {
		if found := byPattern[pattern]; len(found) > 0 {
			paths = append(paths, found[0], found[len(found)-1])
		} else if !strings.HasSuffix(pattern, ".seg") { // Only Linux keeps segments.
			t.Errorf("the directory has no %s", pattern)
		}
	}
	return slices.Compact(paths)
}

// hasOtherContent reports whether older exists, and is a folder or differs from path.
func hasOtherContent(older, path string) bool {
	before, err := os.ReadFile(older)
	now, _ := os.ReadFile(path)
	return !errors.Is(err, fs.ErrNotExist) && (err != nil || !bytes.Equal(before, now))
}

func TestLossOrOlderCopyOfEachFileIsHarmlessOrHasARemedy(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for _, nodes := range []int{1, 3} {
		for end, isKilled := range map[string]bool{"stopped": false, "killed": true} {
			t.Run(fmt.Sprintf("%d %s", nodes, end), func(t *testing.T) {
				t.Parallel()
				h := record(t, nodes, isKilled)
				t.Run("sound", func(t *testing.T) {
					h.with(t, func(t *testing.T, c *sim.Cluster, _ string) {
						c.Start(victim)
						h.wantAll(t, c)
					})
				})
				for _, path := range h.paths(t) {
					// Neither the members nor the kind of the stop matter for the files of Pebble.
					if strings.Count(path, "/") > 1 && !strings.HasSuffix(path, ".json") && (nodes > 1 || !isKilled) && !tiers.Includes(tiers.Soak) {
						continue
					}
					t.Run(path+" lost", func(t *testing.T) { h.try(t, path, "") })
					for _, age := range slices.Sorted(maps.Keys(h.older)) {
						if older := filepath.Join(h.older[age], path); hasOtherContent(older, filepath.Join(h.last, victim, path)) {
							t.Run(path+" from "+age, func(t *testing.T) { h.try(t, path, older) })
						}
					}
				}
			})
		}
	}
}

// with runs f in a cluster whose nodes have the last copies and do not run.
func (h *history) with(t *testing.T, f func(t *testing.T, c *sim.Cluster, dir string)) {
	dir := memoryDir(t)
	copyTree(t, h.last, dir)
	synctest.Test(t, func(t *testing.T) {
		opts := simOptions(dir, h.nodes)
		opts.IsStopped, opts.Scrub = true, h.scrub
		f(t, sim.New(t, opts), filepath.Join(dir, victim))
	})
}

// try removes a path of the victim, and puts an older copy in its place unless that is "".
func (h *history) try(t *testing.T, path, older string) {
	h.with(t, func(t *testing.T, c *sim.Cluster, dir string) {
		must(t, os.RemoveAll(filepath.Join(dir, path)))
		if older != "" {
			copyTree(t, older, filepath.Join(dir, path))
		}
		writes, _ := raftlog.CountWrites(filepath.Join(dir, "stable"))
		n, err := c.TryStart(victim)
		switch {
		case err == nil && strings.HasSuffix(path, ".seg") && older != "" && n.Engine.Verify(t.Context(), unpaced) != nil:
			c.Stop(victim) // Only a read or the scrub finds this, like other damage within a large file.
		case err == nil:
			if had, _ := raftlog.CountWrites(filepath.Join(h.last, victim, "stable")); writes < had {
				t.Fatalf("the node starts with %d of %d writes of its vote", writes, had)
			}
			h.wantAll(t, c)
			t.Log("harmless")
			return
		case !errors.Is(err, storage.ErrCorrupt):
			t.Fatalf("got %v, which names no remedy", err)
		}
		t.Log("refused:", err)
		if h.nodes == 1 {
			h.recoverSingle(t, c, path)
		} else {
			h.resyncMember(t, c)
		}
	})
}

func unpaced(context.Context, int) error { return nil }

// wantAll fails unless the running victim has all acknowledged data, without help from the other node that has it.
func (h *history) wantAll(t *testing.T, c *sim.Cluster) {
	if h.nodes > 1 {
		c.Start(behind)
	}
	c.WaitReady()
	ask(t, c.Node(victim), "POST", "s", "next", 204)
	for _, n := range c.Running() {
		if got := readAll(t, n); got != h.want+"next" || n.Cluster.ClusterID() != h.id.ClusterID {
			t.Fatalf("%s has %d bytes in cluster %s, want %d in %s", n.ID, len(got), n.Cluster.ClusterID(), len(h.want)+4, h.id.ClusterID)
		}
	}
}

func readAll(t *testing.T, n *sim.Node) (data string) {
	for offset := "-1"; ; {
		r := ask(t, n, "GET", "s?offset="+offset, "", 200)
		if data, offset = data+r.Body, r.Next().String(); r.UpToDate() {
			return data
		}
	}
}

func (h *history) resyncMember(t *testing.T, c *sim.Cluster) {
	_, err := resync(c.DataDir(victim), recovery.Owner{NodeID: victim, ClusterID: h.id.ClusterID}, recovery.Options{})
	must(t, err)
	c.Start("n2")
	c.Start(victim)
	h.wantAll(t, c)
}

// recoverSingle follows "A single node is damaged" in the manual. Only the loss of a part of the log may lose data.
func (h *history) recoverSingle(t *testing.T, c *sim.Cluster, path string) {
	dir := c.DataDir(victim)
	folders := map[string]string{recovery.PartLog: dir.Log(), recovery.PartStable: dir.Stable(),
		recovery.PartDatabase: dir.Database(), recovery.PartSnapshots: dir.Snapshots()}
	f, err := recovery.Inspect(dir, nil)
	if must(t, err); len(f.Damage) == 0 {
		t.Fatal("the node is refused, but the inspection finds nothing")
	}
	for _, d := range f.Damage {
		if !d.IsLoss {
			must(t, os.RemoveAll(folders[d.Part]))
		}
	}
	if _, err := c.TryStart(victim); err != nil {
		apply(t, makePlan(t, "aaaa", dir), dir)
		c.Start(victim)
	}
	c.WaitReady()
	ask(t, c.Node(victim), "POST", "s", "next", 204)
	got, atLeast := strings.TrimSuffix(readAll(t, c.Node(victim)), "next"), len(h.want)
	if strings.HasPrefix(path, "log") {
		atLeast = h.flushed
	}
	if !strings.HasPrefix(h.want, got) || len(got) < atLeast {
		t.Fatalf("got %d bytes, want at least the first %d", len(got), atLeast)
	}
	c.Stop(victim)
	c.Start(victim)
}

func TestMemberWithoutAnyStoreReturnsEmpty(t *testing.T) {
	record(t, 3, true).with(t, func(t *testing.T, c *sim.Cluster, dir string) {
		for _, store := range []string{"log", "stable", "database", "snapshots"} {
			must(t, os.RemoveAll(filepath.Join(dir, store)))
		}
		c.Start(victim)
		c.Crash(victim) // The inventory of the old stores must be gone.
		for _, id := range c.IDs {
			c.Start(id)
		}
		c.WaitReady()
		c.WaitEqual()
	})
}

// The inventory cannot show the loss if it is as old as the other parts, or if a release without it has written the directory.
func TestLossIsFoundWithoutTheInventory(t *testing.T) {
	tiers.Require(t, tiers.CI)
	h := record(t, 1, true)
	for name, parts := range map[string][]string{
		"lost":  {"log", "stable", "snapshots", "log stable", "log snapshots", "log stable snapshots"},
		"older": {"log", "log stable", "log stable snapshots"},
	} {
		for _, part := range parts {
			t.Run(name+" "+part, func(t *testing.T) {
				h.with(t, func(t *testing.T, c *sim.Cluster, dir string) {
					must(t, os.Remove(filepath.Join(dir, "inventory")))
					for _, path := range strings.Fields(part) {
						if must(t, os.RemoveAll(filepath.Join(dir, path))); name == "older" {
							copyTree(t, filepath.Join(h.older["before a snapshot and a vote"], path), filepath.Join(dir, path))
						}
					}
					if _, err := c.TryStart(victim); err == nil {
						t.Fatal("the node starts")
					}
					h.recoverSingle(t, c, "log")
				})
			})
		}
	}
}

func TestRefusedNodeStartsWhenThePartIsBack(t *testing.T) {
	h := record(t, 1, true)
	for _, part := range []string{"log", "log/log.json", "stable", "snapshots", "node.json"} {
		t.Run(part, func(t *testing.T) {
			h.with(t, func(t *testing.T, c *sim.Cluster, dir string) {
				must(t, os.Rename(filepath.Join(dir, part), dir+"-moved"))
				before := content(t, c.DataDir(victim))
				if _, err := c.TryStart(victim); !errors.Is(err, storage.ErrCorrupt) || content(t, c.DataDir(victim)) != before {
					t.Fatalf("got %v, want a refusal that changes nothing", err)
				}
				must(t, os.Rename(dir+"-moved", filepath.Join(dir, part)))
				c.Start(victim)
				h.wantAll(t, c)
			})
		})
	}
}

// Without its journal, an interrupted recovery must not let the node continue alone in the old cluster.
func TestBaseThatHasLostItsJournalHasLeftTheOldCluster(t *testing.T) {
	h := record(t, 3, true)
	for _, step := range []string{"term", "configuration"} {
		h.with(t, func(t *testing.T, c *sim.Cluster, dir string) {
			p := makePlan(t, "aaaa", c.DataDir(victim))
			o := recovery.WithAfterStep(recovery.Options{Quarantine: quarantine}, func(name string) error {
				if name == step {
					return errCrash
				}
				return nil
			})
			if _, err := p.Apply(t.Context(), c.DataDir(victim), o); !errors.Is(err, errCrash) {
				t.Fatalf("got %v", err)
			}
			must(t, os.Remove(filepath.Join(dir, "recovery.json")))
			if got := c.Start(victim).Cluster.ClusterID(); got != p.NewCluster {
				t.Fatalf("after the step %s, the node starts in cluster %s, want %s", step, got, p.NewCluster)
			}
		})
	}
}

// The file DAMAGED only remembers a finding.
func TestDamageIsFoundAgainWithoutItsMarker(t *testing.T) {
	tiers.Require(t, tiers.CI)
	h := record(t, 3, true)
	h.scrub = func(c *scrub.Config) { c.Interval = 10 * time.Second }
	h.with(t, func(t *testing.T, c *sim.Cluster, dir string) {
		table := oldest(t, dir, "snapshots/*/database/*.sst")
		data, err := os.ReadFile(table)
		must(t, errors.Join(err, os.Remove(table), flip(table, data, 1, 8))) // The database keeps its own link.
		c.Start("n2")
		c.Start(behind)
		for range 2 {
			c.Start(victim)
			time.Sleep(30 * time.Second)
			c.Stop(victim)
			must(t, os.Remove(filepath.Join(dir, "DAMAGED")))
		}
	})
}
