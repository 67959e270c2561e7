package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
	"mainstem/stream"
)

// These limits ensure that gossip.Node fits into the metadata of memberlist.
const (
	nodeIDBytesMax  = 64
	addressBytesMax = 128
	versionBytesMax = 32
)

// Machine is the replicated state machine.
type Machine = consensus.Machine

// Health reports whether the local database is damaged.
type Health = consensus.Health

// Local gives access to the parts of this node that the package does not import. Package node
// implements it.
type Local interface {
	// Disk returns the state of the disk, or the zero value if it is not checked. See Node.DiskChanged.
	Disk() Disk
	// HasReaders reports whether clients wait for new data on this node.
	HasReaders() bool
	// Note returns short data for the other members; see Member.Note.
	Note() json.RawMessage
	// Purged returns the ID of the last stream.Purge that is complete on this node.
	Purged() uint64
	// CleanIndex returns the index up to which this node has applied the log, and has removed its late writes.
	CleanIndex() uint64
	// HasQuarantine reports whether this node has old data from before a recovery.
	HasQuarantine() bool
	// UsedLevel returns the feature level that the database of this node requires, or 0 if it has not stored one.
	UsedLevel() byte
	// ReachesTier reports whether this node can use the object store of the tier.
	ReachesTier() bool
	// LastBackupTime returns when the last backup was read from this node, or the zero time.
	LastBackupTime() time.Time
	// Lead runs the tasks of the leader until ctx ends. It is called when this node has become the
	// leader and has applied all earlier entries.
	Lead(ctx context.Context)
}

// DefaultLocal is the Local of a node that does not check its disk, always has readers, and has no
// tasks as the leader.
type DefaultLocal struct{}

// Disk implements Local.
func (DefaultLocal) Disk() Disk { return Disk{} }

// HasReaders implements Local.
func (DefaultLocal) HasReaders() bool { return true }

// Purged implements Local.
func (DefaultLocal) Purged() uint64 { return 0 }

// CleanIndex implements Local.
func (DefaultLocal) CleanIndex() uint64 { return 0 }

// HasQuarantine implements Local.
func (DefaultLocal) HasQuarantine() bool { return false }

// UsedLevel implements Local.
func (DefaultLocal) UsedLevel() byte { return 0 }

// ReachesTier implements Local.
func (DefaultLocal) ReachesTier() bool { return false }

// LastBackupTime implements Local.
func (DefaultLocal) LastBackupTime() time.Time { return time.Time{} }

// Note implements Local.
func (DefaultLocal) Note() json.RawMessage { return nil }

// Lead implements Local.
func (DefaultLocal) Lead(ctx context.Context) { <-ctx.Done() }

// Stores contain the durable state of a node.
type Stores struct {
	Log       consensus.LogStore // durable when StoreLogs returns
	Stable    consensus.StableStore
	Snapshots consensus.SnapshotStore
	Identity  IdentityStore
}

// Config configures a Node. A zero value selects the default in the comment.
type Config struct {
	consensus.Config // NodeID is required

	AdvertisePeer string // required: HOST:PORT at which other nodes reach the peer port
	AdvertiseHTTP string // HOST:PORT or URL of the client port, for status
	Version       string // of this program, for status
	Level         *byte  // feature level of this node; nil for stream.FeatureLevel
	MaxLevel      int    // above which this node does not let the feature level of the cluster rise; 0: Level

	Join            []string // gossip addresses of other nodes; the address of this node is ignored
	BootstrapExpect int      // 1; number of new nodes that create a cluster together

	StabilizationTime time.Duration // 2 s for which a new member must be caught up before it gets a vote
	StatusInterval    time.Duration // 1 s between two reports to each member
	ReadyLagMax       uint64        // 1024 entries by which a ready node may lag behind the leader
	KeepSlowLeader    bool          // a leader with a slow disk does not transfer the leadership

	JoinKeys   peer.JoinKeys // nil: nodes do not authenticate each other
	AdminToken AdminToken    // no token
	Local      Local         // DefaultLocal
	// KeyDigests returns a checksum for each kind of keys that must be the same on all members. It may be nil.
	KeyDigests func() map[string]string

	// RefusePeers is the reason why this node refuses all other nodes, or nil. A node with other members then does not start.
	RefusePeers error
	// Stop is called if this node must not run beside a member, and may be called again. It must not block. The caller
	// closes the node, and shows the error.
	Stop func(error)

	// Describe returns data of this node for Node.Describe of any member. nil: there is none.
	Describe func(ctx context.Context, topic string) ([]byte, error)
}

// Validate returns an error that names the invalid setting.
func (c Config) Validate() error {
	switch {
	case c.NodeID == "" || len(c.NodeID) > nodeIDBytesMax:
		return fmt.Errorf("node ID %q must have 1 to %d bytes", c.NodeID, nodeIDBytesMax)
	case c.BootstrapExpect < 0:
		return fmt.Errorf("bootstrap expect %d must not be negative", c.BootstrapExpect)
	case c.MaxLevel != 0 && CheckMaxLevel(c.MaxLevel) != nil:
		return fmt.Errorf("maximum feature level: %w", CheckMaxLevel(c.MaxLevel))
	case len(c.Version) > versionBytesMax:
		return fmt.Errorf("version %q must have at most %d bytes", c.Version, versionBytesMax)
	case len(c.AdvertiseHTTP) > addressBytesMax || len(c.AdvertisePeer) > addressBytesMax:
		return fmt.Errorf("advertised addresses must have at most %d bytes", addressBytesMax)
	}
	if _, port, err := net.SplitHostPort(c.AdvertisePeer); err != nil || port == "" {
		return fmt.Errorf("advertised peer address %q is not HOST:PORT", c.AdvertisePeer)
	}
	return c.Config.Validate()
}

func (c Config) withDefaults() Config {
	c.Config = c.Config.WithDefaults()
	c.Level = cmp.Or(c.Level, new(byte(stream.FeatureLevel)))
	c.MaxLevel = cmp.Or(c.MaxLevel, int(*c.Level))
	c.BootstrapExpect = cmp.Or(c.BootstrapExpect, 1)
	if c.ReadReplica {
		c.BootstrapExpect = 0 // No bootstrap includes a node with this value.
	}
	c.StabilizationTime = cmp.Or(c.StabilizationTime, 2*time.Second)
	c.StatusInterval = cmp.Or(c.StatusInterval, time.Second)
	c.ReadyLagMax = cmp.Or(c.ReadyLagMax, 1024)
	if c.AdminToken == nil {
		c.AdminToken = noAdminToken{}
	}
	if c.Stop == nil {
		c.Stop = func(error) {}
	}
	if c.Local == nil {
		c.Local = DefaultLocal{}
	}
	return c
}
