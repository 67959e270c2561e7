package raftlog

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"mainstem/internal/durable"
)

const metaFileName = "log.json"

// metaFile is the file log.json beside the segments. It stores the list of segments for raft-wal,
// and bounds of the log, which reveal lost entries. It replaces the metadata store of raft-wal,
// which has no checksum and stays open after Close.
type metaFile struct {
	fs   vfs.FS
	path string
	id   recordID // state.ID

	stored func(Position)       // see Config.Stored; may be nil
	sealed func(segment string) // called for each segment that is complete; may be nil
	// segments is state.WAL.Segments for readers that must not wait for a write of the file.
	segments atomic.Pointer[[]types.SegmentInfo]

	mu            sync.Mutex // guards the following fields
	state         metaState
	updateMinLast bool // the next write of entries must update MinLast
}

type metaState struct {
	ID string `json:"id"` // recordID in hexadecimal
	logBounds
	WAL types.PersistentState `json:"wal"`
}

// logBounds limits the first and the last index of the log. A log outside of these bounds has lost
// entries.
type logBounds struct {
	// MinLast is an index that the log has reached: its last index is not lower. 0 means unknown.
	// It is updated by the first write to each segment and by Close.
	MinLast uint64 `json:"min_last"`
	// MaxFirst is the index up to which entries may have been deleted, plus one: the first index is
	// not higher. 0 means unknown.
	MaxFirst uint64 `json:"max_first"`
}

// openMetaFile reads the file, or creates it in an empty directory. Package inventory tells a lost log from a new one.
func openMetaFile(fs vfs.FS, dir string) (*metaFile, error) {
	m, err := readMetaFile(fs, dir)
	if !oserror.IsNotExist(err) {
		return m, err
	}
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	if err := checkNoSegments(m.path, names); err != nil {
		return nil, err
	}
	rand.Read(m.id[:]) // never fails
	m.state.ID = hex.EncodeToString(m.id[:])
	return m, durable.WriteJSON(fs, m.path, m.state)
}

// readMetaFile reads the file. If there is none, it returns an empty metaFile and an error for
// which oserror.IsNotExist reports true.
func readMetaFile(fs vfs.FS, dir string) (*metaFile, error) {
	m := &metaFile{fs: fs, path: fs.PathJoin(dir, metaFileName), updateMinLast: true}
	if err := durable.ReadJSON(fs, m.path, &m.state); err != nil {
		return m, err
	}
	b, err := hex.DecodeString(m.state.ID)
	if err != nil || len(b) != recordIDLen {
		return nil, durable.Corruptf(m.path, "its id is %q", m.state.ID)
	}
	m.id = recordID(b)
	return m, m.checkCurrent(dir)
}

// checkCurrent returns an error if dir has a later segment than the file knows. raft-wal lists a segment before it creates
// it, and would delete this one.
func (m *metaFile) checkCurrent(dir string) error {
	names, err := m.fs.List(dir)
	for _, name := range names {
		var base, id uint64
		if _, err := fmt.Sscanf(name, "%d-%x"+segmentSuffix, &base, &id); err == nil && id >= m.state.WAL.NextSegmentID {
			return durable.Corruptf(m.path, "it is an older copy: it does not list the segment %s", name)
		}
	}
	return err
}

// checkNoSegments returns an error if names contains a segment, although there is no metaFile.
func checkNoSegments(path string, names []string) error {
	for _, name := range names {
		if strings.HasSuffix(name, segmentSuffix) {
			return durable.Corruptf(path, "it is missing, but there is the segment %s", name)
		}
	}
	return nil
}

func (m *metaFile) recordID() recordID { return m.id }

// checkBounds returns an error if a log from first to last has lost entries.
func (m *metaFile) checkBounds(dir string, first, last uint64) error {
	m.mu.Lock()
	known := m.state.logBounds
	m.mu.Unlock()
	if last < known.MinLast {
		return durable.Corruptf(dir, "its last entry is %d, but it had entry %d", last, known.MinLast)
	}
	if known.MaxFirst != 0 && first > known.MaxFirst {
		return durable.Corruptf(dir, "its first entry is %d, but it had entry %d", first, known.MaxFirst)
	}
	return nil
}

// afterStore updates the bounds when the entries from first to last are durable.
func (m *metaFile) afterStore(first, last uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stored != nil {
		m.stored(m.position(last))
	}
	if !m.updateMinLast && !m.isNewSegment(last) {
		return nil
	}
	m.updateMinLast = false
	next := m.state
	next.MinLast = last
	if next.MaxFirst == 0 {
		next.MaxFirst = first
	}
	return m.write(next)
}

// isNewSegment reports whether index is in a segment that MinLast does not cover. raft-wal replaces
// a lost file of such a segment by an empty one. The caller holds mu.
func (m *metaFile) isNewSegment(index uint64) bool {
	n := len(m.state.WAL.Segments)
	if n == 0 {
		return false
	}
	base := m.state.WAL.Segments[n-1].BaseIndex
	return m.state.MinLast < base && base <= index
}

// beforeDelete updates the bounds before the entries from min to max are deleted from a log from
// first to last.
func (m *metaFile) beforeDelete(min, max, first, last uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := m.state
	switch {
	case min <= first && max >= last:
		next.logBounds = logBounds{}
	case min <= first:
		next.MaxFirst = max + 1
	default:
		next.MinLast = 0
	}
	m.updateMinLast = m.updateMinLast || next.MinLast == 0
	if next.logBounds == m.state.logBounds {
		return nil
	}
	return m.write(next)
}

// beforeClose stores the last index of the log.
func (m *metaFile) beforeClose(last uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if last == m.state.MinLast {
		return nil
	}
	next := m.state
	next.MinLast = last
	return m.write(next)
}

// write replaces the file. The caller holds mu.
func (m *metaFile) write(next metaState) error {
	if err := durable.WriteJSON(m.fs, m.path, next); err != nil {
		return fmt.Errorf("write %s: %w", m.path, err)
	}
	m.state = next
	m.segments.Store(&next.WAL.Segments)
	return nil
}

// Load implements types.MetaStore.
func (m *metaFile) Load(string) (types.PersistentState, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.segments.Store(new(slices.Clone(m.state.WAL.Segments)))
	return m.state.WAL, nil
}

// CommitState implements types.MetaStore. raft-wal calls it before it changes the segment files.
func (m *metaFile) CommitState(s types.PersistentState) error {
	s.Segments = slices.Clone(s.Segments)
	for i := range s.Segments {
		s.Segments[i] = withCodec(s.Segments[i])
	}
	m.mu.Lock()
	next := m.state
	next.WAL = s
	err := m.write(next)
	m.mu.Unlock()
	if err != nil || m.sealed == nil {
		return err
	}
	for _, info := range s.Segments {
		if !info.SealTime.IsZero() {
			m.sealed(segment.FileName(info))
		}
	}
	return nil
}

var errNoStable = errors.New("the raft log does not store stable values")

// GetStable implements types.MetaStore. raft-wal calls it only if it is used as a raft.StableStore.
func (m *metaFile) GetStable([]byte) ([]byte, error) { return nil, errNoStable }

// SetStable implements types.MetaStore; see GetStable.
func (m *metaFile) SetStable(_, _ []byte) error { return errNoStable }

// Close implements types.MetaStore.
func (m *metaFile) Close() error { return nil }
