package consensus

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/backoff"
	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
)

const (
	// observationsMax is the number of raft observations in the queue. Each one causes a complete
	// update, so it does not matter if others are dropped.
	observationsMax = 8
	// leaderPollInterval is the time between two updates without an observation. Raft does not
	// report that a replaced leader has no new leader. While the leader is known and stays the same, the
	// time doubles up to leaderPollIntervalMax.
	leaderPollInterval    = 50 * time.Millisecond
	leaderPollIntervalMax = 5 * time.Second
	// replacedGrace is the time for which requests to a replaced leader continue.
	replacedGrace = 500 * time.Millisecond
	// noLeaderWarnElections is the time without a leader after which a warning is logged, in
	// election timeouts. A planned change of the leader takes less time.
	noLeaderWarnElections = 6
)

// readyPause is the time between two attempts to apply the entries of earlier leaders.
const readyPause = 20 * time.Millisecond

// Leader is the current leader as this node knows it.
type Leader struct {
	ID      string // "" if no leader is known
	Address string
	Since   time.Time       // by the clock of this node
	Changed <-chan struct{} // closed when this node knows another leader, or none

	// replaced ends replacedGrace after this node has found another leader. Requests to the
	// leader use it.
	replaced context.Context
}

var errReplaced = errors.New("another node is the leader now, and the previous leader has not responded")

// knownLeader holds the current leader as this node knows it.
type knownLeader struct {
	parent context.Context // of Leader.replaced; ends when the group closes
	isKept atomic.Bool     // see Group.KeepLeader

	mu      sync.Mutex // guards the fields below
	now     Leader
	changed chan struct{}           // now.Changed
	last    string                  // the last known leader
	cancel  context.CancelCauseFunc // ends now.replaced
}

func newKnownLeader(parent context.Context, now time.Time) *knownLeader {
	replaced, cancel := context.WithCancelCause(parent)
	changed := make(chan struct{})
	return &knownLeader{parent: parent, now: Leader{Since: now, Changed: changed, replaced: replaced},
		changed: changed, cancel: cancel}
}

func (w *knownLeader) get() Leader {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.now
}

// isLast reports whether id is the leader, or was the last one if no leader is known.
func (w *knownLeader) isLast(id string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last == id
}

// set stores the current leader, and reports whether it has changed.
func (w *knownLeader) set(id, addr string, at time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if id == w.now.ID && addr == w.now.Address {
		return false
	}
	changed := make(chan struct{})
	next := Leader{ID: id, Address: addr, Since: at, Changed: changed, replaced: w.now.replaced}
	if id != "" && id != w.last { // a leader that is lost and found again still responds to earlier requests
		cancel := w.cancel
		time.AfterFunc(replacedGrace, func() { cancel(errReplaced) })
		next.replaced, w.cancel = context.WithCancelCause(w.parent)
		w.last = id
	}
	close(w.changed)
	w.now, w.changed = next, changed
	return true
}

// Leader returns the current leader as this node knows it.
func (g *Group) Leader() Leader { return g.leader.get() }

// KeepLeader is for a removed node, which gets no more heartbeats. It keeps forwarding to its last leader while it drains,
// because load balancers need a few seconds to notice the removal.
func (g *Group) KeepLeader() { g.leader.isKept.Store(true) }

// LeaderlessFor returns how long no leader has been known. It returns 0 if one is known.
func (g *Group) LeaderlessFor() time.Duration {
	leader := g.leader.get()
	if leader.ID != "" {
		return 0
	}
	return g.cfg.Now().Sub(leader.Since)
}

// LeaderContact returns the time, by the clock of this node, of the last contact with a leader. The
// zero time means that there was none.
func (g *Group) LeaderContact() time.Time {
	r := g.node.current.Load()
	if r == nil {
		return time.Time{}
	}
	if g.node.isLeader() {
		return g.cfg.Now()
	}
	contact := r.LastContact()
	if contact.IsZero() {
		return time.Time{}
	}
	return g.cfg.Now().Add(-time.Since(contact))
}

