package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/storage/raftlog"
)

// A kept segment changes while a snapshot has a link to it, and it contains data that is no part of the
// snapshot. In an archive, its content is therefore only the live bodies, in ascending order:
//
//	offset 4 | length 4 | body
//
// The receiver writes a file with holes.
const sentBodyHeaderLen = 8

// segmentSource reads the live bodies of a checkpoint.
type segmentSource struct {
	db       *pebble.DB
	live     liveBodies
	resolver resolver
}

func openSegmentSource(checkpoint string, r resolver) (*segmentSource, error) {
	db, err := openToRead(r.fs, checkpoint)
	if err != nil {
		return nil, err
	}
	live, err := newLiveBodies(db)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &segmentSource{db: db, live: live, resolver: r}, nil
}

// copyInto adds segments to a new checkpoint without links. It copies only the live bodies, because no
// sweep clears a copy.
func (s *keptSegments) copyInto(checkpoint string, ids []raftlog.SegmentID) error {
	source, err := openSegmentSource(checkpoint, s.resolver())
	for i := 0; err == nil && i < len(ids); i++ {
		err = source.copyTo(s.cfg.FS.PathJoin(checkpoint, segmentName(ids[i])), ids[i])
	}
	if errors.Is(err, ErrCorrupt) {
		s.cfg.reportDamage(err)
	}
	return errors.Join(err, source.close())
}

func (s *segmentSource) copyTo(path string, id raftlog.SegmentID) error {
	return createSynced(s.resolver.fs, path, func(f vfs.File) error {
		return s.eachBody(id, func(b body, packed []byte) error {
			_, err := f.WriteAt(packed, int64(b.offset))
			return err
		})
	})
}

// addSegments adds the bodies of the checkpoint to the sizes of the files, and returns their sum. Call it
// before Read.
func (a *archiver) addSegments() (size int64, err error) {
	if !slices.ContainsFunc(a.files, func(f archiveFile) bool { return isSegmentName(f.name) }) {
		return 0, nil
	}
	if a.segments, err = openSegmentSource(a.dir, resolver{fs: a.fs, dir: a.dir}); err != nil {
		return 0, err
	}
	a.files = slices.Clone(a.files)
	for i, file := range a.files {
		id, ok := parseSegmentName(file.name)
		if !ok {
			continue
		}
		bodies, err := a.segments.live.of(id)
		if err != nil {
			return 0, err
		}
		for _, b := range bodies {
			a.files[i].size += sentBodyHeaderLen + int64(b.length)
		}
		size += a.files[i].size
	}
	return size, nil
}

// eachBody calls fn with the live bodies of a segment, and verifies their checksums.
func (s *segmentSource) eachBody(id raftlog.SegmentID, fn func(b body, packed []byte) error) error {
	bodies, err := s.live.of(id)
	for i := 0; err == nil && i < len(bodies); i++ {
		var packed []byte
		if packed, err = s.resolver.read(id, bodies[i].body); err == nil {
			err = fn(bodies[i].body, packed)
		}
	}
	return err
}

func (s *segmentSource) close() error {
	if s == nil {
		return nil
	}
	s.resolver.close()
	return s.db.Close()
}

// copyBodies writes the bodies of a segment to their offsets.
func (u *unarchiver) copyBodies(f vfs.File, size int64) error {
	for end := int64(0); size > 0; {
		header, err := u.read(sentBodyHeaderLen)
		if err != nil {
			return err
		}
		offset, length := int64(binary.BigEndian.Uint32(header)), int64(binary.BigEndian.Uint32(header[4:]))
		if size -= sentBodyHeaderLen + length; size < 0 || offset < end {
			return fmt.Errorf("%w: %s has a body of %d bytes at %d", errArchive, u.last, length, offset)
		}
		if err := u.copyContent(io.NewOffsetWriter(f, offset), length); err != nil {
			return err
		}
		end = offset + length
	}
	return nil
}
