package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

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
		if k.IsOfMembers || k == conditions.ClientsRefused || k.Severity == conditions.Notice {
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

func TestANodeOfAnEarlierVersionAddsItsFindings(t *testing.T) {
	f := newFixture()
	f.report("b", conditions.CertificateExpiry, conditions.Fault{Cause: "of b"})
	f.report("b", conditions.TierDamaged, conditions.Fault{Cause: "missed"})
	f.member("a").Status.Conditions = nil
	x := f.examination()
	if got := findingsOf(x, "backup"); len(got) != 1 || got[0].Level != Unknown || got[0].Node != "a" {
		t.Fatalf("got %+v, want that the backups of a are unknown", got)
	}
	x.Earlier = []Finding{{Level: OK, Check: "backup", Message: "recent"}, {Level: OK, Check: "tier objects", Message: "none"},
		{Level: Warning, Check: "certificates", Node: "b", Message: "of b"}, {Level: Critical, Check: "leader", Message: "its view"}}
	for check, want := range map[string]string{"backup": "recent", "tier objects": "missed", "certificates": "of b", "leader": "have a leader"} {
		if got := findingsOf(x, check); len(got) != 1 || !strings.HasSuffix(got[0].Message, want) {
			t.Errorf("%s: got %+v, want only %q", check, got, want)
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
