package cluster_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"
	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/cluster/gossip"
	"mainstem/cluster/peer"
	"mainstem/test/harness"
)

// realNode is a node on the loopback interface with the real stores and gossip.
type realNode struct {
	*clustertest.Member
	registry *prometheus.Registry
	closers  []func() error
}

func (n *realNode) stop(t *testing.T) {
	t.Helper()
	for _, c := range append([]func() error{n.Close}, n.closers...) {
		if err := c(); err != nil {
			t.Errorf("%s: %v", n.ID, err)
		}
	}
}

func startReal(t *testing.T, dir, id, peerAddr, gossipAddr string, expect int, join []string) *realNode {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.MkdirAll(filepath.Join(dir, "log"), 0o755))
	log, err := wal.Open(filepath.Join(dir, "log"))
	must(err)
	stable, err := raftboltdb.NewBoltStore(filepath.Join(dir, "stable.db"))
	must(err)
	snapshots, err := raft.NewFileSnapshotStore(dir, 1, os.Stderr)
	must(err)
	o := options()
	g, err := gossip.Open(gossip.Config{NodeID: id, Bind: gossipAddr, Log: o.Log})
	must(err)
	registry := prometheus.NewPedanticRegistry()
	var node *cluster.Node
	opened := make(chan struct{})
	m := clustertest.NewCounter(func(index, term uint64) {
		<-opened
		node.Applied(index, term)
	})
	stores := cluster.Stores{Log: log, Stable: stable, Snapshots: snapshots, Identity: identityOf(dir)}
	node, err = cluster.Open(cluster.Config{
		Config:        consensus.Config{NodeID: id, Log: o.Log, Metrics: registry},
		AdvertisePeer: peerAddr, Join: join, BootstrapExpect: expect,
	}, m, stores, peer.TCP{Bind: peerAddr}, g)
	must(err)
	close(opened)
	return &realNode{
		Member: &clustertest.Member{Node: node, ID: id, Machine: m}, registry: registry,
		closers: []func() error{log.Close, stable.Close},
	}
}

// identities remain after a node has stopped.
var identities = map[string]*clustertest.Identity{}

func identityOf(dir string) *clustertest.Identity {
	if identities[dir] == nil {
		identities[dir] = &clustertest.Identity{}
	}
	return identities[dir]
}

func waitReal(t *testing.T, nodes ...*realNode) *realNode {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for {
		var err error
		var leader *realNode
		for _, n := range nodes {
			if e := n.Ready(); e != nil {
				err = fmt.Errorf("%s: %w", n.ID, e)
			}
			if l, _, _ := n.Leader(); l == n.ID {
				leader = n
			}
		}
		if err == nil && leader != nil {
			return leader
		}
		if time.Now().After(deadline) {
			t.Fatalf("not ready: %v", err)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// Three nodes with real gossip, TCP, raft-wal and bolt create a cluster. The leader is stopped and
// started again.
func TestRealNodesOnLoopback(t *testing.T) {
	t.Parallel()
	before := runtime.NumGoroutine()
	base := t.TempDir()
	var peers, gossips, ids []string
	for i := range 3 {
		ids = append(ids, fmt.Sprintf("n%d", i+1))
		peers = append(peers, harness.FreeAddr(t))
		gossips = append(gossips, harness.FreeAddr(t))
	}
	start := func(i int) *realNode {
		return startReal(t, filepath.Join(base, ids[i]), ids[i], peers[i], gossips[i], 3, gossips)
	}
	nodes := []*realNode{start(0), start(1), start(2)}
	leader := waitReal(t, nodes...)
	for i := range 30 {
		submit(t, nodes[i%3].Member, fmt.Sprint(i))
		current(t, nodes[(i+1)%3].Member)
		if got := len(logOf(nodes[(i+1)%3].Member)); got != i+1 {
			t.Fatalf("%d of %d commands are visible", got, i+1)
		}
	}
	var rest []*realNode
	at := 0
	for i, n := range nodes {
		if n == leader {
			at = i
		} else {
			rest = append(rest, n)
		}
	}
	leader.stop(t)
	began := time.Now()
	submit(t, rest[0].Member, "after")
	t.Logf("first append %v after the leader was stopped", time.Since(began))
	nodes[at] = start(at)
	waitReal(t, nodes...)
	current(t, nodes[at].Member)
	if got := len(logOf(nodes[at].Member)); got != 31 {
		t.Fatalf("the restarted node has applied %d of 31 commands", got)
	}
	families, err := nodes[at].registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	for _, f := range families {
		found[f.GetName()] = true
	}
	for _, name := range []string{
		"mainstem_raft_is_leader", "mainstem_raft_term", "mainstem_raft_commit_index", "mainstem_raft_applied_index",
		"mainstem_raft_peers",
		"mainstem_raft_failure_tolerance", "mainstem_raft_leader_changes_total", "mainstem_raft_last_contact_seconds",
		"mainstem_append_stage_seconds",
		"mainstem_batch_commands", "mainstem_batch_bytes", "mainstem_forwards_total", "mainstem_read_index_seconds",
		"mainstem_gossip_members",
	} {
		if !found[name] {
			t.Errorf("metric %s is missing", name)
		}
	}
	for _, n := range nodes {
		n.stop(t)
	}
	deadline := time.Now().Add(5 * time.Second)
	for runtime.NumGoroutine() > before {
		if time.Now().After(deadline) {
			buf := make([]byte, 1<<20)
			t.Fatalf("%d goroutines, there were %d\n%s", runtime.NumGoroutine(), before, buf[:runtime.Stack(buf, true)])
		}
		time.Sleep(10 * time.Millisecond)
	}
}
