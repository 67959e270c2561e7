package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/vitals"
	"mainstem/storage"
	"mainstem/stream"
)

// openVitals watches the tasks and the limits of the stored data. The HTTP server and the client port add their limits.
func (n *Node) openVitals() {
	n.Vitals = vitals.New(vitals.Config{NodeID: n.cfg.ID, IsLeader: n.isLeader, Log: n.cfg.Log, Metrics: n.cfg.Metrics,
		Conditions: n.cfg.Conditions})
	n.Vitals.WatchLimit(vitals.TotalBytes, int64(n.cfg.Cluster.Limits.TotalBytes), func() int64 {
		g := n.Engine.Globals()
		return int64(g.Stored + g.Usage.Bytes)
	})
	n.Vitals.WatchLimit(vitals.Streams, int64(n.cfg.Cluster.CountLimits.Streams),
		func() int64 { return int64(n.Engine.Globals().Usage.Count) })
	n.watchTasks()
}

func (n *Node) isLeader() bool {
	c := n.clusterRef.node.Load()
	return c != nil && c.Group().Leader().ID == n.cfg.ID
}

func (n *Node) watchTasks() {
	reclaim, erase := vitals.Reclaim, vitals.Erase
	reclaim.Patience += n.cfg.EraseGrace
	erase.Patience += n.cfg.EraseGrace
	if n.cfg.Tier.Store != nil { // An object can rest for this time before its rewrite, and again before its deletion.
		erase.Patience += 2 * cmp.Or(n.cfg.Tier.DeleteAfter, time.Hour)
	}
	n.Vitals.WatchTask(vitals.Expiry, n.indexBacklog(storage.ExpiryIndex))
	n.Vitals.WatchTask(vitals.Retention, n.indexBacklog(storage.TrimIndex))
	n.Vitals.WatchTask(vitals.Compaction, n.indexBacklog(storage.CompactionIndex))
	n.Vitals.WatchTask(vitals.Wakes, n.wakeBacklog)
	n.Vitals.WatchTask(vitals.Leases, n.leaseBacklog)
	n.Vitals.WatchTask(vitals.Scrub, n.scrubBacklog)
	n.Vitals.WatchTask(reclaim, n.reclaimBacklog)
	n.Vitals.WatchTask(erase, n.eraseBacklog)
	n.Vitals.WatchTask(vitals.BackupHold, n.holdBacklog)
	n.Vitals.WatchTask(vitals.Upgrade, n.upgradeBacklog)
}

// ageOf returns how long ago a time of the log was.
func (n *Node) ageOf(at stream.Time) time.Duration {
	return n.agreedNow().Sub(time.UnixMilli(int64(at)))
}

func (n *Node) indexBacklog(index storage.TimeIndex) func(context.Context) (vitals.Backlog, error) {
	return func(context.Context) (vitals.Backlog, error) {
		due, err := n.Engine.Due(index, storage.Due{}, stream.TimeOf(n.agreedNow()), 1)
		if err != nil || len(due) == 0 {
			return vitals.Backlog{}, err
		}
		return vitals.Backlog{Age: n.ageOf(due[0].At)}, nil
	}
}

// wakeBacklog needs the progress, because a wake without a minimum interval has no time.
func (n *Node) wakeBacklog(context.Context) (vitals.Backlog, error) {
	at, ok := n.Machine.NextTaskTime()
	if !ok || n.Webhooks == nil {
		return vitals.Backlog{}, nil
	}
	return vitals.Backlog{Age: n.ageOf(at), Progress: n.Machine.SubscriptionStats().WakesStarted}, nil
}

func (n *Node) leaseBacklog(context.Context) (vitals.Backlog, error) {
	rounds, isDue := n.Machine.LeaseRounds()
	if !isDue {
		return vitals.Backlog{}, nil
	}
	return vitals.Backlog{Age: vitals.AgeUnknown, Progress: rounds}, nil
}

