package consensus

import (
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// pipelineLagMax is the number of entries by which a follower may lag behind while Raft uses a
	// pipeline. An idle pipeline sends appendEntriesMax entries per CommitTimeout, so a follower
	// would need minutes to catch up. Without a pipeline, the feeder fills each request.
	pipelineLagMax = 8 * appendEntriesMax
	// redialPause is the time between two attempts to reach a member.
	redialPause = 50 * time.Millisecond
	// voteRetryTimeout is the time after which a failed request for a vote is not repeated.
	voteRetryTimeout = 100 * time.Millisecond
)

var (
	errFarBehind        = errors.New("the follower is far behind; raft sends the log without a pipeline")
	errTakeOverTimeout  = errors.New("the member did not respond in time")
	errSnapshotNotLeads = errors.New("this node is not the leader any more; the new leader sends the snapshot")
)

// transport is a raft.NetworkTransport with workarounds. docs/design/raft.md lists the faults.
type transport struct {
	*raft.NetworkTransport
	node       *raftNode
	early      *earlyLog
	feeder     *feeder
	disk       *timedLog
	transfers  *snapshotTransfers
	receiver   *receiver
	heartbeats *heartbeatGuard
	moves      *moveGuard
	takeOvers  sync.WaitGroup // requests of TimeoutNow that are still running
	accepted   sync.Map       // by raft.ServerID, the time.Time of the last accepted heartbeat
	failed     sync.Map       // and of the last request that has failed
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.receiver.requests }

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, q *raft.AppendEntriesRequest,
	a *raft.AppendEntriesResponse) error {
	// Heartbeats and the requests of earlier terms come from other goroutines than the spans of moveGuard.
	replicates := (q.PrevLogEntry > 0 || len(q.Entries) > 0) && q.Term == t.node.term()
	if replicates {
		t.moves.endSpan(id)
	}
	err := t.appendWhenReachable(id, target, q, a)
	if err != nil || !a.Success {
		t.failed.Store(id, time.Now())
	} else if !replicates {
		t.accepted.Store(id, time.Now())
	}
	if replicates && err == nil && (a.Success || a.Term > q.Term) {
		t.moves.beginSpan(id)
	}
	return err
}

// appendWhenReachable waits until an unavailable member can be reached. After each failure, Raft would wait
// longer before the next attempt, up to ten seconds, also if the member is available again. Heartbeats return
// the error at once: they detect unavailable members. So does a request that uses the budget of the feeder.
func (t *transport) appendWhenReachable(id raft.ServerID, target raft.ServerAddress, q *raft.AppendEntriesRequest,
	a *raft.AppendEntriesResponse) (err error) {
	t.waitForDisk(id, q.Term)
	if q.PrevLogEntry == 0 && len(q.Entries) == 0 {
		return t.NetworkTransport.AppendEntries(id, target, q, a)
	}
	defer func() { t.feeder.answered(id, q, err == nil && a.Success) }()
	release, err := t.feeder.fill(id, q)
	if release != nil {
		defer release()
	}
	if err != nil {
		return err
	}
	limitCommit(q)
	for {
		err := t.NetworkTransport.AppendEntries(id, target, q, a)
		var unreachable *dialError
		if err == nil || release != nil || q.PrevLogTerm == 0 || !errors.As(err, &unreachable) || !t.node.leadsMember(id, q.Term) {
			return err
		}
		select {
		case <-time.After(redialPause):
		case <-t.node.streams.done:
			return err
		}
	}
}

// AppendEntriesPipeline implements raft.Transport.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	owner := pipelineOwner{t, id}
	if owner.hasSlowFollower() {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	inner, err := t.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	p := newPipeline(inner, owner)
	t.early.add(p) // A move that begins after the span finds the pipeline there.
	if t.moves.trySpan(id) != nil {
		_ = p.Close() // It has sent nothing.
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	return p, nil
}

// RequestVote implements raft.Transport. Raft sends one request to each member in an election.
// After a restart of the member, the connections that Raft keeps are broken, and the request would
// be lost. A repeated request gets the same response.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, q *raft.RequestVoteRequest,
	a *raft.RequestVoteResponse) error {
	return retryBroken(func() error { return t.NetworkTransport.RequestVote(id, target, q, a) })
}

