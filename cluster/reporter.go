package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
)

// networkTimeout limits one exchange of reports, and the time to connect. It follows the configured election timeout, which
// operators raise for a slow network.
func (c Config) networkTimeout() time.Duration { return max(time.Second, 2*c.ElectionTimeout) }

// reporter exchanges reports with the other members. It creates the report of this node, and passes
// the content of their reports to the parts that use it.
type reporter struct {
	cfg       Config
	log       *slog.Logger
	machine   Machine
	discovery Discovery
	identity  *ownIdentity
	group     *consensus.Group
	peers     *peer.Endpoint
	addresses *addressBook
	admission *admission
	ready     func() error      // Node.Ready
	noCommit  func() error      // Node.commitProblem
	conflicts func() []Conflict // Node.ownConflicts

	// The reports of other members change these parts.
	reports   *reportTable
	levels    *featureLevels
	space     *diskSpace
	tokens    *tokenAdopter
	exclusion *exclusion
	departure *departure

	due tasks.Trigger // starts an exchange with all members
}

// exchangeSoon starts an exchange of reports with all members. It does not block.
func (r *reporter) exchangeSoon() { r.due.Request() }

// run exchanges reports with all other members until ctx ends: at each StatusInterval, and after
// exchangeSoon. Each member has its own goroutine, so that a slow member does not delay the others.
func (r *reporter) run(ctx context.Context) {
	tick := time.NewTicker(r.cfg.StatusInterval)
	defer tick.Stop()
	var running sync.WaitGroup
	defer running.Wait()
	triggers := map[string]tasks.Trigger{} // by node ID
	for {
		members := r.group.Members()
		r.reports.keep(members)
		r.space.update()
		r.levels.followDatabase()
		r.levels.storeAgreed()
		for _, m := range members {
			if m.ID != r.cfg.NodeID && triggers[m.ID] == nil {
				due := tasks.NewTrigger()
				triggers[m.ID] = due
				running.Go(func() { r.runForMember(ctx, m.ID, due) })
			}
		}
		for id, due := range triggers {
			if _, isMember := findMember(members, id); isMember {
				due.Request()
			} else {
				close(due)
				delete(triggers, id)
			}
		}
		select {
		case <-tick.C:
		case <-r.due:
		case <-ctx.Done():
			return
		}
	}
}

// runForMember exchanges reports with one member at each request, until due is closed or ctx ends.
func (r *reporter) runForMember(ctx context.Context, id string, due tasks.Trigger) {
	state := reachabilityLog{log: r.log.With("member", id), life: r.reports.life, seen: time.Now(),
		reminders: loglimit.Limiter{Interval: reminderInterval}}
	for {
		select {
		case _, open := <-due:
			if !open {
				r.group.ForgetClock(id)
				return
			}
		case <-ctx.Done():
			return
		}
		err := r.exchangeOrSearch(ctx, id)
		last, _ := r.reports.get(id)
		r.reports.setFailure(id, err)
		state.update(last, err)
	}
}

// exchangeOrSearch exchanges reports with a member. If the member does not respond or has moved, it
// searches for it. It returns the error of the exchange.
func (r *reporter) exchangeOrSearch(ctx context.Context, id string) error {
	callCtx, cancel := context.WithTimeout(ctx, r.cfg.networkTimeout())
	defer cancel()
	theirs, err := r.exchangeWith(callCtx, id)
	if err != nil {
		r.log.Debug("no report", "from", id, "err", err)
		r.levels.update() // A read replica stops counting after a long absence.
	}
	if err != nil || theirs.PeerAddr != "" && theirs.PeerAddr != r.addresses.addrOf(id) {
		r.addresses.search(ctx, id)
	}
	return err
}

// exchangeWith sends the report of this node to a member and returns the report of the member. It
// applies that report. If the leader responds that this node was removed, the node leaves the cluster.
func (r *reporter) exchangeWith(ctx context.Context, id string) (report, error) {
	addr := r.addresses.addrOf(id)
	if addr == "" {
		return report{}, errors.New("the address is unknown")
	}
	own := r.ownReport()
	own.AdminToken = r.cfg.AdminToken.Offer()
	own.Promised = r.departure.hasPromised(id)
	start := time.Now()
	theirs, err := peer.CallJSON[report](own, func(body []byte) ([]byte, error) {
		return r.peers.Call(ctx, peer.Target{ID: id, Addr: addr}, peer.LaneSmall, methodReport, body)
	})
	r.reports.setOtherJoinToken(id, peer.IsTokenRefusal(err) || err == nil && !haveCommonToken(own, theirs))
	if err != nil {
		return report{}, err
	}
	if theirs.NodeID != id {
		return report{}, fmt.Errorf("node %q has responded", theirs.NodeID)
	}
	if err := r.levels.refuseOld(theirs); err != nil {
		return report{}, err
	}
	if theirs.Removed {
		r.exclusion.leaveRemoved()
	}
	if took := time.Since(start); took <= r.cfg.networkTimeout() { // Otherwise this process has paused, and the reading is old.
		r.group.ObserveClock(id, theirs.Clock.Add(took/2))
	}
	return r.applyReport(theirs), nil
}

