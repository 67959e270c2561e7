package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"mainstem/internal/durable"
)

// The database keeps segments as the data of large appends. This relies on a property of raft-wal: it never
// moves or overwrites a stored entry. When Raft deletes the end of the log, the next entries go to a new segment.

// SegmentID identifies a segment among those of all nodes. It consists of the random ID of the log, the
// number of the segment and its first index.
type SegmentID [recordIDLen + 8 + 8]byte

// FirstIndex returns the index of the first entry in the segment.
func (id SegmentID) FirstIndex() uint64 { return binary.BigEndian.Uint64(id[recordIDLen+8:]) }

// Place is the location of the data of an entry.
type Place struct {
	Segment SegmentID
	Offset  uint32
}

// Locate returns the place of an entry. It reads the checksum of the entry there, so that it never returns a
// place with other data.
func (l *Log) Locate(entry *raft.Log) (p Place, err error) {
	s, frame, header, err := l.readHeader(entry.Index)
	if err != nil {
		return p, err
	}
	h, err := parseRecordHeader(header, l.codec.id)
	if err != nil || h.index != entry.Index || int(h.dataLen) != len(entry.Data) ||
		h.crc != recordCRC(header, entry.Data, entry.Extensions) {
		return p, fmt.Errorf("%s does not have entry %d at %d", segment.FileName(s.info), entry.Index, frame)
	}
	copy(p.Segment[:], l.codec.id[:])
	binary.BigEndian.PutUint64(p.Segment[recordIDLen:], s.info.ID)
	binary.BigEndian.PutUint64(p.Segment[recordIDLen+8:], s.info.BaseIndex)
	p.Offset = frame + frameHeaderLen + recordHeaderLen
	return p, nil
}

// Link makes path a hard link to a segment, unless it is one already. The stored entries are then durable, but
// the caller must sync the directory of path. Link fails on a file system without holes, where one
// append would keep the space of a whole segment.
func (l *Log) Link(id SegmentID, path string) (err error) {
	f, err := os.OpenFile(l.segmentPath(id), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	const afterAllEntries = 1 << 32
	if err := durable.PunchHole(f.Fd(), afterAllEntries, 1); err != nil {
		return err
	}
	// A killed process can leave entries that only the page cache has.
	if err := f.Sync(); err != nil {
		return l.files.fail(fmt.Errorf("fsync raft log segment %s: %w", f.Name(), err))
	}
	if err := os.Link(f.Name(), path); !errors.Is(err, fs.ErrExist) {
		return err
	}
	own, err := f.Stat()
	if err != nil {
		return err
	}
	other, err := os.Stat(path)
	if err == nil && !os.SameFile(own, other) { // A copy of the directory, or a snapshot of another node.
		return fmt.Errorf("%s is a copy of the segment", path)
	}
	return err
}

// Uses reports whether the log can still read a segment. raft-wal deletes the file after the metadata is
// durable and the last read has ended.
func (l *Log) Uses(id SegmentID) bool {
	if recordID(id[:recordIDLen]) != l.codec.id {
		return false
	}
	if info, ok := l.meta.segmentOf(id.FirstIndex()); ok && info.ID == binary.BigEndian.Uint64(id[recordIDLen:]) {
		return true // Even if the folder was moved away, no sweep may clear its entries through another link.
	}
	_, err := os.Stat(l.segmentPath(id))
	return !errors.Is(err, fs.ErrNotExist)
}

func (l *Log) segmentPath(id SegmentID) string {
	return filepath.Join(l.cfg.Dir, segment.FileName(types.SegmentInfo{
		ID: binary.BigEndian.Uint64(id[recordIDLen:]), BaseIndex: id.FirstIndex(),
	}))
}

// segmentOf returns the segment that has an entry, if the log has the entry.
func (m *metaFile) segmentOf(index uint64) (types.SegmentInfo, bool) {
	segments := m.segments.Load()
	for i := len(*segments) - 1; i >= 0; i-- {
		if s := (*segments)[i]; s.BaseIndex <= index {
			return s, true
		}
	}
	return types.SegmentInfo{}, false
}
