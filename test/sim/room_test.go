package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/storage/datadir"
	"mainstem/test/tiers"
)

const (
	chatBytes = 64 << 10
	// The disk of slowReturn has a hard watermark of 128 MiB, and no room for compactions below 160 MiB.
	diskBytes, tightBytes = 1 << 30, 160 << 20
)

// putChats creates streams with data that cannot be compressed.
func putChats(t *testing.T, n *Node, folder string, count int) {
	t.Helper()
	body := make([]byte, chatBytes)
	for i := range count {
		for j := range body {
			body[j] = byte(rand.Uint32())
		}
		request(t, n, "PUT", fmt.Sprintf("%s/%d", folder, i), text, string(body), 201)
	}
}

// slowReturn is a leader with 2 MiB of data, and a new member that needs half a minute for its snapshot.
type slowReturn struct {
	*Cluster
	t      *testing.T
	leader *Node
	free   atomic.Uint64 // on the disk of the leader
}

func startSlowReturn(t *testing.T, dir string, grace time.Duration) *slowReturn {
	s := &slowReturn{t: t}
	s.free.Store(diskBytes)
	s.Cluster = New(t, Options{Dir: dir, Nodes: 1, EraseGrace: grace,
		Cluster: func(c *cluster.Config) {
			c.TrailingBytes = chatBytes
			c.StabilizationTime = time.Hour // Writes must not wait for the slow link.
		},
		Space: func(n *Node) *datadir.SpaceConfig {
			if n.ID != "n1" {
				return nil
			}
			return &datadir.SpaceConfig{BallastBytes: -1, Usage: func(string) (vfs.DiskUsage, error) {
				return vfs.DiskUsage{TotalBytes: diskBytes, AvailBytes: s.free.Load()}, nil
			}}
		},
	})
	s.leader = s.WaitLeader()
	putChats(t, s.leader, "chats", 32)
	request(t, s.leader, "PUT", "users/4/a", text, "password", 201)
	erasePrefix(t, s.leader, "nobody/") // It drops the log.
	time.Sleep(3 * time.Second)
	s.link = clustertest.Quality{BytesPerSecond: 64 << 10}
	s.Add("new")
	if !s.Eventually(func() bool { return s.snapshotInTransfer() > 0 }) {
		t.Fatal("the member receives no snapshot")
	}
	return s
}

// snapshotInTransfer returns the index of the snapshot that the leader sends, or 0.
func (s *slowReturn) snapshotInTransfer() uint64 {
	for _, t := range s.leader.Cluster.Group().Transfers() {
		if t.IsSending {
			return t.Has
		}
	}
	return 0
}

func (s *slowReturn) hasErasedOnLeader() bool {
	status, _ := lastErase(s.t, s.leader)
	return s.leader.Engine.Reclaimer().Backlog().Purged == status.ID
}

// wantReturned checks that the member has installed one snapshot, and that the erases are complete.
func (s *slowReturn) wantReturned() {
	s.t.Helper()
	time.Sleep(time.Minute)
	s.WaitEqual()
	if status, _ := lastErase(s.t, s.leader); !status.Complete || s.restored.Load() != 1 {
		s.t.Fatalf("the member has installed %d snapshots, and the erase has the status %+v", s.restored.Load(), status)
	}
}

// The snapshot would keep each table that the erase rewrites.
func TestAnEraseWaitsForATransfer(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		s := startSlowReturn(t, dir, 0)
		sent := s.snapshotInTransfer()
		eraseFolder(t, s.leader)
		time.Sleep(20 * time.Second)
		if snapshots, _ := s.leader.Stores.Snapshots.List(); len(snapshots) != 1 || s.snapshotInTransfer() != sent {
			t.Fatalf("the leader has the snapshots %+v, and sends %d; want only %d", snapshots, s.snapshotInTransfer(), sent)
		}
		s.wantReturned()
	})
}

func TestAnEraseEndsALongTransferButNotTheNextOne(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		s := startSlowReturn(t, dir, 8*time.Second)
		eraseFolder(t, s.leader)
		time.Sleep(20 * time.Second)
		if !s.hasErasedOnLeader() || s.restored.Load() != 0 {
			t.Fatal("the erase has waited for the transfer in spite of its grace")
		}
		for range 30 {
			eraseFolder(t, s.leader)
			time.Sleep(2 * time.Second)
		}
		if s.restored.Load() == 0 {
			t.Fatal("regular erases prevent the return of the member")
		}
		s.wantReturned()
	})
}

