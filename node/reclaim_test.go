package node

import (
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
	"mainstem/internal/diskspace"
)

func TestTheBacklogSelectsTheRound(t *testing.T) {
	const mib = 1 << 20
	removed := func(n, stored uint64, rested time.Duration, isIdle bool) backlog {
		return backlog{sinceFull: n, sinceLast: n, stored: stored, rested: rested, isIdle: isIdle}
	}
	for name, c := range map[string]struct {
		backlog
		want roundKind
	}{
		"erase":                          {backlog{hasErase: true, stored: 1 << 40}, eraseRound},
		"erase after many erases":        {backlog{hasErase: true, isEraseEarly: true, sinceFull: mib, rested: time.Hour}, noRound},
		"erase after a costly one":       {backlog{hasErase: true, isEraseCostly: true, rested: time.Minute}, noRound},
		"large beside a costly erase":    {backlog{hasErase: true, isEraseCostly: true, sinceLast: 200 * mib, rested: time.Minute}, largeRound},
		"costly erase with a full round": {backlog{hasErase: true, isEraseCostly: true, sinceFull: mib, rested: time.Minute}, eraseRound},
		"few bytes":                      {removed(mib-1, 0, time.Hour, true), noRound},
		"small share":                    {removed(10*mib, 100*mib, time.Hour, true), noRound},
		"idle":                           {removed(mib, 8*mib, roundSpacing, true), fullRound},
		"small beside a writer":          {removed(mib, 0, roundSpacing, false), noRound},
		"small beside a writer, later":   {removed(mib, 0, busyRoundSpacing, false), fullRound},
		"large beside a writer":          {removed(300*mib, 0, roundSpacing, false), fullRound},
		"steady retention":               {removed(100*mib, 100*mib, roundSpacing, false), noRound},
		"steady retention, later":        {removed(100*mib, 100*mib, busyRoundSpacing, false), fullRound},
		"steady retention, low disk":     {backlog{sinceFull: 100 * mib, disk: diskspace.Low, rested: roundSpacing}, fullRound},
		"one delete in a larger store":   {removed(100*mib, 1<<40, roundSpacing, true), largeRound},
		"large directly after a round":   {removed(200*mib, 0, time.Second, true), noRound},
		"large in a much larger store":   {removed(300*mib, 1<<40, roundSpacing, false), largeRound},
		"full disk":                      {backlog{sinceFull: 1, stored: 1 << 40, disk: diskspace.Full, rested: roundSpacing}, fullRound},
		"full disk after a round":        {backlog{sinceFull: 1, stored: 1 << 40, disk: diskspace.Full}, noRound},
		"full disk at the start":         {backlog{sinceFull: 1, stored: 1 << 40, disk: diskspace.Full, isFirst: true}, fullRound},
		"room at the start":              {backlog{sinceFull: 200 * mib, sinceLast: 200 * mib, isFirst: true}, noRound},
		"full disk without a removal":    {backlog{disk: diskspace.Full, rested: time.Hour}, noRound},
		"a member is back after a round": {backlog{canDropLog: true, rested: roundSpacing}, largeRound},
	} {
		if got := c.nextRound(); got != c.want {
			t.Errorf("%s: got the kind %d, want %d", name, got, c.want)
		}
	}
}

