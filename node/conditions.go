package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mainstem/cluster"
	"mainstem/fsm"
	"mainstem/internal/conditions"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const (
	// logTimeAheadMax is the difference up to which the log waits for the clocks instead of going back.
	logTimeAheadMax = 10 * time.Second
	// pendingAgeMax is also the limit of the alert DeliveryLag.
	pendingAgeMax = time.Hour
	// unattendedMax is also the limit of the alert NoWorkers.
	unattendedMax = 5 * time.Minute
	// namedBytesMax limits the list of subscriptions in a condition, whose message is cut at 600 bytes.
	namedBytesMax = 520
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
	watchLogTime(list, n.logTimeAhead, n.logTimeSetBack)
	watchSubscriptions(list, n.agreedNow, func() fsm.SubscriptionStats {
		if !n.isLeader() { // A follower that is behind sees old work.
			return fsm.SubscriptionStats{}
		}
		return n.Machine.SubscriptionStats()
	})
}

// watchLogTime also covers a single node, whose clock cannot be compared with another one.
func watchLogTime(list *conditions.List, ahead, setBack func() time.Duration) {
	list.Watch(conditions.LogTimeAhead, func() []conditions.Fault {
		d := ahead().Truncate(time.Second)
		return clusterFault(d > logTimeAheadMax, "the time of the log is %s ahead of the clocks", d)
	})
	list.Watch(conditions.LogTimeSetBack, func() []conditions.Fault {
		d := setBack().Truncate(time.Second)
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
	list.Watch(conditions.SubscriptionLag, func() []conditions.Fault { return lagFault(pending(), now()) })
}

// waitingSubscription is a subscription whose backlog has been waiting for some time.
type waitingSubscription struct {
	*subs.Subscription
	age time.Duration
}

// unattendedFault names the subscriptions that have had no workers for longer than unattendedMax, or else for less.
func unattendedFault(stats fsm.SubscriptionStats, now time.Time, isLong bool) []conditions.Fault {
	var list []waitingSubscription
	for _, s := range slices.Concat(stats.Groups, stats.Others) {
		since := s.UnattendedSince(stream.TimeOf(now))
		if age := now.Sub(time.UnixMilli(int64(since))); since != 0 && age > unattendedMax == isLong {
			list = append(list, waitingSubscription{s, age})
		}
	}
	return waitFault("a backlog and no workers", list)
}

func lagFault(stats fsm.SubscriptionStats, now time.Time) []conditions.Fault {
	var list []waitingSubscription
	for _, s := range stats.Lagging {
		if age := lagOf(s, now); age > pendingAgeMax {
			list = append(list, waitingSubscription{s, age})
		}
	}
	return waitFault("unprocessed data", list)
}

// waitFault names as many subscriptions as fit into a message, the longest wait first.
func waitFault(what string, list []waitingSubscription) []conditions.Fault {
	slices.SortStableFunc(list, func(a, b waitingSubscription) int { return cmp.Compare(b.age, a.age) })
	var text strings.Builder
	for i, s := range list {
		next := fmt.Sprintf(", %q for %s", s.ID, cluster.FormatAge(s.age))
		if i == 0 {
			next = fmt.Sprintf("subscription %q has had %s for %s", s.ID, what, cluster.FormatAge(s.age))
		} else if text.Len()+len(next) > namedBytesMax {
			fmt.Fprintf(&text, ", and %d more that `mainstem subscription list` shows", len(list)-i)
			break
		}
		text.WriteString(next)
		if s.IsPaused() {
			text.WriteString(" (paused)")
		}
	}
	return clusterFault(len(list) > 0, "%s", text.String())
}

func clusterFault(stands bool, format string, args ...any) []conditions.Fault {
	if !stands {
		return nil
	}
	return []conditions.Fault{{IsOfCluster: true, Cause: fmt.Sprintf(format, args...)}}
}
