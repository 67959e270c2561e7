package recovery_test

import (
	"strings"
	"testing"

	"mainstem/node/recovery"
)

const oldCluster = "0123456789abcdef"

// node returns the facts of a node in a cluster with a number of voters.
func node(id string, voters int, term, last, applied uint64) recovery.Facts {
	f := recovery.Facts{
		Dir: "/data/" + id, NodeID: id, ClusterID: oldCluster, DirectoryID: "d" + id,
		Term: term, FirstIndex: 1, LastIndex: last, LastTerm: term, Applied: applied, AppliedTerm: term, MembersIndex: 1,
	}
	for i := range voters {
		m := recovery.Member{NodeID: "n" + string(rune('1'+i)), Voter: true}
		m.PeerAddr = m.NodeID + ":4438"
		f.Members = append(f.Members, m)
	}
	return f
}

func damagedNode(id string, voters int, term, last, applied uint64) recovery.Facts {
	f := node(id, voters, term, last, applied)
	f.Damage = []recovery.Finding{{Part: recovery.PartLog, What: "log/1.wal: bad"}}
	return f
}

func TestPlanSelectsLatestLogAndReportsPossibleLoss(t *testing.T) {
	removed := node("n2", 3, 4, 99, 95)
	removed.RemovedFrom = oldCluster
	otherCluster := node("n2", 3, 4, 90, 80)
	otherCluster.ClusterID = "other"
	emptyLog := node("n1", 3, 4, 0, 90)
	emptyLog.SnapshotIndex, emptyLog.SnapshotTerm, emptyLog.LastTerm = 80, 4, 0
	for name, test := range map[string]struct {
		nodes       []recovery.Facts
		base        string
		lost        string
		certain     bool
		unnecessary bool
		uncommitted uint64
		finding     string // part of the findings
		problem     string // part of the problem
	}{
		"one of three": {
			nodes: []recovery.Facts{node("n2", 3, 4, 90, 80)},
			base:  "n2", lost: "n1 n3", uncommitted: 10, finding: "POSSIBLY LOST",
		},
		"two of five, one log is longer": {
			nodes: []recovery.Facts{node("n1", 5, 4, 90, 80), node("n2", 5, 4, 95, 80)},
			base:  "n2", lost: "n3 n4 n5", uncommitted: 15, finding: "POSSIBLY LOST",
		},
		"a later term is preferred to a longer log": {
			nodes: []recovery.Facts{node("n1", 5, 4, 95, 80), node("n2", 5, 5, 90, 80)},
			base:  "n2", lost: "n3 n4 n5", uncommitted: 10, finding: "POSSIBLY LOST",
		},
		"two of four have all entries": {
			nodes: []recovery.Facts{node("n1", 4, 4, 90, 90), node("n2", 4, 4, 90, 80)},
			base:  "n1", lost: "n3 n4", certain: true, finding: "has all acknowledged entries, unless",
		},
		"a quorum is usable": {
			nodes: []recovery.Facts{node("n1", 3, 4, 90, 80), node("n2", 3, 4, 90, 80)},
			base:  "n1", lost: "n3", certain: true, unnecessary: true, uncommitted: 10,
		},
		"a damaged node does not count": {
			nodes: []recovery.Facts{node("n1", 3, 4, 90, 80), damagedNode("n2", 3, 4, 99, 80)},
			base:  "n1", lost: "n2 n3", uncommitted: 10, finding: "n2: damaged raft log: log/1.wal: bad",
		},
		"a damaged node has applied more": {
			nodes: []recovery.Facts{node("n1", 3, 4, 90, 80), damagedNode("n2", 3, 4, 99, 95)},
			base:  "n1", lost: "n2 n3", finding: "LOST: entries 91 to 95",
		},
		"the database is later than the log": {
			nodes: []recovery.Facts{emptyLog},
			base:  "n1", lost: "n2 n3", finding: "last entry is 90 of term 4",
		},
		"no usable node": {nodes: []recovery.Facts{damagedNode("n2", 3, 4, 99, 95)}, problem: "can be the base"},
		"a removed node": {nodes: []recovery.Facts{removed}, problem: "can be the base"},
		"two clusters": {nodes: []recovery.Facts{node("n1", 3, 4, 90, 80), otherCluster},
			problem: "omit the directories of other clusters"},
		"duplicate nodes": {nodes: []recovery.Facts{node("n1", 3, 4, 90, 80), node("n1", 3, 4, 90, 80)},
			problem: "has two directories"},
	} {
		t.Run(name, func(t *testing.T) {
			p := recovery.MakePlan(test.nodes, "abcd")
			if !strings.Contains(p.Problem, test.problem) || (p.Problem == "") != (test.problem == "") {
				t.Fatalf("got problem %q, want %q", p.Problem, test.problem)
			}
			if p.Base != test.base || strings.Join(p.Lost, " ") != test.lost || p.Certain != test.certain ||
				(p.Unnecessary != "") != test.unnecessary || p.Uncommitted != test.uncommitted {
				t.Fatalf("got base %q, lost %v, certain %v, unnecessary %q, uncommitted %d", p.Base, p.Lost, p.Certain,
					p.Unnecessary, p.Uncommitted)
			}
			if findings := strings.Join(p.Findings, "\n"); !strings.Contains(findings, test.finding) {
				t.Fatalf("got findings without %q:\n%s", test.finding, findings)
			}
			if p.Problem == "" && p.NewCluster != oldCluster+".1-abcd" {
				t.Fatalf("got new cluster %q", p.NewCluster)
			}
		})
	}
}

