package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/internal/metricset"
	"mainstem/internal/tasks"
	"mainstem/stream"
)

// drainTimeout limits how long Close waits for responses to other nodes.
const drainTimeout = 10 * time.Second

// Node is this process in its cluster.
type Node struct {
	cfg       Config
	log       *slog.Logger
	machine   Machine
	discovery Discovery
	identity  *ownIdentity
	group     *consensus.Group
	peers     *peer.Endpoint

	admission *admission
	catchUp   *catchUp
	changes   *memberChanges
	addresses *addressBook
	reports   *reportTable
	levels    *featureLevels
	space     *diskSpace
	tokens    *tokenAdopter
	drainer   *drainer
	exclusion *exclusion
	metrics   *metricset.Set
	reporter  *reporter
	poll      *voterPoll
	summary   summarizer
	split     splitGuard

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	loops   tasks.Group
	closing tasks.Mutex // guards the fields below
	closed  bool
	err     error // result of Close
}

// Open starts a node. A node with state continues as a member of its cluster. A new node joins or
// creates a cluster in the background. Open closes the discovery if it returns an error.
func Open(cfg Config, machine Machine, stores Stores, network peer.Network, discovery Discovery) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, errors.Join(err, discovery.Close())
	}
	cfg = cfg.withDefaults()
	cfg.Log = cfg.Log.With("node", cfg.NodeID)
	identity, hasState, err := loadIdentity(cfg.NodeID, stores)
	if err != nil {
		return nil, errors.Join(err, discovery.Close())
	}
	n := &Node{
		cfg: cfg, log: cfg.Log, machine: machine, discovery: discovery, identity: identity,
		closing: tasks.NewMutex(),
		reports: &reportTable{life: reportsReachable * cfg.StatusInterval, last: map[string]memberReport{},
			otherToken: map[string]bool{}, failures: map[string]error{}, started: time.Now()},
		tokens: &tokenAdopter{token: cfg.AdminToken, nodeID: cfg.NodeID, log: cfg.Log},
	}
	n.reports.commits.life, n.reports.commits.old = n.reports.life, machine.AppliedIndex()
	n.ctx, n.cancel = context.WithCancel(context.Background())
	if err := n.open(stores, network, hasState); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// open creates the parts of the node, from the lowest to the highest, and starts them.
func (n *Node) open(stores Stores, network peer.Network, hasState bool) (err error) {
	cfg := n.cfg
	n.group, err = consensus.New(cfg.Config, n.machine, stores.raft(), groupPeers{n}, groupMembership{n}, cfg.AdvertisePeer)
	if err != nil {
		return err
	}
	n.peers, err = peer.Listen(peer.Config{
		NodeID: cfg.NodeID, Network: network, JoinKeys: cfg.JoinKeys, Membership: requests{n}, Handler: requests{n}, Log: cfg.Log,
		DialTimeout: cfg.networkTimeout(),
	})
	if err != nil {
		return err
	}
	n.addresses = &addressBook{
		nodeID: cfg.NodeID, own: cfg.AdvertisePeer, identity: n.identity, discovery: n.discovery, group: n.group, peers: n.peers,
		reports: n.reports, log: cfg.Log, searches: &n.loops, moved: map[string]string{}, dialling: map[peer.Target]bool{},
	}
	n.exclusion = &exclusion{stable: stores.Stable, log: cfg.Log, identity: n.identity, group: n.group,
		conditions: cfg.Conditions, done: make(chan struct{})}
	exchange := tasks.NewTrigger()
	n.space = &diskSpace{nodeID: cfg.NodeID, local: cfg.Local, log: cfg.Log, group: n.group, reports: n.reports,
		exchange: exchange}
	n.levels = &featureLevels{nodeID: cfg.NodeID, version: cfg.Version, own: *cfg.Level, limit: byte(cfg.MaxLevel),
		log: cfg.Log, group: n.group, reports: n.reports, stop: cfg.Stop,
		local: cfg.Local, stable: stores.Stable, started: time.Now(), newcomers: map[string]*newcomer{}}
	n.levels.loadAgreed()
	n.catchUp = &catchUp{cfg: cfg, machine: n.machine, group: n.group, reports: n.reports, exchange: exchange}
	n.changes = &memberChanges{
		cfg: cfg, log: cfg.Log, group: n.group, reports: n.reports, levels: n.levels, addresses: n.addresses, lock: tasks.NewMutex(),
	}
	n.admission = &admission{
		cfg: cfg, log: cfg.Log, stable: stores.Stable, identity: n.identity, group: n.group, peers: n.peers, discovery: n.discovery,
		levels: n.levels, seeds: n.seeds(), done: make(chan struct{}), unequal: map[string]int{},
	}
	departure := &departure{}
	n.reporter = &reporter{
		cfg: cfg, log: cfg.Log, machine: n.machine, discovery: n.discovery, identity: n.identity, group: n.group,
		peers: n.peers, addresses: n.addresses, admission: n.admission, reports: n.reports, levels: n.levels,
		space: n.space, tokens: n.tokens, exclusion: n.exclusion, departure: departure, due: exchange,
		ready: n.Ready, noCommit: n.commitProblem, conflicts: n.ownConflicts,
	}
	n.poll = &voterPoll{reporter: n.reporter, lock: tasks.NewMutex()}
	n.drainer = &drainer{
		cfg: cfg, log: cfg.Log, machine: n.machine, group: n.group, admission: n.admission, exclusion: n.exclusion, reports: n.reports,
		reporter: n.reporter, departure: departure,
		transfer: &leadershipTransfer{cfg: cfg, log: cfg.Log, group: n.group, reporter: n.reporter},
	}
	if n.metrics, err = metricset.Register(cfg.Metrics, nodeMetrics(n)...); err != nil {
		return err
	}
	watchConditions(cfg.Conditions, n.lastStatus, cfg.Now, n.measuredOffsets)
	n.levels.watchHold(cfg.Conditions, n.lastStatus)
	n.reports.strain.watch(cfg.Conditions)
	cfg.Conditions.Watch(conditions.VotersDisconnected, func() []conditions.Fault { return cutLinks(n.lastStatus(), n.reports.allRecent()) })
	cfg.Conditions.Watch(conditions.WritesFail, n.writeFaults)
	return n.start(hasState)
}

