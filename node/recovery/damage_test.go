package recovery_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/cluster"
	"mainstem/node/recovery"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/test/sim"
	"mainstem/test/tiers"
)

// kinds are the files of a data directory. A node does not read late files completely when it
// starts. If they are damaged, the node can start and ends later.
var kinds = map[string]struct {
	pattern string
	late    bool
}{
	"a table of the database":     {"database/db-*/*.sst", true},
	"the manifest":                {"database/db-*/MANIFEST-*", false},
	"the pointer to the manifest": {"database/db-*/marker.manifest.*", false},
	"the pointer to the database": {"database/current.json", false},
	"the oldest log segment":      {"log/*.wal", true},
	"the record of log segments":  {"log/log.json", false},
	"the stable store":            {"stable/raft.db", false},
	"the node's identity":         {"node.json", false},
	"the record of a snapshot":    {"snapshots/*/meta.json", false},
}

// damages are the ways to damage a file.
var damages = map[string]func(path string, data []byte) error{
	"flipped early":  func(path string, data []byte) error { return flip(path, data, 1, 4) },
	"flipped midway": func(path string, data []byte) error { return flip(path, data, 1, 2) },
	"flipped late":   func(path string, data []byte) error { return flip(path, data, 7, 8) },
	"truncated":      func(path string, data []byte) error { return os.Truncate(path, int64(usedBytes(data)/2)) },
	"emptied":        func(path string, data []byte) error { return os.Truncate(path, 0) },
	"removed":        func(path string, data []byte) error { return os.Remove(path) },
}

// usedBytes returns the size of a file without the zeros at its end.
func usedBytes(data []byte) int { return len(bytes.TrimRight(data, "\x00")) }

func flip(path string, data []byte, num, of int) error {
	if usedBytes(data) == 0 {
		return nil
	}
	damaged := bytes.Clone(data)
	damaged[usedBytes(data)*num/of] ^= 0x10
	return os.WriteFile(path, damaged, 0o644)
}

// One of three nodes has a damaged file. The damage is found, and the node re-syncs.
func TestDamageIsFoundAndRepairedByResync(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for kind, k := range kinds {
		for damage, apply := range damages {
			t.Run(kind+" "+damage, func(t *testing.T) {
				dir, err := os.MkdirTemp("/dev/shm", "mainstem-damage-")
				if err != nil {
					dir = t.TempDir()
				}
				defer os.RemoveAll(dir)
				synctest.Test(t, func(t *testing.T) {
					c := sim.New(t, sim.Options{Dir: dir, OnDisk: true, Cluster: func(cfg *cluster.Config) {
						cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs = 16, time.Second, 8
					}})
					wants := writeData(t, c)
					data := c.DataDir("n2")
					id, _, err := datadir.LoadIdentity(vfs.Default, data)
					if err != nil {
						t.Fatal(err)
					}
					c.Crash("n2")
					path := oldest(t, string(data), k.pattern)
					content, err := os.ReadFile(path)
					if err != nil {
						t.Fatal(err)
					}
					if err := apply(path, content); err != nil {
						t.Fatal(err)
					}
					if !isDamageFound(t, c, path, k.late) {
						return
					}
					if _, err := resync(data, recovery.Owner{NodeID: id.NodeID, ClusterID: id.ClusterID},
						recovery.Options{}); err != nil {
						t.Fatal(err)
					}
					wants["meanwhile"] = write(t, c, "meanwhile", 1)
					restartAndCompare(t, c, wants)
				})
			})
		}
	}
}

// writeData writes until each node has a snapshot, several log segments, and tables.
func writeData(t *testing.T, c *sim.Cluster) (wants map[string]string) {
	t.Helper()
	wants = map[string]string{}
	long := strings.Repeat("x", 2000)
	for i := range 2 {
		name := fmt.Sprintf("s%d", i)
		want := write(t, c, name, 4)
		for range 12 {
			ask(t, c.Running()[0], "POST", name, long, 204)
			want += long
		}
		wants[name] = want
		time.Sleep(5 * time.Second) // for a snapshot
	}
	waitEqual(t, c)
	return wants
}

// isDamageFound reports whether Inspect finds damage. If it finds none, the node must start and
// have the same data as the others.
func isDamageFound(t *testing.T, c *sim.Cluster, path string, late bool) bool {
	t.Helper()
	before := content(t, c.DataDir("n2"))
	f, err := recovery.Inspect(c.DataDir("n2"), nil)
	if err != nil {
		t.Fatal(err)
	}
	if after := content(t, c.DataDir("n2")); after != before {
		t.Fatalf("Inspect has changed the directory: %s", after)
	}
	if len(f.Damage) == 0 {
		if _, err := c.TryStart("n2"); err != nil {
			t.Fatalf("Inspect found no damage, but the node does not start: %v", err)
		}
		c.WaitReady()
		waitEqual(t, c)
		t.Logf("harmless: %s", path)
		return false
	}
	named := strings.Contains(f.Damage[0].What, filepath.Base(path)) ||
		strings.Contains(f.Damage[0].What, filepath.Dir(path))
	if !named && !strings.Contains(f.Damage[0].What, "snapshots") {
		t.Fatalf("got %+v, want the name of %s", f.Damage, path)
	}
	if late {
		return true // the node may start
	}
	_, err = c.TryStart("n2")
	switch {
	case err == nil:
		t.Fatalf("the node started with damage: %+v", f.Damage)
	case !errors.Is(err, storage.ErrCorrupt) && !strings.Contains(err.Error(), "mainstem recover resync"):
		t.Fatalf("the error does not report damage: %v", err)
	}
	return true
}

// restartAndCompare starts the node without data and compares its data with the others.
func restartAndCompare(t *testing.T, c *sim.Cluster, wants map[string]string) {
	t.Helper()
	n := c.Start("n2")
	wasNonVoter := false
	returned := c.Eventually(func() bool {
		for _, m := range c.Node("n1").Cluster.Status(t.Context()).Members {
			if m.NodeID == "n2" && m.Voter {
				return wasNonVoter
			}
		}
		wasNonVoter = true
		return false
	})
	if !returned {
		t.Fatal("the node did not become a non-voter and then a voter")
	}
	c.WaitReady()
	waitEqual(t, c)
	for name, want := range wants {
		holds(t, n, name, want)
	}
}

func oldest(t *testing.T, dir, pattern string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no %s in %s: %v", pattern, dir, err)
	}
	return paths[0]
}

// content lists all files of a directory with their sizes and modification times.
func content(t *testing.T, dir datadir.Dir) string {
	t.Helper()
	var list strings.Builder
	err := filepath.WalkDir(string(dir), func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		fmt.Fprintln(&list, path, info.Size(), info.ModTime().UnixNano())
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return list.String()
}
