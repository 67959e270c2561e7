package gossip

import "context"

// Disabled is the discovery of a node without gossip. It finds no other nodes.
type Disabled struct{}

// Start does nothing.
func (Disabled) Start(Node, []string) error { return nil }

// Publish does nothing.
func (Disabled) Publish(Node) error { return nil }

// AddSeeds does nothing.
func (Disabled) AddSeeds([]string) {}

// Nodes returns nil.
func (Disabled) Nodes() []Node { return nil }

// Conflicts returns nil.
func (Disabled) Conflicts() []Conflict { return nil }

// Changed returns a channel that never receives a value.
func (Disabled) Changed() <-chan struct{} { return nil }

// Addr returns "".
func (Disabled) Addr() string { return "" }

// IsSelf returns false.
func (Disabled) IsSelf(string) bool { return false }

// Probe returns nil.
func (Disabled) Probe(context.Context, string, string) error { return nil }

// OtherClusterAt returns "".
func (Disabled) OtherClusterAt(context.Context, string) string { return "" }

// SeedFailures returns nil.
func (Disabled) SeedFailures() []string { return nil }

// Close does nothing.
func (Disabled) Close() error { return nil }