// seeds returns the join addresses of other nodes.
func (n *Node) seeds() (seeds []string) {
	for _, addr := range n.cfg.Join {
		if addr = strings.TrimSpace(addr); addr != "" && !n.discovery.IsSelf(addr) {
			seeds = append(seeds, addr)
		}
	}
	return seeds
}

func (n *Node) start(hasState bool) error {
	a := n.admission
	if err := a.checkRole(hasState); err != nil {
		return err
	}
	if hasState {
		if len(a.seeds) > 0 || n.cfg.BootstrapExpect > 1 {
			n.log.Info("this node is already a member of a cluster; "+
				"--join is only used for gossip, and --bootstrap-expect is ignored", "cluster", n.identity.clusterID())
		}
		if err := a.become(n.ctx, n.identity.clusterID(), nil, "restarted"); err != nil {
			return err
		}
		if n.cfg.RefusePeers != nil && len(n.group.Members()) > 1 {
			return fmt.Errorf("the cluster of this node has other members, but %w", n.cfg.RefusePeers)
		}
		n.addresses.warnIfMoved()
		n.guardAgainstSplit(a.stable, a.seeds)
	}
	n.loops.Go(n.runMember)
	n.loops.Go(n.watchSummary)
	n.peers.Serve()
	if err := n.discovery.Start(n.ownInfo(), a.seeds); err != nil {
		return fmt.Errorf("start gossip: %w", err)
	}
	n.loops.Go(n.publishMembership)
	for _, seed := range a.seeds {
		n.loops.Go(func() { n.split.watch(n.ctx, n.discovery, seed) })
	}
	paths := &pathProbe{peers: n.peers, discovery: n.discovery, addresses: n.addresses, reports: n.reports, list: n.cfg.Conditions,
		group: n.group}
	paths.watch()
	n.loops.Go(func() { paths.run(n.ctx) })
	if !hasState {
		n.loops.Go(func() { a.run(n.ctx) })
	}
	return nil
}

// runMember runs the tasks of a member after this node has become one.
func (n *Node) runMember() {
	if !n.awaitMembership() {
		return
	}
	n.loops.Go(func() { n.reporter.run(n.ctx) })
	n.loops.Go(func() { n.catchUp.run(n.ctx) })
	n.cfg.Conditions.Watch(conditions.KeysDiffer, n.differingKeys)
	n.loops.Go(func() { n.admission.remind(n.ctx) })
	n.loops.Go(func() { n.drainer.transfer.stepDownWhenDamaged(n.ctx) })
	n.loops.Go(func() { n.drainer.transfer.stepDownWhenWritesFail(n.ctx) })
	if !n.cfg.KeepSlowLeader {
		n.loops.Go(func() { n.drainer.transfer.stepDownWhenDiskIsSlow(n.ctx) })
	}
}

