package scrub_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"mainstem/storage"
	"mainstem/storage/scrub"
	"mainstem/stream"
	"mainstem/test/tiers"
)

const (
	valueBytes     = 1 << 10
	streams        = 128
	bytesPerSecond = 4 << 10
	rangeBytes     = 16 << 10
	interval       = time.Hour
)

// group is a cluster without a log. Its nodes apply the same changes, and index counts them.
type group struct {
	t        *testing.T
	nodes    []*node
	mu       sync.Mutex // guards the fields below
	index    uint64
	ranges   []stream.ChecksumRange
	rangesAt []time.Time
}

type node struct {
	id      string
	engine  *storage.Engine
	scrub   *scrub.Scrubber
	health  *scrub.Health
	metrics *prometheus.Registry
	down    bool
}

func newGroup(t *testing.T, ids ...string) *group {
	g := &group{t: t}
	for _, id := range ids {
		n := &node{id: id, metrics: prometheus.NewRegistry()}
		var err error
		n.engine, err = storage.Open(storage.Config{Dir: "copy", FS: vfs.NewMem(), CacheBytes: 1 << 20,
			MemTableBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		n.health = scrub.NewHealth(scrub.HealthConfig{Replica: oneOfSeveral{}})
		n.scrub, err = scrub.New(scrub.Config{
			NodeID: id, BytesPerSecond: bytesPerSecond, RangeBytes: rangeBytes, Interval: interval,
			Health: n.health, Metrics: n.metrics,
		})
		if err != nil {
			t.Fatal(err)
		}
		g.nodes = append(g.nodes, n)
	}
	for i := range streams {
		g.put(fmt.Sprintf("stream-%03d", i), strings.Repeat("x", valueBytes), g.nodes...)
	}
	return g
}

// put writes the state of a stream to some of the nodes.
func (g *group) put(name, value string, nodes ...*node) {
	g.t.Helper()
	g.index++
	for _, n := range nodes {
		b := n.engine.NewBatch()
		b.PutStream(stream.Name(name), []byte(value))
		if err := n.engine.Commit(b, storage.Globals{Applied: g.index, Term: 1}); err != nil {
			g.t.Fatal(err)
		}
	}
}

func (g *group) propose(_ context.Context, c stream.Command) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.index++
	g.ranges, g.rangesAt = append(g.ranges, c.(stream.ChecksumRange)), append(g.rangesAt, time.Now())
	for _, n := range g.nodes {
		if n.down {
			continue
		}
		v, err := n.engine.View()
		if err != nil {
			return err
		}
		n.scrub.HandleRange(g.index, c.(stream.ChecksumRange), v)
	}
	return nil
}

func (g *group) members() (members []scrub.Member) {
	for _, n := range g.nodes {
		members = append(members, scrub.Member{ID: n.id, Voter: true, Reachable: !n.down, Checksums: n.scrub.Checksums()})
	}
	return members
}

// run runs all scrubbers for some time. The first node is the leader.
func (g *group) run(d time.Duration) {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), d)
	defer cancel()
	var wait sync.WaitGroup
	for _, n := range g.nodes {
		wait.Go(func() { _ = n.scrub.Run(ctx, g.members) })
	}
	wait.Go(func() { g.nodes[0].scrub.ProposeRanges(ctx, g.members, g.propose) })
	wait.Wait()
}

func (g *group) close() {
	g.t.Helper()
	for _, n := range g.nodes {
		if err := errors.Join(n.scrub.Close(), n.engine.Close()); err != nil { // Close of the engine waits for all views.
			g.t.Fatal(err)
		}
	}
}

// count returns the sum of a counter, or its value for a label.
func (n *node) count(t *testing.T, name, label string) (sum float64) {
	t.Helper()
	families, err := n.metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, m := range f.GetMetric() {
			if label == "" || len(m.GetLabel()) == 1 && m.GetLabel()[0].GetValue() == label {
				sum += m.GetCounter().GetValue()
			}
		}
	}
	return sum
}

func TestPassComparesWholeDatabaseAtLimitedRate(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, "a", "b", "c")
		defer g.close()
		g.run(interval)
		want := streams * valueBytes / rangeBytes
		if len(g.ranges) < want || len(g.ranges) > want+1 {
			t.Fatalf("got %d ranges, want about %d", len(g.ranges), want)
		}
		if g.ranges[0].From != "" || g.ranges[1].From == "" || g.ranges[1].From >= g.ranges[2].From {
			t.Fatalf("the ranges are not consecutive: %+v", g.ranges)
		}
		took := g.rangesAt[len(g.ranges)-1].Sub(g.rangesAt[0])
		if least := time.Duration(len(g.ranges)-2) * rangeBytes / bytesPerSecond * time.Second; took < least {
			t.Fatalf("a pass took %v, want at least %v", took, least)
		}
		for _, n := range g.nodes {
			if n.health.Damage() != "" || n.count(t, "mainstem_scrub_ranges_total", "equal") != float64(len(g.ranges)) {
				t.Fatalf("%s: got damage %q and %v equal ranges of %d", n.id, n.health.Damage(),
					n.count(t, "mainstem_scrub_ranges_total", "equal"), len(g.ranges))
			}
			if n.count(t, "mainstem_scrub_mismatch_total", "") != 0 {
				t.Fatalf("%s found a difference", n.id)
			}
		}
	})
}

