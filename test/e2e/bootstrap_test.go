package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	singleNodeReadyTimeout = 10 * time.Second
	exitTimeout            = 15 * time.Second
	joinTimeout            = 20 * time.Second
	observationTime        = 2 * time.Second // time in which a node must not change its state
)

func TestBootstrapThreeNodes(t *testing.T) {
	harness.Require(t)
	t.Parallel()
	orders := map[string][]int{"last first": {2, 0, 1}, "middle first": {1, 2, 0}}
	for name, order := range orders {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t, harness.Waiting)
			c := harness.NewCluster(t, 3)
			for i, at := range order {
				if i > 0 {
					time.Sleep(observationTime)
				}
				if i == len(order)-1 {
					checkNotReady(t, c.Nodes[order[0]])
				}
				c.Nodes[at].Start()
			}
			c.WaitReady()
			checkOneCluster(t, c.Nodes, 3)
			checkWrites(t, c.Nodes)
		})
	}
}

func TestJoinThroughFollower(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	follower := c.Followers()[1]
	if a, err := follower.Client().Create("before", harness.Headers("Content-Type", text), "kept"); err != nil ||
		a.Status != 201 {
		t.Fatalf("create: %s, %v", a, err)
	}
	fourth := harness.NewNode(t, harness.Dir(t), "n4")
	fourth.Join = []string{follower.GossipAddr}
	fourth.Start()
	fourth.WaitReady()
	c.Nodes = append(c.Nodes, fourth)
	harness.Eventually(t, joinTimeout, "the fourth node is a voter", func() error {
		s, err := c.Nodes[0].Status()
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(s.Members, func(m harness.Member) bool { return m.ID == "n4" && m.Voter }) {
			return fmt.Errorf("got members %+v", s.Members)
		}
		return nil
	})
	checkOneCluster(t, c.Nodes, 4)
	got, err := fourth.Client().ReadAll("before", "-1", harness.LocalReads())
	if err != nil || string(got.Bytes()) != "kept" {
		t.Fatalf("local read from the fourth node: got %q, %v", got.Bytes(), err)
	}
	checkWrites(t, c.Nodes)
	t.Logf("replicas of 4 nodes are equal: %+v", c.WaitEqual())
}

func TestStartSingleNode(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	cases := map[string]func(n *harness.Node){
		"empty join list":        func(*harness.Node) {},
		"its own address":        func(n *harness.Node) { n.Join = []string{n.GossipAddr} },
		"its own address, twice": func(n *harness.Node) { n.Join = []string{n.GossipAddr, n.GossipAddr} },
	}
	for name, prepare := range cases {
		t.Run(name, func(t *testing.T) {
			n := harness.NewNode(t, harness.Dir(t), "only")
			prepare(n)
			n.Start()
			n.WaitReadyWithin(singleNodeReadyTimeout)
			checkOneCluster(t, []*harness.Node{n}, 1)
			n.Stop()
			n.Join = []string{harness.FreeAddr(t)} // ignored, because the node is a member of a cluster
			n.Start()
			n.WaitReadyWithin(singleNodeReadyTimeout)
		})
	}
}

func TestJoiningNodeCreatesNoCluster(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	n := harness.NewNode(t, harness.Dir(t), "lost")
	n.Join = []string{harness.FreeAddr(t)}
	n.Start()
	time.Sleep(observationTime)
	checkNotReady(t, n)
	n.Stop()
}

func TestChangedNodeIDIsRejected(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	n := harness.NewNode(t, harness.Dir(t), "first")
	n.Start()
	n.WaitReady()
	n.Stop()
	n.ID = "second" // with the same data directory
	n.Start()
	if code := n.Exit(exitTimeout); code != 1 {
		t.Fatalf("exit code %d, want 1\n%s", code, n.Log())
	}
	for _, word := range []string{"first", "second", "[open_storage]"} {
		if !strings.Contains(n.Log(), word) {
			t.Errorf("the error does not contain %q:\n%s", word, n.Log())
		}
	}
	n.ID = "first"
	n.Start()
	n.WaitReady()
}

