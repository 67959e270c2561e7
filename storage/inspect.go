package storage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/internal/durable"
	"mainstem/stream"
)

// InspectDatabase reads every table of the database of a stopped node and compares the streams with
// their records. It changes nothing. It returns the zero Globals if there is no database. It calls
// progress from time to time with the number of bytes that were read.
func InspectDatabase(dir string, progress func(read, total int64)) (Globals, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return Globals{}, nil
	}
	name, err := loadPointer(vfs.Default, dir)
	if err != nil || name == "" {
		return Globals{}, err
	}
	return inspectTables(filepath.Join(dir, name), progress)
}

// InspectSnapshots checks the files of all snapshots of a stopped node and reads every table of the
// newest one. It changes nothing. newest is nil if there is no snapshot. applied is the last log
// entry in the newest snapshot. It can be later than the index of the snapshot. For progress, see
// InspectDatabase.
func InspectSnapshots(dir string, progress func(read, total int64)) (
	newest *raft.SnapshotMeta, applied uint64, err error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, 0, nil
	}
	complete, _, err := readSnapshots(vfs.Default, dir)
	if err != nil || len(complete) == 0 {
		return nil, 0, err
	}
	found := complete[0]
	if found.awaited > 0 {
		return &found.meta, 0, durable.Corruptf(filepath.Join(dir, found.meta.ID), "the node has deleted its outdated database "+
			"to make room for a snapshot; it needs no repair if other nodes have the data, because it continues when it is started")
	}
	g, err := inspectTables(filepath.Join(dir, found.meta.ID, snapshotDatabaseDir), progress)
	if err == nil && g.Applied < found.meta.Index {
		err = durable.Corruptf(filepath.Join(dir, found.meta.ID), "its last entry is %d, but its index is %d",
			g.Applied, found.meta.Index)
	}
	return &found.meta, g.Applied, err
}

// NewestSnapshot returns the index of the newest snapshot of a stopped node, the index that its stand-in awaits, or 0. The
// result never decreases during the life of a node.
func NewestSnapshot(disk vfs.FS, dir string) (uint64, error) {
	if found, err := durable.Exists(disk, dir); err != nil || !found {
		return 0, err
	}
	complete, _, err := readSnapshots(disk, dir)
	if err != nil || len(complete) == 0 {
		return 0, err
	}
	return complete[0].rank(), nil
}

// NewestApplied returns the index of the newest snapshot and the last entry in its database, or zeros. It fails for a stand-in.
func (s *Snapshots) NewestApplied() (index, applied uint64, err error) {
	err = s.withNewest(func(snap *snapshot) error {
		dir := s.databaseDir(snap.meta.ID)
		db, err := openToRead(s.cfg.FS, dir)
		if err != nil {
			return err
		}
		g, err := loadGlobals(db)
		index, applied = snap.meta.Index, g.Applied
		return wrapError("read globals", dir, errors.Join(err, db.Close()))
	})
	return index, applied, err
}

// inspectTables opens a pebble database read-only, verifies every block of its tables and checks
// the streams.
func inspectTables(dir string, progress func(read, total int64)) (g Globals, err error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return g, durable.Corruptf(dir, "it is missing")
	}
	db, err := openToRead(vfs.Default, dir)
	if err != nil {
		return g, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if g, err = loadGlobals(db); err != nil {
		return g, wrapError("read globals", dir, err)
	}
	if err := verifyTables(db, dir, progress); err != nil {
		return g, err
	}
	return g, wrapError("check streams", dir, checkStreams(db, dir, g))
}

func verifyTables(db *pebble.DB, dir string, progress func(read, total int64)) error {
	tables, total, err := tableFiles(db, dir)
	if err != nil {
		return err
	}
	var read int64
	pace := func(_ context.Context, n int) error {
		read += int64(n)
		progress(min(read, total), total)
		return nil
	}
	for _, table := range tables {
		path := filepath.Join(dir, table)
		if err := verifyTable(context.Background(), vfs.Default, path, pace); err != nil {
			return missingIsCorrupt(path, err)
		}
	}
	live, err := newLiveBodies(db)
	if err != nil {
		return err
	}
	return verifySegments(context.Background(), vfs.Default, func(fn func(string, liveBodies) error) error { return fn(dir, live) },
		nil, pace)
}

// checkStreams compares the streams with their records, and the size of all streams with g.Stored.
// Only the second check detects a missing record at the end of a stream, because this record
// determines the tail; see streams.go.
func checkStreams(db *pebble.DB, dir string, g Globals) error {
	total := uint64(0)
	err := searchAllTails(db, plannedMax, func(name stream.Name, s *stream.State, t Tail) error {
		if t.End < s.End && max(s.OwnStart, s.Earliest) < s.End {
			return durable.Corruptf(dir, "the last records of stream %q, which ends at %d, are missing", name, s.End)
		}
		t.moveState(s)
		total += s.StoredBytes()
		return nil
	})
	if err != nil {
		return err
	}
	if total != g.Stored {
		return durable.Corruptf(dir, "its streams have %d bytes, want %d: records are missing at the end of a stream",
			total, g.Stored)
	}
	return nil
}
