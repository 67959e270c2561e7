package raftlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"mainstem/internal/durable"
)

// StableConfig configures a Stable.
type StableConfig struct {
	Dir     string      // contains only the files of the stable store; created if it is missing
	Metrics *Metrics    // nil: not counted
	Fatal   func(error) // see Config.Fatal
	// Stored is called after each write, when it is durable, with the number of all writes. It may be nil.
	Stored func(writes uint64)

	fs vfs.FS // for the writes that OpenStable repeats; replaced by tests
}

// Stable implements raft.StableStore. It stores the term and the vote of the node.
//
// A node that forgets its vote can vote twice in one term, which allows two leaders. Therefore
// OpenStable must detect that the raft-boltdb file is damaged or is in an earlier state. All values
// are stored together, with a checksum and a sequence number. Set has three steps:
//
//  1. Write the values to raft-boltdb, with the next sequence number.
//  2. Write this number to the sequence file.
//  3. Return. Raft then sends the vote.
//
// If the number in raft-boltdb is lower than the one in the sequence file, a completed write is
// lost. If it is higher, the process ended between step 1 and step 2, and nothing is lost.
//
// If the whole directory is lost, OpenStable creates an empty store. Package inventory detects
// this before, and also an older copy of the directory.
type Stable struct {
	cfg      StableConfig
	db       *raftboltdb.BoltStore
	sequence *sequenceFile
	files    [2]durable.Watched

	mu       sync.Mutex // guards the following fields, and is held during writes
	state    stableState
	voteTerm []byte // set by SetUint64 and not written yet
	failed   error  // of the first failed write, or errClosed after Close
}

