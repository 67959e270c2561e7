package replica

import (
	"context"
	"time"

	"mainstem/internal/namewatch"
	"mainstem/stream"
)

// Consensus is the replicated log. *cluster.Node implements it.
type Consensus interface {
	// Submit proposes a command and returns the decision. It must not use the memory of the command
	// after it has returned, because the server reuses the buffers of request bodies.
	// submitError lists the errors that have their own response.
	Submit(ctx context.Context, c stream.Command) (stream.Result, error)

	// SubmitTimed is like Submit. It calls note with the duration of each stage.
	SubmitTimed(ctx context.Context, c stream.Command, note func(stage string, took time.Duration)) (stream.Result, error)

	// SubmitAll is Submit for commands that share a log entry, in their order. It passes the result of each one to done,
	// on the goroutine of the caller.
	SubmitAll(ctx context.Context, commands []stream.Command, done func(i int, r stream.Result, err error))

	// IsCurrent reports without waiting whether WaitCurrent is unnecessary, as it can be on the only voter.
	IsCurrent() bool

	// WaitCurrent waits until the local database contains everything that was committed before the call.
	WaitCurrent(ctx context.Context) error
}

// Database reads the local replica, which may be behind the leader. *fsm.Machine implements it. A
// *stream.Rejection describes the state of the replica. Any other error means that the database is
// damaged.
type Database interface {
	// WaitDecided blocks until the other methods see each command whose result this node has determined.
	// It needs no other node.
	WaitDecided(ctx context.Context) error

	// Info returns the state of a stream; ok is false if there is no such stream. Info.SoftDeleted
	// is set for a deleted stream that forks still use.
	Info(name stream.Name) (info stream.Info, ok bool, err error)

	// Producer returns the state of a producer of a stream; ok is false if there is no such producer.
	Producer(name stream.Name, id string) (p stream.ProducerState, ok bool, err error)

	// RemembersIDs reports whether a stream remembers all these message IDs.
	RemembersIDs(name stream.Name, ids []stream.MessageID) (bool, error)

	// ReadWithin returns data from a position. The chunk ends at the end of an append and has at most
	// limit bytes, unless it consists of one larger append. It reserves memory before it copies data,
	// and returns stream.ErrNoMemory if that fails. It reserves nothing for data that readers share.
	ReadWithin(name stream.Name, from stream.From, limit int, memory stream.Memory) (stream.Chunk, error)

	// ReadWithTimes is like ReadWithin. It visits all appends of the chunk, or none.
	ReadWithTimes(name stream.Name, from stream.From, limit int, memory stream.Memory, visit stream.TimeVisitor) (stream.Chunk, error)

	// Resolve returns the offset of a position. Like the next two methods, it returns
	// stream.ErrAwaitsNumbers if it needs numbers that the stream does not have yet.
	Resolve(name stream.Name, p stream.Position) (stream.Offset, error)

	// ReadPage is like ReadWithin for the data before an offset.
	ReadPage(name stream.Name, page stream.Page, memory stream.Memory) (stream.Chunk, error)

	// PageAppends describes the appends that ReadPage returns.
	PageAppends(name stream.Name, page stream.Page) ([]stream.AppendInfo, error)

	// EachAppendEnd calls visit with the end of each append in a chunk that ReadWithin has returned, in
	// order. It returns a *stream.Rejection if the data was removed after the read.
	EachAppendEnd(name stream.Name, chunk *stream.Chunk, visit func(stream.Offset)) error

	// List visits the streams whose names begin with prefix and follow after, in the order of their
	// names, until visit returns false. Deleted streams that forks still use are included. visit
	// must not change or keep the state.
	List(prefix string, after stream.Name, visit func(stream.Name, *stream.State) bool) error

	// EachBlock visits the blocks of folders whose digests follow after, which can be nil, until visit returns false.
	// Blocks that have ended can be included.
	EachBlock(after *stream.Digest, visit func(stream.Digest, stream.Block) bool) error

	// RejectLate returns the rejection that the log would give a write to a blocked folder or an erased stream, and then
	// isErased. For some time after an erase, it also rejects the writes to other missing streams. It returns nil for
	// all other commands. now returns a time that the log has not passed.
	RejectLate(c stream.Command, now func() stream.Time) (rej *stream.Rejection, isErased bool, err error)

	// FolderUsage returns the usage of the stream with a name and of all streams below it, with their data. It can
	// need a scan, like List. KnownFolderUsage needs none; ok is false if it has no result.
	FolderUsage(folder stream.Name) (stream.Usage, error)
	KnownFolderUsage(folder stream.Name) (u stream.Usage, ok bool)

	// WatchFolder collects the names with a prefix whose entry in List can have changed.
	WatchFolder(prefix string, keyOf func(name string) string) *namewatch.Watch

	// ReadSpan returns a copy of a part of one append, or nil if the append is archived or was removed.
	ReadSpan(span stream.Span) ([]byte, error)

	// AppendStart returns the start of the append that contains the byte before o, or 0 if there is none.
	AppendStart(o stream.Offset) (pos uint64, err error)

	// EachProducer visits the IDs and states of the producers of a stream until visit returns false.
	EachProducer(incarnation uint64, visit func(string, stream.ProducerState) bool) error

	// Watch prepares for repeated reads of a stream. read also returns a channel that is closed
	// after the next change. The change may be one that readers cannot see. read reserves no memory,
	// so the caller reads only from "now". stop must be called once, after the last call of read.
	Watch(name stream.Name) (
		read func(from stream.From, limit int) (chunk stream.Chunk, changed <-chan struct{}, err error), stop func())
	// Follow calls changed after each such change, which costs less than a goroutine that waits. changed must not wait.
	// stop must be called once. One more call of changed can follow.
	Follow(name stream.Name, changed func()) (stop func())
}

// Cluster reports the state of the other nodes.
type Cluster interface {
	// ClusterID returns the same text on all members, and another one in other clusters.
	ClusterID() string

	// LeaderContact returns the time of the last contact with a leader, or now if this node is the
	// leader; ok is false if there was no contact yet.
	LeaderContact() (at time.Time, ok bool)

	// Leader returns the leader and the time at which this node detected it. known is false if there is none.
	Leader() (id string, since time.Time, known bool)

	// LeaderProgress returns the applied index while this node is the leader, and 0 otherwise.
	LeaderProgress() uint64

	// LatestClock returns the latest time that any member would write to the log now if it were the
	// leader.
	LatestClock() time.Time

	// Supports reports whether all members are known to support a feature level.
	Supports(level byte) bool
}

// Tier reads archived data. *tier.Tier implements it and documents the method.
type Tier interface {
	Load(ctx context.Context, span stream.Span) ([]byte, error)
}
