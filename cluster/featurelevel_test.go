package cluster_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/stream"
)

// withLevels sets the feature levels of nodes. Other nodes have the level of this version.
func withLevels(levels map[string]byte) clustertest.Options {
	o := options()
	o.Config = func(id string, cfg *cluster.Config) {
		if level, ok := levels[id]; ok {
			cfg.Level = &level
		}
	}
	return o
}

// firstLevels returns the levels of three nodes, of which only n3 does not support an append.
func firstLevels() map[string]byte {
	return map[string]byte{"n1": stream.OldestFeatureLevel, "n2": stream.OldestFeatureLevel, "n3": stream.OldestFeatureLevel - 1}
}

func wantTooNew(t *testing.T, m *clustertest.Member, behind ...string) {
	t.Helper()
	_, err := m.Submit(t.Context(), command("x"))
	var no *cluster.LevelError
	if !errors.As(err, &no) || !slices.Equal(no.Behind, behind) || no.Needs != stream.OldestFeatureLevel {
		t.Fatalf("an append through %s: got %v, want it refused for %v", m.ID, err, behind)
	}
	if errors.Is(err, stream.ErrOutcomeUnknown) || !errors.Is(err, stream.ErrUpgradeUnfinished) {
		t.Fatalf("an append through %s: got %v, want stream.ErrUpgradeUnfinished without an unknown outcome", m.ID, err)
	}
}

func TestNoCommandAboveTheLowestLevelIsProposed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		levels := firstLevels()
		c := clustertest.Of(t, 3, withLevels(levels))
		time.Sleep(3 * time.Second) // all nodes have exchanged reports
		for _, id := range c.IDs() {
			wantTooNew(t, c.Node(id), "n3")
		}
		old := c.WaitLeader()
		next := c.Follower()
		if err := old.Transfer(t.Context(), next.ID); err != nil {
			t.Fatal(err)
		}
		c.WaitLeader()
		for _, id := range c.IDs() {
			wantTooNew(t, c.Node(id), "n3")
		}
		c.Stop("n3")
		for _, id := range c.IDs() {
			wantTooNew(t, c.Node(id), "n3") // it may return with the old version
		}
		levels["n3"]++
		c.Start("n3", 3, "n1", "n2", "n3")
		c.WaitReady("n3")
		time.Sleep(3 * time.Second) // all nodes have exchanged reports
		for i, id := range c.IDs() {
			submit(t, c.Node(id), string(rune('a'+i)))
		}
	})
}

func TestLargeAppendIsNotPackedBelowItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const old = stream.BoundsFeatureLevel
		c := clustertest.Of(t, 3, withLevels(map[string]byte{"n1": old, "n2": old, "n3": old}))
		body := strings.Repeat("x", stream.PackedBytesMin)
		for _, id := range c.IDs() {
			submit(t, c.Node(id), body)
		}
		log := c.WaitLeader().Machine.(*clustertest.Counter).Log()
		isWrong := func(a clustertest.Applied) bool { return a.Level > stream.BoundsFeatureLevel || a.Data != body }
		if len(log) != 3 || slices.ContainsFunc(log, isWrong) {
			t.Fatalf("got %d appends, or one with a higher level or other data", len(log))
		}
	})
}

func TestEntriesContainTheLevelOfTheCluster(t *testing.T) {
	const above = stream.FeatureLevel + 5
	for name, tt := range map[string]struct{ others, third, want byte }{
		"one is older":            {above, stream.FeatureLevel, stream.FeatureLevel},
		"all are of this version": {stream.FeatureLevel, stream.FeatureLevel, stream.FeatureLevel},
		"all are newer":           {above, above, stream.FeatureLevel},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.Of(t, 3, withLevels(map[string]byte{"n1": tt.others, "n2": tt.others, "n3": tt.third}))
				time.Sleep(3 * time.Second) // all nodes have exchanged reports
				for _, id := range c.IDs() {
					submit(t, c.Node(id), "x")
				}
				for _, a := range c.WaitLeader().Machine.(*clustertest.Counter).Log() {
					if a.Level != tt.want {
						t.Fatalf("an entry has level %d, want %d", a.Level, tt.want)
					}
				}
			})
		})
	}
}

