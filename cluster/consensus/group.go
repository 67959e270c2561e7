package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/internal/diskspace"
	"mainstem/internal/tasks"
	"mainstem/stream"
)

// closeTimeout limits how long StopCommands and Close wait for operations in progress.
const closeTimeout = 10 * time.Second

// The methods of requests between the nodes of a group. Add new methods at the end.
const (
	methodBatch       byte = 1 + iota // envelope → results
	methodTracedBatch                 // W3C headers, envelope → results
	methodReadIndex                   // ID of the calling node → u64 log index

	// MethodsMax is the highest method that this package may use.
	MethodsMax = 15
)

var (
	// ErrNoLeader means that no leader was found in time. The command was not proposed.
	ErrNoLeader = errors.New("no leader is known; nothing was written, retry later")

	// ErrClosing means that this node is stopping. The command was not proposed.
	ErrClosing = errors.New("this node is stopping; nothing was written, use another node")

	// ErrBusy means that too many commands wait for a batch. The command was not proposed.
	ErrBusy = errors.New("too many commands are waiting; nothing was written, retry later")

	// ErrTooLarge means that a command exceeds the limit for a log entry.
	ErrTooLarge = errors.New("the command exceeds the size limit of a log entry; nothing was written")

	errNotStarted = errors.New("this node has not been admitted to a cluster yet")
	errNotLeading = errors.New("this node is not the leader, or has not applied all entries of earlier leaders yet")
)

// Group is this node's part of a Raft group.
type Group struct {
	cfg        Config
	log        *slog.Logger
	stores     Stores
	machine    Machine
	peers      Peers
	membership Membership
	metrics    *metrics

	node      *raftNode
	clock     *clock
	replicas  *clock // the clocks of read replicas, which do not count for the agreed time
	reports   reports
	leader    *knownLeader
	entries   *entryWriter
	proposer  *proposer
	reader    *reader
	notifier  *commitNotifier
	candidacy *candidacy
	truncater logTruncater

	ctx       context.Context // ends with Close
	cancel    context.CancelFunc
	raftUsers tasks.Group // goroutines that call Raft; they end before Raft stops
	loops     tasks.Group // other goroutines; some end only after Raft has closed its connections
	changing  tasks.Gate  // a change of the members that Raft has not accepted yet
	// hasOpenChange is true until its commit. Raft does not tell whether its latest configuration is committed.
	hasOpenChange atomic.Bool
	transferring  atomic.Bool // during Transfer
}

// New returns a Group. It does not take part in Raft before Start.
func New(cfg Config, machine Machine, stores Stores, peers Peers, membership Membership, address string) (*Group, error) {
	cfg = cfg.WithDefaults()
	g := &Group{
		cfg: cfg, log: cfg.Log, stores: stores, machine: machine, peers: peers, membership: membership, metrics: newMetrics(),
		clock: newClock(cfg.Now, func() stream.Time { return machine.LogTime() }),
	}
	g.clock.ignoresOwn, g.replicas = cfg.ReadReplica, newClock(cfg.Now, nil)
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.leader = newKnownLeader(g.ctx, cfg.Now())
	g.node = &raftNode{cfg: cfg, log: cfg.Log, streams: newStreams(cfg.NodeID, peers, address)}
	g.node.streams.diskTime = g.reports.diskTime
	g.candidacy = &candidacy{cfg: cfg, log: cfg.Log, node: g.node, leader: g.leader, peers: peers,
		suspects: make(chan string, 1)}
	g.truncater = logTruncater{cfg: cfg, log: cfg.Log, node: g.node, reports: &g.reports, snapshots: stores.Snapshots, submit: g.Submit,
		sizes: measured(stores.Log)}
	g.truncater.checkedBudget = trailingBudget(cfg, diskspace.OK, 0)
	g.entries = &entryWriter{cfg: cfg, log: cfg.Log, node: g.node, clock: g.clock, machine: machine, membership: membership}
	g.entries.warnings.Interval = clockWarnInterval
	g.entries.pending.awaited = map[*byte]chan any{}
	g.entries.outage.failed = tasks.NewTrigger()
	g.entries.forwarded.max = cfg.ForwardedBytes
	g.entries.batches = newBatcher(batchLimits{bytes: cfg.MaxBatchBytes, commands: math.MaxInt,
		envelopes: entryEnvelopesMax}, g.entries, new(tasks.Group)) // Close waits for these goroutines with a limit.
	g.proposer = &proposer{
		cfg: cfg, log: cfg.Log, node: g.node, leader: g.leader, peers: peers, membership: membership, entries: g.entries,
		machine: machine, metrics: g.metrics, ctx: g.ctx, session: session{opening: tasks.NewMutex()},
	}
	g.proposer.batches = newBatcher(batchLimits{bytes: cfg.MaxBatchBytes, commands: cfg.MaxBatchCommands,
		envelopes: cfg.MaxBatchCommands}, g.proposer, &g.loops)
	g.entries.batches.delay.gap, g.proposer.batches.delay.gap = cfg.BatchGap, cfg.BatchGap
	g.entries.batches.delay.streams.hasBatches = true
	g.proposer.unpacked = newUnpackedBudget(cfg.PackAboveRate)
	g.proposer.batches.traced = cfg.Tracer != nil
	g.reader = &reader{
		cfg: cfg, node: g.node, leader: g.leader, machine: machine, peers: peers, metrics: g.metrics,
		quorum: newQuorumCheck(cfg.NodeID, g.node, &g.loops),
	}
	g.reader.localRounds = readRounds{source: g.reader.requestReadIndex, ctx: g.ctx, loops: &g.loops}
	g.reader.leaderRounds = readRounds{source: g.reader.confirmReadIndex, ctx: g.ctx, loops: &g.raftUsers}
	g.notifier = newCommitNotifier(g.node, &g.reports, &g.loops)
	if err := g.metrics.register(cfg.Metrics, g); err != nil {
		g.cancel()
		return nil, err
	}
	cfg.Conditions.Watch(conditions.SlowDisk, g.node.timeouts.own.faults)
	return g, nil
}

