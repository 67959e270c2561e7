package raftlog

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/types"

	"mainstem/internal/durable"
)

const (
	defaultSegmentBytes = 64 << 20
	segmentBytesMin     = 4 << 20 // of the default on a small disk
	segmentsPerDisk     = 64      // of the default size, on a small disk
	segmentBytesMax     = 1 << 30 // raft-wal stores offsets in 32 bits
)

// Config configures a Log.
type Config struct {
	Dir string // contains only the log; created if it is missing
	// SegmentBytes is the size of a segment file. 0 means 64 MiB, or 1/64 of a disk below 4 GiB.
	SegmentBytes int
	Log          *slog.Logger // nil: no messages
	Metrics      *Metrics     // nil: not counted
	// Fatal is called once, after the first write or fsync that failed. It must end the process and
	// not return. The log rejects all later writes, because a repeated fsync can report success for
	// lost data. nil means panic.
	Fatal func(error)
	// Damaged is called each time an entry cannot be read because its data is damaged. It may be
	// nil.
	Damaged func(error)
	// Stored is called after each write of entries, when they are durable. It may be nil.
	Stored func(Position)
	// FS is the file system of the segments. Tests wrap that of raft-wal. nil means the operating system.
	FS types.VFS
}

// Validate returns an error that names the first invalid field.
func (c Config) Validate() error {
	switch {
	case c.Dir == "":
		return errors.New("raftlog: Dir is empty")
	case c.SegmentBytes < 0 || c.SegmentBytes > segmentBytesMax:
		return fmt.Errorf("raftlog: SegmentBytes is %d; use at most 1 GiB, or 0 for 64 MiB", c.SegmentBytes)
	}
	return nil
}

func (c Config) withDefaults() Config {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Damaged == nil {
		c.Damaged = func(error) {}
	}
	if c.FS == nil {
		c.FS = newDataSyncFS()
	}
	// Later failures are consequences of the first one.
	var once sync.Once
	fatal := orPanic(c.Fatal)
	c.Fatal = func(err error) { once.Do(func() { fatal(err) }) }
	return c
}

func orPanic(fatal func(error)) func(error) {
	if fatal == nil {
		return func(err error) { panic(err) }
	}
	return fatal
}

var errClosed = errors.New("the raft log is closed")

// Log is the Raft log. It implements raft.LogStore and raft.MonotonicLogStore with raft-wal. GetLog
// verifies the checksum of each entry.
type Log struct {
	cfg      Config
	meta     *metaFile
	wal      *wal.WAL
	files    *segmentFiles
	codec    *recordCodec
	segments openSegments

	mu     sync.Mutex // held during writes; guards the codec and failed
	failed error      // of the first failed write, or errClosed after Close
}

var (
	_ raft.LogStore          = (*Log)(nil)
	_ raft.MonotonicLogStore = (*Log)(nil)
)

// Open opens the log in cfg.Dir, or creates an empty log. The error wraps durable.ErrCorrupt if the
// log is damaged or has lost entries.
func Open(cfg Config) (*Log, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	l, err := open(cfg)
	if err != nil {
		if errors.Is(err, durable.ErrCorrupt) {
			cfg.Metrics.corruption(storeLog)
		}
		return nil, fmt.Errorf("open raft log: %w", err)
	}
	return l, nil
}

func open(cfg Config) (*Log, error) {
	disk := durable.StrictFS(vfs.Default, cfg.Fatal)
	if err := durable.MakeDir(disk, cfg.Dir); err != nil {
		return nil, err
	}
	// The previous process may have renamed log.json without a sync. raft-wal deletes the segments that it does not list.
	if err := durable.SyncDir(disk, cfg.Dir); err != nil {
		return nil, err
	}
	meta, err := openMetaFile(disk, cfg.Dir)
	if err != nil {
		return nil, err
	}
	meta.stored = cfg.Stored
	if cfg.SegmentBytes == 0 {
		if cfg.SegmentBytes, err = segmentBytesFor(disk, cfg.Dir); err != nil {
			return nil, err
		}
	}
	l := &Log{cfg: cfg, meta: meta, codec: &recordCodec{id: meta.recordID()}, files: newSegmentFiles(cfg)}
	if l.wal, err = openWAL(cfg, meta, l.codec, l.files, &l.segments); err != nil {
		return nil, err
	}
	// raft-wal may have created a segment without a sync of the directory.
	if err := errors.Join(durable.SyncDir(disk, cfg.Dir), l.checkBounds()); err != nil {
		return nil, errors.Join(err, l.wal.Close())
	}
	return l, nil
}

// segmentBytesFor returns the default size of a segment. A small disk has room for many segments.
func segmentBytesFor(disk vfs.FS, dir string) (int, error) {
	usage, err := disk.GetDiskUsage(dir)
	if err != nil {
		return 0, fmt.Errorf("measure the disk of %s: %w", dir, err)
	}
	return int(min(max(usage.TotalBytes/segmentsPerDisk, segmentBytesMin), defaultSegmentBytes)), nil
}

func (l *Log) checkBounds() error {
	first, last, err := l.bounds()
	if err != nil {
		return err
	}
	return l.meta.checkBounds(l.cfg.Dir, first, last)
}

