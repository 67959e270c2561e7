package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/internal/durable"
)

// SnapshotsConfig configures Snapshots.
type SnapshotsConfig struct {
	// Dir contains only the snapshots. It is created if it is missing. It must be on the same file
	// system as the database, because snapshots use hard links to its tables.
	Dir     string
	FS      vfs.FS       // nil: the file system of the operating system
	Log     *slog.Logger // nil: no messages
	Metrics *Metrics     // nil: not counted
	Fatal   func(error)  // see Config.Fatal
	// Damaged is called if a snapshot cannot be opened or sent because it is damaged. It may be nil.
	Damaged func(error)
	// Stored is called when a snapshot is durable, with the new result of NewestSnapshot. It may be nil.
	Stored func(index uint64)
}

// Snapshots implements raft.SnapshotStore. A snapshot is a checkpoint of the database and a file
// with metadata:
//
//	<dir>/<id>/database/    the checkpoint
//	<dir>/<id>/meta.json    written last; without it, the snapshot is incomplete
//
// Snapshots keeps the newest complete snapshot, and older ones while they are read.
type Snapshots struct {
	cfg     SnapshotsConfig
	awaited atomic.Uint64 // of the newest snapshot. The status of the node reads it, and must not wait for the disk.

	mu       sync.Mutex // guards the following fields and the complete snapshots on disk
	complete []*snapshot
	sequence uint64 // of the last ID
}

// snapshot is a complete snapshot.
type snapshot struct {
	meta    raft.SnapshotMeta
	files   []archiveFile
	readers int
	awaited uint64 // of a stand-in, which has no files; otherwise 0
}

const (
	snapshotMetaFile    = "meta.json"
	snapshotDatabaseDir = "database"
)

// OpenSnapshots reads the metadata of the snapshots in cfg.Dir and removes incomplete snapshots. A
// damaged snapshot is an error, because the log entries before it no longer exist.
func OpenSnapshots(cfg SnapshotsConfig) (*Snapshots, error) {
	if cfg.Dir == "" {
		return nil, errors.New("storage: Dir of the snapshots is empty")
	}
	if cfg.FS == nil {
		cfg.FS = vfs.Default
	}
	cfg.FS = durable.StrictFS(cfg.FS, cfg.Fatal)
	cfg.Log, cfg.Metrics = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)), cfg.Metrics.orUncounted()
	s := &Snapshots{cfg: cfg}
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("open snapshots: %w", cfg.Metrics.countDamage(storeSnapshots, err))
	}
	return s, nil
}

func (s *Snapshots) load() (err error) {
	fs := s.cfg.FS
	if err := durable.MakeDir(fs, s.cfg.Dir); err != nil {
		return err
	}
	var ids []string
	if s.complete, ids, err = readSnapshots(fs, s.cfg.Dir); err != nil {
		return err
	}
	for _, id := range ids {
		sequence, _ := parseSnapshotID(id)
		s.sequence = max(s.sequence, sequence)
		if !slices.ContainsFunc(s.complete, func(snap *snapshot) bool { return snap.meta.ID == id }) {
			s.cfg.Log.Info("incomplete snapshot removed", "id", id)
			if err := fs.RemoveAll(fs.PathJoin(s.cfg.Dir, id)); err != nil {
				return err
			}
		}
	}
	if len(s.complete) > 0 {
		// The previous process may have renamed the metadata without a sync.
		if err := durable.SyncDir(fs, fs.PathJoin(s.cfg.Dir, s.complete[0].meta.ID)); err != nil {
			return err
		}
		s.removeOld()
		s.awaited.Store(s.complete[0].awaited)
		s.cfg.Metrics.snapshotBytes.Set(float64(s.diskBytes(s.complete[0])))
	}
	return nil
}

// readSnapshots returns the complete snapshots, newest first, and the IDs of all.
func readSnapshots(fs vfs.FS, dir string) (complete []*snapshot, ids []string, err error) {
	ids, err = listParsed(fs, dir, parseSnapshotID)
	for i := 0; err == nil && i < len(ids); i++ {
		var snap *snapshot
		if snap, err = readSnapshot(fs, dir, ids[i]); snap != nil {
			complete = append(complete, snap)
		}
	}
	slices.SortFunc(complete, newestFirst)
	return complete, ids, err
}

