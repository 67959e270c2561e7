package inventory

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
)

// Loss describes a store that is missing, or older than it was.
type Loss struct {
	Dir string // of the store
	Err error  // wraps durable.ErrCorrupt
}

// Compare returns the losses in the directory of a stopped node. It changes nothing.
func Compare(fs vfs.FS, dir datadir.Dir) ([]Loss, error) {
	_, losses, err := compare(fs, dir)
	return losses, err
}

// compare also returns the inventory. That of a directory without any store has no numbers: a member may return empty, and
// the leader then removes its old vote.
func compare(fs vfs.FS, dir datadir.Dir) (had content, losses []Loss, err error) {
	id, _, err := datadir.ReadIdentity(fs, dir)
	if err != nil {
		return had, nil, err
	}
	if stored, err := dir.FirstStore(fs); err != nil || stored == "" {
		return content{Owner: ownerOf(id)}, nil, err
	}
	had, readErr := read(fs, dir, id)
	log, first, logErr := raftlog.ReadPosition(dir.Log())
	writes, stableErr := raftlog.CountWrites(dir.Stable())
	snapshot, snapshotErr := storage.NewestSnapshot(fs, dir.Snapshots())
	if err := errors.Join(readErr, logErr, stableErr, snapshotErr); err != nil {
		return had, nil, err
	}
	return had, had.lossesIn(dir, content{Log: log, Writes: writes, Snapshot: snapshot}, first), nil
}

// lossesIn compares the inventory with what the stores have. first is the first index of the log, or 0.
func (had content) lossesIn(dir datadir.Dir, has content, first uint64) (losses []Loss) {
	lost := func(store, format string, args ...any) {
		losses = append(losses, Loss{store, durable.Corruptf(store, format, args...)})
	}
	switch {
	case has.Log.Log == 0 && (had.Log.Log != 0 || has.Writes > 0): // All releases create the log before they write a term.
		lost(dir.Log(), "the Raft log or its file log.json is missing; this folder is not for log messages, it holds acknowledged data")
	case had.Log.Log != 0 && has.Log.Log != had.Log.Log:
		lost(dir.Log(), "it is not the Raft log that this node has written; if release 0.2.0 or an earlier one has filled this "+
			"directory again after a rollback, delete the file %s", dir.Inventory())
	case has.Log.Before(had.Log):
		lost(dir.Log(), "it is an older copy, or its last segment %s is missing or damaged: it ends at entry %d, but the node has "+
			"acknowledged entry %d", raftlog.LastSegment(dir.Log()), has.Log.Last, had.Log.Last)
	}
	if has.Writes < had.Writes {
		lost(dir.Stable(), "it is missing or an older copy: it has %d writes, but %d were completed, so the vote of this node "+
			"may be lost", has.Writes, had.Writes)
	}
	isInLog := first != 0 && first <= has.Snapshot+1 && has.Log.Last >= had.Snapshot
	if has.Snapshot < had.Snapshot && !isInLog {
		lost(dir.Snapshots(), "the snapshot of entry %d is missing, and the Raft log does not have its entries", had.Snapshot)
	}
	return losses
}
