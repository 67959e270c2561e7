package storage

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"mainstem/internal/durable"
)

// SnapshotSink creates a snapshot. On the node that makes the snapshot, Adopt adds the content. On
// a node that receives it, Write does. Then Close completes the snapshot, or Cancel discards it.
// One of them must be called. A SnapshotSink is used by one goroutine, but another one may call
// Cancel.
type SnapshotSink struct {
	store *Snapshots
	meta  raft.SnapshotMeta
	dir   string
	start time.Time

	mu         sync.Mutex // guards the following fields
	hasContent bool
	isDone     bool
	archive    *io.PipeWriter // to the goroutine that unpacks the archive; nil before the first Write
	unpack     errgroup.Group
}

var errHasContent = errors.New("the snapshot already has its content")

// Create implements raft.SnapshotStore.
func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if version != raft.SnapshotVersionMax {
		return nil, fmt.Errorf("create snapshot: this version of mainstem does not support snapshot version %d",
			version)
	}
	id, dir, err := s.makeDir(term, index)
	if err != nil {
		return nil, fmt.Errorf("create snapshot %s: %w", id, err)
	}
	return &SnapshotSink{store: s, dir: dir, start: time.Now(), meta: raft.SnapshotMeta{
		Version: version, ID: id, Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

// makeDir creates the directory of a new snapshot.
func (s *Snapshots) makeDir(term, index uint64) (id, dir string, err error) {
	s.mu.Lock()
	s.sequence++
	id = snapshotID(term, index, s.sequence)
	s.mu.Unlock()
	dir = s.cfg.FS.PathJoin(s.cfg.Dir, id)
	return id, dir, durable.MakeDir(s.cfg.FS, dir)
}

// ID implements raft.SnapshotSink.
func (k *SnapshotSink) ID() string { return k.meta.ID }

// Adopt calls checkpoint, which must create a durable checkpoint in dir, like Engine.Checkpoint.
// The checkpoint becomes the content of the snapshot.
func (k *SnapshotSink) Adopt(checkpoint func(dir string) error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.hasContent || k.isDone {
		return fmt.Errorf("adopt snapshot %s: %w", k.meta.ID, errHasContent)
	}
	if err := checkpoint(k.store.databaseDir(k.meta.ID)); err != nil {
		return fmt.Errorf("adopt snapshot %s: %w", k.meta.ID, err)
	}
	k.hasContent = true
	return nil
}

// Write adds the next bytes of an archive, which another goroutine unpacks.
func (k *SnapshotSink) Write(p []byte) (int, error) {
	w, err := k.writer()
	if err != nil {
		return 0, fmt.Errorf("write snapshot %s: %w", k.meta.ID, err)
	}
	return w.Write(p) // without mu, so that Cancel can interrupt it
}

func (k *SnapshotSink) writer() (*io.PipeWriter, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.archive != nil && !k.isDone:
		return k.archive, nil
	case k.hasContent, k.isDone:
		return nil, errHasContent
	}
	fs, dir := k.store.cfg.FS, k.store.databaseDir(k.meta.ID)
	if err := durable.MakeDir(fs, dir); err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	k.unpack.Go(func() error {
		err := unarchive(fs, dir, r)
		r.CloseWithError(err) // makes Write return the error
		return err
	})
	k.archive, k.hasContent = w, true
	return w, nil
}

// Close completes the snapshot. The snapshot is durable before Snapshots.List returns it. After an
// error, Close removes the files.
func (k *SnapshotSink) Close() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.isDone {
		return nil
	}
	snap, err := k.finish()
	k.isDone = true
	if err != nil {
		return errors.Join(fmt.Errorf("close snapshot %s: %w", k.meta.ID, err), k.store.cfg.FS.RemoveAll(k.dir))
	}
	k.store.add(snap)
	k.store.cfg.Metrics.snapshotCompleted(k.start, k.store.diskBytes(snap))
	return nil
}

// finish waits for the content and writes the metadata last: a directory without metadata is not a
// snapshot.
func (k *SnapshotSink) finish() (*snapshot, error) {
	switch {
	case !k.hasContent:
		return nil, errors.New("it has no content")
	case k.archive != nil:
		k.archive.Close()
		if err := k.unpack.Wait(); err != nil {
			return nil, err
		}
		// A snapshot that cannot be restored must not replace the previous one.
		if err := checkCheckpoint(k.store.cfg.FS, k.store.databaseDir(k.meta.ID)); err != nil {
			return nil, fmt.Errorf("the sender has a damaged snapshot, and needs a re-sync: %w", err)
		}
	}
	fs := k.store.cfg.FS
	files, size, err := listArchive(fs, k.store.databaseDir(k.meta.ID))
	if err != nil {
		return nil, err
	}
	k.meta.Size = size
	if err := durable.SyncDir(fs, k.dir); err != nil {
		return nil, err
	}
	if err := durable.WriteJSON(fs, fs.PathJoin(k.dir, snapshotMetaFile), k.meta); err != nil {
		return nil, err
	}
	return &snapshot{meta: k.meta, files: files}, nil
}

var errCancelled = errors.New("the snapshot was cancelled")

// Cancel discards the snapshot. After Close, it does nothing.
func (k *SnapshotSink) Cancel() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.isDone {
		return nil
	}
	if k.archive != nil {
		k.archive.CloseWithError(errCancelled)
		_ = k.unpack.Wait() // returns errCancelled
	}
	k.isDone = true
	return wrapError("cancel snapshot "+k.meta.ID, k.dir, k.store.cfg.FS.RemoveAll(k.dir))
}
