package node

import (
	"fmt"
	"regexp"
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

func TestConditionNamesSubscriptionsWithTheLongestWaitFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for count, want := range map[int]string{
			3:   `^subscription "s2" has had a backlog and no workers for 4s, "s1" for 3s, "s0" for 2s$`,
			200: `^subscription "s199" has .* 3m21s, "s198" for 3m20s, .{300,450}, and 17\d more that .mainstem subscription list. shows$`,
		} {
			var stats fsm.SubscriptionStats
			for i := range count {
				stats.Groups = append(stats.Groups, unattendedFor(time.Duration(2+i)*time.Second)...)
				stats.Groups[i].ID = subs.ID(fmt.Sprint("s", i))
			}
			if got := unattendedFault(stats, time.Now(), false)[0].Cause; !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

func unattendedFor(d time.Duration) []*subs.Subscription {
	return []*subs.Subscription{{ID: "mail", Config: subs.Config{Kind: subs.FetchOnly, LeaseTTL: time.Second},
		Pending: 1, Queue: subs.Queue{State: subs.Ready}, OfferedSince: stream.TimeOf(time.Now().Add(-d))}}
}
