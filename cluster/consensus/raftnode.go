package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/diskspace"
)

const (
	// raftTimeout limits one request of Raft. See progressConn for large requests and snapshots.
	raftTimeout = 5 * time.Second
	// raftConnsMax is the number of unused connections that Raft keeps for each member.
	raftConnsMax = 3
	// raftCacheBytes limits the newest log entries in memory: two batches in flight and one request.
	raftCacheBytes = 16 << 20
)

// raftNode is the instance of hashicorp/raft on this node. Before start, it has no term, no log and
// no members, and it does not answer requests of Raft: a node with an empty log must not vote.
type raftNode struct {
	cfg     Config
	log     *slog.Logger
	streams *streams
	current atomic.Pointer[instance]

	timeouts timeouts

	// readyTerm is the term in which this node is the leader and has applied all entries of earlier
	// leaders; 0 if there is none.
	readyTerm atomic.Uint64
	// checked is the configuration at the last call of checkMembers. Raft copies its configuration for
	// each caller, so frequent callers use this field.
	checked atomic.Pointer[[]raft.Server]
}

// instance is a running hashicorp/raft.
type instance struct {
	*raft.Raft
	transport *transport
	log       *sizedLog
}

// start starts Raft. It is called once.
func (n *raftNode) start(machine raft.BatchingFSM, stores Stores, reports *reports, removableTo func(first, last uint64) uint64) error {
	if err := n.removeCoveredLog(stores); err != nil {
		return err
	}
	disk := newTimedLog(stores.Log, n.blockedLimit, &n.timeouts.own, n.log)
	sized := newSizedLog(disk)
	transfers := newSnapshotTransfers(sized, reports)
	transfers.isMember = func(id string) bool { return containsServer(n.servers(), raft.ServerID(id)) }
	outlines := outlineLog{retainingLog{sized, transfers, stores.Snapshots, removableTo}, measured(stores.Log), n.isLeader}
	cache := newLogCache(outlines, raftCacheBytes)
	backlog := newBacklogLog(cache, n, backlogBytesMax)
	early := &earlyLog{LogStore: backlog, commits: n}
	votes := &voteStore{StableStore: stores.Stable, node: n, reports: reports}
	guard := &heartbeatGuard{StableStore: votes}

	rc := n.cfg.raftConfig()
	rc.Logger = newRaftLogger(n.log)
	configured := raft.ReloadableConfig{
		TrailingLogs: rc.TrailingLogs, SnapshotInterval: rc.SnapshotInterval, SnapshotThreshold: rc.SnapshotThreshold,
		HeartbeatTimeout: rc.HeartbeatTimeout, ElectionTimeout: rc.ElectionTimeout,
	}
	rc.HeartbeatTimeout += time.Millisecond
	rc.ElectionTimeout += time.Millisecond

	t := &transport{node: n, early: early, disk: disk, transfers: transfers, heartbeats: guard, moves: newMoveGuard()}
	t.feeder = newFeeder(n, cache, outlines)
	t.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: n.streams, ServerAddressProvider: n.streams, MaxPool: raftConnsMax, Timeout: raftTimeout, Logger: rc.Logger,
	})
	snapshots := watchedSnapshots{stores.Snapshots, n.streams, n.cfg.Health}
	t.receiver = &receiver{
		replica: n.cfg.Replica, log: n.log, streams: n.streams, entries: early, snapshots: stores.Snapshots,
		requests: make(chan raft.RPC), reports: reports, backlog: backlog, votes: votes,
	}
	r, err := raft.NewRaft(rc, backlogMachine{outlineMachine{machine, outlines, n.cfg.Replica}, backlog}, early, guard, snapshots, t)
	if err != nil {
		t.Close()
		return fmt.Errorf("start raft: %w", err)
	}
	guard.raft.Store(r)
	t.receiver.start(r, t.NetworkTransport.Consumer())
	n.current.Store(&instance{r, t, sized})
	n.checkMembers()
	if n.wasOnlyVoter() {
		// Raft checks for a leader at once when its heartbeat timeout becomes shorter. A single
		// node then becomes the leader without waiting for the timeout.
		if err := r.ReloadConfig(configured); err != nil {
			return errors.Join(fmt.Errorf("configure raft: %w", err), n.stop())
		}
	}
	n.adaptTimeouts(reports)
	return nil
}