func (n *Node) scrubBacklog(context.Context) (vitals.Backlog, error) {
	var failing []string
	if n.scrubber != nil {
		failing = n.scrubber.Failing()
	}
	if len(failing) == 0 {
		return vitals.Backlog{}, nil
	}
	return vitals.Backlog{Age: vitals.AgeUnknown, Detail: "the scrub fails for the " + strings.Join(failing, " and the ")}, nil
}

// roundProgress is what the reclaimer publishes about its rounds.
type roundProgress struct {
	isDue    atomic.Bool // A round runs, has failed, or an erase waits for one.
	finished atomic.Uint64
}

func (n *Node) reclaimBacklog(context.Context) (vitals.Backlog, error) {
	_, hasCopies, err := n.Engine.Erasures()
	if err != nil || !hasCopies && !n.rounds.isDue.Load() {
		return vitals.Backlog{}, err
	}
	return vitals.Backlog{Age: vitals.AgeUnknown, Progress: n.rounds.finished.Load()}, nil
}

// eraseBacklog describes the oldest erase of a folder whose status is not complete.
func (n *Node) eraseBacklog(ctx context.Context) (vitals.Backlog, error) {
	tables := n.Engine.Tier()
	purges, err := tables.Purges()
	if err != nil || len(purges) == 0 {
		return vitals.Backlog{}, err
	}
	tier, tierErr := tables.State()
	recorded, err := tables.PurgedOnMembers()
	if err = errors.Join(tierErr, err); err != nil {
		return vitals.Backlog{}, err
	}
	members := n.Cluster.Status(ctx).Members
	for _, p := range purges {
		var awaited []string
		for _, m := range members {
			if max(m.Purged, recorded) < p.ID {
				awaited = append(awaited, m.NodeID)
			}
		}
		if p.TierIndex == 0 && tier.Owner != "" {
			awaited = append(awaited, "the tier")
		}
		if len(awaited) > 0 {
			return vitals.Backlog{Age: n.ageOf(p.At),
				Detail: fmt.Sprintf("erase %d waits for %s", p.ID, strings.Join(awaited, ", "))}, nil
		}
	}
	return vitals.Backlog{}, nil
}

func (n *Node) holdBacklog(context.Context) (vitals.Backlog, error) {
	holds, err := n.Engine.Tier().Holds()
	open := slices.DeleteFunc(holds, func(h stream.Hold) bool { return h.To != 0 })
	if err != nil || len(open) == 0 {
		return vitals.Backlog{}, err
	}
	oldest := slices.MinFunc(open, func(a, b stream.Hold) int { return cmp.Compare(a.At, b.At) })
	return vitals.Backlog{Age: n.ageOf(oldest.At), Detail: "its hold is " + oldest.ID}, nil
}

// upgradeBacklog finds the two causes of the refusal UPGRADE_UNFINISHED.
func (n *Node) upgradeBacklog(ctx context.Context) (vitals.Backlog, error) {
	old := oldMembers(n.Cluster.Status(ctx).Members)
	switch numbering := n.Engine.Globals().Numbering; {
	case len(old) > 0:
		return vitals.Backlog{Age: vitals.AgeUnknown, Detail: "it waits for " + strings.Join(old, ", ")}, nil
	case numbering.IsStarted && !numbering.IsComplete:
		return vitals.Backlog{Age: vitals.AgeUnknown, Progress: 1, Detail: "the leader still counts the messages of old streams"}, nil
	}
	return vitals.Backlog{}, nil
}

// oldMembers returns the members that hold back the feature level. A read replica that is away stops counting. No
// upgrade is due above a level that a member holds.
func oldMembers(members []cluster.Member) (ids []string) {
	var newest byte
	for _, m := range members {
		newest = max(newest, m.Level)
	}
	for _, m := range members {
		if m.HoldsLevel {
			newest = min(newest, m.Level)
		}
	}
	for _, m := range members {
		if m.Level != 0 && m.Level < newest && (m.Reachable || !m.ReadReplica) {
			ids = append(ids, m.NodeID)
		}
	}
	return ids
}