// applyReport stores the report of a member and updates everything that depends on it. It returns the stored report.
func (r *reporter) applyReport(theirs report) report {
	r.reports.commits.observe(max(theirs.Applied, r.machine.AppliedIndex()))
	theirs.Stalled = r.reports.commits.stalled(theirs.LogEnd, theirs.Stalled) // A member that returns does not know it yet.
	r.tokens.adoptFrom(theirs)                                                // first, so that a node that is ready has the token
	caughtUp := theirs.Applied+r.cfg.ReadyLagMax >= r.machine.AppliedIndex()
	r.reports.put(theirs, caughtUp)
	r.group.Observe(theirs.NodeID, consensus.Report{
		LogEnd: theirs.LogEnd, Applied: theirs.Applied, HasReaders: theirs.HasReaders, Awaited: theirs.Awaited, SyncTime: theirs.SyncTime,
		WeightedSyncTime: theirs.WeightedSyncTime, LogStart: theirs.LogStart, Incoming: theirs.Snapshot,
	})
	r.space.update()
	r.levels.observeAgreed(theirs.Agreed)
	r.levels.update()
	if theirs.GossipAddr != "" {
		r.discovery.AddSeeds([]string{theirs.GossipAddr}) // gossip forgets a node that was away for long
	}
	return theirs
}

// serveReport responds to the report of another node with the report of this node.
func (r *reporter) serveReport(ctx context.Context, theirs report) (report, error) {
	if err := r.levels.refuseOld(theirs); err != nil {
		return report{}, err
	}
	stays, removed, token := false, false, ""
	if r.admission.isMember() {
		members := r.group.Members()
		if _, ok := findMember(members, theirs.NodeID); ok && theirs.NodeID != r.cfg.NodeID {
			stays = r.departure.promise(r.cfg.NodeID, theirs)
			r.group.ObserveDelayedClock(theirs.NodeID, theirs.Clock)
			r.applyReport(theirs)
			token = r.cfg.AdminToken.Offer()
		} else {
			removed = r.isRemoved(ctx, theirs.NodeID)
		}
	}
	own := r.ownReport()
	own.Stays, own.Removed, own.AdminToken = stays, removed, token
	return own, nil
}

// isRemoved reports whether a node that has sent a report is not a member. Only the leader returns
// true. The node then leaves the cluster for good, so a quorum has to confirm the leader and the
// configuration.
func (r *reporter) isRemoved(ctx context.Context, id string) bool {
	members, err := r.group.ConfirmedMembers(ctx)
	if err != nil || len(members) == 0 {
		return false
	}
	_, ok := findMember(members, id)
	return !ok
}

// ownReport returns the report of this node.
func (r *reporter) ownReport() report {
	id := r.identity.get()
	notReady := ""
	if err := r.ready(); err != nil {
		notReady = err.Error()
	} else if r.cfg.ReadReplica {
		notReady = replicaNotReady
	}
	raft, noCommit := r.group.Status(), ""
	if err := r.noCommit(); err != nil && raft.Leading {
		noCommit = err.Error()
	}
	return report{
		Stalled: r.reports.commits.stalled(raft.LastIndex, raft.Stalled), Awaited: raft.Awaited, NoCommit: noCommit, SyncTime: r.group.SyncTime(),
		NodeID: r.cfg.NodeID, DirectoryID: id.DirectoryID, Version: r.cfg.Version,
		Level: r.levels.offered(), HoldsLevel: r.levels.holds(), Agreed: r.levels.agreedLevel(),
		HTTPAddr: r.cfg.AdvertiseHTTP, GossipAddr: r.discovery.Addr(), PeerAddr: r.cfg.AdvertisePeer,
		Clock: r.cfg.Now(), Applied: r.machine.AppliedIndex(), LogEnd: raft.LastIndex, HasReaders: r.cfg.Local.HasReaders(),
		Closing: r.group.Closing(), Draining: r.departure.begun(),
		Disk: r.cfg.Local.Disk(), Full: r.space.fullVoters(), Damage: r.cfg.Health.Damage(),
		JoinTokens: fingerprintsOf(r.cfg.JoinKeys), Note: r.cfg.Local.Note(), NotReady: notReady, CleanIndex: r.cfg.Local.CleanIndex(),
		Purged: r.cfg.Local.Purged(), Conflicts: r.conflicts(), ReachesTier: r.cfg.Local.ReachesTier(),
		Access:        accessReport{r.cfg.keyDigests()},
		HasQuarantine: r.cfg.Local.HasQuarantine(),
		Conditions:    r.cfg.Conditions.Current(), LastBackup: r.cfg.Local.LastBackupTime(), Started: r.reports.started,
		WeightedSyncTime: r.group.WeightedSyncTime(r.cfg.StatusInterval), Term: raft.Term, LogStart: r.group.LogStart(), Snapshot: raft.Incoming,
	}
}

// reportsOfVoters returns the reports of the other voters that respond within an election timeout.
func (r *reporter) reportsOfVoters(ctx context.Context) map[string]report {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.ElectionTimeout)
	defer cancel()
	var mu sync.Mutex // guards reports
	reports := map[string]report{}
	var exchanges sync.WaitGroup
	members := r.group.Members()
	for _, m := range members {
		if m.ID == r.cfg.NodeID || !m.Voter {
			continue
		}
		exchanges.Go(func() {
			if theirs, err := r.exchangeWith(ctx, m.ID); err == nil {
				mu.Lock()
				reports[m.ID] = theirs
				mu.Unlock()
			}
		})
	}
	exchanges.Wait()
	return reports
}
