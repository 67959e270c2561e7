package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/internal/diskspace"
)

func healthyStatus() Status {
	st := Status{NodeID: "a", Leader: "a"}
	for _, id := range []string{"a", "b", "c"} {
		st.Members = append(st.Members, Member{NodeID: id, Voter: true, Reachable: true, reportsBackup: true})
	}
	return st
}

func TestConditionsOfMembersFollowTheStatus(t *testing.T) {
	for kind, damage := range map[*conditions.Kind]func(*Status){
		conditions.MemberUnreachable: func(st *Status) { st.Members[1].Reachable = false },
		conditions.MemberBehind:      func(st *Status) { st.Members[1].behind = true },
		conditions.MemberDamaged:     func(st *Status) { st.Members[1].Damage = "a wrong checksum" },
		conditions.MemberDiskSpace:   func(st *Status) { st.Members[1].Disk.Level = diskspace.Low },
		conditions.JoinTokenDiffers:  func(st *Status) { st.Members[1].OtherJoinToken = true },
		conditions.TwoVoters:         func(st *Status) { st.Members = st.Members[:2] },
		conditions.NodeRefused:       func(st *Status) { st.Conflicts = []Conflict{{Kind: DuplicateNodeID, NodeID: "b"}} },
		conditions.NotAMember:        func(st *Status) { st.Waiting = &Problem{Message: "a waits"} },
		conditions.BackupStale:       func(st *Status) { st.Members[1].LastBackup = time.Now().Add(-27 * time.Hour) },
		conditions.ClockSkew:         func(st *Status) { st.Term = 1 },
	} {
		synctest.Test(t, func(t *testing.T) {
			st, list := healthyStatus(), conditions.New(conditions.Config{NodeID: "a"})
			watchConditions(list, func() Status { return st }, time.Now, func() map[string]time.Duration {
				return map[string]time.Duration{"b": time.Second, "c": -3 * time.Second * time.Duration(st.Term), "gone": time.Hour}
			})
			c := conditionstest.Cycle(t, kind, conditionstest.Checked(list), func() { damage(&st) }, func() { st = healthyStatus() })
			if kind == conditions.ClockSkew && c.Message != "the clock of a is 3s ahead of the clock of c" || len(list.Current()) > 0 {
				t.Errorf("got %+v, and then %+v", c, list.Current())
			}
		})
	}
}

func TestABackupIsNotStaleWhileAMemberMayHaveANewerOne(t *testing.T) {
	st, now := healthyStatus(), time.Now()
	st.Members[0].LastBackup, st.Members[1].reportsBackup = now.Add(-48*time.Hour), false
	if got := conditionsOf(st, nil, now); len(got) > 0 {
		t.Fatalf("got %+v", got)
	}
}

func TestTheStatusTakesOnlyTheStartOfDerivedConditionsFromTheLists(t *testing.T) {
	st, now := healthyStatus(), time.Now()
	start := now.Add(-time.Hour)
	st.Members[1].Reachable = false
	of := func(subject string) conditions.Fault { return conditions.Fault{Subject: subject, IsOfCluster: true} }
	st.Conditions = conditionsOf(st, []conditions.Condition{
		conditions.MemberUnreachable.Condition("a", of("b"), start), conditions.MemberUnreachable.Condition("a", of("c"), start),
		conditions.LogTimeSetBack.Condition("a", of(""), start),
	}, now)
	if p := problemsOf(st); len(st.Conditions) != 2 || len(p) != 1 || !p[0].Since.Equal(start) {
		t.Fatalf("got %+v and %+v", st.Conditions, p)
	}
}

func TestTheConcernsAreTheWorstConditionsOfLimitsAndTasks(t *testing.T) {
	st, now := healthyStatus(), time.Now()
	store := conditions.Fault{Subject: "x", Cause: "full", Fix: "f", IsOfCluster: true}
	st.Conditions = conditionsOf(st, []conditions.Condition{
		conditions.LimitNear.Condition("a", store, now), conditions.LimitReached.Condition("b", store, now),
		conditions.LimitNear.Condition("a", conditions.Fault{Subject: "y", Cause: "near", Fix: "f"}, now),
		conditions.TaskStuck.Condition("c", conditions.Fault{Subject: "z", Cause: "late", Fix: "f"}, now),
		conditions.LogTimeSetBack.Condition("a", conditions.Fault{}, now),
	}, now)
	want := []Concern{{"x", "", "reached", "full", "f"}, {"y", "a", "near", "near", "f"}, {"z", "c", "stuck", "late", "f"}}
	if got := concernsOf(st.Conditions); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	st.Leader = "a"
	if text, accepts := describeWrites(st, ""); accepts || text != "The store is full: full" {
		t.Errorf("got %q", text)
	}
}

// Scripts for a rolling restart wait for a status without problems.
func TestAClusterThatServesWellHasNoProblem(t *testing.T) {
	st, now := healthyStatus(), time.Now()
	st.Members[0].LastBackup = now.Add(-48 * time.Hour)
	reported := []conditions.Condition{
		conditions.CertificateExpiry.Condition("a", conditions.Fault{Severity: conditions.Critical}, now),
		conditions.SubscriptionLag.Condition("a", conditions.Fault{}, now),
		conditions.ClockSkew.Condition("a", clockFaults(st, map[string]time.Duration{"b": 2 * time.Second})[0], now),
		conditions.CertificateExpired.Condition("b", conditions.Fault{Cause: "expired"}, now),
	}
	st.Conditions = conditionsOf(st, reported, now)
	if p := problemsOf(st); len(st.Conditions) != 5 || len(p) != 1 || p[0].Message != "expired" {
		t.Fatalf("got %+v and %+v, want only the expired certificate as a problem", st.Conditions, p)
	}
}

func TestTheReportsOfACloneAreNoCrashes(t *testing.T) {
	for addr, want := range map[string]int{"original": 1, "clone": 0} {
		var s strain
		s.observeReport(report{NodeID: "b", PeerAddr: "original", Started: time.Unix(1, 0)},
			report{NodeID: "b", PeerAddr: addr, Started: time.Unix(2, 0)})
		if got := len(s.crashes["b"]); got != want {
			t.Errorf("a new process at %s: got %d crashes, want %d", addr, got, want)
		}
	}
}
