package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"mainstem/internal/durable"
)

// Inspection describes the content of a Raft log. All indexes are 0 for an empty log.
type Inspection struct {
	First, Last        uint64
	LastTerm           uint64
	Configuration      *raft.Configuration // the last one in the log, or nil
	ConfigurationIndex uint64
	IncompleteWrite    string // describes what a crash during the last write has left, or ""
}

// Inspect reads every entry of the log of a stopped node and changes nothing. It does not use
// raft-wal, which repairs files when it opens them. progress is called from time to time with the
// number of bytes that were read.
//
// The error wraps durable.ErrCorrupt if the log is damaged. The Inspection then describes the part
// before the damage.
func Inspect(dir string, progress func(read, total int64)) (Inspection, error) {
	m, err := readMetaFile(vfs.Default, dir)
	if oserror.IsNotExist(err) {
		names, err := vfs.Default.List(dir)
		if err != nil && !oserror.IsNotExist(err) {
			return Inspection{}, err
		}
		return Inspection{}, checkNoSegments(m.path, names)
	}
	if err != nil {
		return Inspection{}, err
	}
	i := &inspector{dir: dir, id: m.recordID(), total: dirSize(dir), progress: progress}
	if err := i.readSegments(m); err != nil {
		return i.found, err
	}
	return i.found, m.checkBounds(dir, i.found.First, i.found.Last)
}

type inspector struct {
	dir         string
	id          recordID
	found       Inspection
	read, total int64 // bytes
	progress    func(read, total int64)
}

func (i *inspector) readSegments(m *metaFile) error {
	next := uint64(0)
	for _, info := range m.state.WAL.Segments {
		if next != 0 && info.MinIndex != next {
			return durable.Corruptf(m.path, "it has a segment up to entry %d, and the next one starts at entry %d",
				next-1, info.MinIndex)
		}
		last, err := i.readSegment(info)
		if err != nil {
			return err
		}
		next = last + 1
	}
	return nil
}

// readSegment reads the entries of a segment and returns the last index.
func (i *inspector) readSegment(info types.SegmentInfo) (last uint64, err error) {
	path := filepath.Join(i.dir, segment.FileName(info))
	sealed := !info.SealTime.IsZero()
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) && !sealed {
		return info.MinIndex - 1, nil // not created yet, or lost; metaFile.checkBounds detects the loss
	}
	if errors.Is(err, fs.ErrNotExist) {
		return 0, durable.Corruptf(path, "the segment is missing")
	}
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	scan, size, err := scanFile(f)
	if err != nil {
		return 0, fmt.Errorf("scan segment %s: %w", path, err)
	}
	last = info.BaseIndex + uint64(len(scan.offsets)) - 1
	switch {
	case sealed && last < info.MaxIndex:
		return 0, durable.Corruptf(path, "entry %d is damaged", last+1)
	case sealed:
		last = info.MaxIndex
		err = checkIndex(f, path, info, scan)
	default:
		err = checkAfterTail(durable.Salvage(f), path, scan.end, size, i.id, last)
	}
	if err != nil {
		return 0, err
	}
	if !sealed && scan.torn {
		i.found.IncompleteWrite = fmt.Sprintf("%s: the last write, after entry %d, is incomplete or damaged; "+
			"the usual cause is a crash during the write", path, last)
	}
	for index := info.MinIndex; index <= last; index++ {
		if err := i.readEntry(f, path, scan.offsets[index-info.BaseIndex], index); err != nil {
			return 0, err
		}
	}
	return last, nil
}

// checkIndex compares the index at the end of a complete segment with the offsets of the entries.
// raft-wal uses the index to find entries.
func checkIndex(f *os.File, path string, info types.SegmentInfo, scan segmentScan) error {
	if info.IndexStart == 0 {
		return nil // missing; see repairSegments
	}
	n := info.MaxIndex - info.BaseIndex + 1
	b := make([]byte, 4*n)
	if _, err := f.ReadAt(b, int64(info.IndexStart)); err != nil {
		return durable.Corruptf(path, "its index cannot be read: %v", err)
	}
	for i := range n {
		if binary.LittleEndian.Uint32(b[4*i:]) != scan.offsets[i] {
			return durable.Corruptf(path, "its index has a wrong offset for entry %d", info.BaseIndex+i)
		}
	}
	return nil
}

// readEntry reads the entry at an offset, checks it and adds it to the inspection.
func (i *inspector) readEntry(f *os.File, path string, offset uint32, index uint64) error {
	var entry raft.Log
	n, err := readFrame(f, offset, i.id, &entry)
	switch {
	case err != nil:
		return durable.Corruptf(path, "entry %d: %v", index, err)
	case entry.Index != index:
		return durable.Corruptf(path, "it has entry %d at the place of entry %d", entry.Index, index)
	case entry.Term < i.found.LastTerm:
		return durable.Corruptf(path, "entry %d has term %d, and the entry before has term %d",
			index, entry.Term, i.found.LastTerm)
	}
	if i.found.First == 0 {
		i.found.First = index
	}
	i.found.Last, i.found.LastTerm = index, entry.Term
	if entry.Type == raft.LogConfiguration {
		c, err := decodeConfiguration(entry.Data)
		if err != nil {
			return durable.Corruptf(path, "entry %d: %v", index, err)
		}
		i.found.Configuration, i.found.ConfigurationIndex = &c, index
	}
	i.read += n
	i.progress(min(i.read, i.total), i.total)
	return nil
}

// readFrame reads the entry frame at an offset and returns the length of its payload.
func readFrame(f *os.File, offset uint32, id recordID, entry *raft.Log) (n int64, err error) {
	var header [frameHeaderLen]byte
	if _, err := f.ReadAt(header[:], int64(offset)); err != nil {
		return 0, err
	}
	n = int64(binary.LittleEndian.Uint32(header[4:]))
	if n > segment.MaxEntrySize {
		return 0, fmt.Errorf("%w: it has %d bytes", errRecord, n)
	}
	b := make([]byte, n)
	if _, err := f.ReadAt(b, int64(offset)+frameHeaderLen); err != nil {
		return 0, err
	}
	return n, decodeRecord(b, id, entry)
}

// decodeConfiguration returns an error for invalid data. raft.DecodeConfiguration panics.
func decodeConfiguration(b []byte) (c raft.Configuration, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("it is not a valid configuration: %v", r)
		}
	}()
	return raft.DecodeConfiguration(b), nil
}

// dirSize returns the size of the files in a directory. It ignores errors, because the size is used
// only to report progress.
func dirSize(dir string) (n int64) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && !info.IsDir() {
			n += info.Size()
		}
	}
	return n
}