func TestTheLogIsKeptForMembersThatNeedIt(t *testing.T) {
	erase, other := logClaim{first: 5, end: 10, isErase: true, grace: defaultEraseGrace}, logClaim{first: 5, end: 10}
	for name, c := range map[string]struct {
		cluster.Member
		inErase, inOthers bool
	}{
		"current":                       {cluster.Member{Reachable: true, Applied: 11}, false, false},
		"behind":                        {cluster.Member{Reachable: true, Applied: 10, Lag: 1}, true, true},
		"this node, catching up":        {cluster.Member{Reachable: true, Applied: 11, Stalled: "behind"}, false, true},
		"read replica behind":           {cluster.Member{Reachable: true, ReadReplica: true, Lag: 1}, true, true},
		"read replica away":             {cluster.Member{ReadReplica: true, UnreachableSeconds: 59}, false, true},
		"read replica away for minutes": {cluster.Member{ReadReplica: true, UnreachableSeconds: 120}, false, true},
		"read replica never seen":       {cluster.Member{ReadReplica: true}, false, true},
		"voter away":                    {cluster.Member{UnreachableSeconds: 59}, true, true},
		"voter away for a reboot":       {cluster.Member{UnreachableSeconds: 300}, true, true},
		"voter away for long":           {cluster.Member{UnreachableSeconds: 600}, false, true},
		"just within the log":           {cluster.Member{Reachable: true, LogEnd: 4, Lag: 1}, true, true},
		"receives a snapshot":           {cluster.Member{Reachable: true, LogEnd: 3, Snapshot: consensus.SnapshotProgress{Index: 7}}, true, true},
		"needs a snapshot anyway":       {cluster.Member{Reachable: true, LogEnd: 3, Lag: 1}, false, true},
	} {
		got := [...]bool{erase.isHeldBy(c.Member), other.isHeldBy(c.Member)}
		if want := [...]bool{c.inErase, c.inOthers}; got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestThePauseFollowsTheWorkOfARound(t *testing.T) {
	for name, c := range map[string]struct {
		compacted, want time.Duration
		hasFailed       bool
	}{
		"short":         {time.Millisecond, time.Second, false},
		"long":          {5 * time.Second, 20 * time.Second, false},
		"very long":     {time.Hour, time.Minute, false},
		"short, failed": {time.Millisecond, 10 * time.Second, true},
		"long, failed":  {5 * time.Second, 20 * time.Second, true},
	} {
		if got := pauseAfter(c.compacted, c.hasFailed); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestTheGraceOfAVoterWithoutAReportBeginsAtTheStart(t *testing.T) {
	for uptime, want := range map[time.Duration]bool{time.Second: true, defaultEraseGrace: false} {
		claim := logClaim{end: 10, isErase: true, grace: defaultEraseGrace}
		if got := claim.isHeldBy(awaySinceStart([]cluster.Member{{}}, uptime)[0]); got != want {
			t.Errorf("after %v, the erase waits: %v, want %v", uptime, got, want)
		}
	}
}

func TestAPacerSleepsUntilActivity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPacer(time.Minute)
		rest := func() time.Duration {
			began := time.Now()
			if err := p.rest(t.Context(), time.Second); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		first := rest()
		time.Sleep(time.Hour)
		idle := rest()
		time.AfterFunc(7*time.Second, p.wake)
		got := [...]time.Duration{first, idle, rest(), rest()}
		if want := [...]time.Duration{time.Second, time.Minute, 7 * time.Second, time.Second}; got != want {
			t.Errorf("the rests take %v, want %v", got, want)
		}
	})
}

func TestRepeatedErasesHaveABoundedRateOfWrites(t *testing.T) {
	const mib, period = 1 << 20, 10 * time.Hour
	for cost, want := range map[int64]int64{
		mib:       int64(period / eraseSpacing), // no delay
		700 * mib: int64(period/time.Second) * eraseBytesPerSecond / (700 * mib),
		1 << 42:   int64(period / eraseWaitMax),
	} {
		synctest.Test(t, func(t *testing.T) {
			var budget eraseBudget
			time.Sleep(24 * time.Hour) // A quiet day saves no more than the burst.
			rounds := int64(0)
			for range period / eraseSpacing {
				if !budget.isSpent() {
					rounds++
					budget.spend(time.Now(), cost)
				}
				time.Sleep(eraseSpacing)
			}
			if rounds < want || rounds > want+2 { // The first round and the burst are free.
				t.Errorf("got %d rounds of %d MiB, want %d", rounds, cost/mib, want)
			}
		})
	}
}