func TestPassStartsOncePerInterval(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, "a", "b", "c")
		defer g.close()
		g.run(5 * interval)
		var started []time.Time
		for i, m := range g.ranges {
			if m.From == "" {
				started = append(started, g.rangesAt[i])
			}
		}
		if len(started) != 5 {
			t.Fatalf("got %d passes in 5 intervals, want 5", len(started))
		}
		for i := range started[1:] {
			if d := started[i+1].Sub(started[i]); d < interval || d > interval+time.Minute {
				t.Fatalf("pass %d started %v after the previous one", i+1, d)
			}
		}
	})
}

func TestDamagedNodeIsFoundWithinOnePass(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for _, damaged := range []int{0, 2} { // the leader, and a follower
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, "a", "b", "c")
			defer g.close()
			g.put("stream-031", "altered", g.nodes[damaged])
			g.run(interval)
			for i, n := range g.nodes {
				if (n.health.Damage() != "") != (i == damaged) {
					t.Fatalf("%s has damage %q, and %s is damaged", n.id, n.health.Damage(), g.nodes[damaged].id)
				}
				if n.count(t, "mainstem_scrub_mismatch_total", "") == 0 {
					t.Fatalf("%s found no difference", n.id)
				}
			}
			if damage := g.nodes[damaged].health.Damage(); !strings.Contains(damage, "differs from that of a majority") {
				t.Fatalf("got damage %q", damage)
			}
		})
	}
}

func TestDifferenceWithoutMajorityIsCounted(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for name, prepare := range map[string]func(g *group){
		"two nodes":              func(g *group) { g.nodes = g.nodes[:2] },
		"the third node is down": func(g *group) { g.nodes[2].down = true },
		"all differ":             func(g *group) { g.put("stream-003", "altered too", g.nodes[0]) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(t, "a", "b", "c")
				defer func(all []*node) { g.nodes = all; g.close() }(g.nodes)
				g.put("stream-003", "altered", g.nodes[1]) // in the first range
				prepare(g)
				g.run(interval)
				for _, n := range g.nodes {
					if n.health.Damage() != "" {
						t.Fatalf("%s is damaged: %s", n.id, n.health.Damage())
					}
					if !n.down && n.count(t, "mainstem_scrub_mismatch_total", "") == 0 {
						t.Fatalf("%s found no difference", n.id)
					}
				}
			})
		})
	}
}

func TestDamagedFileIsFoundWithoutReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		verified := 0
		health := scrub.NewHealth(scrub.HealthConfig{Replica: oneOfSeveral{}})
		var broken atomic.Pointer[error]
		s, err := scrub.New(scrub.Config{NodeID: "a", Health: health, Stores: []scrub.Store{
			{Name: "first", Verify: func(ctx context.Context,
				pace storage.Pace) error {
				verified++
				return pace(ctx, 5<<20)
			}},
			{Name: "busy", Verify: func(context.Context, storage.Pace) error { return errors.New("too many open files") }},
			{Name: "last", Verify: func(context.Context, storage.Pace) error {
				if err := broken.Load(); err != nil {
					return *err
				}
				return nil
			}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		time.AfterFunc(90*time.Minute, func() {
			err := fmt.Errorf("%w: 000012.sst", storage.ErrCorrupt)
			broken.Store(&err)
		})
		if err := s.Run(ctx, func() []scrub.Member { return nil }); err != nil {
			t.Fatal(err)
		}
		if verified != 2 || health.Damage() != "" {
			t.Fatalf("verified %d times in 2 hours, damage %q", verified, health.Damage())
		}
		ctx, cancel = context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := s.Run(ctx, func() []scrub.Member { return nil }); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(health.Damage(), "000012.sst") {
			t.Fatalf("got damage %q", health.Damage())
		}
	})
}

// A node that is slow, or that replays its log, keeps one view at a time.
func TestNewRangeReplacesOlderOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, "a")
		defer g.close()
		ctx, cancel := context.WithCancel(t.Context())
		var wait sync.WaitGroup
		wait.Go(func() { _ = g.nodes[0].scrub.Run(ctx, g.members) })
		for range 20 {
			if err := g.propose(ctx, stream.ChecksumRange{Bytes: 64 << 10}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // A checksum takes 16 seconds.
		}
		time.Sleep(time.Minute)
		checksums := string(g.nodes[0].scrub.Checksums())
		if want := fmt.Sprintf(`"index":%d,`, g.index); strings.Count(checksums, "index") != 1 ||
			!strings.Contains(checksums, want) {
			t.Fatalf("got %s, want one checksum with %s", checksums, want)
		}
		cancel()
		wait.Wait()
	})
}
