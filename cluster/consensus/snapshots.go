package consensus

import (
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotIdleTimeout is the time after which a snapshot transfer without progress is aborted. The
// receiver cannot vote or store entries during a transfer, and the sender sends nothing else to
// this member.
const snapshotIdleTimeout = 10 * time.Second

// freshSnapshots is a snapshot store that can open a newer snapshot than the requested one. Raft sends the metadata that
// Open returns.
type freshSnapshots struct {
	raft.SnapshotStore
	refresh func(id string) string // logTruncater.refreshSnapshot
}

// Open implements raft.SnapshotStore.
func (f freshSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	return f.SnapshotStore.Open(f.refresh(id))
}

// watchedSnapshots is a snapshot store that aborts the reception of a snapshot when its sender
// stops sending. Raft reads a snapshot without a deadline.
type watchedSnapshots struct {
	raft.SnapshotStore
	streams *streams
	health  Health
}

// Open implements raft.SnapshotStore. A node with a damaged database sends no snapshots.
func (w watchedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if damage := w.health.Damage(); damage != "" {
		return nil, nil, fmt.Errorf("open snapshot %s: the database of this node is damaged: %s", id, damage)
	}
	return w.SnapshotStore.Open(id)
}

// Create implements raft.SnapshotStore.
func (w watchedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := w.SnapshotStore.Create(version, index, term, configuration, configurationIndex, t)
	if err != nil {
		return nil, err
	}
	return &watchedSink{SnapshotSink: sink, idle: time.AfterFunc(snapshotIdleTimeout, w.streams.hangUp)}, nil
}

// watchedSink runs a timer while it waits for data, and stops it while it writes data.
type watchedSink struct {
	raft.SnapshotSink
	idle *time.Timer
}

func (s *watchedSink) Write(p []byte) (int, error) {
	s.idle.Stop()
	defer s.idle.Reset(snapshotIdleTimeout)
	return s.SnapshotSink.Write(p)
}

// Adopt stores a checkpoint of the local database as the snapshot. See package storage.
func (s *watchedSink) Adopt(fill func(dir string) error) error {
	s.idle.Stop()
	a, ok := s.SnapshotSink.(interface {
		Adopt(fill func(dir string) error) error
	})
	if !ok {
		return fmt.Errorf("snapshot sink %T does not accept a checkpoint", s.SnapshotSink)
	}
	return a.Adopt(fill)
}

func (s *watchedSink) Close() error {
	s.idle.Stop()
	return s.SnapshotSink.Close()
}

func (s *watchedSink) Cancel() error {
	s.idle.Stop()
	return s.SnapshotSink.Cancel()
}
