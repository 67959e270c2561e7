package cluster

import (
	"crypto/x509"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

func TestRepeatedEventsAreNamedButAreNoProblem(t *testing.T) {
	process := func(i int, isDraining bool) report {
		return report{NodeID: "b", Started: time.Unix(int64(1+i), 0), Draining: isDraining}
	}
	for kind, event := range map[*conditions.Kind]func(*strain, int){
		conditions.ProcessStarved:  func(s *strain, _ int) { s.observeTimer(time.Second) },
		conditions.ElectionsRepeat: func(s *strain, i int) { s.observeLeader("a", uint64(2+i)) },
		conditions.MemberRestarts:  func(s *strain, i int) { s.observeReport(process(i, false), process(i+1, false)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			s, list := &strain{}, conditions.New(conditions.Config{NodeID: "a"})
			s.watch(list)
			for i := range 30 { // None of these counts.
				s.observeTimer(pauseMin / 2)
				s.observeLeader("a", 1)
				s.observeLeader("", uint64(i))
				s.observeReport(process(i, true), process(i+1, false))
				s.observeReport(process(i, false), process(i, false))
			}
			for n, want := range map[int]conditions.Severity{5: conditions.Notice, 100: conditions.Advice} {
				got := conditionstest.Cycle(t, kind, conditionstest.Checked(list), func() {
					for i := range n {
						event(s, i)
					}
				}, func() { time.Sleep(strainWindow) })
				if got.Severity != want {
					t.Fatalf("after %d events: got %+v, want %s", n, got, want)
				}
			}
		})
	}
}

func TestToleranceCountsOnlyVotersThatReachAMajority(t *testing.T) {
	for name, c := range map[string]struct {
		voters string
		cuts   []string
		want   int
	}{
		"no cut":                {"abc", nil, 1},
		"two of three":          {"abc", []string{"b and c"}, 0},
		"two of five":           {"abcde", []string{"b and c"}, 2},
		"one reaches only one":  {"abcde", []string{"b and e", "c and e", "d and e"}, 1},
		"a cut to a non-member": {"abc", []string{"b and x"}, 1},
	} {
		var st Status
		for _, id := range c.voters {
			st.Members = append(st.Members, Member{NodeID: string(id), Voter: true, Reachable: true})
		}
		for _, pair := range c.cuts {
			st.Conditions = append(st.Conditions, conditions.Condition{Kind: conditions.VotersDisconnected.Name, Subject: pair})
		}
		st.FailureTolerance = failureTolerance(st.Members)
		if got := toleranceWithCuts(st); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestAMemberWithAWrongCertificateIsNotCalledStopped(t *testing.T) {
	table := &reportTable{last: map[string]memberReport{"b": {report: report{Draining: true}}}, failures: map[string]error{}}
	for err, isStopped := range map[error]bool{x509.UnknownAuthorityError{}: false, syscall.ECONNREFUSED: true,
		peer.ErrNoTLS: true, &net.DNSError{}: true} {
		table.setFailure("b", err)
		if cause, fix, _ := table.explainAbsence("b"); strings.Contains(cause, "was stopped") != isStopped {
			t.Errorf("%v: got %q and %q", err, cause, fix)
		}
	}
}

func TestTheRemedyForAnUnreachableMemberFollowsTheError(t *testing.T) {
	for _, c := range []struct {
		err    error
		fix    string
		mayRun bool
	}{
		{syscall.ECONNREFUSED, "mainstem config check", false},
		{peer.ErrNoTLS, "cluster.tls.mode", true},
		{&net.DNSError{}, "DNS servers", true},
		{&net.DNSError{IsNotFound: true}, "DNS record", false},
		{os.ErrDeadlineExceeded, "bandwidth, latency", false},
		{&peer.HandshakeError{Reason: failedStartPrefix + "no"}, "remove this cause", false},
	} {
		table := &reportTable{failures: map[string]error{"b": c.err}}
		if _, fix, mayRun := table.explainAbsence("b"); !strings.Contains(fix, c.fix) || mayRun != c.mayRun {
			t.Errorf("%v: got %q and %v, want %q and %v", c.err, fix, mayRun, c.fix, c.mayRun)
		}
	}
}