func (l *Log) bounds() (first, last uint64, err error) {
	if first, err = l.wal.FirstIndex(); err != nil {
		return 0, 0, err
	}
	if last, err = l.wal.LastIndex(); err != nil {
		return 0, 0, err
	}
	if first > last || first == 0 && last != 0 {
		return 0, 0, durable.Corruptf(l.cfg.Dir, "its first entry is %d and its last entry is %d", first, last)
	}
	return first, last, nil
}

// SegmentBytes returns the size of the next segment. The log allocates this space at once.
func (l *Log) SegmentBytes() int64 { return int64(l.cfg.SegmentBytes) }

// IsMonotonic implements raft.MonotonicLogStore. The log does not accept gaps between indexes.
func (l *Log) IsMonotonic() bool { return true }

// FirstIndex returns the first index, or 0 for an empty log.
func (l *Log) FirstIndex() (uint64, error) { return l.wal.FirstIndex() }

// LastIndex returns the last index, or 0 for an empty log.
func (l *Log) LastIndex() (uint64, error) { return l.wal.LastIndex() }

// GetLog reads an entry and verifies its checksum. It returns raft.ErrLogNotFound, not wrapped, if
// index is outside of the log. The error wraps durable.ErrCorrupt if the entry is damaged or
// missing.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	err := l.get(index, entry)
	switch {
	case err == nil && entry.Index == index:
		return nil
	case err == raft.ErrLogNotFound:
		return err
	case err == nil:
		err = durable.Corruptf(l.cfg.Dir, "it has entry %d at the place of entry %d", entry.Index, index)
	case errors.Is(err, errRecord), errors.Is(err, wal.ErrCorrupt),
		errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		err = durable.Corruptf(l.cfg.Dir, "entry %d: %v", index, err)
	case !errors.Is(err, durable.ErrCorrupt):
		return fmt.Errorf("read entry %d of the raft log in %s: %w", index, l.cfg.Dir, err)
	}
	l.cfg.Metrics.corruption(storeLog)
	l.cfg.Damaged(err)
	return err
}

// get reads an entry from raft-wal. raft-wal returns raft.ErrLogNotFound for an index outside of
// the log, but also for a lost entry within it. In the second case, the error of get wraps
// durable.ErrCorrupt.
func (l *Log) get(index uint64, entry *raft.Log) error {
	// The entry can be appended between the two steps of the first attempt.
	for range 2 {
		if err := l.wal.GetLog(index, entry); err != raft.ErrLogNotFound {
			return err
		}
		if in, err := l.contains(index); err != nil {
			return err
		} else if !in {
			return raft.ErrLogNotFound
		}
	}
	return durable.Corruptf(l.cfg.Dir, "entry %d is missing", index)
}

// contains reports whether index is between the first and the last index.
func (l *Log) contains(index uint64) (bool, error) {
	first, err := l.wal.FirstIndex()
	if err != nil {
		return false, err
	}
	last, err := l.wal.LastIndex()
	return first != 0 && first <= index && index <= last, err
}

// StoreLog appends one entry; see StoreLogs.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends entries. They are durable when it returns nil.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	for _, entry := range entries {
		if n := recordLen(entry); n > recordBytesMax {
			return fmt.Errorf("store entry %d of the raft log: it has %d bytes, and the limit is %d",
				entry.Index, n, recordBytesMax)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed != nil {
		return l.failed
	}
	for len(entries) > 0 {
		n := nextWrite(entries)
		if err := l.write(entries[:n]); err != nil {
			return l.fail(err)
		}
		entries = entries[n:]
	}
	return nil
}

// write stores entries with one fsync. The caller holds mu.
func (l *Log) write(entries []*raft.Log) error {
	first, last := entries[0].Index, entries[len(entries)-1].Index
	l.codec.beginWrite(first)
	if err := l.wal.StoreLogs(entries); err != nil {
		return fmt.Errorf("store entries %d to %d of the raft log in %s: %w", first, last, l.cfg.Dir, err)
	}
	return l.meta.afterStore(first, last)
}

// DeleteRange deletes the entries from min to max. They must include the first or the last entry.
func (l *Log) DeleteRange(min, max uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed != nil {
		return l.failed
	}
	first, last, err := l.bounds()
	if err != nil {
		return err
	}
	if max < first || min > last || last == 0 {
		return nil
	}
	if err := l.meta.beforeDelete(min, max, first, last); err != nil {
		return l.fail(err)
	}
	if err := l.wal.DeleteRange(min, max); err != nil {
		return l.fail(fmt.Errorf("delete entries %d to %d of the raft log in %s: %w", min, max, l.cfg.Dir, err))
	}
	return nil
}

// fail makes all later writes return err. The caller holds mu.
func (l *Log) fail(err error) error {
	// raft-wal reports some failures only by their consequences.
	if cause := l.files.firstError(); cause != nil && !errors.Is(err, cause) {
		err = fmt.Errorf("%w, after: %w", err, cause)
	}
	l.failed = err
	l.cfg.Fatal(err)
	return err
}

// Close closes the log. It is safe to call it twice.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if errors.Is(l.failed, errClosed) {
		return nil
	}
	var err error
	if l.failed == nil {
		err = l.recordLast()
	}
	l.failed = errClosed
	return errors.Join(err, l.wal.Close())
}

// recordLast stores the last index, so that the next Open detects damage in the last write too.
func (l *Log) recordLast() error {
	last, err := l.wal.LastIndex()
	if err != nil {
		return err
	}
	return l.meta.beforeClose(last)
}
