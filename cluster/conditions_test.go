package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/internal/conditions"
)

func TestEachMemberShowsTheConditionsOfTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list, o := conditions.New(conditions.Config{NodeID: "n2"}), options()
		configure := o.Config
		o.Config = func(id string, cfg *cluster.Config) {
			if configure != nil {
				configure(id, cfg)
			}
			if id == "n2" {
				cfg.Conditions = list
			}
		}
		c := clustertest.Of(t, 3, o)
		kind := &conditions.Kind{Name: "k", Severity: conditions.Critical, Summary: "it fails", Fix: "repair it", Runbook: "R", Lasts: time.Minute}
		time.Sleep(10 * time.Second)
		list.Report(kind, conditions.Fault{Cause: "why"})
		time.Sleep(10 * time.Second)
		for _, id := range []string{"n1", "n2", "n3"} {
			wantSummary(t, c.Node(id), cluster.SeverityWarning, "on n2, it fails: why", "repair it: docs/runbooks/R.md")
			if err := c.Node(id).Ready(); err != nil || !passesClusterChecks(c.Node(id)) {
				t.Fatalf("%s: got %v and %v, want that the probes pass", id, err, c.Node(id).ClusterChecks())
			}
		}
		time.Sleep(time.Minute)
		wantSummary(t, c.Node("n1"), cluster.SeverityOK, "accepts writes")
	})
}
