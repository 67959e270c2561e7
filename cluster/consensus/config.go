package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/stream"
)

const (
	// entryBytesMax limits one log entry. raft-wal rejects entries of 64 MiB.
	entryBytesMax = 60 << 20
	// waitersMax limits the callers that wait for room in a batch.
	waitersMax = 65536
	// appendEntriesMax limits the entries that Raft reads for one AppendEntries request, and for one batch of the
	// machine. The feeder adds further ones to a request.
	appendEntriesMax = 8
)

// Machine is the replicated state machine. For an entry with one envelope, Apply returns
// []stream.Result. For a bundle, it returns [][]stream.Result.
type Machine interface {
	raft.BatchingFSM

	// AppliedIndex returns the index of the last applied command or configuration entry.
	AppliedIndex() uint64
	// LogTime returns the time of the last applied entry.
	LogTime() stream.Time
	// WaitApplied returns nil when AppliedIndex has reached index.
	WaitApplied(ctx context.Context, index uint64) error
	// CheckEnvelope returns an error if a replica cannot apply the envelope.
	CheckEnvelope(envelope []byte) error
}

// Peers communicates with the other members.
type Peers interface {
	// Addr returns the address of a member, or "" if it is unknown.
	Addr(id string) string
	// DialRaft opens a connection to a member. The other node passes it to Group.ServeRaw. id is ""
	// if it is unknown.
	DialRaft(ctx context.Context, id, addr string) (net.Conn, error)
	// Call sends a request to a member. The other node passes it to Group.Serve.
	Call(ctx context.Context, id string, lane peer.Lane, method byte, body []byte) ([]byte, error)
	// PortClosed reports whether the host of a member responds but the member does not listen.
	PortClosed(ctx context.Context, id string) bool
}

// Membership is the part of a node that manages the members of the group.
type Membership interface {
	// CheckCommands returns an error if the commands of an envelope must not be proposed now. The
	// error may be a RefusedCommands.
	CheckCommands(envelope []byte) error
	// Level returns the feature level that all members support.
	Level() byte
	// LeaderChanged is called with the new leader, or "", before Group.Leader returns it.
	LeaderChanged(id string)
	// Lead runs while this node is the leader and has applied all entries of earlier leaders. It
	// returns when ctx ends.
	Lead(ctx context.Context)
}

// RefusedCommands is an error of Membership.CheckCommands that concerns only some commands of an
// envelope.
type RefusedCommands interface {
	error
	// Remove returns the envelope without the refused commands, and the new position of each
	// command, or -1.
	Remove(envelope []byte) (rest []byte, positions []int)
}

// Health reports whether the local database can be trusted. A node with a damaged database
// continues to store the log and to vote. It does not lead, and sends no snapshots.
type Health interface {
	// Damaged returns a channel that is closed when damage was found.
	Damaged() <-chan struct{}
	// Damage describes the damage. It returns "" if there is none.
	Damage() string
}

// Healthy is the Health of a node whose database is not checked.
type Healthy struct{}

// Damaged returns nil.
func (Healthy) Damaged() <-chan struct{} { return nil }

// Damage returns "".
func (Healthy) Damage() string { return "" }

func isDamaged(h Health) bool {
	select {
	case <-h.Damaged():
		return true
	default:
		return false
	}
}

// Config configures a Group. A zero value selects the default in the comment.
type Config struct {
	NodeID      string // required
	ReadReplica bool   // this node joins as a permanent non-voter

	MaxBatchBytes    int                // 1 MiB
	MaxBatchCommands int                // 1000
	BatchGap         time.Duration      // 5 ms between the batches of writers with their own pace; negative: none
	SubmitTimeout    time.Duration      // 10 s from the first command of a batch to its result
	ForwardedBytes   int64              // 128 MiB; limit for batches of other nodes that the leader processes
	Limits           stream.Limits      // no limits; for stored data, applied while this node is the leader
	CountLimits      stream.CountLimits // no limits; for streams, forks and producers, applied in the same way
	PackAboveRate    int64              // 1 MiB per second of medium bodies from the clients of this node; see pack.go

	HeartbeatTimeout   time.Duration // 500 ms
	ElectionTimeout    time.Duration // 500 ms, or HeartbeatTimeout if that is longer
	LeaderLeaseTimeout time.Duration // 400 ms, but from four fifths of HeartbeatTimeout to all of it
	CommitTimeout      time.Duration // 50 ms

	SnapshotThreshold uint64        // 8192 entries
	SnapshotInterval  time.Duration // 2 min
	SnapshotBytes     uint64        // 512 MiB of entries since the last snapshot
	TrailingLogs      uint64        // entries that remain after a snapshot; by default those that a member lacks, and 10240
	TrailingBytes     uint64        // limit for these entries; by default it follows the database and the disk
	ExtendedBytesMax  uint64        // limit for that default; 0: none
	CatchUpBytes      int64         // 64 MiB; memory for the entries that a leader reads for all members that are behind
	RestoreOnStart    bool          // restore the newest snapshot; only if the machine is behind it

	Health  Health           // Healthy
	Replica Replica          // one that always has room
	Now     func() time.Time // time.Now
	Log     *slog.Logger     // no log
	Tracer  trace.Tracer     // no traces

	Conditions *conditions.List // not reported

	Metrics prometheus.Registerer // no metrics
}

