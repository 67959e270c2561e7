package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster/peer"
	"mainstem/internal/tasks"
)

const (
	// readRetryPause is the time between two attempts to get a read index.
	readRetryPause = 10 * time.Millisecond
	// readCallTimeout limits one request for a read index.
	readCallTimeout = 2 * time.Second
)

// reader waits until the local machine is current. A read index is a log index that covers all
// entries that were committed before a read.
type reader struct {
	cfg     Config
	node    *raftNode
	leader  *knownLeader
	machine Machine
	peers   Peers
	quorum  *quorumCheck
	metrics *metrics

	localRounds  readRounds // for callers on this node
	leaderRounds readRounds // for all nodes, while this node is the leader
}

// waitCurrent returns nil when the local machine has applied everything that was committed before
// the call. It waits for a leader until ctx ends, but not longer than SubmitTimeout.
func (r *reader) waitCurrent(ctx context.Context) error {
	if r.isCurrent() {
		return nil
	}
	start := time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, r.cfg.SubmitTimeout, ErrNoLeader)
	defer cancel()
	for {
		index, err := r.localRounds.wait(ctx)
		if err == nil {
			if err := r.machine.WaitApplied(ctx, index); err != nil {
				return fmt.Errorf("wait for log index %d: %w", index, err)
			}
			r.metrics.readIndex.Observe(time.Since(start).Seconds())
			return nil
		}
		if errors.Is(err, ErrClosing) {
			return err
		}
		select {
		case <-time.After(readRetryPause):
		case <-ctx.Done():
			return fmt.Errorf("read index: %w (%w)", context.Cause(ctx), err)
		}
	}
}

// isCurrent reports whether the local machine has applied everything that is committed. Only a node
// that is the only voter can determine this without a request. It saves two goroutine switches for
// each read.
func (r *reader) isCurrent() bool {
	start := time.Now()
	if !r.node.wasOnlyVoter() {
		return false
	}
	current := r.leaderRounds.unlessClosed(func() bool {
		term, ready := r.node.readyLeaderTerm()
		index := r.node.commitIndex()
		// While this node is the only voter, no other node can commit an entry. The index was read
		// before this check, so it includes every entry that was committed before the call.
		if !ready || !r.node.isOnlyVoter() {
			return false
		}
		now, leads := r.node.leaderTerm()
		return leads && now == term && r.machine.AppliedIndex() >= index
	})
	if current {
		r.metrics.readIndex.Observe(time.Since(start).Seconds())
	}
	return current
}

// requestReadIndex gets a read index from the leader, which may be this node.
func (r *reader) requestReadIndex(ctx context.Context) (uint64, error) {
	leader := r.leader.get()
	switch {
	case !r.node.started():
		return 0, errNotStarted
	case leader.ID == "":
		return 0, ErrNoLeader
	case leader.ID == r.cfg.NodeID:
		return r.leaderRounds.wait(ctx)
	}
	ctx, cancel := context.WithTimeout(leader.replaced, readCallTimeout)
	defer cancel()
	b, err := r.peers.Call(ctx, leader.ID, peer.LaneSmall, methodReadIndex, []byte(r.cfg.NodeID))
	if err != nil {
		return 0, fmt.Errorf("get a read index from node %q: %w", leader.ID, err)
	}
	if len(b) != 8 {
		return 0, fmt.Errorf("node %q has returned a read index of %d bytes", leader.ID, len(b))
	}
	return binary.BigEndian.Uint64(b), nil
}

// confirmForMember returns a read index for the request of another member, which waits for at most readCallTimeout.
func (r *reader) confirmForMember(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, readCallTimeout)
	defer cancel()
	return r.leaderRounds.wait(ctx)
}

// confirmReadIndex returns a read index while this node is the leader. It reads the commit index,
// and then confirms with a quorum that this node is still the leader.
func (r *reader) confirmReadIndex(context.Context) (uint64, error) {
	replaced := r.leader.get().Changed
	term, ready := r.node.readyLeaderTerm()
	if !ready {
		return 0, errNotLeading
	}
	index := r.node.commitIndex()
	servers := r.node.servers()
	if err := r.quorum.confirm(servers, term, replaced); err != nil {
		return 0, fmt.Errorf("confirm leadership: %w", err)
	}
	if !r.node.leadsIn(term) {
		return 0, raft.ErrLeadershipLost
	}
	return index, nil
}

// readRounds shares read indexes between callers. One round serves all callers that arrived before
// it began. Callers that arrive during a round share the next one: an entry may have been committed
// after the round has read its index.
type readRounds struct {
	source func(ctx context.Context) (uint64, error) // returns a read index
	ctx    context.Context                           // of the Group; a round may outlive its callers
	loops  *tasks.Group

	mu      sync.Mutex // guards the fields below
	next    *readRound // collects callers; nil if there are none
	running bool
	closed  bool
	idle    chan struct{} // created by close; closed after the last round
}

type readRound struct {
	done  chan struct{} // closed when index or err is set
	index uint64
	err   error
}

// wait joins the next round and returns its result.
func (s *readRounds) wait(ctx context.Context) (uint64, error) {
	r, err := s.join()
	if err != nil {
		return 0, err
	}
	select {
	case <-r.done:
		return r.index, r.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

func (s *readRounds) join() (*readRound, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, ErrClosing
	}
	if s.next == nil {
		s.next = &readRound{done: make(chan struct{})}
	}
	r := s.next
	if !s.running {
		s.running = true
		if !s.loops.Go(s.run) {
			s.running, s.next = false, nil
			return nil, ErrClosing
		}
	}
	return r, nil
}

// unlessClosed returns the result of check, or false after close. close waits for the check.
func (s *readRounds) unlessClosed(check func() bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.closed && check()
}

// run performs rounds while there are callers.
func (s *readRounds) run() {
	for {
		s.mu.Lock()
		r := s.next
		s.next = nil
		if r == nil {
			s.running = false
			if s.closed {
				close(s.idle)
			}
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		r.index, r.err = s.source(s.ctx)
		close(r.done)
	}
}

// close rejects new callers. The returned channel is closed after the last round. Call it once.
func (s *readRounds) close() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed, s.idle = true, make(chan struct{})
	if !s.running {
		close(s.idle)
	}
	return s.idle
}
