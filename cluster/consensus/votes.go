package consensus

import (
	"bytes"
	"cmp"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// stableSyncs is the number of fsyncs in one write of raftlog.Stable.
const stableSyncs = 3

// VoteSetter is a StableStore that stores a new term together with the vote in this term. raftlog.Stable documents the method.
type VoteSetter interface {
	SetVote(term uint64, candidate []byte) error
}

// voteStore is the raft.StableStore of the term and the vote. It makes one write for an election, and measures it.
//
// Raft stores a new term, and then its vote. voteStore adds the vote that will probably follow to the write of the term: the
// vote for this node if it is a candidate, and otherwise for the sender of the last request. If Raft then votes in the same way,
// nothing remains to be written. Three rules make this safe:
//
//   - No write is delayed. The term and the vote are durable at least as early as without voteStore.
//   - The early vote is a valid one. The term is new, so it has no vote yet, and the log of the candidate is at least as
//     complete as that of this node. After a crash, Raft finds this vote and keeps to it.
//   - Until a crash, Raft does not see the early vote, so no other node does. Raft decides as usual, and can replace it.
type voteStore struct {
	raft.StableStore
	node    *raftNode
	reports *reports

	request atomic.Pointer[raft.RequestVoteRequest] // the last one for Raft
	storing atomic.Bool                             // a vote is being written
	votedAt atomic.Pointer[time.Time]               // when the last vote was durable

	// Only the main goroutine of Raft uses the following fields.
	early    vote   // stored with the current term, and not cast by Raft; zero if there is none
	voteTerm uint64 // of the vote whose candidate Raft stores next
}

type vote struct {
	term      uint64
	candidate []byte
}

// SetUint64 implements raft.StableStore.
func (s *voteStore) SetUint64(key []byte, value uint64) error {
	switch string(key) {
	case voteTermKey:
		s.voteTerm = value
		return nil
	case currentTermKey:
		if candidate := s.likelyCandidate(value); candidate != nil {
			s.early = vote{value, candidate}
			return s.store(s.early)
		}
	}
	return s.timed(func() error { return s.StableStore.SetUint64(key, value) })
}

// Set implements raft.StableStore.
func (s *voteStore) Set(key, value []byte) error {
	if string(key) != voteCandidateKey {
		return s.StableStore.Set(key, value)
	}
	early := s.early
	s.early = vote{}
	if early.term == s.voteTerm && bytes.Equal(early.candidate, value) {
		return nil
	}
	return s.store(vote{s.voteTerm, value})
}

// GetUint64 implements raft.StableStore. It hides an early vote. Raft ignores the vote before it, which has a lower term.
func (s *voteStore) GetUint64(key []byte) (uint64, error) {
	if string(key) == voteTermKey && s.early.term != 0 {
		return 0, nil
	}
	return s.StableStore.GetUint64(key)
}

// awaitsResult reports whether the election in which this node has voted can still succeed. The node refuses pre-votes
// meanwhile. A voter with a fast disk would otherwise begin the next election while a slower one stores its vote.
func (s *voteStore) awaitsResult() bool {
	if s.storing.Load() {
		return true
	}
	at := s.votedAt.Load()
	return at != nil && time.Since(*at) < s.node.electionTime()/2
}

// likelyCandidate returns the address of a node for which this one may vote in a term that Raft is about to begin, or nil.
func (s *voteStore) likelyCandidate(term uint64) []byte {
	r := s.node.current.Load()
	if r == nil || term <= r.CurrentTerm() {
		return nil
	}
	if r.State() == raft.Candidate {
		return s.node.address()
	}
	q := s.request.Load()
	if q == nil || q.Term != term || len(q.Addr) == 0 {
		return nil
	}
	lastIndex, lastTerm, err := lastEntry(r.Raft)
	if err != nil || cmp.Or(cmp.Compare(q.LastLogTerm, lastTerm), cmp.Compare(q.LastLogIndex, lastIndex)) < 0 {
		return nil
	}
	return q.Addr
}

// store writes a vote. Its term is the current term, or the one that Raft is about to begin.
func (s *voteStore) store(v vote) error {
	s.storing.Store(true)
	defer s.storing.Store(false)
	err := s.timed(func() error { return setVote(s.StableStore, v) })
	s.votedAt.Store(new(time.Now()))
	return err
}

func (s *voteStore) timed(write func() error) error {
	began := time.Now()
	err := write()
	s.node.timeouts.own.add(time.Since(began), stableSyncs)
	s.node.adaptTimeouts(s.reports)
	return err
}

// setVote uses the three calls of Raft for a store that is no VoteSetter.
func setVote(s raft.StableStore, v vote) error {
	if setter, ok := s.(VoteSetter); ok {
		return setter.SetVote(v.term, v.candidate)
	}
	for _, key := range []string{currentTermKey, voteTermKey} {
		if err := s.SetUint64([]byte(key), v.term); err != nil {
			return err
		}
	}
	return s.Set([]byte(voteCandidateKey), v.candidate)
}

// lastEntry returns the entry with which Raft compares the logs of candidates. Only Stats has its term. Raft must not change
// its log meanwhile.
func lastEntry(r *raft.Raft) (index, term uint64, err error) {
	index, stats := r.LastIndex(), r.Stats()
	text := stats["last_snapshot_term"]
	if stats["last_log_index"] == strconv.FormatUint(index, 10) {
		text = stats["last_log_term"]
	}
	term, err = strconv.ParseUint(text, 10, 64)
	return index, term, err
}
