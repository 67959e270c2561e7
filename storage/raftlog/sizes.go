package raftlog

import (
	"slices"
	"sort"

	"github.com/hashicorp/raft"
)

// Peek reads only the header of an entry. It returns the entry without its data, and the length of the data. The checksum
// covers the whole entry, so the result is not verified. After an error, GetLog tells whether the entry is damaged.
func (l *Log) Peek(index uint64) (entry raft.Log, dataBytes int, _ error) {
	if in, err := l.contains(index); err != nil || !in {
		return entry, 0, raft.ErrLogNotFound
	}
	_, _, header, err := l.readHeader(index)
	if err != nil {
		return entry, 0, err
	}
	h, err := parseRecordHeader(header, l.codec.id)
	if err != nil || h.index != index || h.bodyLen() > recordBytesMax {
		return entry, 0, errRecord
	}
	return raft.Log{Index: index, Term: h.term, Type: h.typ}, int(h.dataLen), nil
}

// FirstWithin returns the lowest index from which all entries together use at most so many bytes of the files. It returns
// the index after the last one if that entry is larger.
func (l *Log) FirstWithin(bytes uint64) (uint64, error) {
	l.mu.Lock() // The entries stay as they are. A complete segment can still get its successor.
	defer l.mu.Unlock()
	first, last, err := l.bounds()
	if err != nil || last == 0 {
		return 0, err
	}
	_, end, header, err := l.readHeader(last)
	if err != nil {
		return 0, err
	}
	h, err := parseRecordHeader(header, l.codec.id)
	if err != nil {
		return 0, err
	}
	endOffset := uint64(end) + frameHeaderLen + recordHeaderLen + uint64(h.bodyLen())
	next := last + 1 // The entries from here on fit.
	for _, info := range slices.Backward(*l.meta.segments.Load()) {
		s, ok := l.segments.get(info.ID)
		if !ok || info.BaseIndex > last {
			continue // the next segment, which is empty
		}
		if next <= last {
			endOffset = info.IndexStart
		}
		from := max(first, info.BaseIndex)
		if endOffset > bytes {
			return s.firstAfter(endOffset-bytes, from, next)
		}
		bytes, next = bytes-endOffset, from
	}
	return next, nil
}

// firstAfter returns the first index, from one index up to another, whose entry begins at or after an offset. It returns the
// second index if no earlier entry does.
func (s *openSegment) firstAfter(offset, from, to uint64) (_ uint64, err error) {
	n := sort.Search(int(to-from), func(i int) bool {
		frame, frameErr := s.frameOf(from + uint64(i))
		if frameErr != nil {
			err = frameErr
		}
		return uint64(frame) >= offset
	})
	return from + uint64(n), err
}

// readHeader returns the segment of an entry, the offset of its frame, and the header of its record.
func (l *Log) readHeader(index uint64) (s *openSegment, frame uint32, header []byte, err error) {
	info, ok := l.meta.segmentOf(index)
	if ok {
		s, ok = l.segments.get(info.ID)
	}
	if !ok {
		return nil, 0, nil, raft.ErrLogNotFound
	}
	if frame, err = s.frameOf(index); err != nil {
		return nil, 0, nil, err
	}
	header = make([]byte, recordHeaderLen)
	return s, frame, header, s.read(header, int64(frame)+frameHeaderLen)
}