// CheckState reports whether the stores of the group contain its state. See Stores.CheckState.
func (g *Group) CheckState() (bool, error) { return g.stores.CheckState() }

// Bootstrap writes the first log entry of a new group, which contains its members. Call it before
// Start.
func (g *Group) Bootstrap(members []Member) error {
	if g.stores.currentTerm() != 0 { // a crash has interrupted an earlier attempt
		if err := g.stores.Stable.SetUint64([]byte(currentTermKey), 0); err != nil {
			return fmt.Errorf("reset the raft term: %w", err)
		}
	}
	servers := make([]raft.Server, len(members))
	for i, m := range members {
		servers[i] = raft.Server{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.Address), Suffrage: raft.Voter}
	}
	err := raft.BootstrapCluster(g.cfg.raftConfig(), g.stores.Log, g.stores.Stable, g.stores.Snapshots, nil,
		raft.Configuration{Servers: servers})
	if err != nil {
		return fmt.Errorf("write the first entry of the raft log: %w", err)
	}
	return nil
}

// Start starts Raft. The stores contain the state of a group, or the leader of a group will send
// it. Call Start once.
func (g *Group) Start() error {
	machine := pendingMachine{timedMachine{g.machine, g.metrics}, &g.entries.pending}
	stores := g.stores
	stores.Snapshots = freshSnapshots{stores.Snapshots, func(id string) string { return g.truncater.refreshSnapshot(g.ctx, id) }}
	g.truncater.inherit(stores.Log)
	if err := g.node.start(machine, stores, &g.reports, g.truncater.removableTo); err != nil {
		return err
	}
	r := g.node.current.Load()
	g.raftUsers.Go(func() { g.watchKnownLeader(g.ctx, r) })
	g.raftUsers.Go(func() { g.runLeaderTasks(g.ctx, r) })
	g.raftUsers.Go(func() { g.candidacy.run(g.ctx) })
	g.raftUsers.Go(func() { g.truncater.run(g.ctx) })
	g.loops.Go(func() { g.proposer.runTrials(g.ctx) })
	if disk, ok := g.stores.Stable.(DiskProber); ok {
		g.loops.Go(func() { g.node.timeouts.own.probe(g.ctx, disk) })
	}
	return nil
}

// Submit writes a command to the log and returns its result. It fails with peer.ErrOutcomeUnknown
// if the command may or may not be in the log, and with an error of Membership.CheckCommands if the
// members do not accept the command. If stage is not nil, Submit calls it with the duration of each
// stage.
func (g *Group) Submit(ctx context.Context, c stream.Command, stage StageFunc) (stream.Result, error) {
	return g.proposer.submit(ctx, c, stage)
}

