package storage

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/internal/durable"
	"mainstem/storage/raftlog"
)

// Verify reads every table and large append of the database from its file, without the block cache, and
// verifies the checksums. The error wraps ErrCorrupt if a table is damaged or missing.
func (e *Engine) Verify(ctx context.Context, pace Pace) error { return e.VerifyBeside(ctx, nil, pace) }

// VerifyBeside is Verify for a caller that also verifies the log, which may be nil. It skips the segments that they share.
func (e *Engine) VerifyBeside(ctx context.Context, log *raftlog.Log, pace Pace) error {
	return e.cfg.Metrics.countDamage(storeDatabase, e.verify(ctx, log, pace))
}

func (e *Engine) verify(ctx context.Context, log *raftlog.Log, pace Pace) error {
	if _, err := loadPointer(e.cfg.FS, e.cfg.Dir); err != nil {
		return err
	}
	dir, tables, err := e.tables()
	if err != nil {
		return err
	}
	// A node that restarts before the end of each pass would otherwise never verify its last tables.
	rand.Shuffle(len(tables), func(i, j int) { tables[i], tables[j] = tables[j], tables[i] })
	for _, table := range tables {
		err := verifyTable(ctx, e.cfg.FS, e.cfg.FS.PathJoin(dir, table), pace)
		if oserror.IsNotExist(err) { // A compaction may have removed the table, or Replace the whole directory.
			newDir, newTables, err := e.tables()
			if err != nil || newDir != dir {
				return err
			}
			if slices.Contains(newTables, table) {
				return durable.Corruptf(e.cfg.FS.PathJoin(dir, table), "the table is missing")
			}
		} else if err != nil {
			return err
		}
	}
	return verifySegments(ctx, e.cfg.FS, e.withLiveBodies, log, pace)
}

// tables returns the directory and the tableFiles of the current database.
func (e *Engine) tables() (dir string, names []string, err error) {
	in, err := e.acquire()
	if err != nil {
		return "", nil, err
	}
	defer in.release()
	names, _, err = tableFiles(in.db, in.dir)
	return in.dir, names, err
}

// tableFiles returns the names and the size of the tables in use. The directory can also have tables that are being
// created or removed.
func tableFiles(db *pebble.DB, dir string) (names []string, size int64, err error) {
	levels, err := db.SSTables()
	for _, table := range slices.Concat(levels...) {
		names, size = append(names, table.BackingSSTNum.String()+tableSuffix), size+int64(table.Size)
	}
	return names, size, wrapError("list tables", dir, err)
}

// Verify reads every table of the newest snapshot and verifies the checksum of each block. If a newer snapshot
// appears, Verify continues there, so that the old one does not keep deleted data on the disk.
func (s *Snapshots) Verify(ctx context.Context, pace Pace) error {
	return s.verifyExcept(ctx, nil, pace)
}

// VerifyBeside is Verify for a caller that also verifies the database. It skips hard links to the database's tables,
// but reads copies, such as those in a data directory that was moved to another disk.
func (s *Snapshots) VerifyBeside(ctx context.Context, database *Engine, pace Pace) error {
	dir, tables, err := database.tables()
	if err != nil {
		return err
	}
	verified := map[string]fileID{}
	for _, table := range tables {
		if id, ok := fileIDOf(s.cfg.FS, s.cfg.FS.PathJoin(dir, table)); ok {
			verified[table] = id
		}
	}
	return s.verifyExcept(ctx, verified, pace)
}

func (s *Snapshots) verifyExcept(ctx context.Context, verified map[string]fileID, pace Pace) error {
	return s.cfg.Metrics.countDamage(storeSnapshots, s.verifyNewest(ctx, verified, pace))
}

func (s *Snapshots) verifyNewest(ctx context.Context, verified map[string]fileID, pace Pace) error {
	var files []archiveFile
	err := s.withNewest(func(snap *snapshot) error {
		files = snap.files
		path := s.cfg.FS.PathJoin(s.cfg.Dir, snap.meta.ID, snapshotMetaFile)
		return missingIsCorrupt(path, durable.ReadJSON(s.cfg.FS, path, new(raft.SnapshotMeta)))
	})
	if err != nil {
		return err
	}
	for _, file := range files {
		err := s.withNewest(func(snap *snapshot) error {
			if !isTableName(file.name) || !slices.Contains(snap.files, file) {
				return nil
			}
			path := s.cfg.FS.PathJoin(s.databaseDir(snap.meta.ID), file.name)
			if id, ok := fileIDOf(s.cfg.FS, path); ok && id == verified[file.name] {
				return nil
			}
			return missingIsCorrupt(path, verifyTable(ctx, s.cfg.FS, path, pace))
		})
		if err != nil {
			return err
		}
	}
	return s.CheckNewest()
}

// fileID is equal for all hard links to a file.
type fileID struct{ device, inode uint64 }

// fileIDOf returns false if the file is missing, or its file system has no inode numbers.
func fileIDOf(fs vfs.FS, path string) (fileID, bool) {
	if info, err := fs.Stat(path); err == nil {
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Ino != 0 {
			return fileID{uint64(stat.Dev), stat.Ino}, true
		}
	}
	return fileID{}, false
}

// missingIsCorrupt converts an error about a missing file to an error that wraps ErrCorrupt.
func missingIsCorrupt(path string, err error) error {
	if oserror.IsNotExist(err) {
		return durable.Corruptf(path, "it is missing")
	}
	return err
}

// verifyTable reads a table and verifies the checksum of each block. oserror.IsNotExist reports
// true for the error if the file is missing.
func verifyTable(ctx context.Context, fs vfs.FS, path string, pace Pace) error {
	f, err := fs.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return fmt.Errorf("verify %s: %w", path, err)
	}
	inner, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(fmt.Errorf("verify %s: %w", path, err), f.Close())
	}
	table := &pacedTable{Readable: inner, pace: func(n int) error { return pace(ctx, n) }}
	r, err := sstable.NewReader(ctx, table, sstable.ReaderOptions{})
	if err == nil {
		err = r.ValidateBlockChecksums()
	}
	closeErr := table.Close()
	switch {
	case table.paceErr != nil:
		return table.paceErr
	case errors.Is(err, syscall.EIO):
		return durable.Corruptf(path, "the disk cannot read it: %v", err)
	case err != nil:
		return durable.Corruptf(path, "%v", err)
	}
	return closeErr
}

// pacedTable calls pace before each read of a table.
type pacedTable struct {
	objstorage.Readable
	pace    func(bytes int) error
	paceErr error // the last result of pace
}

func (t *pacedTable) ReadAt(ctx context.Context, p []byte, off int64) error {
	if t.paceErr = t.pace(len(p)); t.paceErr != nil {
		return t.paceErr
	}
	return t.Readable.ReadAt(ctx, p, off)
}

func (t *pacedTable) NewReadHandle(objstorage.ReadBeforeSize) objstorage.ReadHandle {
	h := objstorage.MakeNoopReadHandle(t)
	return &h
}
