package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/stream"
)

const heldLevel = stream.OldestPeerFeatureLevel

// holdingCluster is a cluster whose nodes can start with Config.MaxLevel. The node r1 is a read replica.
type holdingCluster struct {
	*clustertest.Cluster
	t       *testing.T
	holds   map[string]bool
	isOld   map[string]bool // The version of the node has heldLevel.
	isNewer bool            // The version of all nodes is two levels above heldLevel.
	used    atomic.Uint32   // level of all databases
}

func startHolding(t *testing.T, size int, holders ...string) *holdingCluster {
	h := &holdingCluster{t: t, holds: map[string]bool{}, isOld: map[string]bool{}}
	for _, id := range holders {
		h.holds[id] = true
	}
	o := options()
	o.Config = func(id string, cfg *cluster.Config) {
		cfg.ReadReplica, cfg.Local = id == "r1", usedLevel{level: &h.used}
		cfg.Conditions = conditions.New(conditions.Config{NodeID: id})
		go cfg.Conditions.Run(t.Context())
		if h.isNewer {
			cfg.Level = new(byte(heldLevel + 2))
		}
		if h.isOld[id] {
			cfg.Level = new(byte(heldLevel))
		} else if h.holds[id] {
			cfg.MaxLevel = heldLevel
		}
	}
	h.Cluster = clustertest.Of(t, size, o)
	return h
}

func (h *holdingCluster) restart(id string, holds bool) {
	h.Stop(id)
	h.holds[id] = holds
	h.Start(id, 1, "n1")
	h.WaitReady(id)
}

// wantLevel checks the level of a new entry after all nodes have exchanged reports.
func (h *holdingCluster) wantLevel(want byte) {
	h.t.Helper()
	time.Sleep(3 * time.Second)
	leader := h.WaitLeader()
	submit(h.t, leader, "x")
	if log := leader.Machine.(*clustertest.Counter).Log(); log[len(log)-1].Level != want {
		h.t.Fatalf("got an entry of level %d, want %d", log[len(log)-1].Level, want)
	}
}

func (h *holdingCluster) conditions() []conditions.Condition {
	return h.Node("n1").Status(h.t.Context()).Conditions
}

func TestOneMemberHoldsTheLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHolding(t, 3, "n3")
		h.wantLevel(heldLevel)
		for _, id := range h.IDs() {
			err := h.Node(id).CheckLevel(heldLevel + 1)
			if !errors.Is(err, stream.ErrUpgradeUnfinished) || !strings.HasSuffix(err.Error(), "written; restart n3 without cluster.max_feature_level") {
				t.Errorf("%s: got %v, want a refusal that names the setting", id, err)
			}
		}
		h.Stop("n3")
		h.wantLevel(heldLevel)
		for _, id := range []string{"n1", "n2"} { // They lose the report of n3.
			h.Stop(id)
			h.Start(id, 1)
		}
		h.WaitReady()
		h.wantLevel(heldLevel)

		h.Wipe("n3")
		h.Start("n3", 1, "n1")
		h.WaitReady()
		h.wantLevel(heldLevel)
		h.restart("n3", false)
		h.wantLevel(stream.FeatureLevel)
	})
}

func TestNodesOfBothVersionsJoinAHeldCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHolding(t, 1, "n1")
		h.wantLevel(heldLevel)
		for _, id := range []string{"n2", "r1", "n3"} {
			h.isOld[id] = id == "n3"
			h.Start(id, 1, "n1")
			h.WaitReady(id)
			h.wantLevel(heldLevel)
		}
		const want = "upgrade, start or remove n3; restart n1 without cluster.max_feature_level"
		if err := h.Node("n2").CheckLevel(heldLevel + 1); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	})
}

func TestAReadReplicaHoldsTheLevelUnlessItIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHolding(t, 1, "n1", "r1")
		h.Start("r1", 1, "n1")
		h.WaitReady()
		h.restart("n1", false)
		h.wantLevel(heldLevel)
		h.Stop("r1")
		time.Sleep(11 * time.Minute)
		h.wantLevel(stream.FeatureLevel)
		h.Start("r1", 1, "n1")
		h.WaitReady()
		h.wantLevel(stream.FeatureLevel)
	})
}

func TestAHeldLevelIsAReminderAndNoProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHolding(t, 3, "n1", "n2")
		time.Sleep(5 * time.Second)
		for _, id := range h.IDs() {
			const want = "cluster.max_feature_level holds feature level 14 on n1, n2, but not on n3"
			st := h.Node(id).Status(t.Context())
			if len(st.Conditions) != 1 || st.Conditions[0].Message != want || st.Summary.Level != cluster.SeverityOK {
				t.Errorf("%s: got %+v and %+v, want only the reminder %q", id, st.Summary, st.Conditions, want)
			}
		}
	})
}

func TestTheStatusSaysWhyAnUpgradeIsNotFinal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHolding(t, 3, "n3")
		want := func(why string, ids ...string) {
			t.Helper()
			for _, id := range ids {
				if got := h.Node(id).Status(t.Context()).UpgradeNotFinal; got != why {
					t.Fatalf("%s: got %q, want %q", id, got, why)
				}
			}
		}
		h.wantLevel(heldLevel)
		want("cluster.max_feature_level holds feature level 14 on n3, but not on n1, n2", h.IDs()...)
		restartWithoutN3 := func() {
			for _, id := range h.IDs() {
				h.Stop(id)
			}
			h.Start("n1", 3, "n2")
			h.Start("n2", 3, "n1")
			h.WaitReady("n1", "n2")
			time.Sleep(5 * time.Second)
		}
		restartWithoutN3()
		want(fmt.Sprintf("feature level %d has not been reported by n3", stream.FeatureLevel), "n1", "n2")
		h.holds["n3"] = false
		h.Start("n3", 3, "n1")
		h.WaitReady()
		h.wantLevel(stream.FeatureLevel)
		want("", h.IDs()...)
		restartWithoutN3()
		want("", "n1", "n2")
	})
}

func TestTheReminderStandsWhileAMemberHoldsTheLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHolding(t, 3, "n3")
		h.isOld["n3"] = true
		h.restart("n3", false)
		time.Sleep(5 * time.Second)
		conditionstest.Cycle(t, conditions.LevelHeld, h.conditions,
			func() { h.restart("n2", true) }, func() { h.restart("n2", false) })
	})
}

func TestALimitCannotLowerTheLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHolding(t, 3)
		h.wantLevel(stream.FeatureLevel)
		got := conditionstest.Cycle(t, conditions.LevelNotHeld, h.conditions, func() {
			h.holds["n4"] = true
			h.Start("n4", 1, "n1")
			h.WaitReady("n4")
			h.restart("n2", true)
			h.wantLevel(stream.FeatureLevel)
			if slices.ContainsFunc(h.conditions(), func(c conditions.Condition) bool { return c.Kind == conditions.LevelHeld.Name }) {
				t.Error("the status shows a held level")
			}
		}, func() {
			h.restart("n2", false)
			h.restart("n4", false)
		})
		if want := "on n2, the upgrade is already final: cluster.max_feature_level is 14, but the cluster already uses level"; !strings.HasPrefix(got.Message, want) {
			t.Errorf("got %q, want %q", got.Message, want)
		}
	})
}

func TestALimitBelowTheLevelInUseHoldsThatLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHolding(t, 1, "n1")
		h.isNewer = true
		h.restart("n1", true)
		h.used.Store(heldLevel + 1)
		h.wantLevel(heldLevel + 1)
		time.Sleep(5 * time.Second)
		want := fmt.Sprintf("cluster.max_feature_level holds feature level %d on n1", heldLevel+1)
		if got := h.conditions(); len(got) != 1 || got[0].Message != want {
			t.Errorf("got %+v, want only the reminder %q", got, want)
		}
	})
}

// After a crash, a node finds the level of its data only when it has applied its log.
func TestASingleNodeFollowsTheLevelOfItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHolding(t, 1, "n1")
		h.wantLevel(heldLevel)
		h.used.Store(stream.FeatureLevel)
		h.wantLevel(stream.FeatureLevel)
	})
}