// Validate returns an error that names the invalid setting.
func (c Config) Validate() error {
	switch {
	case c.MaxBatchBytes < 0 || c.MaxBatchBytes > entryBytesMax:
		return fmt.Errorf("max batch bytes %d must be from 0 to %d", c.MaxBatchBytes, entryBytesMax)
	case c.MaxBatchCommands < 0:
		return errors.New("max batch commands must not be negative")
	}
	d := c.WithDefaults()
	if d.LeaderLeaseTimeout > d.HeartbeatTimeout {
		return fmt.Errorf("raft leader lease timeout %v must not exceed the heartbeat timeout %v",
			d.LeaderLeaseTimeout, d.HeartbeatTimeout)
	}
	if d.ElectionTimeout < d.HeartbeatTimeout {
		return fmt.Errorf("raft election timeout %v must not be below the heartbeat timeout %v", d.ElectionTimeout,
			d.HeartbeatTimeout)
	}
	return raft.ValidateConfig(d.raftConfig())
}

// WithDefaults returns c with the default instead of each zero value.
func (c Config) WithDefaults() Config {
	c.MaxBatchBytes = cmp.Or(c.MaxBatchBytes, 1<<20)
	c.MaxBatchCommands = cmp.Or(c.MaxBatchCommands, 1000)
	c.BatchGap = cmp.Or(c.BatchGap, 5*time.Millisecond)
	c.SubmitTimeout = cmp.Or(c.SubmitTimeout, 10*time.Second)
	c.ForwardedBytes = cmp.Or(c.ForwardedBytes, 128<<20)
	c.PackAboveRate = cmp.Or(c.PackAboveRate, 1<<20)
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, 500*time.Millisecond)
	c.ElectionTimeout = cmp.Or(c.ElectionTimeout, max(500*time.Millisecond, c.HeartbeatTimeout))
	c.LeaderLeaseTimeout = cmp.Or(c.LeaderLeaseTimeout, min(max(400*time.Millisecond, c.HeartbeatTimeout/5*4), c.HeartbeatTimeout))
	c.CommitTimeout = cmp.Or(c.CommitTimeout, 50*time.Millisecond)
	c.SnapshotThreshold = cmp.Or(c.SnapshotThreshold, 8192)
	c.SnapshotInterval = cmp.Or(c.SnapshotInterval, 2*time.Minute)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, 512<<20)
	c.CatchUpBytes = cmp.Or(c.CatchUpBytes, 64<<20)
	if c.Health == nil {
		c.Health = Healthy{}
	}
	if c.Replica == nil {
		c.Replica = unlimitedReplica{}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Metrics == nil {
		c.Metrics = prometheus.NewRegistry()
	}
	return c
}

// raftConfig returns the configuration of hashicorp/raft.
func (c Config) raftConfig() *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.NodeID)
	rc.HeartbeatTimeout = c.HeartbeatTimeout
	rc.ElectionTimeout = c.ElectionTimeout
	rc.LeaderLeaseTimeout = c.LeaderLeaseTimeout
	rc.CommitTimeout = c.CommitTimeout
	rc.SnapshotThreshold = c.SnapshotThreshold
	rc.SnapshotInterval = c.SnapshotInterval
	rc.TrailingLogs = 1 // retainingLog keeps the others
	rc.NoSnapshotRestoreOnStart = !c.RestoreOnStart
	rc.MaxAppendEntries = appendEntriesMax
	rc.BatchApplyCh = false // entryWriter creates batches; a buffered channel could lose a future at shutdown
	rc.ShutdownOnRemove = false
	rc.NoLegacyTelemetry = true
	return rc
}