// SubmitAll is Submit for commands that share a batch, in their order. It passes the result of each one to done, on the
// goroutine of the caller. A command that is refused does not affect the others.
func (g *Group) SubmitAll(ctx context.Context, commands []stream.Command, done func(i int, r stream.Result, err error)) {
	g.proposer.submitAll(ctx, commands, done)
}

// WaitCurrent returns nil when the local machine has applied everything that was committed before
// the call. It waits for a leader until ctx ends, but not longer than SubmitTimeout.
func (g *Group) WaitCurrent(ctx context.Context) error { return g.reader.waitCurrent(ctx) }

// IsCurrent reports whether the local machine has applied everything that is committed. It is
// always false if there are other voters.
func (g *Group) IsCurrent() bool { return g.reader.isCurrent() }

// LeaderProgress returns the applied index while this node is the leader, and 0 otherwise.
func (g *Group) LeaderProgress() uint64 {
	if _, leads := g.node.leaderTerm(); !leads {
		return 0
	}
	return g.reader.machine.AppliedIndex()
}

// Applied must be called after each applied batch, with the index and the term of its last entry.
// On the leader, it notifies the followers that need the commit index; see commitNotifier. It does
// not block.
func (g *Group) Applied(index, term uint64) {
	current, leads := g.node.leaderTerm()
	if !leads || current != term || index == 0 {
		return
	}
	if g.node.lastIndex() > index || g.proposer.batches.queued() {
		return // the next entries contain the commit index
	}
	g.notifier.notify(g.ctx, commitNotification{Index: index, Term: term})
}

// Observe stores the report of another member.
func (g *Group) Observe(id string, r Report) {
	g.reports.put(id, r)
	g.node.adaptTimeouts(&g.reports)
	if running := g.node.current.Load(); running != nil && !g.cfg.ReadReplica { // A read replica never sends entries.
		running.transport.transfers.observe(id, r.Incoming, r.LogEnd)
	}
}

// ObserveClock stores the current time of another member.
func (g *Group) ObserveClock(id string, now time.Time) { g.observeClock(id, now, false) }

// ObserveDelayedClock is ObserveClock for a time that has travelled for an unknown duration. It counts
// until the first call of ObserveClock.
func (g *Group) ObserveDelayedClock(id string, sent time.Time) { g.observeClock(id, sent, true) }

func (g *Group) observeClock(id string, now time.Time, delayed bool) {
	to, other := g.clock, g.replicas
	servers := g.node.servers()
	if s, _ := findServer(servers, raft.ServerID(id)); isReadReplica(s) {
		to, other = other, to
	}
	to.observe(id, now, delayed)
	other.forget(id) // A node can return with another role.
}

// ForgetClock removes the clock of a node that is no longer a member.
func (g *Group) ForgetClock(id string) {
	g.clock.forget(id)
	g.replicas.forget(id)
}

// AgreedTime returns the time that this node would write into the log now if it were the leader. It
// is the time of this node while no other clock is known.
func (g *Group) AgreedTime() time.Time { return g.clock.read().agreed() }

// RepairedTime returns the time to which stream.RepairClock would set the log back. Unlike AgreedTime, it
// does not depend on the time of the log.
func (g *Group) RepairedTime() time.Time { return g.clock.read().withoutLog().agreed() }

// ClockOffsets returns by how much the clock of each other member is ahead of the clock of this node.
func (g *Group) ClockOffsets() map[string]time.Duration {
	offsets := g.clock.offsets()
	maps.Copy(offsets, g.replicas.offsets())
	return offsets
}

// LatestTime returns the latest time that any member would write into the log now if it were the
// leader.
func (g *Group) LatestTime() time.Time { return g.clock.read().latest() }

// SetDiskLevel reduces the size of the log on a disk with little free space.
func (g *Group) SetDiskLevel(level diskspace.Level) { g.truncater.disk.Store(level) }

// RequestSnapshot requests a snapshot of this node within about a second.
func (g *Group) RequestSnapshot() { g.truncater.requested.Store(true) }

// DeclineLeadership prevents this node from becoming a candidate before its heartbeat timeout.
func (g *Group) DeclineLeadership() { g.candidacy.declining.Store(true) }

