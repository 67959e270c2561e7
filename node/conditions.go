package node

import (
	"fmt"
	"slices"
	"time"

	"mainstem/cluster"
	"mainstem/fsm"
	"mainstem/internal/conditions"
	"mainstem/stream"
)

const (
	// logTimeAheadMax is the difference up to which the log waits for the clocks instead of going back.
	logTimeAheadMax = 10 * time.Second
	// pendingAgeMax is also the limit of the alert DeliveryLag.
	pendingAgeMax = time.Hour
	// unattendedMax is also the limit of the alert NoWorkers.
	unattendedMax = 5 * time.Minute
	// subscriptionsInterval is the time between two looks at all subscriptions.
	subscriptionsInterval = 5 * time.Second
)

// watchConditions adds the conditions that need several parts of the node, or whose part has no list.
func (n *Node) watchConditions() {
	list := n.cfg.Conditions
	list.WatchCount(conditions.DamageFound, "%s has found damaged records, files or blocks (%v since its start)", n.damageCount)
	if n.scrubber != nil {
		list.WatchCount(conditions.ReplicasDiffer, "%s has found differences between the replicas (%v since its start)", n.scrubber.Differences)
	}
	list.Watch(conditions.RunsNotTaken, func() []conditions.Fault { return untakenFaults(n.lastUntaken()) })
	watchLogTime(list, n.logTimeAhead, n.logTimeRewound)
	watchSubscriptions(list, n.agreedNow, func() fsm.SubscriptionStats {
		if !n.isLeader() { // A follower that is behind sees old work.
			return fsm.SubscriptionStats{}
		}
		return n.Machine.SubscriptionStats()
	})
}

// watchLogTime also covers a single node, whose clock cannot be compared with another one.
func watchLogTime(list *conditions.List, ahead, rewound func() time.Duration) {
	list.Watch(conditions.LogTimeAhead, func() []conditions.Fault {
		d := ahead().Truncate(time.Second)
		return clusterFault(d > logTimeAheadMax, "the time of the log is %s ahead of the clocks", d)
	})
	list.Watch(conditions.LogTimeSetBack, func() []conditions.Fault {
		d := rewound().Truncate(time.Second)
		return clusterFault(d > 0, "the time of the log was %s ahead of the clocks, and was set back in the last hour", d)
	})
}

func watchSubscriptions(list *conditions.List, now func() time.Time, read func() fsm.SubscriptionStats) {
	stats := func() func() fsm.SubscriptionStats {
		var last fsm.SubscriptionStats
		var readAt time.Time
		return func() fsm.SubscriptionStats {
			if time.Since(readAt) >= subscriptionsInterval {
				last, readAt = read(), time.Now()
			}
			return last
		}
	}
	failing, pending := stats(), stats()
	list.Watch(conditions.SubscriptionsFail, func() []conditions.Fault {
		n := failing().Failing
		return clusterFault(n > 0, "subscriptions fail (%d); `mainstem subscription list` shows the reasons", n)
	})
	for kind, isLong := range map[*conditions.Kind]bool{conditions.WorkersAway: false, conditions.NoWorkers: true} {
		current := stats()
		list.Watch(kind, func() []conditions.Fault { return unattendedFault(current(), now(), isLong) })
	}
	list.Watch(conditions.SubscriptionLag, func() []conditions.Fault {
		lagging := pending().Lagging
		if len(lagging) == 0 {
			return nil
		}
		age, note := lagOf(lagging[0], now()), ""
		if lagging[0].IsPaused() {
			note = ", and is paused"
		}
		return clusterFault(age > pendingAgeMax, "subscription %q has had unprocessed data for %s%s", lagging[0].ID, cluster.FormatAge(age), note)
	})
}

// unattendedFault names the first subscription that has had no workers for longer than unattendedMax, or else for less.
func unattendedFault(stats fsm.SubscriptionStats, now time.Time, isLong bool) []conditions.Fault {
	var texts []string
	for _, s := range slices.Concat(stats.Groups, stats.Others) {
		since := s.UnattendedSince(stream.TimeOf(now))
		if age := now.Sub(time.UnixMilli(int64(since))); since != 0 && age > unattendedMax == isLong {
			texts = append(texts, fmt.Sprintf("subscription %q has had a backlog and no workers for %s", s.ID, cluster.FormatAge(age)))
		}
	}
	switch len(texts) {
	case 0:
		return nil
	case 1:
		return clusterFault(true, "%s", texts[0])
	}
	return clusterFault(true, "%s; `mainstem subscription list` shows all %d", texts[0], len(texts))
}

func clusterFault(stands bool, format string, args ...any) []conditions.Fault {
	if !stands {
		return nil
	}
	return []conditions.Fault{{IsOfCluster: true, Cause: fmt.Sprintf(format, args...)}}
}
