package node

import (
	"context"

	"mainstem/storage"
)

// The stores share files through hard links, and the scrub reads each file once: the Raft log verifies the segments
// that it shares with the database, and the database the tables that it shares with the snapshot.

func (s *Storage) verifyDatabase(ctx context.Context, pace storage.Pace) error {
	return s.Engine.VerifyBeside(ctx, s.raftLog, pace)
}

func (s *Storage) verifySnapshots(ctx context.Context, pace storage.Pace) error {
	return s.snapshots.VerifyBeside(ctx, s.Engine, pace)
}
