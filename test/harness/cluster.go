package harness

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// settleWithin is the time for an election, or for replicas to become equal.
const settleWithin = 20 * time.Second

// Cluster is a set of nodes with the same --join list.
type Cluster struct {
	Nodes []*Node
	t     testing.TB
	drops atomic.Int64 // calls of DropInFlight
}

// NewCluster returns n nodes, n1, n2 and so on, without starting them. Each node gets args as
// additional arguments.
func NewCluster(t testing.TB, n int, args ...string) *Cluster {
	t.Helper()
	dir := Dir(t)
	c := &Cluster{t: t}
	var join []string
	for i := range n {
		node := NewNode(t, dir, fmt.Sprintf("n%d", i+1))
		node.Args = args
		join = append(join, node.GossipAddr)
		c.Nodes = append(c.Nodes, node)
	}
	for _, node := range c.Nodes {
		node.Join, node.Expect = join, n
	}
	return c
}

// StartCluster starts n nodes and waits until all are ready.
func StartCluster(t testing.TB, n int, args ...string) *Cluster {
	t.Helper()
	c := NewCluster(t, n, args...)
	c.Start()
	c.WaitReady()
	return c
}

// Start starts all nodes that are not running.
func (c *Cluster) Start() {
	c.t.Helper()
	for _, n := range c.Nodes {
		if !n.Running() {
			n.Start()
		}
	}
}

// WaitReady waits until every node is ready.
func (c *Cluster) WaitReady() {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.WaitReady()
	}
}

// Kill kills all nodes, one after the other.
func (c *Cluster) Kill() {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// Leader returns the leader. It waits until all running nodes report the same one.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var leader *Node
	Eventually(c.t, settleWithin, "one leader", func() error {
		var err error
		leader, err = c.leader()
		return err
	})
	return leader
}

func (c *Cluster) leader() (*Node, error) {
	var named string
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		s, err := n.Status()
		switch {
		case err != nil:
			return nil, err
		case s.Leader == "":
			return nil, fmt.Errorf("%s has no leader", n.ID)
		case named != "" && named != s.Leader:
			return nil, fmt.Errorf("%s reports the leader %s, and another node %s", n.ID, s.Leader, named)
		}
		named = s.Leader
	}
	n := c.Node(named)
	if n == nil || !n.Running() {
		return nil, fmt.Errorf("the leader %q is not running", named)
	}
	return n, nil
}

// Node returns the node with an ID, or nil.
func (c *Cluster) Node(id string) *Node {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

// Followers returns all nodes except the leader.
func (c *Cluster) Followers() []*Node {
	c.t.Helper()
	leader := c.Leader()
	var rest []*Node
	for _, n := range c.Nodes {
		if n != leader {
			rest = append(rest, n)
		}
	}
	return rest
}

// URLs returns the base URL of each node.
func (c *Cluster) URLs() []string {
	var urls []string
	for _, n := range c.Nodes {
		urls = append(urls, n.URL())
	}
	return urls
}

// WaitEqual waits until all nodes have applied the same log index. It fails the test if their
// databases differ, and returns the common checksum.
func (c *Cluster) WaitEqual() Sum {
	c.t.Helper()
	// With a large database, the first try outlasts the limit, and shows only the indexes at its start.
	sums, err := c.sums()
	if err != nil {
		Eventually(c.t, settleWithin, "equal applied indexes", func() error {
			sums, err = c.sums()
			return err
		})
	}
	for i, s := range sums {
		if s != sums[0] {
			c.t.Fatalf("at log index %d, the database of %s has checksum %+v and that of %s has %+v",
				s.Applied, c.Nodes[i].ID, s, c.Nodes[0].ID, sums[0])
		}
	}
	return sums[0]
}

// sums returns the checksums of all nodes. It returns an error if the nodes have applied different
// log indexes.
func (c *Cluster) sums() ([]Sum, error) {
	sums, errs := make([]Sum, len(c.Nodes)), make([]error, len(c.Nodes))
	var requests sync.WaitGroup
	for i, n := range c.Nodes { // All at once: a large database takes seconds, in which an idle cluster commits entries too.
		requests.Go(func() { sums[i], errs[i] = n.Checksum() })
	}
	requests.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	var applied []string
	same := true
	for i, s := range sums {
		applied = append(applied, fmt.Sprintf("%s %d", c.Nodes[i].ID, s.Applied))
		same = same && s.Applied == sums[0].Applied
	}
	if !same {
		return nil, errors.New(strings.Join(applied, ", "))
	}
	return sums, nil
}