func TestPlanDoesNotDependOnTheOrderOfTheNodes(t *testing.T) {
	a, b, c := node("n1", 5, 4, 90, 80), node("n2", 5, 4, 95, 80), node("n3", 5, 4, 95, 70)
	p, q := recovery.MakePlan([]recovery.Facts{a, b, c}, "abcd"), recovery.MakePlan([]recovery.Facts{c, b, a}, "abcd")
	if p.Base != "n2" || q.Base != p.Base || strings.Join(p.Findings, "\n") != strings.Join(q.Findings, "\n") {
		t.Fatalf("got %+v and %+v", p, q)
	}
}

func TestAPlanForReplacedNodesNeedsForceAndReplacesTheirSuccessor(t *testing.T) {
	latest, other := node("n1", 5, 4, 95, 80), node("n2", 5, 4, 90, 80)
	latest.SupersededBy, other.SupersededBy = oldCluster+".1-aaaa", oldCluster+".2-bbbb"
	p := recovery.MakePlan([]recovery.Facts{latest, other}, "abcd")
	if p.Base != "n1" || p.NewCluster != oldCluster+".3-abcd" || p.Applicable(true) != nil {
		t.Fatalf("got %+v", p)
	}
	if err := p.Applicable(false); err == nil || !strings.Contains(err.Error(), other.SupersededBy) {
		t.Fatalf("got %v, want an error that names the successor", err)
	}
}

func TestAReadReplicaIsTheBaseOnlyWithTheLatestLog(t *testing.T) {
	for last, want := range map[uint64]string{90: "n1", 91: "a"} {
		replica, voter := node("a", 3, 4, last, 80), node("n1", 3, 4, 90, 80)
		replica.Members = append(replica.Members, recovery.Member{NodeID: "a", ReadReplica: true})
		voter.Members = replica.Members
		p := recovery.MakePlan([]recovery.Facts{replica, voter}, "x")
		advises := strings.Contains(strings.Join(p.Findings, "\n"), "without --read-replica")
		if p.Base != want || advises != (want == "a") || len(p.Voters) != 3 || p.Certain || p.Unnecessary != "" {
			t.Errorf("got %+v, want the base %s and no quorum", p, want)
		}
	}
}