// A node that has just started has no report of the stopped member.
func TestAStoppedMemberCountsWithTheAgreedLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		above := byte(stream.FeatureLevel + 5)
		o.Config = func(_ string, cfg *cluster.Config) { cfg.Level = &above }
		c := clustertest.Of(t, 3, o)
		time.Sleep(3 * time.Second)
		c.Stop("n3")
		c.Stop("n2")
		c.Start("n2", 3, "n1", "n2", "n3")
		c.WaitReady("n1", "n2")
		for _, id := range []string{"n1", "n2"} {
			if err := c.Node(id).CheckLevel(above); err != nil {
				t.Errorf("%s: %v, want no error", id, err)
			}
			var no *cluster.LevelError
			if err := c.Node(id).CheckLevel(above + 1); !errors.As(err, &no) {
				t.Errorf("%s: got %v for an unsupported level, want a refusal", id, err)
			}
		}
	})
}

func TestAfterAFullStopAnAbsentMemberHasTheLevelOfThePreviousRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		above := byte(stream.FeatureLevel + 5)
		level := byte(stream.OldestFeatureLevel)
		o.Config = func(_ string, cfg *cluster.Config) { cfg.Level = &level }
		c := clustertest.Of(t, 3, o)
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Stop(id)
		}
		level = above // The stopped cluster is upgraded.
		c.Start("n1", 3, "n1", "n2", "n3")
		c.Start("n2", 3, "n1", "n2", "n3")
		c.WaitReady("n1", "n2")
		err := c.WaitLeader("n1", "n2").CheckLevel(above)
		var no *cluster.LevelError
		if !errors.As(err, &no) || !slices.Equal(no.Behind, []string{"n3"}) || no.Has != stream.OldestPeerFeatureLevel {
			t.Fatalf("got %v, want a refusal for n3 at level %d", err, stream.OldestPeerFeatureLevel)
		}
		for _, part := range []string{"nothing was written", "upgrade, start or remove n3"} {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("got %q, want %q in it", err, part)
			}
		}
		submit(t, c.Node("n1"), "supported by all versions")
	})
}

// The log may contain commands that the node does not support.
func TestANodeWithALowerLevelDoesNotBecomeAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		levels := map[string]byte{"n4": stream.OldestFeatureLevel - 1}
		c := clustertest.Of(t, 3, withLevels(levels))
		time.Sleep(3 * time.Second)
		submit(t, c.WaitLeader(), "a")
		c.Start("n4", 1, "n1", "n4")
		time.Sleep(10 * time.Second)
		if got := len(c.WaitLeader("n1", "n2", "n3").Status(t.Context()).Members); got != 3 {
			t.Fatalf("the cluster has %d members, want 3", got)
		}
		submit(t, c.Node("n1"), "b")
		c.Stop("n4")
		delete(levels, "n4")
		c.Start("n4", 1, "n1", "n4")
		c.WaitReady("n4")
		for _, m := range c.Node("n4").Status(t.Context()).Members {
			if m.NodeID == "n4" && m.Level != stream.FeatureLevel {
				t.Errorf("n4 shows level %d, want %d", m.Level, stream.FeatureLevel)
			}
		}
	})
}

// The leader refuses the batch of a node that does not know the levels yet. The node returns a
// LevelError after the next report.
func TestANodeLearnsTheLevelWhileABatchWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, withLevels(firstLevels()))
		time.Sleep(3 * time.Second)
		m := c.Node("n1")
		if m.ID == c.WaitLeader().ID {
			m = c.Node("n2")
		}
		m.ForgetLevel()
		began := time.Now()
		wantTooNew(t, m, "n3")
		if took := time.Since(began); took > 3*time.Second {
			t.Fatalf("it was refused after %v, want the time until the next report", took)
		}
		if entries := logOf(m); len(entries) != 0 {
			t.Fatalf("the log contains %v", entries)
		}
	})
}

// An older member cannot decode an entry with count limits.
func TestEntriesContainCountLimitsIfAllMembersSupportThem(t *testing.T) {
	limits := stream.CountLimits{Streams: 1, Forks: 2, Producers: 3}
	for level, want := range map[byte]stream.CountLimits{stream.BoundsFeatureLevel - 1: {}, stream.BoundsFeatureLevel: limits} {
		synctest.Test(t, func(t *testing.T) {
			o := options()
			o.Config = func(_ string, cfg *cluster.Config) {
				cfg.CountLimits, cfg.Level = limits, &level
			}
			c := clustertest.Of(t, 3, o)
			time.Sleep(3 * time.Second) // all nodes have exchanged reports
			for _, id := range c.IDs() {
				cmd := stream.Append{Name: "s", ContentType: "text/plain", Producer: &stream.Producer{ID: id}, Close: true}
				if _, err := c.Node(id).Submit(t.Context(), cmd); err != nil {
					t.Fatal(err)
				}
			}
			applied := c.WaitLeader().Machine.(*clustertest.Counter).Log()
			if len(applied) != 3 || slices.ContainsFunc(applied, func(a clustertest.Applied) bool { return a.Limits != want }) {
				t.Fatalf("level %d: got %+v, want three commands with %+v", level, applied, want)
			}
		})
	}
}

