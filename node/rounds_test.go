package node_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/diskspace"
	"mainstem/internal/tasks"
	"mainstem/node"
	"mainstem/storage/datadir"
	"mainstem/stream"
)

func submit(t *testing.T, n *node.Node, c stream.Command) {
	t.Helper()
	if result, err := n.Cluster.Submit(t.Context(), c); err != nil || result.Rejection != nil {
		t.Fatalf("%T: got %+v, %v", c, result.Rejection, err)
	}
}

// A client that may delete one folder can request erases without end.
func TestOnlyRepeatedErasesAreDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := open(t)
		time.Sleep(5 * time.Second) // for the feature level
		roundsIn := func(period time.Duration) (rounds int) {
			for end := time.Now().Add(period); time.Now().Before(end); {
				before := n.Engine.Reclaimer().Backlog().Purged
				submit(t, n, stream.Purge{})
				time.Sleep(time.Second)
				synctest.Wait() // A round that is due at the same instant would otherwise count together with the next one.
				if n.Engine.Reclaimer().Backlog().Purged != before {
					rounds++
				}
			}
			return rounds
		}
		if got := roundsIn(20 * time.Second); got < 8 {
			t.Errorf("got %d rounds in the first 20 seconds, want at least 8", got)
		}
		if got := roundsIn(40 * time.Second); got < 3 || got > 5 {
			t.Errorf("got %d rounds in the next 40 seconds, want about 4", got)
		}
	})
}

// openWithDisk opens a node whose disk has 1 GiB, and so a hard watermark of 128 MiB.
func openWithDisk(t *testing.T) (n *node.Node, free *atomic.Uint64) {
	free = new(atomic.Uint64)
	free.Store(1 << 30)
	n = open(t, func(s *node.Storage) {
		var err error
		s.Space, err = datadir.OpenSpace(datadir.SpaceConfig{Dir: datadir.Dir(t.TempDir()), BallastBytes: -1, User: idleUser{},
			Usage: func(string) (vfs.DiskUsage, error) {
				return vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: free.Load()}, nil
			}})
		if err != nil {
			t.Fatal(err)
		}
	})
	go n.Space.Run(t.Context(), tasks.Sleep)
	return n, free
}

// No compaction has room, but a snapshot releases the log and the kept segments.
func TestAFullDiskTakesASnapshotAfterADelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, free := openWithDisk(t)
		snapshotIndex := func() uint64 {
			time.Sleep(7 * time.Second)
			list, err := n.Stores.Snapshots.List()
			if err != nil || len(list) == 0 {
				t.Fatalf("got snapshots %v, %v", list, err)
			}
			return list[0].Index
		}
		for _, name := range []stream.Name{"a", "s", "z"} {
			submit(t, n, stream.Create{Name: name, ContentType: "text/plain", Body: stream.Payload{Data: []byte("data")}})
		}
		free.Store(0)
		first := snapshotIndex()
		submit(t, n, stream.Delete{Name: "s"})
		if next := snapshotIndex(); next <= first {
			t.Fatalf("the snapshot has the index %d before a delete and %d after it", first, next)
		}
	})
}

func TestAnEraseCompletesJustAboveTheHardWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, free := openWithDisk(t)
		time.Sleep(5 * time.Second) // for the feature level
		submit(t, n, stream.Create{Name: "s", ContentType: "text/plain", Body: stream.Payload{Data: []byte("data")}})
		free.Store(129 << 20)
		submit(t, n, stream.Delete{Name: "s"})
		submit(t, n, stream.Purge{})
		time.Sleep(30 * time.Second)
		if purged, level := n.Engine.Reclaimer().Backlog().Purged, n.Space.Status().Level; purged == 0 || level != diskspace.Low {
			t.Fatalf("the last complete erase is %d, and the disk is %v", purged, level)
		}
	})
}

// idleUser is a datadir.SpaceUser without pending writes.
type idleUser struct{}

func (idleUser) PendingBytes() (_, _ int64)       { return 0, 0 }
func (idleUser) LevelChanged(datadir.SpaceStatus) {}