// Serve returns the response to a request of another member. For a forwarded batch, see
// entryWriter.serve.
func (g *Group) Serve(ctx context.Context, method byte, body []byte) ([]byte, error) {
	if !g.node.started() {
		return nil, peer.NoEffect(errNotStarted)
	}
	switch method {
	case methodBatch:
		return g.entries.serve(body)
	case methodTracedBatch:
		ctx, envelope, err := splitTraced(ctx, body)
		if err != nil {
			return nil, peer.Refuse("%v", err)
		}
		span := startProposalSpan(ctx, g.cfg.Tracer)
		response, err := g.entries.serve(envelope)
		endSpan(span, err)
		return response, err
	case methodReadIndex:
		return g.serveReadIndex(ctx, string(body))
	}
	return nil, peer.Refuse("this version does not support method %d", method)
}

// serveReadIndex returns a read index to another member.
func (g *Group) serveReadIndex(ctx context.Context, from string) ([]byte, error) {
	if _, ready := g.node.readyLeaderTerm(); !ready {
		return nil, peer.NoEffect(errNotLeading)
	}
	g.notifier.readRequested(g.ctx, raft.ServerID(from))
	index, err := g.reader.confirmForMember(ctx)
	if err != nil {
		return nil, peer.NoEffect(err)
	}
	return binary.BigEndian.AppendUint64(nil, index), nil
}

// ServeRaw gives a connection from another member to Raft. It returns after Raft has closed the
// connection.
func (g *Group) ServeRaw(c net.Conn, from string) {
	g.node.streams.serve(c)
	g.candidacy.connectionEnded(from)
}

// Isolate closes the connections of Raft and prevents new ones. This node then neither votes nor
// follows a leader.
func (g *Group) Isolate() { g.node.streams.block() }

// Status describes this node's part of the group.
type Status struct {
	Started     bool
	Leading     bool // this node is the leader
	LeaderReady bool // this node is the leader and has applied all entries of earlier leaders
	OnlyVoter   bool
	Term        uint64
	CommitIndex uint64
	LastIndex   uint64 // of the local log

	// Stalled says why this node stores no new entries, as the rest of a sentence about the node. It is "" if it does.
	Stalled string
	// Awaited is the lowest index of a snapshot that this node needs instead of entries, or 0.
	Awaited uint64
	// Incoming is the snapshot that this node is receiving, or the zero value.
	Incoming SnapshotProgress
	// WritesFail is true if this node has tried to write for half of SubmitTimeout without a success.
	WritesFail bool
	// HasPending is true while this node waits for the commit or the result of an entry that it has given to Raft.
	HasPending bool
}

// Status returns the current status.
func (g *Group) Status() Status {
	_, ready := g.node.readyLeaderTerm()
	outage, _ := g.entries.outage.state()
	return Status{
		Stalled: g.node.stalled(g.truncater.diskLevel()), Awaited: g.node.awaited(), Incoming: g.node.incoming(),
		WritesFail: outage > g.cfg.OutageLimit(), HasPending: g.entries.pending.count.Load() > 0,
		Started: g.node.started(), Leading: g.node.isLeader(), LeaderReady: ready, OnlyVoter: g.node.isOnlyVoter(),
		Term: g.node.term(), CommitIndex: g.node.commitIndex(), LastIndex: g.node.lastIndex(),
	}
}

// LogStart returns the index of the first entry in the local log, or 0 if there is none.
func (g *Group) LogStart() uint64 {
	first, _ := g.stores.Log.FirstIndex() // 0 after an error
	return first
}

// StopCommands rejects new commands and waits for those in progress.
func (g *Group) StopCommands() {
	// After the shutdown of Raft, the outcome of these commands would be unknown.
	g.wait("batches in flight", g.proposer.batches.close())
	g.wait("entries in progress", g.entries.inProgress.Close())
}

// Closing reports whether StopCommands was called.
func (g *Group) Closing() bool { return g.proposer.batches.isClosed() }

// Close stops the group. Call StopCommands first, and call Close once.
func (g *Group) Close() error {
	g.wait("read indexes", g.reader.localRounds.close())
	g.wait("read indexes for other nodes", g.reader.leaderRounds.close())
	g.cancel()
	g.wait("changes of the members", g.changing.Close())
	g.raftUsers.Wait()
	err := g.node.stop()
	g.wait("entries that raft has not answered", g.entries.batches.close())
	// Raft does not wait for the goroutines that read its connections. They may write to the
	// stores, which the caller closes next.
	g.wait("connections of raft", g.node.streams.serving.Close())
	g.loops.Wait()
	g.metrics.set.Unregister()
	return err
}

func (g *Group) wait(what string, done <-chan struct{}) {
	select {
	case <-done:
	case <-time.After(closeTimeout):
		g.log.Error("close does not wait any longer", "for", what)
	}
}
