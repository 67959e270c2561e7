package tier

import (
	"context"
	"time"
)

const (
	// snapshotBytes is the amount of newly archived data after which a node takes snapshots.
	snapshotBytes = 64 << 20
	// snapshotsNeeded is their number. The first one flushes the deletions, which starts compactions. The
	// others replace the snapshots that share the old files.
	snapshotsNeeded = 3
)

// spaceReleaser frees the disk space of archived data. A node without appends would otherwise keep it.
type spaceReleaser struct {
	*replica
	archived uint64 // when snapshots last became due
	due      int
}

func (r *spaceReleaser) step(context.Context) (time.Duration, error) {
	s, err := r.tables.State()
	if err != nil {
		return 0, err
	}
	if r.archived = min(r.archived, s.ArchivedBytes); s.ArchivedBytes-r.archived >= snapshotBytes {
		r.archived, r.due = s.ArchivedBytes, snapshotsNeeded
	}
	if r.due > 0 {
		r.due--
		r.cluster.RequestSnapshot()
	}
	return r.cfg.upkeepInterval(), nil
}