// removeCoveredLog removes all entries from a log that ends before the newest snapshot. Raft does
// this after it has installed a snapshot, but not at the start. After a crash in between, the log
// could not accept the next entry. It also removes the log that a crash has left beside a stand-in.
func (n *raftNode) removeCoveredLog(stores Stores) error {
	log := stores.Log
	if !isMonotonic(log) {
		return nil // this store accepts entries after a gap
	}
	snapshots, err := stores.Snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	first, err := log.FirstIndex()
	if err != nil {
		return fmt.Errorf("read the start of the raft log: %w", err)
	}
	last, err := log.LastIndex()
	if err != nil {
		return fmt.Errorf("read the end of the raft log: %w", err)
	}
	if len(snapshots) == 0 || last == 0 || last >= snapshots[0].Index && n.cfg.Replica.Awaited() == 0 {
		return nil
	}
	n.log.Info("the newest snapshot covers the whole raft log; the log is emptied", "snapshot", snapshots[0].Index,
		"log_end", last)
	if err := log.DeleteRange(first, last); err != nil {
		return fmt.Errorf("remove raft log entries %d to %d, which snapshot %s covers: %w", first, last,
			snapshots[0].ID, err)
	}
	return nil
}

// stop stops Raft. Its futures may never complete after that.
func (n *raftNode) stop() error {
	r := n.current.Load()
	if r == nil {
		return n.streams.Close()
	}
	stopping := r.Shutdown()
	r.transport.Close() // Raft would wait for members that do not respond,
	n.streams.hangUp()  // and for a snapshot that does not arrive
	err := stopping.Error()
	r.transport.CloseStreams()
	r.transport.takeOvers.Wait()
	r.transport.receiver.running.Wait()
	if err != nil {
		return fmt.Errorf("stop raft: %w", err)
	}
	return nil
}

func (n *raftNode) started() bool { return n.current.Load() != nil }

// stalled returns Status.Stalled.
func (n *raftNode) stalled(disk diskspace.Level) string {
	r := n.current.Load()
	switch {
	case r == nil:
		return ""
	case r.transport.disk.blockedFor(max(reportLife, n.blockedLimit())):
		return "has a disk that does not respond"
	}
	return r.transport.receiver.stalled(disk)
}

// incoming returns Status.Incoming.
func (n *raftNode) incoming() SnapshotProgress {
	if r := n.current.Load(); r != nil {
		if data := r.transport.receiver.receiving.Load(); data != nil {
			return SnapshotProgress{Index: data.request.LastLogIndex, ReceivedBytes: data.received.Load(), TotalBytes: data.request.Size}
		}
	}
	return SnapshotProgress{}
}

// awaited returns Status.Awaited.
func (n *raftNode) awaited() uint64 {
	index := n.cfg.Replica.Awaited()
	if r := n.current.Load(); r != nil {
		index = max(index, r.transport.receiver.wanted.Load())
	}
	return index
}

func (n *raftNode) isLeader() bool {
	r := n.current.Load()
	return r != nil && r.State() == raft.Leader
}

// leaderTerm returns the term in which this node is the leader, or false. The term only increases,
// and a node stops being the leader before its term changes. So if the term is the same before and
// after the check of the state, the node was the leader of this term.
func (n *raftNode) leaderTerm() (term uint64, leads bool) {
	r := n.current.Load()
	if r == nil {
		return 0, false
	}
	before := r.CurrentTerm()
	if r.State() != raft.Leader {
		return 0, false
	}
	return before, r.CurrentTerm() == before
}

// readyLeaderTerm is leaderTerm for a leader that has applied all entries of earlier leaders.
func (n *raftNode) readyLeaderTerm() (term uint64, ready bool) {
	term, leads := n.leaderTerm()
	return term, leads && n.readyTerm.Load() == term
}

