package raftlog

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft-wal/segment"

	"mainstem/internal/durable"
)

// Position says how far a log has come. Unlike the last index, it never goes back: raft-wal begins a new segment
// whenever it deletes the last entry.
type Position struct {
	Log      uint64 // the random ID of the log; 0 if there is no log
	Segments uint64 // the number of segments that the log has ever begun
	Last     uint64 // the index before that of the next entry
}

// Before reports whether p is an earlier state of the log than q.
func (p Position) Before(q Position) bool {
	return p.Segments < q.Segments || p.Segments == q.Segments && p.Last < q.Last
}

// ReadPosition returns the position of a log that is not open, and its first index, which is 0 if it is empty. It changes
// nothing, and reads only the last segment.
func ReadPosition(dir string) (p Position, first uint64, err error) {
	m, err := readMetaFile(vfs.Default, dir)
	if oserror.IsNotExist(err) {
		return p, 0, nil
	}
	if err != nil {
		return p, 0, err
	}
	segments := m.state.WAL.Segments
	if len(segments) == 0 {
		return m.position(0), 0, nil
	}
	tail := segments[len(segments)-1]
	entries, err := countEntries(filepath.Join(dir, segment.FileName(tail)))
	p = m.position(tail.BaseIndex + entries - 1)
	if segments[0].MinIndex <= p.Last {
		first = segments[0].MinIndex
	}
	return p, first, err
}

// LastSegment returns the name of the last segment that a log lists, for a message. It is "" if there is none.
func LastSegment(dir string) string {
	m, err := readMetaFile(vfs.Default, dir)
	if err != nil || len(m.state.WAL.Segments) == 0 {
		return ""
	}
	return segment.FileName(m.state.WAL.Segments[len(m.state.WAL.Segments)-1])
}

func countEntries(path string) (n uint64, err error) {
	scan, err := scanPath(path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil // raft-wal lists a segment before it creates the file.
	}
	return uint64(len(scan.offsets)), err
}

// position returns the position of the log if it ends at last. The caller holds mu, or is the only user of m.
func (m *metaFile) position(last uint64) Position {
	return Position{Log: binary.BigEndian.Uint64(m.id[:]), Segments: m.state.WAL.NextSegmentID, Last: last}
}

// CheckFiles returns an error that wraps durable.ErrGone if a file of the log is not in its place any more. Each write
// checks its own segment.
func (l *Log) CheckFiles() error {
	if err := l.files.checkOpen(); err != nil {
		return err
	}
	m := l.meta
	m.mu.Lock() // raft-wal removes a segment from the list before it deletes the file.
	defer m.mu.Unlock()
	err := durable.CheckPresent(m.path)
	for _, info := range m.state.WAL.Segments {
		if err == nil && !info.SealTime.IsZero() {
			err = durable.CheckPresent(filepath.Join(l.cfg.Dir, segment.FileName(info)))
		}
	}
	return err
}

func (s *segmentFiles) checkOpen() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.open {
		if err := f.watched.Check(); err != nil {
			return err
		}
	}
	return nil
}
