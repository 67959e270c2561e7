package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"mainstem/cluster"
	"mainstem/internal/conditions"
)

func conditionProblems() map[string]problem {
	later := &conditions.Kind{Name: "later", Check: "new check", Severity: "grave", Summary: "it fails", Risk: "r", Fix: "f", Runbook: "R"}
	with := func(k *conditions.Kind, fault conditions.Fault) func(*fixture) {
		return func(f *fixture) { f.report("b", k, fault) }
	}
	return map[string]problem{
		"a condition of a later version": {with(later, conditions.Fault{Cause: "why"}), []string{"warning new check: on b, it fails: why"}},
		"advice":                         {with(later, conditions.Fault{Severity: conditions.Advice}), []string{"warning new check: on b"}},
		"notice":                         {with(later, conditions.Fault{Severity: conditions.Notice}), nil},
		"a condition of a member":        {with(conditions.MemberBehind, conditions.Fault{Cause: "c is behind"}), nil},
		"a condition that has just ended": {func(f *fixture) {
			f.report("b", later, conditions.Fault{})
			f.member("b").Status.Conditions = []conditions.Condition{}
		}, nil},
		"a condition of a node that refuses the command": {func(f *fixture) {
			f.report("b", later, conditions.Fault{})
			*f.member("b") = Member{ID: "b", Err: errNoResponse, Obstacle: Throttled}
		}, []string{"warning availability: b limits the requests", "warning new check: on b"}},
		"keys that differ": {func(f *fixture) {
			f.member("a").KeyDigests, f.member("b").KeyDigests = map[string]string{"API keys": "01"}, map[string]string{"API keys": "02"}
			for _, kind := range []string{"API keys", "secrets"} {
				f.report("a", conditions.KeysDiffer, conditions.Fault{Subject: kind, Cause: kind, IsOfCluster: true})
			}
		}, []string{"warning access settings: their API keys: checksum", "warning access settings: different keys: secrets"}},
		"a cloned machine": {func(f *fixture) {
			f.member("a").Status.Conflicts = []cluster.Conflict{{Kind: cluster.DuplicateNodeID, NodeID: "b", PeerAddr: "x", OtherAddr: "y"},
				{Kind: cluster.DuplicateNodeID, NodeID: "b", PeerAddr: "y", OtherAddr: "x"}}
		}, []string{`warning membership: at x uses the node ID "b", and so does the node at y`}},
		"a condition of the cluster": {func(f *fixture) {
			f.report("a", conditions.ClockSkew, conditions.Fault{Cause: "2s", IsOfCluster: true})
			f.report("b", conditions.ClockSkew, conditions.Fault{Cause: "40s", IsOfCluster: true, Severity: conditions.Critical})
		}, []string{"critical clocks: 40s"}},
	}
}

func findingsOf(x Examination, check string) []Finding {
	return slices.DeleteFunc(x.Findings(), func(f Finding) bool { return f.Check != check })
}

func TestEachConditionReplacesTheOKOfItsCheck(t *testing.T) {
	for _, k := range conditions.Kinds() {
		if k.IsOfMembers || k.Severity == conditions.Notice {
			continue
		}
		f := newFixture()
		f.member("a").Settings["tier.url"] = "s3://b"
		f.report("b", k, conditions.Fault{Cause: "the cause"})
		got := slices.DeleteFunc(findingsOf(f.examination(), k.Check), func(f Finding) bool { return f.Level == OK && f.Node != "" })
		if len(got) != 1 || !got[0].Level.AtLeast(Warning) || got[0].Condition != k.Name || got[0].Runbook != k.Runbook ||
			!got[0].Since.Equal(f.at) || !strings.Contains(got[0].Message, "the cause") {
			t.Errorf("%s: got %+v", k.Name, got)
		}
	}
}

func TestANoticeHasItsRemedyAndKeepsTheLevel(t *testing.T) {
	f := newFixture()
	f.report("b", conditions.ProcessStarved, conditions.Fault{})
	got := f.examination().Findings()
	if first := got[0]; MaxLevel(got) != OK || !first.IsNotice() || first.Risk == "" || !strings.Contains(first.Fix, "CPU limit") {
		t.Fatalf("got %+v", got)
	}
}

func TestTheKnownCauseOfASilentNodeReplacesTheFirewall(t *testing.T) {
	for _, k := range []*conditions.Kind{conditions.AddressWrong, conditions.OpenFilesLow} {
		f := newFixture()
		f.report("c", k, conditions.Fault{})
		*f.member("c") = Member{ID: "c", URL: "http://c", Err: errNoResponse}
		if got := f.examination().Findings()[0]; !strings.Contains(got.Message, k.Summary) || !strings.HasPrefix(got.Fix, k.Fix) {
			t.Errorf("%s: got %+v", k.Name, got)
		}
	}
}

func TestANodeThatRunsNeedsNoStart(t *testing.T) {
	for obstacle := range OtherServer + 1 {
		f := newFixture()
		*f.member("c") = Member{ID: "c", URL: "http://c", Err: errNoResponse, Obstacle: obstacle} // The others reach it.
		got := fmt.Sprint(f.examination().Findings())
		if (strings.Contains(got, "start the node") || strings.Contains(got, "cluster remove")) != (obstacle == NotListening) {
			t.Errorf("obstacle %d: got %s", obstacle, got)
		}
	}
}
