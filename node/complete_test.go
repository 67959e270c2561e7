package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/internal/durable"
	"mainstem/node"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
	"mainstem/stream"
)

func openAndClose(dir string) error {
	s, err := node.OpenStorage(node.Config{ID: "a", Dir: datadir.Dir(dir), RaftLog: raftlog.Config{SegmentBytes: 4096}})
	if err != nil {
		return err
	}
	return s.Close()
}

// stop closes a node before the end of its test.
func stop(t *testing.T, n *node.Node) {
	t.Helper()
	must(t, errors.Join(n.Close(), n.Storage.Close()))
}

func TestFirstStartCanEndAfterEachFile(t *testing.T) {
	newestFirst := []string{"stable", "log/*.wal", "log/log.json", "log", "snapshots", "database/current.json", "database", "inventory"}
	for missing := range len(newestFirst) + 1 {
		dir := t.TempDir()
		must(t, openAndClose(dir))
		for _, pattern := range newestFirst[:missing] {
			paths, _ := filepath.Glob(filepath.Join(dir, pattern))
			must(t, os.RemoveAll(paths[0]))
		}
		if err := openAndClose(dir); err != nil {
			t.Errorf("without %v: %v", newestFirst[:missing], err)
		}
	}
}

func TestDirectoryOfAnEarlierReleaseIsRefusedWithoutItsLog(t *testing.T) {
	dir := unpackOldDirectory(t)
	must(t, os.RemoveAll(filepath.Join(dir, "log")))
	if err := openAndClose(dir); !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(), filepath.Join(dir, "log")) {
		t.Fatalf("got %v, want an error that names the log", err)
	}
}

func TestInventoryThatDoesNotDescribeTheDirectoryIsIgnored(t *testing.T) {
	used := t.TempDir()
	synctest.Test(t, func(t *testing.T) { openWith(t, node.Config{Dir: datadir.Dir(used)}) })
	other, err := os.ReadFile(datadir.Dir(used).Inventory())
	must(t, err)
	damaged := append([]byte(nil), other...)
	damaged[24] = 1
	for name, c := range map[string]struct {
		dir     string
		content []byte
	}{
		"from before a re-sync by an earlier release": {unpackOldDirectory(t), other},
		"damaged": {used, damaged}, "short": {used, other[:20]}, "long": {used, append(damaged, 0)},
	} {
		must(t, os.WriteFile(datadir.Dir(c.dir).Inventory(), c.content, 0o600))
		if err := openAndClose(c.dir); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A member has restored a snapshot whose database is ahead of its index, and ends while it installs the next one.
func TestDatabaseOfThePreviousSnapshotIsNoLoss(t *testing.T) {
	dir := t.TempDir()
	cfg := node.Config{ID: "a", Dir: datadir.Dir(dir), RaftLog: raftlog.Config{SegmentBytes: 4096}}
	receive := func(index, applied uint64, restores bool) {
		s, err := node.OpenStorage(cfg)
		must(t, err)
		leader, err := storage.Open(storage.Config{Dir: t.TempDir()})
		must(t, err)
		must(t, leader.Commit(leader.NewBatch(), storage.Globals{Applied: applied, Term: 1}))
		sink, err := s.Stores.Snapshots.Create(raft.SnapshotVersionMax, index, 1, raft.Configuration{}, 1, nil)
		must(t, err)
		must(t, errors.Join(sink.(*storage.SnapshotSink).Adopt(leader.Checkpoint), sink.Close(), leader.Close()))
		if restores {
			must(t, s.Engine.Replace(filepath.Join(cfg.Dir.Snapshots(), sink.ID(), "database")))
		}
		must(t, s.Close())
	}
	receive(100, 105, true)
	must(t, datadir.RemoveInventory(vfs.Default, cfg.Dir)) // The snapshot alone explains this database.
	receive(102, 102, false)
	for index := uint64(103); index <= 105; index++ { // It stops again while its log catches up.
		s, err := node.OpenStorage(cfg)
		must(t, err)
		must(t, errors.Join(s.Stores.Log.StoreLog(&raft.Log{Index: index, Term: 1}), s.Close()))
	}
	must(t, os.RemoveAll(cfg.Dir.Snapshots()))
	if err := openAndClose(dir); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("got %v without any snapshot", err)
	}
}

func TestIdleNodeSavesItsDatabaseAndEndsWhenItsLogIsGone(t *testing.T) {
	dir := datadir.Dir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		fatal := make(chan error, 1)
		n := openWith(t, node.Config{Dir: dir, WatchFiles: true, Environment: node.Environment{Fatal: func(err error) {
			fatal <- err
			runtime.Goexit()
		}}})
		submit(t, n, stream.Create{Name: "s", ContentType: "text/plain"})
		time.Sleep(5 * time.Second)
		applied := n.Engine.Globals().Applied
		must(t, os.Rename(dir.Log(), dir.Log()+"-old"))
		time.Sleep(2 * time.Second)
		must(t, os.Rename(dir.Log()+"-old", dir.Log()))
		if len(fatal) == 0 || !errors.Is(<-fatal, durable.ErrGone) {
			t.Fatal("the node has not noticed it")
		}
		stop(t, n)
		if g, err := storage.InspectDatabase(dir.Database(), func(_, _ int64) {}); err != nil || g.Applied != applied {
			t.Fatalf("the files of the database have entry %d, %v, want %d", g.Applied, err, applied)
		}
	})
}

func TestIdleNodeEndsWhenItsIdentityOrAKeptSegmentIsGone(t *testing.T) {
	for _, pattern := range []string{"node.json", "database/*/*.seg"} {
		if strings.HasSuffix(pattern, ".seg") && runtime.GOOS != "linux" {
			continue
		}
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			fatal := make(chan error, 1)
			n := openWith(t, node.Config{Dir: datadir.Dir(dir), WatchFiles: true, Environment: node.Environment{Fatal: func(err error) {
				fatal <- err
				runtime.Goexit()
			}}})
			submit(t, n, stream.Create{Name: "s", ContentType: "text/plain"})
			time.Sleep(5 * time.Second)
			submit(t, n, stream.Append{Name: "s", ContentType: "text/plain", Body: stream.Payload{Data: make([]byte, 64<<10)}})
			time.Sleep(2 * time.Second)
			paths, _ := filepath.Glob(filepath.Join(dir, pattern))
			if len(paths) != 1 || len(fatal) > 0 {
				t.Fatalf("got %v for %s, and %d errors", paths, pattern, len(fatal))
			}
			must(t, os.Remove(paths[0]))
			time.Sleep(2 * time.Second)
			if len(fatal) == 0 || !errors.Is(<-fatal, durable.ErrGone) {
				t.Fatalf("the node has not noticed the loss of %s", pattern)
			}
		})
	}
}

func TestStatusKnowsAQuarantineUntilItIsRemoved(t *testing.T) {
	dir := t.TempDir()
	quarantine := filepath.Join(dir, datadir.QuarantinePrefix+"1")
	must(t, os.Mkdir(quarantine, 0o700))
	synctest.Test(t, func(t *testing.T) {
		n := openWith(t, node.Config{Dir: datadir.Dir(dir), WatchFiles: true})
		for _, want := range []bool{true, false} {
			time.Sleep(2 * time.Second)
			if got := n.Cluster.Status(t.Context()).Members[0].HasQuarantine; got != want {
				t.Fatalf("got %t, want %t", got, want)
			}
			must(t, os.RemoveAll(quarantine))
		}
	})
}
