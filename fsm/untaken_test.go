package fsm_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/fsm"
	"mainstem/stream"
)

// leading runs WatchUntaken while the time of the log passes.
type leading struct {
	*node
	clock atomic.Int64
	last  atomic.Pointer[fsm.Untaken]
	stop  func()
}

func lead(n *node) *leading {
	l := &leading{node: n}
	l.clock.Store(int64(n.now))
	ctx, cancel := context.WithCancel(n.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		n.WatchUntaken(ctx, func() time.Time { return time.UnixMilli(l.clock.Load()) }, func(u fsm.Untaken) { l.last.Store(&u) })
	})
	l.stop = func() { cancel(); running.Wait() }
	return l
}

func (l *leading) after(d time.Duration) fsm.Untaken {
	synctest.Wait()
	l.now += stream.Time(d.Milliseconds())
	l.clock.Store(int64(l.now))
	time.Sleep(max(d, time.Second))
	synctest.Wait()
	return *l.last.Load()
}

func (l *leading) expect(d time.Duration, want string) {
	l.t.Helper()
	if got := fmt.Sprint(l.after(d)); got != want {
		l.t.Fatalf("got %s, want %s", got, want)
	}
}

func (n *node) restartMachine() {
	var err error
	if n.Machine, err = fsm.New(n.engine, fsm.Config{}); err != nil {
		n.t.Fatal(err)
	}
}

func TestClosedStreamsCountFromTheirTimeUntilTheyAreTaken(t *testing.T) {
	bubble(t, func(t *testing.T, n *node) {
		n.level = stream.BlocksFeatureLevel
		for _, name := range []stream.Name{"a/1", "b/1", "b/2", "b/3", "b/open"} {
			n.must(stream.Create{Name: name, Labels: "take_within=10"})
		}
		for i, labels := range []stream.Labels{"take_within=0", "take_within=-1", "take_within=1s", "take_within=86401", "x=take_within=1"} {
			n.must(stream.Create{Name: stream.Name(fmt.Sprint("invalid/", i)), Labels: labels, Closed: true})
		}
		l := lead(n)
		defer func() { l.stop() }()
		l.expect(time.Minute, "{0 false []}")
		for _, name := range []stream.Name{"a/1", "b/1", "b/2", "b/3"} {
			n.must(stream.Append{Name: name, Close: true})
		}
		l.expect(9*time.Second, "{0 false []}")
		n.must(stream.SetLabels{Name: "b/1", Labels: "other=1"})
		l.stop()
		l = lead(n) // Neither another label nor an election restarts the time.
		l.expect(2*time.Second, "{4 false [{b/ 3} {a/ 1}]}")

		n.must(stream.BlockFolder{Folder: stream.DigestOf("a/"), Seconds: 3600, BlocksMax: 1})
		l.expect(0, "{3 false [{b/ 3}]}")
		n.must(stream.Delete{Name: "b/1"})
		n.must(stream.SetLabels{Name: "b/2", Labels: "take_within="})
		l.expect(0, "{1 false [{b/ 1}]}")
		n.apply(stream.Delete{Name: "b/3"}, stream.Create{Name: "b/3", Labels: "take_within=10", Closed: true})
		l.expect(9*time.Second, "{0 false []}")
		l.expect(2*time.Second, "{1 false [{b/ 1}]}")
	})
}

func TestUntakenStreamsSurviveARestart(t *testing.T) {
	bubble(t, func(t *testing.T, n *node) {
		n.level = stream.BlocksFeatureLevel
		var others []stream.Command
		for i := range 5000 { // more than one page of the search
			others = append(others, stream.Create{Name: stream.Name(fmt.Sprint("other/", i))})
		}
		n.apply(others...)
		n.must(stream.Create{Name: "ttl/1", Labels: "take_within=10", Policy: stream.Policy{Lifetime: ttl(t, "3600")}})
		n.must(stream.Create{Name: "forever/1", Labels: "take_within=10", Closed: true})
		n.now += 60_000
		n.must(stream.Append{Name: "ttl/1", Close: true})
		n.now += 8_000
		n.restartMachine()
		l := lead(n)
		defer l.stop()
		l.expect(time.Second, "{0 false []}")
		l.expect(2*time.Second, "{1 false [{ttl/ 1}]}")
		l.expect(8*time.Second, "{2 false [{forever/ 1} {ttl/ 1}]}")
	})
}

func TestAFloodOfLabelsHidesNoStreamThatIsDue(t *testing.T) {
	bubble(t, func(t *testing.T, n *node) {
		n.level = stream.BlocksFeatureLevel
		l := lead(n)
		defer l.stop()
		l.expect(0, "{0 false []}")
		const flood = 20_000
		var creations, deletions []stream.Command
		for i := range flood {
			name := stream.Name(fmt.Sprint("flood/", i))
			creations = append(creations, stream.Create{Name: name, Labels: "take_within=30", Closed: true})
			deletions = append(deletions, stream.Delete{Name: name})
		}
		n.must(stream.Create{Name: "runs/1", Labels: "take_within=5", Closed: true})
		n.must(stream.Create{Name: "late/1", Labels: "take_within=40", Closed: true})
		n.apply(creations...)
		l.expect(6*time.Second, "{1 true [{runs/ 1}]}")
		l.expect(time.Minute, "{10002 true [{flood/ 10001} {runs/ 1}]}")
		n.apply(deletions...)
		l.after(5 * time.Second)
		l.expect(41*time.Second, "{2 false [{late/ 1} {runs/ 1}]}")
	})
}
