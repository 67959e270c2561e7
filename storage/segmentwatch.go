package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/storage/raftlog"
)

// Pebble does not know the kept segments, so it misses none of them. A snapshot without one would replace the snapshot that
// has the last link to the file.

// watchedSegmentsMax limits the files that one call of CheckSegments examines.
const watchedSegmentsMax = 256

// segmentFile is the file that had the name of a kept segment at the last check.
type segmentFile struct {
	inode     uint64
	isDamaged bool // It has replaced the original, and lacks a body.
}

// CheckSegments examines a random part of the kept segments. It returns an error that wraps durable.ErrGone and ErrCorrupt
// if one with live bodies is missing. It calls Config.Damaged if another file without these bodies has replaced one,
// because a restart would not detect this.
func (e *Engine) CheckSegments() error {
	in, err := e.acquire()
	if err != nil {
		return nil //nolint:nilerr // A closed or discarded database needs no files.
	}
	defer in.release()
	for id, known := range in.segments.someFiles(watchedSegmentsMax) {
		if known.isDamaged {
			continue
		}
		switch err := in.segments.checkFile(id, known); {
		case errors.Is(err, durable.ErrGone):
			return err
		case errors.Is(err, ErrCorrupt):
			e.cfg.reportDamage(err)
		}
	}
	return nil
}

// checkLinked returns an error if a new checkpoint has not received the files with its bodies.
func (s *keptSegments) checkLinked(checkpoint string) error {
	if !s.exist.Load() {
		return nil
	}
	err := checkCheckpoint(s.cfg.FS, checkpoint)
	for id, known := range s.someFiles(math.MaxInt) {
		if fileErr := s.checkFile(id, known); fileErr != nil {
			err = fileErr // It names the file in the database.
			break
		}
	}
	if errors.Is(err, ErrCorrupt) {
		s.cfg.reportDamage(err)
	}
	return err
}

// checkFile reads the bodies of a segment only if its file is not the known one.
func (s *keptSegments) checkFile(id raftlog.SegmentID, known segmentFile) error {
	path := s.cfg.FS.PathJoin(s.dir, segmentName(id))
	info, err := s.cfg.FS.Stat(path)
	isMissing := errors.Is(err, fs.ErrNotExist)
	if !isMissing && (err != nil || known == segmentFile{inode: durable.Inode(info)}) {
		return err
	}
	s.sweeping.Lock() // No body is cleared meanwhile.
	defer s.sweeping.Unlock()
	live, err := newLiveBodies(s.db)
	if err != nil {
		return err
	}
	bodies, err := live.of(id)
	if err != nil || len(bodies) == 0 {
		return err
	}
	if isMissing {
		return fmt.Errorf("%w: %s has large appends, and %w", ErrCorrupt, path, durable.ErrGone)
	}
	r := resolver{fs: s.cfg.FS, dir: s.dir}
	defer r.close()
	for i := 0; err == nil && i < len(bodies); i++ {
		_, err = r.read(id, bodies[i].body)
	}
	// A copy of a segment of the log does not get the later entries, so it is verified again.
	if isDamaged := errors.Is(err, ErrCorrupt); isDamaged || err == nil && !s.isInLog(id) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.files[id] = segmentFile{durable.Inode(info), isDamaged}
	}
	return err
}

// rememberFile records which file has the name of a segment. The caller holds mu.
func (s *keptSegments) rememberFile(id raftlog.SegmentID) error {
	info, err := s.cfg.FS.Stat(s.cfg.FS.PathJoin(s.dir, segmentName(id)))
	if err == nil {
		s.files[id] = segmentFile{inode: durable.Inode(info)}
	}
	return err
}

func (s *keptSegments) forgetFile(id raftlog.SegmentID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.files, id)
}

// someFiles returns at most n files. Each iteration over a map begins at a random place.
func (s *keptSegments) someFiles(n int) map[raftlog.SegmentID]segmentFile {
	s.mu.Lock()
	defer s.mu.Unlock()
	some := map[raftlog.SegmentID]segmentFile{}
	for id, file := range s.files {
		if len(some) == n {
			break
		}
		some[id] = file
	}
	return some
}

// checkCheckpoint returns an error that wraps ErrCorrupt if a checkpoint cannot be opened, or lacks a table or a segment. It
// leaves the checkpoint of a newer version to Engine.Replace, which names this version.
func checkCheckpoint(disk vfs.FS, dir string) error {
	db, err := openToRead(disk, dir)
	if err == nil {
		if _, err = loadGlobals(db); err == nil {
			_, err = presentSegments(disk, dir, db)
		}
		err = wrapError("check the checkpoint", dir, errors.Join(err, db.Close()))
	}
	if errors.Is(err, ErrNewerFormat) {
		return nil
	}
	return err
}

// presentSegments returns the segments in the directory of a database, or an error if one with live bodies is missing. A
// power cut can bring back the keys of the other bodies after a sweep has removed their file.
func presentSegments(disk vfs.FS, dir string, db pebble.Reader) ([]raftlog.SegmentID, error) {
	files, err := listSegments(disk, dir)
	if err != nil {
		return nil, err
	}
	newLive := sync.OnceValues(func() (liveBodies, error) { return newLiveBodies(db) })
	var id raftlog.SegmentID
	for {
		next, found, err := nextSegment(db, id)
		if err != nil || !found {
			return files, err
		}
		id = next
		if _, isPresent := slices.BinarySearchFunc(files, id, func(a, b raftlog.SegmentID) int { return bytes.Compare(a[:], b[:]) }); isPresent {
			continue
		}
		live, err := newLive()
		if err != nil {
			return nil, err
		}
		if bodies, err := live.of(id); err != nil || len(bodies) > 0 {
			return nil, cmp.Or(err, durable.Corruptf(disk.PathJoin(dir, segmentName(id)), "it is missing, and has large appends"))
		}
	}
}
