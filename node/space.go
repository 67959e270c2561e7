package node

import (
	"context"
	"math"
	"sync"

	"mainstem/cluster"
	"mainstem/internal/diskspace"
	"mainstem/storage/datadir"
)

// openSpace reads the free disk space, and creates or deletes the ballast.
func (s *Storage) openSpace() (err error) {
	if s.cfg.Space == nil || s.cfg.inMemory() {
		return nil
	}
	c := *s.cfg.Space
	c.Dir, c.Log, c.User = s.cfg.Dir, s.cfg.Log, spaceUser{s}
	if s.Space, err = datadir.OpenSpace(c); err == nil {
		s.Space.RegisterMetrics(s.cfg.Metrics)
	}
	return err
}

// spaceUser implements datadir.SpaceUser.
type spaceUser struct{ *Storage }

// LevelChanged reports the new level to the other members. The cluster.Node reads the first level itself.
func (s spaceUser) LevelChanged(datadir.SpaceStatus) {
	s.pacers.wake()
	if n := s.clusterRef.node.Load(); n != nil {
		n.DiskChanged()
	}
}

// PendingBytes returns the disk space that the stores need for data that they have already accepted: the
// tables in memory and the next file of the Raft log.
func (s spaceUser) PendingBytes() (database, log int64) {
	if s.Engine == nil || s.raftLog == nil {
		return 0, 0 // openSpace calls it before they are open
	}
	return s.Engine.UnflushedBytes(), s.raftLog.SegmentBytes()
}

// monitorSpace checks the free disk space periodically until the Storage is closed.
func (s *Storage) monitorSpace() {
	if s.Space == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	var monitor sync.WaitGroup
	monitor.Go(func() { s.Space.Run(ctx, s.pacers.disk.rest) })
	s.opened.Push("disk space monitor", func() error {
		cancel()
		monitor.Wait()
		return nil
	})
}

// room is datadir.Space.Room, and has no limit if the disk is not monitored.
func (s *Storage) room(withReserve bool) int64 {
	if s.Space == nil {
		return math.MaxInt64
	}
	return s.Space.Room(withReserve)
}

func (n *Node) diskLevel() diskspace.Level { return local{n}.Disk().Level }

// Disk returns the state of the disk for the other members.
func (n local) Disk() cluster.Disk {
	if n.Space == nil {
		return cluster.Disk{}
	}
	r := n.Space.Status()
	return cluster.Disk{Level: r.Level,
		FreeBytes: r.Free, TotalBytes: r.Total, BallastBytes: r.Ballast, RequiredBytes: r.Required}
}
