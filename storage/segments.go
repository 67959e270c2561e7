package storage

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/internal/durable"
	"mainstem/storage/raftlog"
	"mainstem/stream"
)

// A kept segment is a segment of a Raft log that has the bodies of large appends. The directory of a database
// or a checkpoint has a hard link to it. docs/design/storage.md explains the order of the steps:
//
//	segmentbatch.go   links a segment and writes references; queues the spans of deleted records
//	importbodies.go   writes a segment during a restore
//	reference.go      reads the bodies
//	segmentsweep.go   clears everything in a segment that nothing needs any more
//	segmentsend.go    sends the bodies of a snapshot to another node
//	segmentverify.go  verifies the bodies
//	segmentwatch.go   detects a file that is missing or was replaced
//
// These tables follow prefixSegments. They differ between replicas, so checksums and exports omit them:
//
//	g segment offset                 garbage: the gap around this offset must be cleared; 0 means all gaps
//	q applied incarnation from to    queue: the commit with this index has removed the records of a span
//	r incarnation pos offset         segment of a body of a record
//	s segment offset                 keptBody
const (
	tableGarbage = 'g'
	tableQueue   = 'q'
	tableRecords = 'r'
	tableBodies  = 's'

	segmentSuffix = ".seg"
	segmentIDLen  = len(raftlog.SegmentID{})
)

// RaftLog is the log whose segments the database keeps. raftlog.Log documents the methods.
type RaftLog interface {
	Locate(entry *raft.Log) (raftlog.Place, error)
	Link(id raftlog.SegmentID, path string) error
	Uses(id raftlog.SegmentID) bool
}

// keptBody is a body that a sweep must not clear.
type keptBody struct {
	body
	record recordKey
	// spared is the number of bytes before the body that the sweeps of 0.2.0 leave, although they can have labels.
	// Later versions write 0, and Round.MarkSpared removes other values.
	spared uint32
}

func (b keptBody) encode() []byte {
	v := make([]byte, 0, 28)
	for _, n := range [...]uint32{b.length, b.crc, b.spared} {
		v = binary.BigEndian.AppendUint32(v, n)
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(v, b.record.incarnation), b.record.pos)
}

func (b keptBody) keyByRecord() []byte {
	return numbersKey(tableRecords, b.record.incarnation, b.record.pos, uint64(b.offset))
}

// keptSegments links, reads and clears the segments of an instance.
type keptSegments struct {
	cfg        *Config
	dir        string
	db         *pebble.DB
	committing *sync.Mutex // of the instance

	exist atomic.Bool // false until the instance has its first segment

	sweeping   sync.Mutex // held by a sweep; guards the next two fields
	dequeuedTo uint64     // the queue has no span up to this index
	checkedTo  uint64     // the spans up to this index have only bodies that a view has had

	sparesNothing atomic.Bool // Round.MarkSpared has searched all bodies.

	mu      sync.Mutex                        // guards the following fields
	garbage map[raftlog.SegmentID]bool        // the segments with keys in tableGarbage
	files   map[raftlog.SegmentID]segmentFile // all segments
	tried   raftlog.SegmentID                 // the last segment that link has received
	linked  bool                              // its result
}

// load finds the segments that have garbage. These include the files without any body, which a crash
// leaves between the link and the next flush.
func (s *keptSegments) load() error {
	s.garbage, s.files = map[raftlog.SegmentID]bool{}, map[raftlog.SegmentID]segmentFile{}
	files, err := presentSegments(s.cfg.FS, s.dir, s.db)
	for i := 0; err == nil && i < len(files); i++ {
		err = s.rememberFile(files[i])
	}
	if err != nil {
		return err
	}
	return iterate(s.db, []byte{prefixSegments}, []byte{prefixSegments + 1}, func(it *pebble.Iterator) error {
		s.exist.Store(len(files) > 0 || it.First())
		for _, id := range files {
			if prefix := segmentPrefix(tableBodies, id); !it.SeekGE(prefix) || !bytes.HasPrefix(it.Key(), prefix) {
				s.garbage[id] = true
			}
			if err := it.Error(); err != nil {
				return err
			}
		}
		it.SetBounds(numbersKey(tableGarbage), numbersKey(tableGarbage+1))
		var id raftlog.SegmentID
		for ok := it.First(); ok; ok = it.Next() {
			copy(id[:], it.Key()[2:])
			s.garbage[id] = true
		}
		return nil
	})
}

