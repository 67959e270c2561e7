package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/vitals"
	"mainstem/fsm"
	"mainstem/httpapi"
	"mainstem/internal/closers"
	"mainstem/internal/diskspace"
	"mainstem/internal/tasks"
	"mainstem/node/deliver"
	"mainstem/storage/datadir"
	"mainstem/storage/scrub"
	"mainstem/storage/tier"
)

// Node is a running node.
type Node struct {
	*Storage
	Machine  *fsm.Machine
	Tier     *tier.Tier
	Cluster  *cluster.Node
	Webhooks *deliver.Deliverer // nil without subscriptions
	Streams  *httpapi.Server    // the HTTP handler for streams and subscriptions
	Vitals   *vitals.Monitor

	rounds   roundProgress
	scrubber *scrub.Scrubber               // nil if data is not verified in the background
	untaken  atomic.Pointer[fsm.Untaken]   // nil unless this node leads
	backup   atomic.Pointer[runningBackup] // nil without one
	stopping atomic.Bool                   // set by Drain
	opened   closers.Stack
	closing  sync.Once
	closeErr error
}

// Open starts a node on the given data. The node joins its cluster in the background; Cluster.Ready
// reports when it can serve requests. The caller closes the Node before the Storage.
func Open(s *Storage) (n *Node, err error) {
	n = &Node{Storage: s}
	n.opened.Progress = s.cfg.Progress
	defer func() {
		if err != nil {
			n, err = nil, errors.Join(err, n.opened.Close())
		}
	}()
	n.openVitals()
	if err := n.openScrubber(); err != nil {
		return n, err
	}
	if err := n.openMachine(); err != nil {
		return n, err
	}
	if err := n.openTier(); err != nil {
		return n, err
	}
	if err := n.continueDiscard(); err != nil {
		return n, err
	}
	if err := n.openCluster(); err != nil {
		return n, err
	}
	if err := n.openStreams(); err != nil {
		return n, err
	}
	n.watchConditions()
	n.runInBackground()
	return n, nil
}

func (n *Node) openScrubber() (err error) {
	if n.cfg.Scrub == nil {
		return nil
	}
	c := *n.cfg.Scrub
	c.NodeID, c.Stores, c.Health = n.cfg.ID, n.files, n.Health
	c.Now, c.Log, c.Metrics = n.cfg.Now, n.cfg.Log, n.cfg.Metrics
	if n.scrubber, err = scrub.New(c); err != nil {
		return err
	}
	n.opened.Push("scrub", n.scrubber.Close)
	return nil
}

// machineObserver implements fsm.Observer.
type machineObserver struct {
	*clusterRef
	*scrub.Health
	pacers pacers
}

func (o machineObserver) Committed(index, term uint64) {
	o.clusterRef.Committed(index, term)
	o.pacers.wake()
}

func (n *Node) openMachine() (err error) {
	c := n.cfg.Machine
	c.Log, c.Observer = n.cfg.Log, machineObserver{n.clusterRef, n.Health, n.pacers}
	if n.scrubber != nil {
		c.Ranges = n.scrubber
	}
	c.BackgroundCommits, c.Fatal, c.Stopwatch = true, n.fatalOfMachine, time.Now
	if n.Machine, err = fsm.New(n.Engine, c); err != nil {
		return err
	}
	n.opened.Push("state machine", func() error { n.Machine.WaitCommitted(); return nil })
	registerLeaseMetrics(n.cfg.Metrics, n.Machine)
	registerRunMetrics(n.cfg.Metrics, n.lastUntaken)
	n.registerLogTimeMetrics()
	n.registerRetentionMetrics()
	if n.cfg.Webhooks == nil {
		return nil
	}
	w := *n.cfg.Webhooks
	w.Now, w.Log, w.Metrics, w.Conditions = n.agreedNow, n.cfg.Log, n.cfg.Metrics, n.cfg.Conditions
	if n.Webhooks, err = deliver.New(w, n.Machine, n.clusterRef); err != nil {
		return err
	}
	registerSubscriptionMetrics(n.cfg.Metrics, n.Machine)
	return nil
}

// tierCluster implements tier.Cluster.
type tierCluster struct {
	*clusterRef
	space *datadir.Space // may be nil
	log   *slog.Logger
}

func (c tierCluster) DiskIsLow() bool {
	return c.space != nil && c.space.Status().Level != diskspace.OK
}

