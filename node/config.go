package node

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
	"mainstem/cluster/gossip"
	"mainstem/cluster/peer"
	"mainstem/fsm"
	"mainstem/httpapi"
	"mainstem/internal/closers"
	"mainstem/internal/conditions"
	"mainstem/node/deliver"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
	"mainstem/storage/scrub"
	"mainstem/storage/tier"
)

// Config configures a node. It contains the Config structs of the packages. The caller leaves the fields
// empty that connect the packages with each other, such as callbacks, paths and metrics: this package
// sets them.
type Config struct {
	ID string // of the node, unique in its cluster
	// Dir is the data directory. The caller has locked it; see LockDir. "" keeps all data in memory.
	Dir datadir.Dir

	Database   storage.Config
	RaftLog    raftlog.Config
	Space      *datadir.SpaceConfig // nil: free disk space is not monitored
	Machine    fsm.Config
	Compaction fsm.CompactionConfig
	Tier       tier.Config
	Scrub      *scrub.Config // nil: data is not verified in the background
	Cluster    cluster.Config
	Webhooks   *deliver.Config // nil: there are no subscriptions
	HTTP       httpapi.Config

	// EraseGrace is how long an erase waits for a voter that is away or behind, or for a transfer. 0: ten minutes.
	EraseGrace time.Duration

	// WatchFiles calls Fatal within a second if the files of an idle node are gone. Without it, the next write does, and a
	// program that embeds a node can remove the directory of one that it has not closed.
	WatchFiles bool

	Environment
}

// Environment is what a node uses outside of its parts. The simulation replaces most of it.
type Environment struct {
	FS        vfs.FS            // for all files except the Raft log; nil: the operating system, or memory if Dir is ""
	Network   peer.Network      // connects to other nodes; nil: a node without other nodes
	Discovery cluster.Discovery // finds other nodes; nil: a node without other nodes
	Now       func() time.Time  // nil: time.Now

	// Fatal is called after an error that leaves data in an unknown state, such as a failed fsync. It must
	// end the process or the goroutine. nil: panic.
	Fatal func(error)

	Log      *slog.Logger         // nil: discarded
	Metrics  *prometheus.Registry // nil: a new one
	Tracer   trace.Tracer         // nil: requests are not traced
	Progress closers.Progress     // receives the name of each part that has been opened; nil: not reported

	Conditions *conditions.List // receives what is wrong with the node, which runs it; nil: a new one

	Interceptor Interceptor // nil: none
}

// Interceptor wraps the interfaces between the parts of a node. The simulation injects faults with it.
type Interceptor interface {
	Stores(cluster.Stores) cluster.Stores
	Machine(cluster.Machine) cluster.Machine
	Replica(consensus.Replica) consensus.Replica
	Consensus(httpapi.Consensus) httpapi.Consensus
	Database(httpapi.Database) httpapi.Database
}

func (c Config) withDefaults() Config {
	if c.FS == nil {
		c.FS = vfs.Default
		if c.inMemory() {
			c.FS = vfs.NewMem()
		}
	}
	if c.Network == nil {
		c.Network = noNetwork{}
	}
	if c.Discovery == nil {
		c.Discovery = gossip.Disabled{}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Fatal == nil {
		c.Fatal = func(err error) { panic(err) }
	}
	c.EraseGrace = cmp.Or(c.EraseGrace, defaultEraseGrace)
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	c.Metrics = cmp.Or(c.Metrics, prometheus.NewRegistry())
	if c.Conditions == nil {
		c.Conditions = conditions.New(conditions.Config{NodeID: c.ID, Log: c.Log, Metrics: c.Metrics})
	}
	if c.Interceptor == nil {
		c.Interceptor = passThrough{}
	}
	return c
}

func (c Config) inMemory() bool { return c.Dir == "" }

// dataDir returns the data directory in FS.
func (c Config) dataDir() datadir.Dir {
	if c.inMemory() {
		return "memory"
	}
	return c.Dir
}

// passThrough is the Interceptor that changes nothing.
type passThrough struct{}

func (passThrough) Stores(s cluster.Stores) cluster.Stores          { return s }
func (passThrough) Machine(m cluster.Machine) cluster.Machine       { return m }
func (passThrough) Replica(r consensus.Replica) consensus.Replica   { return r }
func (passThrough) Consensus(c httpapi.Consensus) httpapi.Consensus { return c }
func (passThrough) Database(d httpapi.Database) httpapi.Database    { return d }
