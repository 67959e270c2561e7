package cluster_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// withReadReplicas makes read replicas of the nodes whose IDs begin with "a", which is before "n1".
func withReadReplicas(o clustertest.Options) clustertest.Options {
	before := o.Config
	o.Config = func(id string, cfg *cluster.Config) {
		cfg.ReadReplica = strings.HasPrefix(id, "a")
		if before != nil {
			before(id, cfg)
		}
	}
	return o
}

// addNodes waits until the nodes are ready, and as long as a promotion takes.
func addNodes(c *clustertest.Cluster, ids ...string) {
	for _, id := range ids {
		c.Start(id, 1, "n1")
	}
	c.WaitReady(ids...)
	time.Sleep(6 * time.Second)
}

func wantReadReplica(t *testing.T, at *clustertest.Member, id string) {
	t.Helper()
	members := at.Status(t.Context()).Members
	if !slices.ContainsFunc(members, func(m cluster.Member) bool { return m.NodeID == id && m.ReadReplica && !m.Voter }) {
		t.Fatalf("%s has the members %+v, want the read replica %s", at.ID, members, id)
	}
}

func TestAReadReplicaServesAndNeverVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, withReadReplicas(options()))
		addNodes(c, "a1", "a2")
		replica, leader := c.Node("a1"), c.WaitLeader()
		submit(t, replica, "forwarded")
		submit(t, leader, "direct")
		current(t, replica)
		if got := logOf(replica); !slices.Equal(got, []string{"forwarded", "direct"}) {
			t.Fatalf("the read replica has %q", got)
		}
		if s := leader.Status(t.Context()).Summary; s.Level != cluster.SeverityOK || !strings.Contains(s.Text, "1 of 3 voters") {
			t.Fatalf("got the summary %+v", s)
		}
		if err := leader.Transfer(t.Context(), "a1"); !cluster.Refused(err) || !strings.Contains(err.Error(), "read replica") {
			t.Fatalf("a transfer to the read replica: got %v", err)
		}

		c.Crash(leader.ID)
		leader = c.WaitLeader()
		time.Sleep(6 * time.Second)
		wantReadReplica(t, leader, "a1")

		// One voter and two read replicas are most of the members, but no quorum.
		c.Crash(leader.ID)
		if _, err := replica.Submit(t.Context(), command("x")); err == nil {
			t.Fatal("an append succeeded with one of three voters")
		}
		if err := replica.WaitCurrent(t.Context()); err == nil {
			t.Fatal("a read succeeded with one of three voters")
		}
	})
}

func TestReadReplicasDoNotCountForTheHealthOfTheVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d disks
		c := clustertest.Of(t, 3, withReadReplicas(d.options()))
		addNodes(c, "a1", "a2", "a3")
		leader := c.WaitLeader()
		d.set(c.Node("a1"), true)
		c.Crash("a2")
		c.Crash("a3")
		time.Sleep(5 * time.Second)
		submit(t, leader, "x")
		for _, check := range leader.ClusterChecks() {
			if check.Err != nil {
				t.Errorf("%s: %v", check.Name, check.Err)
			}
		}
		if s := leader.Status(t.Context()); s.FailureTolerance != 1 || len(s.Summary.Problems) != 3 {
			t.Fatalf("got the tolerance %d and the problems %v", s.FailureTolerance, s.Summary.Problems)
		}
		if err := leader.Remove(t.Context(), "a1"); err != nil {
			t.Fatal(err)
		}
		<-c.Node("a1").Removed()
		if !leader.Drain(t.Context()) {
			t.Fatal("the other voters do not continue")
		}
	})
}

func TestReadReplicasDoNotCreateACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, withReadReplicas(options()))
		if _, err := c.TryStart("a0", 1); err == nil || !strings.Contains(err.Error(), "--join") {
			t.Fatalf("a read replica without join addresses: got %v", err)
		}
		for _, id := range []string{"a1", "a2", "n1"} {
			c.Start(id, 2, "a1", "a2", "n1", "n2")
		}
		time.Sleep(10 * time.Second)
		for _, id := range c.IDs() {
			if s := c.Node(id).Status(t.Context()); s.ClusterID != "" || strings.Contains(s.Waiting.Fix, "same value") {
				t.Fatalf("%s: got the cluster %q and %v", id, s.ClusterID, s.Waiting)
			}
		}
		c.Start("n2", 2, "n1")
		c.WaitReady()
		wantReadReplica(t, c.WaitLeader(), "a1")
	})
}

func TestAMemberKeepsItsRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		swapped, host := false, ""
		o := options()
		o.Config = func(id string, cfg *cluster.Config) {
			cfg.ReadReplica, cfg.AdvertisePeer = cfg.ReadReplica != swapped, clustertest.Addr(id+host)
		}
		c := clustertest.Of(t, 3, withReadReplicas(o))
		c.Rehost = func(id string) string { return id + host }
		addNodes(c, "a1")
		swapped = true
		for id, want := range map[string]string{"a1": "with --read-replica", "n3": "without --read-replica"} {
			c.Stop(id)
			if _, err := c.TryStart(id, 1, "n1"); err == nil || !strings.Contains(err.Error(), want) {
				t.Fatalf("%s with the other role: got %v, want %q", id, err, want)
			}
		}
		swapped = false
		addNodes(c, "n3")
		host = "-moved"
		addNodes(c, "a1")
		wantReadReplica(t, c.WaitLeader(), "a1")

		c.Stop("a1")
		c.Wipe("a1")
		swapped = true
		addNodes(c, "a1")
		if !isVoter(c.WaitLeader(), "a1") {
			t.Fatal("the node has not become a voter with an empty data directory")
		}
	})
}

func TestAnAbsentReadReplicaDoesNotHoldBackTheFeatureLevel(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		const next = stream.FeatureLevel + 1
		o := withLevels(map[string]byte{"n1": next})
		levels := o.Config
		upgraded := false
		o.Config = func(id string, cfg *cluster.Config) {
			if upgraded {
				levels(id, cfg)
			}
		}
		c := clustertest.Of(t, 1, withReadReplicas(o))
		addNodes(c, "a1")
		c.Stop("n1")
		upgraded = true
		addNodes(c, "n1")
		leader := c.Node("n1")
		if err := leader.CheckLevel(next); !errors.Is(err, stream.ErrUpgradeUnfinished) {
			t.Fatalf("with an old read replica: got %v", err)
		}
		c.Stop("a1")
		time.Sleep(11 * time.Minute)
		if err := leader.CheckLevel(next); err != nil {
			t.Fatalf("after its absence: %v", err)
		}
		addNodes(c, "a1")
		if err := leader.CheckLevel(next); err != nil {
			t.Fatalf("after its return: %v", err)
		}
	})
}

func TestTheClocksOfReadReplicasDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options()
		o.Config = func(_ string, cfg *cluster.Config) {
			if cfg.ReadReplica {
				cfg.Now = func() time.Time { return time.Now().Add(-time.Hour) }
			}
		}
		c := clustertest.Of(t, 1, withReadReplicas(o))
		addNodes(c, "a1", "a2")
		for _, id := range c.IDs() {
			if off := time.Since(c.Node(id).Group().AgreedTime()); off.Abs() > time.Second {
				t.Errorf("the agreed time of %s is %v behind the voter", id, off)
			}
		}
		if off := c.Node("n1").Group().ClockOffsets()["a1"]; off.Round(time.Minute) != -time.Hour {
			t.Errorf("got the offset %v for the read replica", off)
		}
	})
}
