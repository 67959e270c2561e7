package node

import (
	"testing"
	"testing/synctest"
	"time"

	"mainstem/fsm"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/stream"
	"mainstem/stream/subs"
)

func TestConditionsOfTimeAndSubscriptionsStartAndEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list := conditions.New(conditions.Config{})
		var ahead, rewound time.Duration
		var stats fsm.SubscriptionStats
		watchLogTime(list, func() time.Duration { return ahead }, func() time.Duration { return rewound })
		watchSubscriptions(list, time.Now, func() fsm.SubscriptionStats { return stats })
		repair := func() {
			ahead, rewound, stats = logTimeAheadMax, 0, fsm.SubscriptionStats{Failed: 1, Lagging: laggingSince(time.Now())}
		}
		for kind, damage := range map[*conditions.Kind]func(){
			conditions.LogTimeAhead:      func() { ahead = 11 * time.Second },
			conditions.LogTimeSetBack:    func() { rewound = time.Hour },
			conditions.SubscriptionsFail: func() { stats.Failing = 1 },
			conditions.SubscriptionLag:   func() { stats.Lagging = laggingSince(time.Now().Add(-pendingAgeMax)) },
			conditions.WorkersAway:       func() { stats.Groups = unattendedFor(time.Minute) },
			conditions.NoWorkers:         func() { stats.Groups = unattendedFor(unattendedMax) },
		} {
			conditionstest.Cycle(t, kind, conditionstest.Checked(list), damage, repair)
		}
	})
}

func unattendedFor(d time.Duration) []*subs.Subscription {
	return []*subs.Subscription{{ID: "mail", Config: subs.Config{Kind: subs.FetchOnly, LeaseTTL: time.Second},
		Pending: 1, Queue: subs.Queue{State: subs.Ready}, OfferedSince: stream.TimeOf(time.Now().Add(-d))}}
}
