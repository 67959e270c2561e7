package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// openSegment is a segment as raft-wal uses it. It differs from the types of raft-wal in three ways:
//
//   - It drops its writer when it is complete. raft-wal would keep the writer and its buffer until it deletes the segment.
//   - It reads only the bytes of an entry. raft-wal reads 64 KiB for each entry.
//   - It can end before it is full.
type openSegment struct {
	info       types.SegmentInfo // when it was opened
	file       types.ReadableFile
	all        *openSegments
	state      atomic.Pointer[segmentState]
	sealBefore *atomic.Uint64 // see Log.EndSegment

	hasLargeBuffer bool // Only the writing goroutine uses it.
}

// segmentState has the writer of a segment that takes entries, or the other fields for a complete one.
type segmentState struct {
	writer     *segment.Writer
	indexStart uint64 // offset of the index in the file
	last       uint64 // index of the last entry
}

// Append implements types.SegmentWriter.
func (s *openSegment) Append(entries []types.LogEntry) error {
	w := s.state.Load().writer
	if w == nil {
		return types.ErrSealed
	}
	bytes := segmentHeaderLen + frameHeaderLen
	for _, entry := range entries {
		bytes += len(entry.Data) + 2*frameHeaderLen // with its padding
	}
	s.hasLargeBuffer = bytes > keptBufferMax
	return w.Append(entries)
}

// Sealed implements types.SegmentWriter. raft-wal calls it after each write, and then starts the next segment.
func (s *openSegment) Sealed() (isSealed bool, indexStart uint64, err error) {
	if w := s.state.Load().writer; w != nil {
		isFull, _, err := w.Sealed()
		endsEarly := w.LastIndex() > 0 && (s.hasLargeBuffer || s.info.ID < s.sealBefore.Load())
		if err != nil || !isFull && !endsEarly {
			return false, 0, err
		}
	}
	indexStart, err = s.ForceSeal()
	return err == nil, indexStart, err
}

// ForceSeal implements types.SegmentWriter. It writes the index, unless the segment has one.
func (s *openSegment) ForceSeal() (indexStart uint64, err error) {
	state := s.state.Load()
	if state.writer == nil {
		return state.indexStart, nil
	}
	if indexStart, err = state.writer.ForceSeal(); err != nil {
		return 0, err
	}
	s.state.Store(&segmentState{indexStart: indexStart, last: state.writer.LastIndex()})
	return indexStart, nil
}

// LastIndex implements types.SegmentWriter. It returns 0 for an empty segment.
func (s *openSegment) LastIndex() uint64 {
	state := s.state.Load()
	if state.writer != nil {
		return state.writer.LastIndex()
	}
	return state.last
}

// GetLog implements types.SegmentReader. The caller may keep the bytes.
func (s *openSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	frame, err := s.frameOf(index)
	if err != nil {
		return nil, err
	}
	var header [frameHeaderLen]byte
	if err := s.read(header[:], int64(frame)); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint32(header[4:])
	if header[0] != segment.FrameEntry || n > recordBytesMax {
		return nil, fmt.Errorf("%w: its frame has the type %d and %d bytes", types.ErrCorrupt, header[0], n)
	}
	record := make([]byte, n)
	if err := s.read(record, int64(frame)+frameHeaderLen); err != nil {
		return nil, err
	}
	return &types.PooledBuffer{Bs: record}, nil
}

// Close implements types.SegmentReader.
func (s *openSegment) Close() error {
	s.all.byID.Delete(s.info.ID)
	return s.file.Close()
}

// frameOf returns the offset of an entry in the file, or types.ErrNotFound.
func (s *openSegment) frameOf(index uint64) (uint32, error) {
	state := s.state.Load()
	if state.writer != nil {
		return state.writer.OffsetForFrame(index)
	}
	if index < s.info.MinIndex || index > state.last {
		return 0, types.ErrNotFound
	}
	var offset [4]byte
	err := s.read(offset[:], int64(state.indexStart+4*(index-s.info.BaseIndex)))
	return binary.LittleEndian.Uint32(offset[:]), err
}

// read fills p, also if p ends with the file.
func (s *openSegment) read(p []byte, at int64) error {
	n, err := s.file.ReadAt(p, at)
	if n == len(p) && errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// openSegments finds the segments that raft-wal has opened. raft-wal can close one at any time, and its reads then fail.
type openSegments struct {
	byID sync.Map // of *openSegment
}

func (o *openSegments) add(s *openSegment) *openSegment {
	s.all = o
	o.byID.Store(s.info.ID, s)
	return s
}

func (o *openSegments) get(id uint64) (*openSegment, bool) {
	found, _ := o.byID.Load(id)
	s, ok := found.(*openSegment)
	return s, ok
}
