package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/storage/raftlog"
	"mainstem/stream"
)

// A record with packed appends has references to their bodies in a kept segment. This form is local: it never
// leaves this package, except in a snapshot. Numbers without a size are uvarints:
//
//	0x80 | segment | header length | header of the record | for each append:
//	       0 | length | data                 or
//	       offset | length | CRC-32C 4       of a packed body
const referenceVersion = 0x80

var errReference = fmt.Errorf("%w: a record has invalid references", ErrCorrupt)

// body is a packed body in a segment.
type body struct{ offset, length, crc uint32 }

func (b body) end() int64 { return int64(b.offset) + int64(b.length) }

func (b body) appendTo(value []byte) []byte {
	value = binary.AppendUvarint(binary.AppendUvarint(value, uint64(b.offset)), uint64(b.length))
	return binary.BigEndian.AppendUint32(value, b.crc)
}

// beginReferences appends the part of the local form that precedes the appends.
func beginReferences(value []byte, segment raftlog.SegmentID, header []byte) []byte {
	value = append(append(value, referenceVersion), segment[:]...)
	return append(binary.AppendUvarint(value, uint64(len(header))), header...)
}

// references is a parsed record in the local form.
type references struct {
	segment raftlog.SegmentID
	header  []byte
	appends []byte // that next has not returned
}

func hasReferences(value []byte) bool { return len(value) > 0 && value[0] == referenceVersion }

func parseReferences(value []byte) (r references, err error) {
	rest := value[1+copy(r.segment[:], value[1:]):]
	n, size := binary.Uvarint(rest)
	if size <= 0 || n == 0 || n > uint64(len(rest)-size) {
		return r, errReference
	}
	r.header, r.appends = rest[size:][:n], rest[size:][n:]
	return r, nil
}

// next returns the data of the next append, or else its body.
func (r *references) next() (data []byte, b body, err error) {
	offset, i := binary.Uvarint(r.appends)
	length, j := binary.Uvarint(r.appends[max(i, 0):])
	n := length
	if offset != 0 {
		n = 4
	}
	if i <= 0 || j <= 0 || offset|length >= 1<<32 || n > uint64(len(r.appends)-i-j) {
		return nil, b, errReference
	}
	data, r.appends = r.appends[i+j:][:n], r.appends[i+j:][n:]
	if offset == 0 {
		return data, b, nil
	}
	return nil, body{uint32(offset), uint32(length), binary.BigEndian.Uint32(data)}, nil
}

// withoutBodies returns a record with references in its archived form, and other records unchanged.
func withoutBodies(value []byte) ([]byte, error) {
	if !hasReferences(value) {
		return value, nil
	}
	r, err := parseReferences(value)
	if err != nil {
		return nil, err
	}
	return stream.ArchivedHeader(r.header), nil
}

// resolverBytesMax is the size up to which the buffers of a resolver are reused.
const resolverBytesMax = 2 << 20

type resolverBuffers struct{ packed, record []byte }

var resolverPool = sync.Pool{New: func() any { return new(resolverBuffers) }}

// resolver reads bodies from the segments in a directory. It keeps the last segment open until close.
type resolver struct {
	fs      vfs.FS
	dir     string
	damaged func(error) // may be nil

	segment raftlog.SegmentID
	file    vfs.File
	buffers *resolverBuffers
}

// resolver returns a resolver for the records of an instance. The caller must have pinned their state.
func (s *keptSegments) resolver() resolver {
	return resolver{fs: s.cfg.FS, dir: s.dir, damaged: s.cfg.reportDamage}
}

// resolve returns the ordinary form of a stored record. The result is valid until the next call.
func (r *resolver) resolve(value []byte) ([]byte, error) {
	if !hasReferences(value) {
		return value, nil
	}
	record, err := r.load(value)
	if r.damaged != nil && errors.Is(err, ErrCorrupt) {
		r.damaged(err)
	}
	return record, err
}

// replicatedValue returns the value at it in the form that is equal on all replicas.
func (r *resolver) replicatedValue(it *pebble.Iterator) ([]byte, error) {
	value, err := it.ValueAndErr()
	if err != nil || it.Key()[0] != prefixData {
		return value, err
	}
	return r.resolve(value)
}

func (r *resolver) load(value []byte) ([]byte, error) {
	refs, err := parseReferences(value)
	if err != nil {
		return nil, err
	}
	buffers := r.getBuffers()
	buffers.record = append(buffers.record[:0], refs.header...)
	for len(refs.appends) > 0 {
		data, b, err := refs.next()
		if err != nil {
			return nil, err
		}
		if buffers.record = append(buffers.record, data...); b.offset == 0 {
			continue
		}
		packed, err := r.read(refs.segment, b)
		if err != nil {
			return nil, err
		}
		if buffers.record, err = stream.AppendUnpacked(buffers.record, packed); err != nil {
			return nil, durable.Corruptf(r.path(refs.segment), "the body at %d: %v", b.offset, err)
		}
	}
	return buffers.record, nil
}

// read returns a packed body with a verified checksum. The result is valid until the next call.
func (r *resolver) read(segment raftlog.SegmentID, b body) ([]byte, error) {
	buffers := r.getBuffers()
	buffers.packed = slices.Grow(buffers.packed[:0], int(b.length))[:b.length]
	err := r.open(segment)
	if err == nil {
		_, err = r.file.ReadAt(buffers.packed, int64(b.offset))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, io.EOF), errors.Is(err, syscall.EIO):
		return nil, durable.Corruptf(r.path(segment), "the body at %d cannot be read: %v", b.offset, err)
	case err != nil:
		return nil, err
	case durable.CRC32C(0, buffers.packed) != b.crc:
		return nil, durable.Corruptf(r.path(segment), "the body at %d has a wrong checksum", b.offset)
	}
	return buffers.packed, nil
}

func (r *resolver) open(segment raftlog.SegmentID) error {
	if r.file != nil && r.segment == segment {
		return nil
	}
	r.closeFile()
	f, err := r.fs.Open(r.path(segment))
	if err == nil {
		r.segment, r.file = segment, f
	}
	return err
}

func (r *resolver) path(segment raftlog.SegmentID) string {
	return r.fs.PathJoin(r.dir, segmentName(segment))
}

func (r *resolver) getBuffers() *resolverBuffers {
	if r.buffers == nil {
		r.buffers = resolverPool.Get().(*resolverBuffers)
	}
	return r.buffers
}

func (r *resolver) closeFile() {
	if r.file != nil {
		_ = r.file.Close() // It was only read.
		r.file = nil
	}
}

func (r *resolver) close() {
	r.closeFile()
	if b := r.buffers; b != nil && cap(b.packed)+cap(b.record) <= resolverBytesMax {
		resolverPool.Put(b)
	}
	r.buffers = nil
}