func (c tierCluster) HandOver(ctx context.Context) (err error) {
	st := c.status()
	for _, m := range st.Members {
		if m.NodeID == st.NodeID || !m.CanCommit() || !m.ReachesTier {
			continue
		}
		c.log.Warn("the leader cannot reach the object store of the tier, and transfers the leadership", "to", m.NodeID)
		if err = c.node.Load().Transfer(ctx, m.NodeID); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

func (n *Node) openTier() (err error) {
	c := n.cfg.Tier
	c.FS, c.CacheDir, c.ClearLeftovers = n.cfg.FS, n.cfg.dataDir().TierCache(), n.clearLeftovers
	c.Now, c.Log, c.Metrics, c.Conditions = n.agreedNow, n.cfg.Log, n.cfg.Metrics, n.cfg.Conditions
	if c.Store != nil && !n.cfg.inMemory() {
		c.Original = n.findOriginal
		c.Original() // records the path, also on a node that never leads
	}
	if n.Tier, err = tier.Open(c, n.Engine, tierCluster{n.clusterRef, n.Space, n.cfg.Log}); err == nil && c.Store != nil {
		n.opened.Push("tier", n.Tier.Close)
	}
	return err
}

// findOriginal implements tier.Config.Original. A recovered cluster still reads objects of its predecessor.
func (n *Node) findOriginal() string {
	original, err := datadir.FindOriginal(n.cfg.FS, n.cfg.dataDir(), n.cfg.Tier.URL, func(original, own string) bool {
		return original == own || cluster.Supersedes(original, own)
	})
	if err != nil {
		n.cfg.Log.Warn("a copy of this data directory may not detect its original", "err", err)
	}
	return original
}

func (n *Node) openCluster() (err error) {
	c := n.cfg.Cluster
	c.NodeID, c.Health, c.Local, c.Replica = n.cfg.ID, n.Health, local{n}, n.cfg.Interceptor.Replica(replaceable{n})
	c.Log, c.Metrics, c.Tracer, c.Conditions = n.cfg.Log, n.cfg.Metrics, n.cfg.Tracer, n.cfg.Conditions
	c.ExtendedBytesMax = n.logBytesMax()
	if c.RestoreOnStart, err = n.isBehindSnapshot(); err != nil {
		return err
	}
	c.AdvertisePeer = cmp.Or(c.AdvertisePeer, noAddress.String())
	if c.Now == nil {
		c.Now = n.cfg.Now
	}
	n.Cluster, err = cluster.Open(c, n.cfg.Interceptor.Machine(n.Machine), n.Stores, n.cfg.Network, n.cfg.Discovery)
	if err != nil {
		return err
	}
	n.opened.Push("cluster", n.Cluster.Close)
	n.clusterRef.resolve(n.Cluster)
	return nil
}

func (n *Node) openStreams() (err error) {
	c := n.cfg.HTTP
	c.Damaged = n.Health.Damaged()
	c.Tier, c.EraseProgress, c.Vitals = n.Tier, eraseProgress{n}, n.Vitals
	c.Log, c.Metrics, c.Tracer = cmp.Or(c.Log, n.cfg.Log), cmp.Or(c.Metrics, n.cfg.Metrics), cmp.Or(c.Tracer, n.cfg.Tracer)
	if c.CutOffTimeout == 0 { // An election can take several rounds, and must end no live read.
		c.CutOffTimeout = max(5*time.Second, 5*(n.cfg.Cluster.HeartbeatTimeout+n.cfg.Cluster.ElectionTimeout))
	}
	c.ElectionTime = n.Cluster.Group().ElectionTime
	if c.Now == nil {
		c.Now = n.cfg.Now
	}
	if n.Webhooks != nil {
		c.Subscriptions, c.Webhooks = n.Machine, n.Webhooks
	}
	consensus, database := n.cfg.Interceptor.Consensus(n.Cluster), n.cfg.Interceptor.Database(n.Machine)
	n.Streams, err = httpapi.New(c, consensus, database, n.Cluster)
	return err
}

// runInBackground starts the tasks that every node has. They end when the Node is closed.
func (n *Node) runInBackground() {
	ctx, cancel := context.WithCancel(context.Background())
	start := func(name string, run func(context.Context)) {
		var running sync.WaitGroup
		running.Go(func() { run(ctx) })
		n.opened.Push(name, func() error { // The first of these functions cancels all tasks.
			cancel()
			running.Wait()
			return nil
		})
	}
	start("tasks of the tier", n.Tier.Run)
	start("removal of deleted data", n.reclaim)
	start("upkeep of the disk", n.upkeep)
	start("vitals", n.Vitals.Run)
	start("conditions", n.cfg.Conditions.Run)
	start("live reads", func(ctx context.Context) { _ = n.Streams.Run(ctx) }) // returns nil when ctx ends
	if n.scrubber != nil {
		start("verification of the data", func(ctx context.Context) { _ = n.scrubber.Run(ctx, n.clusterRef.members) }) // likewise
	}
}

// Drain prepares the node for Close. Readiness fails at once. If there are other nodes, Drain waits until
// they have a quorum without this one, for at most quorumTimeout, and transfers the leadership. Then it
// requests clients to connect to other nodes, spread over the time spread, and returns when this time or ctx
// has ended. The node serves requests as before.
func (n *Node) Drain(ctx context.Context, quorumTimeout, spread time.Duration) {
	n.stopping.Store(true)
	quorum, cancel := context.WithTimeout(ctx, quorumTimeout)
	others := n.Cluster.Drain(quorum)
	cancel()
	if !others {
		n.Streams.Drain(0)
		return
	}
	n.cfg.Log.Info("asking clients to connect to other nodes", "over", spread)
	n.Streams.Drain(spread)
	_ = tasks.Sleep(ctx, spread)
}

// Close stops the node. Requests must have ended before. Close can be called again, and returns the same
// error then.
func (n *Node) Close() error {
	n.closing.Do(func() {
		n.Engine.Stop()
		n.closeErr = n.opened.Close()
	})
	return n.closeErr
}