// readSnapshot checks the files of a snapshot. It returns nil for an incomplete snapshot.
func readSnapshot(fs vfs.FS, dir, id string) (*snapshot, error) {
	path := fs.PathJoin(dir, id, snapshotMetaFile)
	if found, err := durable.Exists(fs, path); err != nil || !found {
		return nil, err
	}
	var stored standInMeta
	if err := durable.ReadJSON(fs, path, &stored); err != nil {
		return nil, err
	}
	meta := stored.SnapshotMeta
	if stored.Awaited > 0 && meta.ID == id {
		return &snapshot{meta: meta, awaited: stored.Awaited}, nil
	}
	files, size, err := listArchive(fs, fs.PathJoin(dir, id, snapshotDatabaseDir))
	if err != nil {
		return nil, durable.Corruptf(path, "%v", err)
	}
	if meta.ID != id || meta.Size != size {
		return nil, durable.Corruptf(path, "it has the id %q and the size %d, but the files have %d bytes",
			meta.ID, meta.Size, size)
	}
	return &snapshot{meta: meta, files: files}, nil
}

// diskBytes returns the size of a snapshot with its segments.
func (s *Snapshots) diskBytes(snap *snapshot) int64 {
	return snap.meta.Size + segmentBytesIn(s.cfg.FS, s.databaseDir(snap.meta.ID), nil)
}

// databaseDir returns the directory of the checkpoint of a snapshot.
func (s *Snapshots) databaseDir(id string) string {
	return s.cfg.FS.PathJoin(s.cfg.Dir, id, snapshotDatabaseDir)
}

// snapshotID returns term-index-sequence. The sequence distinguishes snapshots with the same index.
func snapshotID(term, index, sequence uint64) string {
	return fmt.Sprintf("%d-%d-%d", term, index, sequence)
}

func parseSnapshotID(id string) (sequence uint64, ok bool) {
	var term, index uint64
	_, err := fmt.Sscanf(id, "%d-%d-%d", &term, &index, &sequence)
	return sequence, err == nil && snapshotID(term, index, sequence) == id
}

// rank returns the index of a snapshot, or the one that a stand-in awaits.
func (s *snapshot) rank() uint64 { return cmp.Or(s.awaited, s.meta.Index) }

// newestFirst puts a stand-in at the index that it awaits. It thus replaces each snapshot of the discarded database, also
// one that is completed later, and only an awaited snapshot replaces it.
func newestFirst(a, b *snapshot) int {
	i, _ := parseSnapshotID(a.meta.ID)
	j, _ := parseSnapshotID(b.meta.ID)
	if a.awaited > 0 || b.awaited > 0 {
		return cmp.Or(cmp.Compare(b.rank(), a.rank()), cmp.Compare(j, i))
	}
	return cmp.Or(cmp.Compare(b.meta.Index, a.meta.Index), cmp.Compare(b.meta.Term, a.meta.Term), cmp.Compare(j, i))
}

// List returns the complete snapshots, newest first. Their sizes do not include kept segments.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*raft.SnapshotMeta
	for _, snap := range s.complete {
		meta := snap.meta
		list = append(list, &meta)
	}
	return list, nil
}

// withNewest calls fn with the newest snapshot if there is one. The snapshot is not removed meanwhile.
func (s *Snapshots) withNewest(fn func(*snapshot) error) error {
	snap := s.acquire(func(*snapshot) bool { return true })
	if snap == nil {
		return nil
	}
	defer s.release(snap)
	return fn(snap)
}

// release ends a read of a snapshot.
func (s *Snapshots) release(snap *snapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	snap.readers--
	s.removeOld()
}

// Open returns a snapshot as an archive of exactly meta.Size bytes. The reader is a
// *SnapshotReader. The checkpoint is not removed before the reader is closed.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	snap := s.acquire(func(snap *snapshot) bool { return snap.meta.ID == id && snap.awaited == 0 })
	if snap == nil {
		return nil, nil, fmt.Errorf("open snapshot %s: it does not exist", id)
	}
	archive := &archiver{fs: s.cfg.FS, dir: s.databaseDir(id), files: snap.files}
	r := &SnapshotReader{archive, s.reportDamage, sync.OnceValue(func() error {
		defer s.release(snap)
		return archive.Close()
	})}
	bodies, err := archive.addSegments()
	if err != nil {
		err = wrapError("open snapshot "+id, archive.dir, err)
		s.reportDamage(err)
		return nil, nil, errors.Join(err, r.Close())
	}
	meta := snap.meta
	meta.Size += bodies
	return &meta, r, nil
}