// TestNodeOfOtherClusterIsRejected replaces a member by a node with the same ID and addresses that
// belongs to another cluster.
func TestNodeOfOtherClusterIsRejected(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	checkWrites(t, c.Nodes)
	member := c.Followers()[0]
	member.Stop()

	stranger := harness.NewNode(t, harness.Dir(t), member.ID)
	stranger.Start() // creates its own cluster
	stranger.WaitReady()
	if a, err := stranger.Client().Create("other-cluster", harness.Headers("Content-Type", text),
		"other"); err != nil || a.Status != 201 {
		t.Fatalf("create: %s, %v", a, err)
	}
	own, err := stranger.Status()
	if err != nil {
		t.Fatal(err)
	}
	stranger.Stop()
	stranger.Addr, stranger.PeerAddr, stranger.GossipAddr, stranger.Join = member.Addr, member.PeerAddr,
		member.GossipAddr, member.Join
	stranger.Start()
	time.Sleep(observationTime)

	rest := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *harness.Node) bool { return n == member })
	message := "another cluster"
	harness.Eventually(t, exitTimeout, "a node rejects the other one", func() error {
		for _, n := range append(rest, stranger) {
			if strings.Contains(harness.LogTail(n.LogPath, 10_000), message) {
				return nil
			}
		}
		return fmt.Errorf("no log contains %q", message)
	})
	checkWrites(t, rest)
	for _, n := range rest {
		if a, err := n.Client().Head("other-cluster", nil); err != nil || a.Status != 404 {
			t.Errorf("%s has the stream of the other cluster: %s, %v", n.ID, a, err)
		}
	}
	if now, err := stranger.Status(); err == nil && now.ClusterID != own.ClusterID {
		t.Errorf("the cluster ID of the other node changed from %s to %s", own.ClusterID, now.ClusterID)
	}
	if a, err := stranger.Client().Read("written-0", "-1", harness.LocalReads()); err == nil && a.Status == 200 {
		t.Errorf("the other node has a stream of this cluster: %s", a)
	}
	stranger.Kill()
	member.Start()
	member.WaitReady()
	t.Logf("replicas are equal: %+v", c.WaitEqual())
}

// checkNotReady checks that a node responds but is not ready.
func checkNotReady(t *testing.T, n *harness.Node) {
	t.Helper()
	harness.Eventually(t, joinTimeout, n.ID+" responds", func() error {
		a, err := n.Client().Get("/readyz", nil)
		if err == nil && a.Status != 503 {
			t.Fatalf("/readyz of %s: got %s, want 503", n.ID, a)
		}
		return err
	})
}

// checkOneCluster checks that all nodes have the same cluster ID, leader and number of members.
func checkOneCluster(t *testing.T, nodes []*harness.Node, members int) {
	t.Helper()
	harness.Eventually(t, joinTimeout, "all nodes form one cluster", func() error {
		var first harness.Status
		for i, n := range nodes {
			s, err := n.Status()
			if err != nil {
				return err
			}
			if i == 0 {
				first = s
			}
			if s.ClusterID == "" || s.ClusterID != first.ClusterID || s.Leader == "" || s.Leader != first.Leader ||
				len(s.Members) != members {
				return fmt.Errorf("%s reports %+v, but %s reports %+v", n.ID, s, nodes[0].ID, first)
			}
		}
		return nil
	})
}

// checkWrites writes through each node and reads through all nodes.
func checkWrites(t *testing.T, nodes []*harness.Node) {
	t.Helper()
	for i, w := range nodes {
		name := fmt.Sprintf("written-%d", i)
		want := fmt.Sprintf("by %s at %d", w.ID, time.Now().UnixNano())
		if a, err := w.Client().Delete(name); err != nil || a.Status != 204 && a.Status != 404 {
			t.Fatalf("delete through %s: %s, %v", w.ID, a, err)
		}
		if a, err := w.Client().Create(name, harness.Headers("Content-Type", text), want); err != nil || a.Status != 201 {
			t.Fatalf("create through %s: %s, %v", w.ID, a, err)
		}
		for _, r := range nodes {
			got, err := r.Client().ReadAll(name, "-1", nil)
			if err != nil || string(got.Bytes()) != want {
				t.Fatalf("written through %s, read through %s: got %q, %v, want %q", w.ID, r.ID, got.Bytes(), err, want)
			}
		}
	}
}

// TestNodeKeepsItsIDWithANewHostName starts a node without --node-id twice, like two containers with one
// volume.
func TestNodeKeepsItsIDWithANewHostName(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	harness.NeedRoot(t)
	if out, err := exec.Command("unshare", "--uts", "hostname", "test").CombinedOutput(); err != nil {
		harness.Skip(t, "this user cannot set a host name: %v: %s", err, out)
	}
	n := harness.NewNode(t, harness.Dir(t), "volume")
	for _, host := range []string{"first-container", "second-container"} {
		// shift removes "serve --node-id ID".
		n.Wrap = []string{"unshare", "--uts", "sh", "-ec", "hostname " + host + `; shift 3; exec "$0" serve "$@"`}
		n.Start()
		n.WaitReady()
		if got := status(t, n).Leader; got != "first-container" {
			t.Fatalf("on %s: got the node ID %q, want first-container", host, got)
		}
		n.Stop()
	}
}