// publishMembership publishes the ID of the cluster after this node has become a member.
func (n *Node) publishMembership() {
	if !n.awaitMembership() {
		return
	}
	if err := n.discovery.Publish(n.ownInfo()); err != nil {
		n.log.Warn("the membership was not published", "err", err)
	}
}

// awaitMembership waits until this node is a member. It returns false if the node stops first.
func (n *Node) awaitMembership() bool {
	select {
	case <-n.admission.done:
		return true
	case <-n.ctx.Done():
		return false
	}
}

// Submit writes a command to the log and returns its result. It fails with a *NoSpaceError if a
// disk is full, with a *LevelError if a member does not support the command, and with
// ErrOutcomeUnknown if the command may or may not be in the log.
func (n *Node) Submit(ctx context.Context, c stream.Command) (stream.Result, error) {
	return n.group.Submit(ctx, c, nil)
}

// SubmitTimed is Submit. It calls stage with the duration of each stage.
func (n *Node) SubmitTimed(ctx context.Context, c stream.Command, stage consensus.StageFunc) (stream.Result, error) {
	return n.group.Submit(ctx, c, stage)
}

// SubmitAll is Submit for commands that share a log entry, in their order. It passes the result of each one to done.
func (n *Node) SubmitAll(ctx context.Context, commands []stream.Command, done func(i int, r stream.Result, err error)) {
	n.group.SubmitAll(ctx, commands, done)
}

// ClusterID returns the ID of the cluster, or "" before this node is a member.
func (n *Node) ClusterID() string { return n.identity.clusterID() }

// WaitCurrent returns nil when the local machine has applied everything that was committed before the call.
func (n *Node) WaitCurrent(ctx context.Context) error { return n.group.WaitCurrent(ctx) }

// IsCurrent reports whether the local machine has applied everything that is committed. It is
// always false if there are other voters.
func (n *Node) IsCurrent() bool { return n.group.IsCurrent() }

// Applied must be called after each applied batch, with the index and the term of its last
// entry. It does not block.
func (n *Node) Applied(index, term uint64) { n.group.Applied(index, term) }

// RequestSnapshot requests a snapshot of this node within about a second.
func (n *Node) RequestSnapshot() { n.group.RequestSnapshot() }

// Group returns the Raft group of this node.
func (n *Node) Group() *consensus.Group { return n.group }

// Removed returns a channel that is closed when this node is not a member of its cluster any more.
func (n *Node) Removed() <-chan struct{} { return n.exclusion.done }

// StepDown transfers the leadership to another voter. It returns nil if this node is not the leader
// any more, or was not before.
func (n *Node) StepDown(ctx context.Context) error { return n.drainer.transfer.stepDown(ctx) }

// Drain prepares the stop of this node: it waits until the other members have a quorum without it,
// and transfers the leadership. The node continues to serve requests.
//
// It returns whether other members continue. If there are none, if all members stop, or if there is
// no quorum, Drain does not wait. It also returns when ctx ends. Then the other members may have no
// quorum.
func (n *Node) Drain(ctx context.Context) (others bool) { return n.drainer.run(ctx) }

// Close waits for requests in progress, transfers the leadership, and stops the node. It can be
// called repeatedly.
func (n *Node) Close() error {
	n.closing.Lock()
	defer n.closing.Unlock()
	if !n.closed {
		n.closed, n.err = true, n.close()
	}
	return n.err
}

func (n *Node) close() error {
	if n.group != nil {
		n.group.StopCommands()
		if s := n.group.Status(); s.Leading && !s.OnlyVoter && !n.drainer.departure.finished.Load() {
			if err := n.StepDown(context.Background()); err != nil {
				n.log.Warn("leadership not transferred", "err", err)
			}
		}
	}
	if n.peers != nil {
		select {
		case <-n.peers.Drain():
		case <-time.After(drainTimeout):
			n.log.Error("close does not wait any longer for responses to other nodes")
		}
	}
	n.cancel()
	var errs []error
	if n.admission != nil {
		n.admission.mu.Lock() // wait for an attempt to start Raft; later ones fail because the context has ended
		n.admission.mu.Unlock()
	}
	if n.group != nil {
		errs = append(errs, n.group.Close())
	}
	if n.peers != nil {
		errs = append(errs, n.peers.Close())
	}
	errs = append(errs, n.discovery.Close())
	n.loops.Wait()
	if n.metrics != nil {
		n.metrics.Unregister()
	}
	return errors.Join(errs...)
}