func TestAppendsComeBeforeABackup(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		var free atomic.Uint64
		free.Store(diskBytes)
		n := New(t, Options{Dir: dir, Nodes: 1, Space: func(*Node) *datadir.SpaceConfig {
			return &datadir.SpaceConfig{BallastBytes: -1, Usage: func(string) (vfs.DiskUsage, error) {
				return vfs.DiskUsage{TotalBytes: diskBytes, AvailBytes: free.Load()}, nil
			}}
		}}).WaitLeader()
		putChats(t, n, "chats", 40)
		remove := func(from int) {
			for i := range 20 {
				request(t, n, "DELETE", fmt.Sprint("chats/", from+i), nil, "", 204)
			}
		}
		remove(0) // These bytes are not in the backup.
		backup, stop := n.WatchBackup(t.Context())
		defer stop()
		want := func(available uint64, ends bool, when string) {
			free.Store(available)
			if time.Sleep(10 * time.Second); (backup.Err() != nil) != ends {
				t.Fatalf("%s: got %v, want the end of the backup: %t", when, backup.Err(), ends)
			}
		}
		want(tightBytes, false, "without room, but with nothing to free")
		want(tightBytes+50<<20, false, "with room")
		remove(20)
		want(tightBytes+50<<20, false, "with room for the removed data")
		want(tightBytes, true, "without room for the removed data")
	})
}

func TestAppendsComeBeforeATransfer(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for name, keepBytes := range map[string]func(*slowReturn){
		"deleted data": func(s *slowReturn) {
			for i := range 20 {
				request(s.t, s.leader, "DELETE", fmt.Sprint("chats/", i), nil, "", 204)
			}
		},
		"the log": func(s *slowReturn) {
			putChats(s.t, s.leader, "more", 20)
			s.leader.Cluster.RequestSnapshot()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				s := startSlowReturn(t, dir, 0)
				sent := s.snapshotInTransfer()
				s.free.Store(tightBytes + 50<<20)
				keepBytes(s)
				time.Sleep(10 * time.Second)
				if s.snapshotInTransfer() != sent {
					t.Fatal("the transfer has ended on a disk that has room for it")
				}
				s.free.Store(tightBytes)
				time.Sleep(10 * time.Second)
				if oldest, _ := s.leader.Stores.Snapshots.List(); oldest[len(oldest)-1].Index <= sent {
					t.Fatal("the leader keeps the snapshot on a disk without room")
				}
				s.wantReturned()
			})
		})
	}
}

// smallReplica has 3 MiB for streams.
type smallReplica struct {
	consensus.Replica
	node *Node
	isOn *atomic.Bool
}

func (r smallReplica) Room(bool) int64 {
	if !r.isOn.Load() {
		return math.MaxInt64
	}
	return 3<<20 - int64(r.node.Engine.Globals().Stored)
}

func TestAVoterWithoutRoomForDeletedDataGetsASnapshotInstead(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		var isSmall atomic.Bool
		c := New(t, Options{Dir: dir, Replica: func(n *Node, r consensus.Replica) consensus.Replica {
			return smallReplica{r, n, &isSmall}
		}})
		leader := c.WaitLeader()
		away := c.Others(leader.ID)[0]
		request(t, leader, "PUT", "s", text, "kept", 201)
		c.WaitEqual()
		c.Crash(away)
		const chats = 64
		putChats(t, leader, "runs", chats)
		leader.Cluster.RequestSnapshot() // This one is too large.
		time.Sleep(2 * time.Second)
		for i := range chats {
			request(t, leader, "DELETE", fmt.Sprint("runs/", i), nil, "", 204)
		}
		time.Sleep(time.Second)
		isSmall.Store(true)
		c.Start(away)
		c.WaitReady()
		c.WaitEqual()
		if got := c.restored.Load(); got != 1 {
			t.Fatalf("the voter has installed %d snapshots, want one instead of the log", got)
		}
	})
}