// leadsIn reports whether this node is the leader of a term.
func (n *raftNode) leadsIn(term uint64) bool {
	current, leads := n.leaderTerm()
	return leads && current == term
}

// leadsMember reports whether this node is the leader of a term, and id is a member.
func (n *raftNode) leadsMember(id raft.ServerID, term uint64) bool {
	return n.leadsIn(term) && containsServer(n.servers(), id)
}

// servers returns the latest configuration, which may be uncommitted.
func (n *raftNode) servers() []raft.Server {
	r := n.current.Load()
	if r == nil {
		return nil
	}
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return f.Configuration().Servers
}

// checkMembers updates checked. It runs after each change of the members or the leader, and periodically.
func (n *raftNode) checkMembers() {
	servers := n.servers()
	n.checked.Store(&servers)
}

// checkedServers returns the configuration at the last check. The caller must not change it.
func (n *raftNode) checkedServers() []raft.Server {
	if servers := n.checked.Load(); servers != nil {
		return *servers
	}
	return nil
}

// isOnlyVoter reports whether this node is the only voter.
func (n *raftNode) isOnlyVoter() bool { return n.isOnlyVoterOf(n.servers()) }

// wasOnlyVoter is isOnlyVoter at the last check.
func (n *raftNode) wasOnlyVoter() bool { return n.isOnlyVoterOf(n.checkedServers()) }

func (n *raftNode) isOnlyVoterOf(servers []raft.Server) bool {
	for _, s := range servers {
		if s.Suffrage == raft.Voter && string(s.ID) != n.cfg.NodeID {
			return false
		}
	}
	return containsServer(servers, raft.ServerID(n.cfg.NodeID))
}

// inFlightMax returns the number of batches that this node proposes at the same time, and of
// entries that the leader writes. On a single node, a second one would only wait for the disk.
func (n *raftNode) inFlightMax() int {
	if n.wasOnlyVoter() {
		return 1
	}
	return 2
}

func (n *raftNode) term() uint64 {
	if r := n.current.Load(); r != nil {
		return r.CurrentTerm()
	}
	return 0
}

func (n *raftNode) lastIndex() uint64 {
	if r := n.current.Load(); r != nil {
		return r.LastIndex()
	}
	return 0
}

func (n *raftNode) commitIndex() uint64 {
	if r := n.current.Load(); r != nil {
		return r.CommitIndex()
	}
	return 0
}

// startElection makes this node a candidate, as a leader that transfers the leadership to this node
// does.
func (n *raftNode) startElection() error {
	request := raft.TimeoutNowRequest{RPCHeader: n.header()}
	self, addr := raft.ServerID(n.cfg.NodeID), raft.ServerAddress(n.streams.local)
	return n.current.Load().transport.TimeoutNow(self, addr, &request, nil)
}

// sendNotification implements notificationSender.
func (n *raftNode) sendNotification(to raft.Server, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	return n.current.Load().transport.NetworkTransport.AppendEntries(to.ID, to.Address, q, a)
}

// follows implements heartbeater. It uses transport.AppendEntries, which blocks while the disk of
// this node does not respond. Such a leader is therefore not confirmed.
func (n *raftNode) follows(voter raft.Server, term uint64) bool {
	request := raft.AppendEntriesRequest{RPCHeader: n.header(), Term: term, Leader: n.address()}
	var response raft.AppendEntriesResponse
	err := n.current.Load().transport.AppendEntries(voter.ID, voter.Address, &request, &response)
	return err == nil && response.Success && response.Term == term
}

// header returns the header of a request that this node sends in the name of Raft.
func (n *raftNode) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.cfg.NodeID), Addr: n.address()}
}

// address returns the address of this node as Raft sends it.
func (n *raftNode) address() []byte { return []byte(withID(n.cfg.NodeID, n.streams.local)) }

func containsServer(servers []raft.Server, id raft.ServerID) bool {
	_, ok := findServer(servers, id)
	return ok
}

func findServer(servers []raft.Server, id raft.ServerID) (raft.Server, bool) {
	for _, s := range servers {
		if s.ID == id {
			return s, true
		}
	}
	return raft.Server{}, false
}