// Keys of Raft for its term, and for the term and the candidate of a vote. Raft does not export them.
const (
	currentTermKey   = "CurrentTerm"
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// stableState is stored in raft-boltdb as the value of stateKey.
type stableState struct {
	Sequence uint64            `json:"sequence"` // the number of writes
	Values   map[string][]byte `json:"values"`
}

var _ raft.StableStore = (*Stable)(nil)

const (
	boltFileName     = "raft.db"
	sequenceFileName = "sequence"
	probeFileName    = "probe"
	stateKey         = "state"
)

// OpenStable opens the stable store in cfg.Dir. If the directory is missing or has no store, it
// creates an empty one. The error wraps durable.ErrCorrupt if the store is damaged or has lost a write.
func OpenStable(cfg StableConfig) (*Stable, error) {
	if cfg.Dir == "" {
		return nil, errors.New("raftlog: Dir of the stable store is empty")
	}
	cfg.Fatal = orPanic(cfg.Fatal)
	cfg.fs = cmp.Or(cfg.fs, vfs.Default)
	s := &Stable{cfg: cfg}
	err := createStable(cfg.Dir)
	if err == nil {
		err = s.repeatLastWrite()
	}
	if err == nil {
		err = s.open(writable)
	}
	if err == nil && s.state.Sequence > s.sequence.number {
		err = s.sequence.write(s.state.Sequence)
	}
	if err != nil {
		if errors.Is(err, durable.ErrCorrupt) {
			cfg.Metrics.corruption(storeStable)
		}
		return nil, fmt.Errorf("open stable store: %w", errors.Join(err, s.closeFiles()))
	}
	return s, nil
}

// ReadStable returns the values in the stable store of a stopped node and changes nothing. It
// returns no values if there is no store.
func ReadStable(dir string) (map[string][]byte, error) {
	state, err := readStable(dir)
	return state.Values, err
}

// CountWrites is ReadStable for the number of writes that the store has had.
func CountWrites(dir string) (uint64, error) {
	state, err := readStable(dir)
	return state.Sequence, err
}

func readStable(dir string) (stableState, error) {
	if found, err := hasStable(dir); err != nil || !found {
		return stableState{}, err
	}
	s := &Stable{cfg: StableConfig{Dir: dir}}
	err := s.open(readOnly)
	if err = errors.Join(err, s.closeFiles()); err == nil {
		err = checkBoltSize(filepath.Join(dir, boltFileName))
	}
	return s.state, err
}

// hasStable reports whether dir has a store, which may be damaged. A mount point exists before its store.
func hasStable(dir string) (bool, error) {
	names, err := vfs.Default.List(dir)
	if oserror.IsNotExist(err) {
		return false, nil
	}
	has := func(name string) bool { return slices.Contains(names, name) }
	return has(boltFileName) || has(sequenceFileName) && !has(boltFileName+durable.TempSuffix), err
}

// createStable creates an empty store if there is none. After a crash, there is either no store or
// a complete one.
func createStable(dir string) error {
	if found, err := hasStable(dir); err != nil || found {
		return err
	}
	if found, err := durable.Exists(vfs.Default, dir); err != nil {
		return err
	} else if found {
		return fillStable(dir)
	}
	temp := dir + durable.TempSuffix // A crash must not leave an incomplete store in dir.
	if err := os.RemoveAll(temp); err != nil {
		return err
	}
	if err := durable.MakeDir(vfs.Default, temp); err != nil {
		return err
	}
	if err := fillStable(temp); err != nil {
		return err
	}
	if err := os.Rename(temp, dir); err != nil {
		return err
	}
	return durable.SyncDir(vfs.Default, filepath.Dir(dir))
}

// fillStable creates the files of an empty store, and replaces those of an interrupted attempt.
func fillStable(dir string) error {
	path, sequence := filepath.Join(dir, boltFileName), filepath.Join(dir, sequenceFileName)
	temp := path + durable.TempSuffix
	// The sequence file never exists alone, because it would show that the other file is lost.
	for _, step := range []func() error{
		func() error { return os.RemoveAll(sequence) },
		func() error { return os.RemoveAll(temp) },
		func() error { return createBolt(temp, stableState{}) },
		func() error { return createSequence(sequence) },
		func() error { return os.Rename(temp, path) },
	} {
		if err := step(); err != nil {
			return err
		}
		if err := durable.SyncDir(vfs.Default, dir); err != nil {
			return err
		}
	}
	return nil
}

// repeatLastWrite makes the store durable as it can be read now. The number in the sequence file proves that a write of
// raft-boltdb was synced. Without it, one of the first two pages can be unsynced: bbolt writes it after it has synced the
// others.
func (s *Stable) repeatLastWrite() error {
	before := &Stable{cfg: s.cfg}
	if err := errors.Join(before.open(readOnly), before.closeFiles()); err != nil {
		return err
	}
	var unsynced int64
	if before.state.Sequence > before.sequence.number {
		unsynced = 2 * int64(os.Getpagesize())
	}
	if err := durable.Rewrite(s.cfg.fs, filepath.Join(s.cfg.Dir, boltFileName), 0, unsynced); err != nil {
		return err
	}
	at := sequenceOffset(before.sequence.number)
	if err := durable.Rewrite(s.cfg.fs, filepath.Join(s.cfg.Dir, sequenceFileName), at, at+sequenceRecordLen); err != nil {
		return err
	}
	return durable.SyncDir(s.cfg.fs, s.cfg.Dir)
}

// open opens both files and checks that no write is lost.
func (s *Stable) open(mode openMode) (err error) {
	path := filepath.Join(s.cfg.Dir, boltFileName)
	if s.db, s.state, err = openBolt(path, mode); err != nil {
		return err
	}
	if s.sequence, err = openSequence(filepath.Join(s.cfg.Dir, sequenceFileName), mode); err != nil {
		return err
	}
	if s.state.Sequence < s.sequence.number {
		return durable.Corruptf(path, "it has %d writes, but %d were completed: the vote of this node may be lost",
			s.state.Sequence, s.sequence.number)
	}
	if s.files[0], err = durable.Watch(path); err == nil {
		s.files[1], err = durable.Watch(s.sequence.f.Name())
	}
	return err
}

// CheckFiles returns an error that wraps durable.ErrGone if a file is not in its place any more. Each write calls it.
func (s *Stable) CheckFiles() error { return cmp.Or(s.files[0].Check(), s.files[1].Check()) }

// ProbeDisk writes one block to a file without a name and syncs it, so that the caller can measure the disk. It does not
// wait for a vote, and no vote waits for it.
func (s *Stable) ProbeDisk() error {
	f, err := os.OpenFile(filepath.Join(s.cfg.Dir, probeFileName), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	removed := os.Remove(f.Name())
	_, written := f.Write(make([]byte, 4096))
	return errors.Join(removed, written, f.Sync(), f.Close())
}

func (s *Stable) closeFiles() (err error) {
	if s.db != nil {
		err = s.db.Close()
	}
	if s.sequence != nil {
		err = errors.Join(err, s.sequence.close())
	}
	return err
}

// Get returns the value of a key. It returns raftboltdb.ErrKeyNotFound if the key was never set.
// Raft compares the text of this error.
func (s *Stable) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, found := s.state.Values[string(key)]
	if !found {
		return nil, raftboltdb.ErrKeyNotFound
	}
	return bytes.Clone(value), nil
}

// Set stores a value. It is durable when Set returns nil.
//
// Raft stores the term of a vote and then the candidate, in two calls (hashicorp/raft#661). After a
// crash between them, the candidate of an earlier vote would have the new term. The node would vote
// for this candidate again without a comparison of the logs. Therefore Set stores the candidate and
// the term in one write.
func (s *Stable) Set(key, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	values := map[string][]byte{string(key): bytes.Clone(value)}
	if string(key) == voteCandidateKey && s.voteTerm != nil {
		values[voteTermKey], s.voteTerm = s.voteTerm, nil
	}
	return s.set(string(key), values)
}

// SetVote stores the current term and the vote in this term in one write. They are durable when it returns nil.
func (s *Stable) SetVote(term uint64, candidate []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	encoded := binary.BigEndian.AppendUint64(nil, term)
	return s.set("the vote", map[string][]byte{currentTermKey: encoded, voteTermKey: encoded, voteCandidateKey: bytes.Clone(candidate)})
}

// set stores values in one write. what names them in an error. The caller holds mu.
func (s *Stable) set(what string, values map[string][]byte) error {
	if s.failed != nil {
		return s.failed
	}
	next := stableState{Sequence: s.state.Sequence + 1, Values: map[string][]byte{}}
	maps.Copy(next.Values, s.state.Values)
	maps.Copy(next.Values, values)
	start := time.Now()
	if err := s.write(next); err != nil {
		s.failed = fmt.Errorf("store %s in %s: %w", what, s.cfg.Dir, err)
		s.cfg.Fatal(s.failed)
		return s.failed
	}
	s.cfg.Metrics.synced(storeStable, start)
	s.state = next
	return nil
}

func (s *Stable) write(next stableState) error {
	if err := writeState(s.db, next); err != nil {
		return err
	}
	if err := s.sequence.write(next.Sequence); err != nil {
		return err
	}
	if s.cfg.Stored != nil {
		s.cfg.Stored(next.Sequence)
	}
	return s.CheckFiles()
}

// SetUint64 stores a number; see Set. It does not store the term of a vote, but keeps it for Set.
func (s *Stable) SetUint64(key []byte, value uint64) error {
	encoded := binary.BigEndian.AppendUint64(nil, value)
	if string(key) != voteTermKey {
		return s.Set(key, encoded)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.voteTerm = encoded
	return s.failed
}

// GetUint64 returns a number; see Get.
func (s *Stable) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("read %s from %s: the value has %d bytes and is not a number", key, s.cfg.Dir, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}

// Close closes the files. It is safe to call it twice.
func (s *Stable) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(s.failed, errClosed) {
		return nil
	}
	s.failed = errClosed
	return s.closeFiles()
}
