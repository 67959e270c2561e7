package raftlog

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"github.com/hashicorp/raft-wal/segment"

	"mainstem/internal/durable"
)

// Constants of the segment files of raft-wal, format version 0. A segment has a header and frames.
// A frame has a header, a payload, and padding to a multiple of eight bytes. Each write ends with a
// commit frame, which contains a CRC-32C of everything after the previous commit frame.
//
// A segment that takes no more entries is complete. raft-wal calls it sealed. It ends with an index,
// which has the offset of each entry.
const (
	segmentSuffix    = ".wal"
	segmentHeaderLen = 32
	frameHeaderLen   = 8
)

// segmentScan describes the valid part of a segment file.
type segmentScan struct {
	offsets    []uint32 // of the entries in complete writes
	lastWrite  int64    // start of the last complete write
	end        int64    // end of the last complete write, 0 if there is none
	indexStart uint64   // offset of the index if the segment is complete, 0 otherwise
	torn       bool     // there is other data after end
}

// scanPath scans a segment that is not open.
func scanPath(path string) (segmentScan, error) {
	f, err := os.Open(path)
	if err != nil {
		return segmentScan{}, err
	}
	scan, _, err := scanFile(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return segmentScan{}, fmt.Errorf("scan segment %s: %w", path, err)
	}
	return scan, nil
}

// scanFile scans a segment and returns also the size of the file.
func scanFile(f *os.File) (s segmentScan, size int64, err error) {
	stat, err := f.Stat()
	if err != nil {
		return s, 0, err
	}
	s, err = scanSegment(durable.Salvage(f), stat.Size())
	return s, stat.Size(), err
}

// scanSegment reads a segment up to the first frame that is damaged or incomplete. It returns an
// error only if f does.
func scanSegment(f io.ReaderAt, size int64) (s segmentScan, err error) {
	r := &frameReader{
		r:   bufio.NewReaderSize(io.NewSectionReader(f, 0, size), 1<<20),
		crc: crc32.New(crc32.MakeTable(crc32.Castagnoli)),
	}
	if err := r.skip(segmentHeaderLen); err != nil {
		return s, ignoreEOF(err)
	}
	var entries []uint32
	var indexStart uint64
	for {
		start := r.at
		typ, n, err := r.next()
		if err != nil {
			return s, ignoreEOF(err)
		}
		switch typ {
		case segment.FrameEntry:
			entries = append(entries, uint32(start))
		case segment.FrameIndex:
			indexStart = uint64(start) + frameHeaderLen
		case segment.FrameCommit:
			if n != r.sum {
				s.torn = true
				return s, nil
			}
			s.lastWrite = s.end
			s.offsets, s.end, s.indexStart, s.torn = entries, r.at, indexStart, false
			continue
		default:
			s.torn = s.torn || !r.atZeros()
			return s, nil
		}
		s.torn = true // until the commit frame
	}
}

// ignoreEOF returns nil for the end of the file. A crash can truncate a file within a frame.
func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// frameReader reads frames and computes their checksum.
type frameReader struct {
	r   *bufio.Reader
	at  int64
	crc interface {
		io.Writer
		Sum32() uint32
		Reset()
	}
	sum uint32 // checksum of the data before the current frame
}

// next reads a frame. n is the length of its payload, or the checksum in a commit frame. typ is 0
// if the header is invalid.
func (r *frameReader) next() (typ uint8, n uint32, err error) {
	header, err := r.r.Peek(frameHeaderLen)
	if err != nil {
		return 0, 0, err
	}
	typ, n = header[0], binary.LittleEndian.Uint32(header[4:])
	if header[1]|header[2]|header[3] != 0 {
		return 0, 0, nil
	}
	r.sum = r.crc.Sum32()
	switch typ {
	case segment.FrameEntry, segment.FrameIndex:
		if n > segment.MaxEntrySize {
			return 0, 0, nil
		}
		return typ, n, r.skip(frameHeaderLen + (int64(n)+7)&^7)
	case segment.FrameCommit:
		err := r.skip(frameHeaderLen)
		r.crc.Reset()
		return typ, n, err
	}
	return 0, 0, nil
}

// atZeros reports whether the next header was never written. raft-wal accepts some headers that
// next rejects.
func (r *frameReader) atZeros() bool {
	header, err := r.r.Peek(frameHeaderLen)
	return err == nil && bytes.Equal(header, zeros[:frameHeaderLen])
}

func (r *frameReader) skip(n int64) error {
	k, err := io.CopyN(r.crc, r.r, n)
	r.at += k
	return err
}

// checkAfterTail returns an error if a segment has acknowledged entries after its last valid write.
// last is the last entry of this write, and end is where it ends.
func checkAfterTail(f io.ReaderAt, path string, end, size int64, id recordID, last uint64) error {
	later, err := findLater(f, end, size, id, last)
	if err != nil {
		return fmt.Errorf("scan segment %s: %w", path, err)
	}
	if later != 0 {
		return durable.Corruptf(path, "entry %d is damaged, but the later entry %d is valid", last+1, later)
	}
	return nil
}

// findLater searches the data after from for an entry that was stored by a later call of StoreLogs
// than the entry last+1. Such an entry proves that entry last+1 was durable and is damaged now.
// After a crash, only entries of the interrupted call can follow. findLater returns the index of
// the entry, or 0.
func findLater(f io.ReaderAt, from, size int64, id recordID, last uint64) (uint64, error) {
	const window = 1 << 20
	buf := make([]byte, window+recordIDLen-1)
	for at := from; at < size; at += window {
		n, err := f.ReadAt(buf[:min(int64(len(buf)), size-at)], at)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, fmt.Errorf("read at %d: %w", at, err)
		}
		for i := 0; ; i++ {
			k := bytes.Index(buf[i:n], id[:])
			if k < 0 {
				break
			}
			i += k
			h, ok, err := recordAt(f, at+int64(i), size, id)
			if err != nil {
				return 0, err
			}
			if ok && h.first > last+1 {
				return h.index, nil
			}
		}
	}
	return 0, nil
}

// recordAt reports whether there is a complete record with a valid checksum at an offset.
func recordAt(f io.ReaderAt, at, size int64, id recordID) (h recordHeader, ok bool, err error) {
	var header [recordHeaderLen]byte
	if at+recordHeaderLen > size {
		return h, false, nil
	}
	if _, err := f.ReadAt(header[:], at); err != nil {
		return h, false, fmt.Errorf("read record at %d: %w", at, err)
	}
	if h, err = parseRecordHeader(header[:], id); err != nil {
		return h, false, nil
	}
	if at+recordHeaderLen+h.bodyLen() > size || h.bodyLen() > recordBytesMax {
		return h, false, nil
	}
	body := make([]byte, h.bodyLen())
	if _, err := f.ReadAt(body, at+recordHeaderLen); err != nil {
		return h, false, fmt.Errorf("read record at %d: %w", at, err)
	}
	return h, recordCRC(header[:], body, nil) == h.crc, nil
}
