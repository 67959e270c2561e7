package cluster

import (
	"context"

	"mainstem/cluster/gossip"
)

// Discovery finds other nodes and publishes this one. Open starts it, and Node.Close closes it.
type Discovery interface {
	// Start publishes this node and begins to look for others at the seeds.
	Start(self gossip.Node, seeds []string) error
	// Publish replaces the published information about this node. Start and earlier calls must have returned: memberlist
	// cannot update a node twice at once, and the older information could win.
	Publish(self gossip.Node) error
	// AddSeeds adds addresses at which the node looks for others.
	AddSeeds(addrs []string)
	// Nodes returns the other live nodes in any order.
	Nodes() []gossip.Node
	// Conflicts returns the nodes that are refused because of a mistake in the setup.
	Conflicts() []gossip.Conflict
	// Changed returns a channel that receives a value after the result of Nodes has changed.
	Changed() <-chan struct{}
	// Addr returns the gossip address of this node, or "" if other nodes cannot reach it.
	Addr() string
	// IsSelf reports whether a gossip address is one of this node.
	IsSelf(addr string) bool
	// Probe returns an error unless this node can exchange gossip with a node.
	Probe(ctx context.Context, nodeID, addr string) error
	// OtherClusterAt returns the ID of the cluster that answers at a gossip address, or "" if there is no answer from
	// another cluster.
	OtherClusterAt(ctx context.Context, addr string) string
	// SeedFailures says for each seed that this node cannot contact why.
	SeedFailures() []string
	Close() error
}
