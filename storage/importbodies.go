package storage

import (
	"crypto/rand"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/storage/raftlog"
	"mainstem/stream"
)

// importedSegment is a kept segment that an Importer writes for the large appends of one table. No log has it, as with the
// segments of a received snapshot.
type importedSegment struct {
	id     raftlog.SegmentID
	file   vfs.File
	bodies []keptBody

	packed, value []byte // buffers
}

// createSegment returns nil on a file system without holes, where one append would keep the space of all others.
func createSegment(fs vfs.FS, dir string) (*importedSegment, error) {
	s := &importedSegment{}
	_, _ = rand.Read(s.id[:]) // It never fails.
	path := fs.PathJoin(dir, segmentName(s.id))
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	if f.Fd() == vfs.InvalidFd || durable.PunchHole(f.Fd(), 0, 1) != nil {
		return nil, errors.Join(f.Close(), fs.Remove(path))
	}
	s.file = f
	return s, nil
}

// withLargeAppend returns the record in a pair, if it has an append that belongs into a kept segment.
func withLargeAppend(key, value []byte) (at recordKey, r stream.Record, ok bool) {
	incarnation, pos, isRecord := ParseRecordKey(key)
	if !isRecord || len(value) < stream.PackedBytesMin {
		return at, r, false
	}
	r, err := stream.ParseRecord(pos, value)
	if err == nil && !r.IsArchived() {
		r.EachAppend(func(start, end uint64, _ stream.Time) bool {
			ok = end-start >= stream.PackedBytesMin
			return !ok
		})
	}
	return recordKey{incarnation, pos}, r, ok
}

// add writes the large appends of a record, and returns the record with references. The result is valid until the next call.
func (s *importedSegment) add(at recordKey, r *stream.Record, header []byte) (_ []byte, err error) {
	s.value = beginReferences(s.value[:0], s.id, header)
	r.EachAppend(func(start, end uint64, _ stream.Time) bool {
		data := r.Slice(start, end)
		if len(data) < stream.PackedBytesMin {
			s.value = append(binary.AppendUvarint(append(s.value, 0), end-start), data...)
			return true
		}
		s.packed = stream.Payload{Data: data}.Pack(s.packed).Packed
		b := body{offset: 1, length: uint32(len(s.packed)), crc: durable.CRC32C(0, s.packed)} // No body has the offset 0.
		if len(s.bodies) > 0 {
			b.offset = uint32(s.bodies[len(s.bodies)-1].end())
		}
		s.value, s.bodies = b.appendTo(s.value), append(s.bodies, keptBody{body: b, record: at})
		_, err = s.file.WriteAt(s.packed, int64(b.offset))
		return err == nil
	})
	return s.value, err
}

// list adds the local keys of the bodies to a table.
func (s *importedSegment) list(to *sstable.Writer) (err error) {
	for i := 0; err == nil && i < len(s.bodies); i++ {
		err = to.Set(s.bodies[i].keyByRecord(), s.id[:])
	}
	for i := 0; err == nil && i < len(s.bodies); i++ {
		err = to.Set(segmentKey(tableBodies, s.id, s.bodies[i].offset), s.bodies[i].encode())
	}
	return err
}
