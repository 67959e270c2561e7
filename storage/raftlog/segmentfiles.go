package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft-wal/types"

	"mainstem/internal/durable"
)

// segmentFiles is the file system that raft-wal uses for the segments. In addition to the
// underlying file system, it measures each fsync, reports failures in the background, writes zeros
// ahead of small writes, and releases the unused space of complete segments.
type segmentFiles struct {
	types.VFS
	dir     string
	log     *slog.Logger
	metrics *Metrics
	fatal   func(error)

	sealBefore atomic.Uint64 // segments with a lower ID end with their next write; see Log.EndSegment

	mu      sync.Mutex              // guards the following fields
	open    map[string]*segmentFile // segments that are open for writing, by name
	ends    map[string]int64        // ends of the data in segments that are not open yet
	failure error                   // the first error
}

func newSegmentFiles(cfg Config) *segmentFiles {
	return &segmentFiles{
		VFS: cfg.FS, dir: cfg.Dir, log: cfg.Log, metrics: cfg.Metrics, fatal: cfg.Fatal,
		open: map[string]*segmentFile{}, ends: map[string]int64{},
	}
}

// Create implements types.VFS. raft-wal also calls it in the background. There, raft-wal only logs
// an error, and then cannot store the next entry. Therefore an error is fatal.
func (s *segmentFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := s.VFS.Create(dir, name, size)
	if err != nil {
		return nil, s.fail(fmt.Errorf("create raft log segment %s of %d bytes: %w",
			filepath.Join(dir, name), size, err))
	}
	return s.add(name, f, int64(size))
}

// OpenWriter implements types.VFS.
func (s *segmentFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	info, err := os.Stat(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	f, err := s.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return s.add(name, f, info.Size())
}

// Delete implements types.VFS. It syncs the directory. raft-wal only logs an error, therefore it is
// fatal.
func (s *segmentFiles) Delete(dir, name string) error {
	s.mu.Lock()
	delete(s.open, name)
	s.mu.Unlock()
	err := s.VFS.Delete(dir, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s.fail(fmt.Errorf("delete raft log segment %s: %w", filepath.Join(dir, name), err))
	}
	return err
}

func (s *segmentFiles) add(name string, f types.WritableFile, size int64) (types.WritableFile, error) {
	watched, err := durable.Watch(filepath.Join(s.dir, name))
	if err != nil {
		return nil, s.fail(errors.Join(err, f.Close()))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	file := &segmentFile{WritableFile: f, files: s, name: name, watched: watched, size: size}
	file.end.Store(s.ends[name])
	delete(s.ends, name)
	s.open[name] = file
	return file, nil
}

// writing returns a segment that Create or OpenWriter has just opened.
func (s *segmentFiles) writing(name string) *segmentFile {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open[name]
}

// setEnd sets the end of the data in a segment that was written by an earlier process.
func (s *segmentFiles) setEnd(name string, end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ends[name] = end
}

// fail stores err and calls fatal if it is the first error.
func (s *segmentFiles) fail(err error) error {
	s.mu.Lock()
	first := s.failure == nil
	if first {
		s.failure = err
	}
	s.mu.Unlock()
	if first {
		s.fatal(err)
	}
	return err
}

// firstError returns the first error, or nil.
func (s *segmentFiles) firstError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// truncateSealed releases the unused space of a segment that takes no more entries. Raft removes
// conflicting entries after a change of leader, and raft-wal then starts a new segment. Without the
// truncation, each such change would use the space of a whole segment.
//
// An error is only logged: the file is valid with and without the unused space.
func (s *segmentFiles) truncateSealed(name string) {
	s.mu.Lock()
	f := s.open[name]
	delete(s.open, name)
	s.mu.Unlock()
	if f == nil || f.end.Load() == 0 {
		return
	}
	if err := truncateAfter(filepath.Join(s.dir, name), f.end.Load()); err != nil {
		s.log.Warn("unused space of a raft log segment not released", "file", name, "err", err)
	}
}

func truncateAfter(path string, end int64) error {
	info, err := os.Stat(path)
	if err != nil || info.Size() <= end {
		return err
	}
	return os.Truncate(path, end)
}

// segmentFile is a segment that is open for writing.
type segmentFile struct {
	types.WritableFile
	files   *segmentFiles
	name    string
	watched durable.Watched
	size    int64        // allocated when the segment was created
	ready   int64        // the blocks before this offset have been written
	end     atomic.Int64 // end of the data, 0 if it is unknown
}

const (
	// zeroBytes is the number of zeros that are written after a small write.
	zeroBytes = 256 << 10
	// smallWriteMax is the size below which the preparation of the blocks saves time.
	smallWriteMax = 64 << 10
)

var zeros [zeroBytes]byte

// WriteAt implements types.WritableFile.
func (f *segmentFile) WriteAt(p []byte, at int64) (int, error) {
	n, err := f.WritableFile.WriteAt(p, at)
	end := at + int64(n)
	if end > f.end.Load() {
		f.end.Store(end) // raft-wal has one writer
	}
	if err != nil || end <= f.ready {
		return n, err
	}
	f.ready = end
	if len(p) < smallWriteMax {
		err = f.writeZeros(end)
	}
	return n, err
}

// writeZeros prepares the blocks for the next writes. The file system marks allocated blocks as
// unwritten. The first write to such a block removes the mark, and the next fsync then waits for a
// commit of the file system's journal. The zeros become durable with the entry before them. If a
// crash prevents that, reads return zeros as well. They never replace an entry, because the log has one
// writer and they start at its end.
//
// About one hundred small writes then find prepared blocks. This costs at most one zero for each byte of
// small entries, and none for large ones. Zeros for a whole new segment would write 64 MiB at once and
// delay appends. With reused segments, a recovery would have to distinguish old entries from new ones.
func (f *segmentFile) writeZeros(from int64) error {
	n := min(zeroBytes, f.size-from)
	if n <= 0 {
		return nil
	}
	if _, err := f.WritableFile.WriteAt(zeros[:n], from); err != nil {
		return fmt.Errorf("prepare raft log segment %s: %w", f.name, err)
	}
	f.ready = from + n
	return nil
}

// Sync implements types.WritableFile.
func (f *segmentFile) Sync() error {
	start := time.Now()
	if err := f.WritableFile.Sync(); err != nil {
		return f.files.fail(fmt.Errorf("fsync raft log segment %s: %w", f.name, err))
	}
	f.files.metrics.synced(storeLog, start)
	if err := f.watched.Check(); err != nil {
		return f.files.fail(err)
	}
	return nil
}