// RequestPreVote implements raft.WithPreVote. See RequestVote.
//
// After a refusal, Raft waits for its election timeout. That is long on slow disks, but a pre-vote needs no disk. The request
// is therefore repeated at the pace of the configured timeout.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, q *raft.RequestPreVoteRequest,
	a *raft.RequestPreVoteResponse) error {
	pause := t.node.cfg.ElectionTimeout
	for began := time.Now(); ; {
		err := retryBroken(func() error { return t.NetworkTransport.RequestPreVote(id, target, q, a) })
		if err == nil && (a.Granted || a.Term > q.Term) || time.Since(began)+pause >= t.node.electionTimeout() {
			return err
		}
		select {
		case <-time.After(pause/2 + rand.N(pause/2)):
		case <-t.node.streams.done:
			return err
		}
		if r := t.node.current.Load(); r == nil || r.State() != raft.Candidate || r.CurrentTerm() >= q.Term {
			return err
		}
	}
}

// retryBroken repeats a request that fails at once on a broken connection. Each failure removes one
// connection of those that Raft keeps.
func retryBroken(request func() error) error {
	var unreachable *dialError
	for start, try := time.Now(), 0; ; try++ {
		err := request()
		if err == nil || errors.As(err, &unreachable) || try == raftConnsMax || time.Since(start) > voteRetryTimeout {
			return err
		}
	}
}

// TimeoutNow implements raft.Transport. It requests a member to take over the leadership. All
// proposals wait until it returns, so the timeout is shorter than that of other requests.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, q *raft.TimeoutNowRequest,
	_ *raft.TimeoutNowResponse) error {
	result := make(chan error, 1)
	t.takeOvers.Go(func() { result <- t.NetworkTransport.TimeoutNow(id, target, q, new(raft.TimeoutNowResponse)) })
	select {
	case err := <-result:
		return err
	case <-time.After(t.node.electionTimeout()):
		return errTakeOverTimeout
	}
}

// InstallSnapshot implements raft.Transport. The entries after the snapshot remain in the log until
// the member has them. Otherwise they could be removed while the snapshot is sent, and the member
// would need the next snapshot.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, q *raft.InstallSnapshotRequest,
	a *raft.InstallSnapshotResponse, data io.Reader) error {
	if !t.node.leadsMember(id, q.Term) {
		return errSnapshotNotLeads // the member would reject the snapshot only after it has read it
	}
	t.moves.endSpan(id)
	transfer, err := t.transfers.begin(string(id), q.LastLogIndex)
	if err != nil {
		return err
	}
	err = t.installIfNeeded(id, target, q, a, sentSnapshot{data, t.transfers, transfer})
	t.transfers.answered(transfer, err == nil && a.Success)
	if err == nil && (a.Success || a.Term > q.Term) {
		t.moves.beginSpan(id)
	}
	return err
}

// installIfNeeded sends a snapshot, unless the member has its last entry, and therefore all earlier ones. The
// goroutine of Raft for a removed member makes some last attempts. If the member was added again, a snapshot
// would make it delete the entries that it has acknowledged since.
func (t *transport) installIfNeeded(id raft.ServerID, target raft.ServerAddress, q *raft.InstallSnapshotRequest,
	a *raft.InstallSnapshotResponse, data io.Reader) error {
	var has raft.AppendEntriesResponse
	if err := t.NetworkTransport.AppendEntries(id, target, probeFor(q), &has); err != nil {
		return err
	}
	if has.Success || has.Term > q.Term {
		*a = raft.InstallSnapshotResponse{RPCHeader: has.RPCHeader, Term: has.Term, Success: has.Success}
		return nil
	}
	return t.NetworkTransport.InstallSnapshot(id, target, q, a, data)
}

