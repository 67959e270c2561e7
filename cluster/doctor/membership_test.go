package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"mainstem/cluster"
	"mainstem/internal/conditions"
)

func (f *fixture) neverFormed() {
	for _, m := range f.members {
		m.Status = cluster.Status{NodeID: m.ID, Conditions: m.Status.Conditions, Waiting: &cluster.Problem{Message: "waits", Fix: "advice of the node"}}
	}
}

func TestRecoveryIsRecommendedOnlyForALostMajority(t *testing.T) {
	const recovery = "mainstem recover`"
	for name, c := range map[string]struct {
		change func(*fixture)
		want   string
	}{
		"lost majority": {func(f *fixture) { f.stop("b"); f.stop("c") }, recovery},
		"majority without data": {func(f *fixture) {
			for _, id := range []string{"b", "c"} {
				f.stop(id)
				f.member(id).Err = nil
			}
		}, recovery},
		"refusing majority": {func(f *fixture) {
			f.stop("b")
			f.stop("c")
			f.member("b").Obstacle = Unavailable
		}, "an election"},
		"majority that refuses this node": {func(f *fixture) {
			for _, id := range []string{"b", "c"} {
				f.stop(id)
				f.member(id).URL, f.memberIn("a", id).MayRun = "", true
			}
		}, "this is the view of a"},
		"election":      {func(f *fixture) { f.stop("c") }, "an election"},
		"isolated node": {func(f *fixture) { f.member("a").Status.Leader = "a" }, "other nodes have a leader"},
		"never formed":  {(*fixture).neverFormed, "advice of the node"},
		"two clusters":  {func(f *fixture) { f.stop("c"); f.member("b").Status.ClusterID = "two" }, "mixed up"},
		"duplicate node ID": {func(f *fixture) {
			f.member("a").Status.Conflicts = []cluster.Conflict{{Kind: cluster.DuplicateNodeID, NodeID: "b"}}
		}, "its own --node-id"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture()
			for _, m := range f.members {
				m.Status.Leader = ""
			}
			c.change(f)
			got := fmt.Sprint(f.examination().Findings())
			if !strings.Contains(got, c.want) || c.want != recovery && strings.Contains(got, recovery) {
				t.Fatalf("got %s, want only the advice %q", got, c.want)
			}
		})
	}
}

func TestChecksWithoutCurrentValuesAreUnknown(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fixture)
		checks []string
	}{
		"stopped member": {func(f *fixture) { f.stop("c") }, []string{"versions", "lag", "disk space"}},
		"two clusters": {func(f *fixture) { f.member("b").Status.ClusterID = "two" },
			[]string{"failure tolerance", "lag"}},
		"never formed": {(*fixture).neverFormed,
			[]string{"versions", "lag", "disk space", "peer connections", "join tokens", "leader", "clocks",
				"availability", "bootstrap-expect"}},
	} {
		f := newFixture()
		c.change(f)
		findings := f.examination().Findings()
		for _, check := range c.checks {
			if !slices.ContainsFunc(findings, func(f Finding) bool { return f.Check == check && f.Level == Unknown }) {
				t.Errorf("%s: the check %s is not unknown: %+v", name, check, findings)
			}
		}
	}
}

func TestAMemberWithoutAStatusIsExplainedByWhatTheOthersSee(t *testing.T) {
	refuses := func(f *fixture) {
		for _, id := range []string{"a", "b"} {
			seen := f.memberIn(id, "c")
			seen.Reachable, seen.MayRun, seen.UnreachableFix = false, true, "use TLS"
		}
	}
	for name, c := range map[string]struct {
		change    func(*fixture)
		does, fix string
	}{
		"slow link": {func(*fixture) {}, "runs and reaches a", "bandwidth, latency"},
		"refusal":   {refuses, "is cut off", "use TLS"},
		"refusal, and no address": {func(f *fixture) {
			refuses(f)
			f.member("c").URL, f.member("c").Obstacle = "", Silent
		}, "may run", "use TLS; this is only the view of a"},
		"resolver of the node that was asked": {func(f *fixture) {
			f.report("a", conditions.PeerPortBlocked, conditions.Fault{Subject: "c", Cause: "lookup", Fix: "check DNS"})
		}, "a cannot connect to it", "check DNS"},
	} {
		f := newFixture()
		m := f.member("c")
		m.Status, m.Err, m.Obstacle = cluster.Status{}, errNoResponse, CutOff
		c.change(f)
		if does, fix := f.examination().explain(*m); !strings.Contains(does, c.does) || !strings.Contains(fix, c.fix) {
			t.Errorf("%s: got %q and %q, want %q and %q", name, does, fix, c.does, c.fix)
		}
	}
}

func TestAnotherProgramAtAnAddressIsCriticalOnlyIfTheMemberIsDown(t *testing.T) {
	for isDown, want := range map[bool]Level{false: Warning, true: Critical} {
		f := newFixture()
		if isDown {
			f.stop("c")
		}
		m := f.member("c")
		m.Status, m.Err, m.Obstacle = cluster.Status{}, errNoResponse, OtherServer
		if got := checkAvailability(f.examination())[0]; got.level != want {
			t.Errorf("down %v: got %+v, want %v", isDown, got, want)
		}
	}
}