// link makes a segment a durable part of an instance. It returns false if the bodies must be copied instead.
func (s *keptSegments) link(id raftlog.SegmentID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tried == id {
		return s.linked
	}
	err := s.cfg.RaftLog.Link(id, s.cfg.FS.PathJoin(s.dir, segmentName(id)))
	if err == nil {
		s.garbage[id] = true
		s.exist.Store(true)
		err = errors.Join(s.rememberFile(id), durable.SyncDir(s.cfg.FS, s.dir))
	}
	if err != nil && (s.linked || s.tried == raftlog.SegmentID{}) {
		s.cfg.Log.Info("large appends are copied from the raft log to the database", "reason", err)
	}
	s.tried, s.linked = id, err == nil
	return s.linked
}

// linkInto adds the segments of an instance to its new checkpoint. A segment that a sweep removes
// meanwhile has no body that the checkpoint needs.
func (s *keptSegments) linkInto(checkpoint string) error {
	disk := s.cfg.FS
	ids, err := listSegments(disk, s.dir)
	if err != nil || len(ids) == 0 {
		return err
	}
	var unlinked []raftlog.SegmentID
	for _, id := range ids {
		err := disk.Link(disk.PathJoin(s.dir, segmentName(id)), disk.PathJoin(checkpoint, segmentName(id)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			unlinked = append(unlinked, id)
		}
	}
	if len(unlinked) > 0 {
		if err := s.copyInto(checkpoint, unlinked); err != nil {
			return err
		}
	}
	return durable.SyncDir(disk, checkpoint)
}

// diskBytes returns the disk space of the kept segments that the log has released.
func (s *keptSegments) diskBytes() int64 {
	if !s.exist.Load() {
		return 0
	}
	return segmentBytesIn(s.cfg.FS, s.dir, s.isInLog)
}

// segmentBytesIn returns the disk space of the segments in a directory, for a metric. It ignores files that it
// cannot read. omit may be nil.
func segmentBytesIn(disk vfs.FS, dir string, omit func(raftlog.SegmentID) bool) (n int64) {
	ids, _ := listSegments(disk, dir)
	for _, id := range ids {
		if info, err := disk.Stat(disk.PathJoin(dir, segmentName(id))); err == nil && (omit == nil || !omit(id)) {
			n += durable.AllocatedBytes(info)
		}
	}
	return n
}

func (s *keptSegments) isInLog(id raftlog.SegmentID) bool {
	return s.cfg.RaftLog != nil && s.cfg.RaftLog.Uses(id)
}

func listSegments(disk vfs.FS, dir string) (ids []raftlog.SegmentID, err error) {
	names, err := disk.List(dir)
	slices.Sort(names)
	for _, name := range names {
		if id, ok := parseSegmentName(name); ok {
			ids = append(ids, id)
		}
	}
	return ids, err
}

func segmentName(id raftlog.SegmentID) string { return hex.EncodeToString(id[:]) + segmentSuffix }

func parseSegmentName(name string) (id raftlog.SegmentID, ok bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	if !ok || len(digits) != 2*segmentIDLen {
		return id, false
	}
	_, err := hex.Decode(id[:], []byte(digits))
	return id, err == nil
}

func isSegmentName(name string) bool {
	_, ok := parseSegmentName(name)
	return ok
}

// keptBodies returns the bodies of a segment in the order of their offsets.
func keptBodies(r pebble.Reader, id raftlog.SegmentID) (bodies []keptBody, err error) {
	err = eachWithPrefix(r, segmentPrefix(tableBodies, id), func(key, v []byte) (bool, error) {
		if len(key) != 4 || len(v) != 28 {
			return false, errSegmentKey(key)
		}
		be := binary.BigEndian
		bodies = append(bodies, keptBody{
			body:   body{offset: be.Uint32(key), length: be.Uint32(v), crc: be.Uint32(v[4:])},
			spared: be.Uint32(v[8:]), record: recordKey{be.Uint64(v[12:]), be.Uint64(v[20:])},
		})
		return true, nil
	})
	return bodies, err
}

// eachQueued visits the spans in tableQueue in the order of their commits.
func eachQueued(r pebble.Reader, fn func(applied uint64, s stream.Span) (more bool, err error)) error {
	return eachWithPrefix(r, numbersKey(tableQueue), func(key, _ []byte) (bool, error) {
		var n [4]uint64
		if _, err := binary.Decode(key, binary.BigEndian, n[:]); err != nil {
			return false, errSegmentKey(key)
		}
		return fn(n[0], stream.Span{Incarnation: n[1], From: n[2], To: n[3]})
	})
}

// liveBodies selects the bodies to which the records of one state of a database refer. The other kept bodies
// belong to a span in the queue, and can have been cleared.
type liveBodies struct {
	state   pebble.Reader
	removed map[uint64][]stream.Span // by incarnation
}

func newLiveBodies(state pebble.Reader) (liveBodies, error) {
	l := liveBodies{state, map[uint64][]stream.Span{}}
	return l, eachQueued(state, func(_ uint64, s stream.Span) (bool, error) {
		spans := l.removed[s.Incarnation]
		if last := len(spans) - 1; last >= 0 && spans[last].To == s.From { // Trims follow each other.
			spans[last].To = s.To
		} else {
			l.removed[s.Incarnation] = append(spans, s)
		}
		return true, nil
	})
}

func (l liveBodies) of(id raftlog.SegmentID) ([]keptBody, error) {
	bodies, err := keptBodies(l.state, id)
	return slices.DeleteFunc(bodies, func(b keptBody) bool {
		return slices.ContainsFunc(l.removed[b.record.incarnation], b.record.isIn)
	}), err
}

// nextSegment returns the first segment with kept bodies after the given one. The zero value precedes all.
func nextSegment(r pebble.Reader, after raftlog.SegmentID) (id raftlog.SegmentID, ok bool, err error) {
	lower, upper := successor(segmentPrefix(tableBodies, after)), numbersKey(tableBodies+1)
	err = iterate(r, lower, upper, func(it *pebble.Iterator) error {
		if ok = it.First(); ok {
			copy(id[:], it.Key()[2:])
		}
		return nil
	})
	return id, ok, err
}

// eachWithPrefix visits the pairs whose keys begin with prefix. fn receives the rest of the key.
func eachWithPrefix(r pebble.Reader, prefix []byte, fn func(key, value []byte) (more bool, err error)) error {
	return iterate(r, prefix, successor(slices.Clone(prefix)), func(it *pebble.Iterator) error {
		return eachPair(it, func(key, value []byte) (bool, error) { return fn(key[len(prefix):], value) })
	})
}

func iterate(r pebble.Reader, lower, upper []byte, fn func(*pebble.Iterator) error) error {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	return errors.Join(fn(it), it.Close()) // Close returns an error of the iterator.
}

// skipLocal moves it past the keys that differ between replicas. It takes and returns whether it is valid.
func skipLocal(it *pebble.Iterator, valid bool) bool {
	if valid && it.Key()[0] == prefixSegments {
		valid = it.SeekGE([]byte{prefixSegments + 1})
	}
	if valid && it.Key()[0] == prefixNote {
		return it.SeekGE([]byte{prefixNote + 1})
	}
	return valid
}

func segmentPrefix(table byte, id raftlog.SegmentID) []byte {
	return append(append(make([]byte, 0, 2+segmentIDLen+4), prefixSegments, table), id[:]...)
}

func segmentKey(table byte, id raftlog.SegmentID, offset uint32) []byte {
	return binary.BigEndian.AppendUint32(segmentPrefix(table, id), offset)
}

func numbersKey(table byte, numbers ...uint64) []byte {
	return appendNumbers([]byte{prefixSegments, table}, numbers...)
}

func errSegmentKey(key []byte) error {
	return fmt.Errorf("%w: the pair %x in the tables of the segments has the wrong length", ErrCorrupt, key)
}