// probeFor returns a request that a member accepts only if it has the last entry of a snapshot.
func probeFor(q *raft.InstallSnapshotRequest) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: q.RPCHeader, Term: q.Term, PrevLogEntry: q.LastLogIndex, PrevLogTerm: q.LastLogTerm}
}

// EncodePeer implements raft.Transport. Raft stores a vote with the encoded address of the candidate, and
// grants it again to each request with the same address and term. Without the ID, a node that has taken
// over the address of the leader would become a second leader of the same term.
func (t *transport) EncodePeer(id raft.ServerID, address raft.ServerAddress) []byte {
	_, addr := splitID(address)
	return []byte(withID(string(id), addr))
}

// DecodePeer implements raft.Transport.
func (t *transport) DecodePeer(encoded []byte) raft.ServerAddress {
	_, addr := splitID(raft.ServerAddress(encoded))
	return raft.ServerAddress(addr)
}

// SetHeartbeatHandler implements raft.Transport.
func (t *transport) SetHeartbeatHandler(process func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) { t.heartbeats.receive(rpc, process) })
}

// waitForDisk delays a message of the leader while its disk does not respond. The followers then
// elect another leader. The message does not fail, because Raft would wait before the next one.
func (t *transport) waitForDisk(id raft.ServerID, term uint64) {
	for t.disk.blocked() && t.node.leadsMember(id, term) {
		select {
		case <-time.After(blockedPause):
		case <-t.node.streams.done:
			return
		}
	}
}

// pipelineOwner is the owner of the pipeline to one follower.
type pipelineOwner struct {
	*transport
	id raft.ServerID
}

func (o pipelineOwner) lastIndex() uint64          { return o.node.lastIndex() }
func (o pipelineOwner) waitForDisk(term uint64)    { o.transport.waitForDisk(o.id, term) }
func (o pipelineOwner) follower() raft.ServerID    { return o.id }
func (o pipelineOwner) removePipeline(p *pipeline) { o.early.remove(p) }

// hasSlowFollower implements leaderLog. A follower needs one fsync for each request, and a request of a pipeline has at most
// appendEntriesMax entries. Without a pipeline, the feeder sends all that the follower lacks at once. An idle leader keeps
// the pipeline, which drops the repeated requests of Raft.
func (o pipelineOwner) hasSlowFollower() bool {
	theirs := o.receiver.reports.sustainedSyncTime(string(o.id), 2) // The follower would fall behind during more reports.
	if theirs <= muchSlowerSync {                                   // The usual case allocates nothing.
		return false
	}
	own, hasWritten := o.node.timeouts.own.recent(reportLife)
	return hasWritten && IsMuchSlower(theirs, own)
}

// acceptsHeartbeats implements leaderLog. Raft sends a heartbeat at most a fifth of the timeout after the last one.
func (o pipelineOwner) acceptsHeartbeats(since time.Time) bool {
	if at, ok := o.failed.Load(o.id); ok && !at.(time.Time).Before(since) {
		return false
	}
	at, ok := o.accepted.Load(o.id)
	return ok && time.Since(at.(time.Time)) < o.node.cfg.HeartbeatTimeout/4
}

// splitRequest returns the request for the first n entries of q, and the one that follows it.
func splitRequest(q *raft.AppendEntriesRequest, n int) (first, rest *raft.AppendEntriesRequest) {
	one, other := *q, *q
	one.Entries, other.Entries = q.Entries[:n], q.Entries[n:]
	other.PrevLogEntry, other.PrevLogTerm = q.Entries[n-1].Index, q.Entries[n-1].Term
	limitCommit(&one)
	return &one, &other
}

// limitCommit limits the commit index of a request to the last entry that the follower compares with
// the leader. A follower commits up to the commit index or up to its own last entry. Its entries after
// the compared ones may come from another leader.
func limitCommit(q *raft.AppendEntriesRequest) {
	last := q.PrevLogEntry
	if n := len(q.Entries); n > 0 {
		last = q.Entries[n-1].Index
	}
	q.LeaderCommitIndex = min(q.LeaderCommitIndex, last)
}