// A member without its data is removed and added again. The others alone support a higher level.
func TestTheLevelDoesNotRiseWhileTheLastOldMemberReturnsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const old = stream.FeatureLevel - 1
		o := withLevels(map[string]byte{"n3": old})
		setLevel := o.Config
		o.Config = func(id string, cfg *cluster.Config) {
			setLevel(id, cfg)
			cfg.StatusInterval = 100 * time.Millisecond
		}
		c := clustertest.Of(t, 3, o)
		slow := clustertest.Quality{Delay: 40 * time.Millisecond} // Reports arrive between the two changes.
		c.Net.SetQuality("n1", "n2", slow)
		c.Net.SetQuality("n2", "n1", slow)
		for range 3 {
			c.Crash("n3")
			c.Wipe("n3")
			c.WaitLeader("n1", "n2")
			c.Start("n3", 3, "n1", "n2", "n3")
			for range 50 {
				submit(t, c.Node("n1"), "x")
			}
			c.WaitReady()
		}
		if log := c.Node("n3").Machine.(*clustertest.Counter).Log(); slices.ContainsFunc(log, func(a clustertest.Applied) bool { return a.Level > old }) {
			t.Fatal("the old member has received an entry of the higher level")
		}
		c.Crash("n3")
		c.Wipe("n3")
		c.Start("n3", 3, "n1", "n2", "n3")
		c.WaitReady() // No node has taken the higher level for agreed.
	})
}

// usedLevel is a database that has applied entries of a level.
type usedLevel struct {
	cluster.DefaultLocal
	level *atomic.Uint32
}

func (u usedLevel) UsedLevel() byte { return byte(u.level.Load()) }

// The agreed level is stored later than the entries, so a crash of all nodes can lose it.
func TestTheLevelOfTheDatabaseCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Uint32
		old, o := byte(stream.FeatureLevel-1), options()
		o.Config = func(id string, cfg *cluster.Config) {
			if id == "n1" || id == "n2" {
				cfg.Local = usedLevel{level: &used}
			} else {
				cfg.Level = &old
			}
		}
		c := clustertest.Of(t, 3, o)
		c.Stop("n3")
		used.Store(stream.FeatureLevel)
		c.Start("n4", 1, "n1", "n4")
		time.Sleep(10 * time.Second)
		leader := c.WaitLeader("n1", "n2")
		if got := len(leader.Status(t.Context()).Members); got != 3 {
			t.Errorf("the cluster has %d members, want the older node refused", got)
		}
		if err := leader.CheckLevel(stream.FeatureLevel); err != nil {
			t.Errorf("an older member has lowered the level: %v", err)
		}
	})
}

func TestANodeNamesTheVersionOfANewerMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, withLevels(map[string]byte{"n3": stream.FeatureLevel + 1}))
		c.Stop("n1")
		c.Start("n1", 3) // It has no reports yet.
		for node, want := range map[string]string{"n1": "test", "n3": ""} {
			if version, level := c.Node(node).NewerVersion(); version != want || want != "" && level != stream.FeatureLevel+1 {
				t.Errorf("%s: got %q with level %d, want %q", node, version, level, want)
			}
		}
	})
}

// Commands that wait for the first leader must not meet a lower level, and a hold must be in effect from the first entry.
func TestANewClusterStartsAtTheLevelOfItsFounders(t *testing.T) {
	for holder, want := range map[string]byte{"none": stream.FeatureLevel, "n1": heldLevel, "n3": heldLevel} {
		synctest.Test(t, func(t *testing.T) {
			o := options()
			o.Config = func(id string, cfg *cluster.Config) {
				if id == holder {
					cfg.MaxLevel = heldLevel
				}
			}
			c := clustertest.New(t, o)
			ids := []string{"n1", "n2", "n3"}
			for _, from := range ids {
				for _, to := range ids {
					c.Net.SetQuality(from, to, clustertest.Quality{Delay: 10 * time.Millisecond})
				}
			}
			for _, id := range ids {
				c.Start(id, 3, ids...)
			}
			for range 5000 {
				for _, id := range ids {
					if err := c.Node(id).CheckLevel(want); err != nil {
						t.Fatalf("holder %s: %s: %v", holder, id, err)
					}
				}
				time.Sleep(time.Millisecond)
			}
			submit(t, c.Node("n2"), "x")
			if got := c.WaitLeader().Machine.(*clustertest.Counter).Log()[0].Level; got != want {
				t.Fatalf("holder %s: got level %d, want %d", holder, got, want)
			}
		})
	}
}