// CheckNewest returns an error that wraps ErrCorrupt if the newest snapshot lacks a file that a restore needs.
func (s *Snapshots) CheckNewest() error {
	return s.withNewest(func(snap *snapshot) error {
		if snap.awaited > 0 {
			return nil
		}
		return checkCheckpoint(s.cfg.FS, s.databaseDir(snap.meta.ID))
	})
}

// reportDamage ignores other errors, and nil.
func (s *Snapshots) reportDamage(err error) {
	if errors.Is(err, ErrCorrupt) && s.cfg.Damaged != nil {
		s.cfg.Damaged(s.cfg.Metrics.countDamage(storeSnapshots, err))
	}
}

// acquire returns the newest snapshot that matches, or nil. The snapshot stays until release.
func (s *Snapshots) acquire(matches func(*snapshot) bool) *snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.complete, matches)
	if i < 0 {
		return nil
	}
	s.complete[i].readers++
	return s.complete[i]
}

// OldestIndex returns the index of the oldest snapshot that can still be read, or 0 if there is none.
func (s *Snapshots) OldestIndex() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.complete) == 0 {
		return 0
	}
	return s.complete[len(s.complete)-1].meta.Index
}

// OutdatedBytes returns the size of the files that only older snapshots have, which stay while they are read. It does not
// include kept segments.
func (s *Snapshots) OutdatedBytes() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.complete) < 2 {
		return 0
	}
	seen := map[string]bool{}
	for i, snap := range s.complete {
		for _, file := range snap.files {
			if i > 0 && !seen[file.name] {
				bytes += file.size
			}
			seen[file.name] = true
		}
	}
	return bytes
}

// add adds a snapshot whose files are durable.
func (s *Snapshots) add(snap *snapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.complete = append(s.complete, snap)
	slices.SortFunc(s.complete, newestFirst)
	s.awaited.Store(s.complete[0].awaited)
	if s.cfg.Stored != nil {
		s.cfg.Stored(s.complete[0].rank())
	}
	s.removeOld()
}

// removeOld removes all snapshots except the newest and those that are being read. If a removal
// fails, the next OpenSnapshots repeats it. The caller holds mu.
func (s *Snapshots) removeOld() {
	for i := len(s.complete) - 1; i > 0; i-- {
		snap := s.complete[i]
		if snap.readers > 0 {
			continue
		}
		if err := s.remove(snap.meta.ID); err != nil {
			s.cfg.Log.Warn("old snapshot not removed", "id", snap.meta.ID, "err", err)
		}
		s.complete = slices.Delete(s.complete, i, i+1)
	}
}

// remove removes the metadata first, so that a crash leaves a complete or an incomplete snapshot,
// but not a damaged one.
func (s *Snapshots) remove(id string) error {
	fs, dir := s.cfg.FS, s.cfg.FS.PathJoin(s.cfg.Dir, id)
	if err := fs.Remove(fs.PathJoin(dir, snapshotMetaFile)); err != nil {
		return err
	}
	if err := durable.SyncDir(fs, dir); err != nil {
		return err
	}
	return fs.RemoveAll(dir)
}

// SnapshotReader reads a snapshot as an archive.
type SnapshotReader struct {
	archive      *archiver
	reportDamage func(error)
	close        func() error
}

// Checkpoint returns the directory of the checkpoint, for Engine.Replace. It exists until Close and
// must not be changed.
func (r *SnapshotReader) Checkpoint() (dir string) { return r.archive.dir }

func (r *SnapshotReader) Read(p []byte) (int, error) {
	if r.archive.pipe == nil { // The files of the archive do not show that one is missing.
		if err := checkCheckpoint(r.archive.fs, r.archive.dir); err != nil {
			r.reportDamage(err)
			return 0, err
		}
	}
	n, err := r.archive.Read(p)
	r.reportDamage(err)
	return n, err
}

// Close releases the snapshot. It is safe to call it twice.
func (r *SnapshotReader) Close() error { return r.close() }