// watchKnownLeader updates the leader until ctx ends.
func (g *Group) watchKnownLeader(ctx context.Context, r *instance) {
	observations := make(chan raft.Observation, observationsMax)
	o := raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	})
	r.RegisterObserver(o)
	defer r.DeregisterObserver(o)
	warnings := loglimit.Limiter{Interval: repeatInterval}
	pause := backoff.Policy{Min: leaderPollInterval, Max: leaderPollIntervalMax}
	for idlePolls := 0; ; {
		g.updateKnownLeader(r)
		g.node.checkMembers()
		leader := g.leader.get()
		if leader.ID == "" {
			idlePolls = 0
		}
		switch {
		case g.LeaderlessFor() < noLeaderWarnElections*g.ElectionTimeout():
			warnings.Reset()
		case warnings.Allow(""):
			g.log.Warn("no leader is known, so nothing can be written", "since", leader.Since)
		}
		select {
		case <-observations:
			idlePolls = 0
		case <-leader.Changed: // by runLeaderTasks
			idlePolls = 0
		case <-time.After(pause.After(idlePolls + 1)):
			idlePolls++
		case <-ctx.Done():
			return
		}
	}
}

// updateKnownLeader reads the current leader from Raft.
func (g *Group) updateKnownLeader(r *instance) {
	addr, id := r.LeaderWithID()
	if string(id) == g.cfg.NodeID && r.State() != raft.Leader {
		addr, id = "", "" // Raft still returns this node for a short time after it has stepped down
	}
	before := g.leader.get()
	isKept := id == "" && before.ID != g.cfg.NodeID && g.leader.isKept.Load()
	if isKept || string(id) == before.ID && string(addr) == before.Address {
		return
	}
	g.membership.LeaderChanged(string(id))
	if !g.leader.set(string(id), string(addr), g.cfg.Now()) {
		return
	}
	if id == "" {
		g.log.Info("leader lost", "leader", before.ID, "term", r.CurrentTerm())
		return
	}
	g.metrics.leaderChanges.Inc()
	g.log.Info("new leader", "leader", id, "addr", addr, "term", r.CurrentTerm())
}

// runLeaderTasks runs lead while this node is the leader, until ctx ends.
func (g *Group) runLeaderTasks(ctx context.Context, r *instance) {
	end := func() {}
	defer func() { end() }()
	for {
		select {
		case leads := <-r.LeaderCh():
			end()
			end = func() {}
			g.updateKnownLeader(r)
			if leads {
				end = g.startLeaderTasks(ctx)
			}
		case <-ctx.Done():
			return
		}
	}
}

// startLeaderTasks starts the tasks of the leader. end stops them and waits for them.
func (g *Group) startLeaderTasks(ctx context.Context) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running tasks.Group
	running.Go(func() { g.lead(ctx) })
	running.Go(func() { // package cluster transfers the leadership of a node with a damaged database
		select {
		case <-g.cfg.Health.Damaged():
			cancel()
		case <-ctx.Done():
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// lead applies the entries of earlier leaders and then runs Membership.Lead.
func (g *Group) lead(ctx context.Context) {
	if !g.becomeReady(ctx) {
		return
	}
	defer g.node.readyTerm.Store(0)
	g.membership.Lead(ctx)
}

// becomeReady commits and applies an empty envelope, and with it all entries of earlier leaders.
// After that, the commit index is a read index. Before that, it is not, for two reasons. It may not
// include all acknowledged entries yet. And the last committed entry may be one of Raft's own
// entries: the machine never receives these, so a reader would wait forever until it has applied
// this index. becomeReady returns false if this node is not the leader any more.
func (g *Group) becomeReady(ctx context.Context) bool {
	for ctx.Err() == nil && !isDamaged(g.cfg.Health) {
		term, leads := g.node.leaderTerm()
		if !leads {
			return false
		}
		g.entries.outage.begin()
		err := g.entries.writeEmpty(ctx)
		g.entries.outage.end(err)
		if err == nil && g.node.leadsIn(term) {
			g.node.readyTerm.Store(term)
			g.log.Info("this node is the leader", "term", term)
			return true
		}
		select {
		case <-time.After(readyPause):
		case <-ctx.Done():
		}
	}
	return false
}
