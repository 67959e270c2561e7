package triage

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/stream/subs"
)

const now = stream.Time(1_800_000_000_000)

// group is a Source. The name of a failing stream is its index.
type group struct {
	workers []*subs.Worker
	failing []subs.Work
	reads   int
	err     error
}

func (g *group) EachWorker(_ uint64, visit func(*subs.Worker) bool) error {
	for i := 0; i < len(g.workers) && visit(g.workers[i]); i++ {
	}
	return nil
}

func (g *group) EachLinkError(_ uint64, _ string, visit func(stream.Name, string) bool) error {
	for i := 0; i < len(g.failing) && visit(stream.Name(strconv.Itoa(i)), "secret"); i++ {
	}
	return nil
}

func (g *group) Link(_ uint64, name stream.Name) (subs.LinkInfo, bool, error) {
	i, _ := strconv.Atoi(string(name))
	g.reads++
	return subs.LinkInfo{Work: g.failing[i]}, true, g.err
}

var (
	killed  = subs.Work{Attempts: 3, Faults: subs.Faults{Crashes: 3}}
	refused = subs.Work{Attempts: 4, Faults: subs.Faults{Errors: 1, Crashes: 3}}
)

// attended returns a subscription with a backlog, whose worker has just reported.
func attended() *subs.Subscription {
	return &subs.Subscription{Config: subs.Config{Kind: subs.FetchOnly, LeaseTTL: 30 * time.Second}, Pending: 1,
		Queue: subs.Queue{State: subs.Ready}, OfferedSince: now.Add(-time.Hour), Group: subs.Group{Version: 1, FetchedAt: now}}
}

func TestOfNamesTheStateAndEachProblem(t *testing.T) {
	runningFor := func(d time.Duration) func(*subs.Subscription, *group) {
		return func(s *subs.Subscription, g *group) {
			s.Group.Leased, g.workers = 1, []*subs.Worker{{Leases: []subs.Lease{{}}, RunningSince: now.Add(-d)}}
		}
	}
	for want, change := range map[string]func(*subs.Subscription, *group){
		`active`: runningFor(slowCall - time.Second),
		`slow warning: A handler call has been running for 5m0s.`: runningFor(slowCall),
		`workers_died warning: Workers died repeatedly while handling 1 stream.`: func(_ *subs.Subscription, g *group) {
			g.failing = []subs.Work{killed}
		},
		`failing warning: The handler is failing on 1 stream. warning: Workers died .* 2 streams.`: func(_ *subs.Subscription, g *group) {
			g.failing = []subs.Work{killed, refused, killed}
		},
		`failing warning: The handler is failing on at least 100 of 5000 affected streams.`: func(_ *subs.Subscription, g *group) {
			g.failing = slices.Repeat([]subs.Work{refused}, 5000)
		},
		`no_workers critical: No worker has taken work for 45s. warning: Workers died .*`: func(s *subs.Subscription, g *group) {
			s.Group.FetchedAt, g.failing = now.Add(-45*time.Second), []subs.Work{killed}
		},
		`deferred notice: The handler has deferred 2 streams because of an error.`: func(s *subs.Subscription, _ *group) {
			s.Group.DeferredLinks = 2
		},
		`paused notice: Paused for 1m0s.`: func(s *subs.Subscription, _ *group) { s.PausedAt = now.Add(-time.Minute) },
		`paused notice: Paused for 0s. warning: It has no workers, .*`: func(s *subs.Subscription, _ *group) {
			s.PausedAt, s.Group.FetchedAt = now, now.Add(-45*time.Second)
		},
		`failed critical: Delivery is failing \(attempt 2\): status 502`: func(s *subs.Subscription, _ *group) {
			s.Failed, s.Retries = true, 2
		},
		`failed notice: Delivery .*`: func(s *subs.Subscription, _ *group) { s.Failed, s.Pending = true, 0 },
		`active warning: A TTL or retention removed 20 B of unhandled data, most recently 23h0m ago.`: func(s *subs.Subscription, _ *group) {
			s.Lost = subs.Loss{Bytes: 20, At: now.Add(-23 * time.Hour)}
		},
		`active notice: A TTL .*`: func(s *subs.Subscription, _ *group) { s.Lost.At = now.Add(-RecentLoss) },
	} {
		s, g := attended(), &group{}
		change(s, g)
		s.Group.FailingLinks = len(g.failing)
		d, err := Of(s, g, "status 502", now)
		got := string(d.State)
		for _, p := range d.Problems {
			got += fmt.Sprintf(" %s: %s", p.Severity, p.Text)
			if strings.Contains(p.Fix, "skip") != (p.Kind == Failing) {
				t.Errorf("%s has the fix %q, but only a handler's error justifies a skip", p.Kind, p.Fix)
			}
		}
		if err != nil || !regexp.MustCompile("^"+want+"$").MatchString(got) || g.reads > sampledStreamsMax {
			t.Errorf("got %q, %v after %d reads, want %q", got, err, g.reads, want)
		}
	}
}

func TestOfReturnsTheErrorOfARead(t *testing.T) {
	s, g := attended(), &group{failing: []subs.Work{killed}, err: errors.New("damaged")}
	s.Group.FailingLinks = 1
	if _, err := Of(s, g, "", now); !errors.Is(err, g.err) {
		t.Fatalf("got %v, want %v", err, g.err)
	}
}

func TestStateInIgnoresOtherStreams(t *testing.T) {
	s := attended()
	s.Group.FailingLinks = 7
	for want, w := range map[Kind]subs.Work{
		Active: {Attempts: 1, IsExcused: true, Faults: subs.Faults{Crashes: 1}}, WorkersDied: killed, Failing: refused,
		Slow: {Hold: subs.Leased, At: now.Add(-slowCall)},
	} {
		if got := StateIn(s, subs.Link{Work: w}, now); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
