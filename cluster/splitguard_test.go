package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/gossip"
	"mainstem/internal/conditions"
)

// splitScene has the stopped first node of a recovered cluster, whose join addresses are "old" and "empty".
type splitScene struct {
	*clustertest.Cluster
	t          *testing.T
	superseded string // the cluster before the recovery
}

func newSplitScene(t *testing.T) splitScene {
	first, opts := clustertest.NewStores(), clustertest.DefaultOptions()
	opts.Stores = func(id string) cluster.Stores {
		if id == "first" {
			return first
		}
		return clustertest.NewStores()
	}
	opts.Config = func(id string, cfg *cluster.Config) {
		if id == "first" {
			cfg.Conditions = conditions.New(conditions.Config{NodeID: id})
			go cfg.Conditions.Run(t.Context())
		}
	}
	c := clustertest.New(t, opts)
	c.Start("first", 1)
	c.WaitReady("first")
	old := c.Node("first").ClusterID()
	c.Stop("first")
	for _, key := range []string{cluster.ClusterKey, cluster.SoleVoterKey} {
		first.Stable.Set([]byte(key), []byte(cluster.Recovered(old, "abc")))
	}
	return splitScene{c, t, old}
}

func (s splitScene) start() { s.Start("first", 3, "first", "old", "empty") }

// answer makes another cluster answer at an address.
func (s splitScene) answer(addr, clusterID string) *clustertest.Discovery {
	d := s.Gossip.Node(addr)
	d.Start(gossip.Node{NodeID: addr, ClusterID: clusterID}, []string{"first"})
	return d
}

// stays checks the readiness of the first node throughout a period.
func (s splitScene) stays(want error, period time.Duration) {
	s.t.Helper()
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if got := s.Node("first").Ready(); !errors.Is(got, want) {
			s.t.Fatalf("got %v, want %v", got, want)
		}
	}
}

func TestRestoredNodeBesideAnotherCluster(t *testing.T) {
	const long = 20 * time.Second
	for name, run := range map[string]func(splitScene){
		"old nodes start first": func(s splitScene) {
			old := s.answer("old", s.superseded)
			s.start()
			s.Start("empty", 3, "first")
			synctest.Wait()
			s.stays(cluster.ErrSplit, long)
			if id := s.Node("empty").ClusterID(); id != "" {
				s.t.Fatalf("a new node has joined cluster %s", id)
			}
			if got := fmt.Sprint(s.Node("first").Status(s.t.Context()).Summary); strings.Contains(got, "restart the leader") ||
				!strings.Contains(got, "Old nodes are still running") || !strings.Contains(got, "Node first accepts no writes") {
				s.t.Fatalf("got the status %s", got)
			}
			old.Close()
			s.WaitReady("first", "empty")
		},
		"all start together": func(s splitScene) {
			s.start()
			s.stays(cluster.ErrSplitUnknown, 2*time.Second)
			s.answer("old", "other")
			time.Sleep(time.Second / 2)
			s.stays(cluster.ErrSplit, long)
		},
		"old nodes start last, after a restart": func(s splitScene) {
			s.start()
			s.WaitReady("first")
			s.Stop("first")
			s.start()
			s.WaitReady("first")
			s.answer("old", "other")
			time.Sleep(time.Second / 2)
			s.stays(cluster.ErrSplit, long)
		},
		"a superseded node gets time to stop": func(s splitScene) {
			s.start()
			s.WaitReady("first")
			s.answer("old", s.superseded)
			s.stays(nil, 5*time.Second)
			time.Sleep(2 * time.Second)
			s.stays(cluster.ErrSplit, long)
		},
		"a stray node is not at a join address": func(s splitScene) {
			s.answer("stray", "other")
			s.start()
			s.WaitReady("first")
			s.stays(nil, long)
		},
		"the cluster has had a second voter": func(s splitScene) {
			s.start()
			s.Start("empty", 3, "first")
			time.Sleep(long)
			s.answer("old", "other")
			s.stays(nil, long)
			if err := s.Node("first").Remove(s.t.Context(), "empty"); err != nil {
				s.t.Fatal(err)
			}
			s.Stop("first")
			s.start()
			s.WaitReady("first")
			s.stays(nil, long)
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { run(newSplitScene(t)) }) })
	}
}
