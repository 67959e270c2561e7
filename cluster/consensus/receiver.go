package consensus

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/diskspace"
	"mainstem/internal/loglimit"
	"mainstem/stream"
)

const (
	// roomCheckBytes is the amount of a snapshot or of entries after which the receiver measures the disk again.
	roomCheckBytes = 1 << 20
	// freeingTimeout limits the wait for the space of discarded files. It is below snapshotIdleTimeout, for which the
	// sender waits. freeingPause is the time between two measurements.
	freeingTimeout = snapshotIdleTimeout / 2
	freeingPause   = 20 * time.Millisecond
	// entriesTimeout limits the wait for room for entries. It is below raftTimeout, for which the sender waits.
	entriesTimeout = 2 * time.Second
)

var (
	errNoRoom         = errors.New("the disk has no room for the snapshot")
	errSnapshotTooOld = errors.New("this node needs a later snapshot")
	errNotBehind      = errors.New("this node needs no snapshot from this sender")
)

// Replica is the data of this node that a snapshot replaces: its database, its own snapshots and its log.
type Replica interface {
	// Room returns the number of bytes that can be written before the disk counts as full. With withReserve, it
	// includes most of the space that a full disk still has.
	Room(withReserve bool) int64
	// DiskBytes returns the disk space of the data.
	DiskBytes() int64
	// DataBytes returns the uncompressed size of what the database stores, without removed and archived data.
	DataBytes() int64
	// Discard durably replaces all snapshots by standIn, which has no content, and then deletes the database. The
	// machine ignores entries and takes no snapshot until it restores one. Discard can be repeated.
	Discard(standIn SnapshotMeta, awaited uint64) error
	// Awaited returns that argument of Discard, also after a restart, until a snapshot with at least this index is
	// complete. Otherwise it returns 0.
	Awaited() uint64
}

// unlimitedReplica always has room.
type unlimitedReplica struct{}

func (unlimitedReplica) Room(bool) int64                    { return math.MaxInt64 }
func (unlimitedReplica) DiskBytes() int64                   { return 0 }
func (unlimitedReplica) DataBytes() int64                   { return 0 }
func (unlimitedReplica) Discard(SnapshotMeta, uint64) error { return errors.ErrUnsupported }
func (unlimitedReplica) Awaited() uint64                    { return 0 }

// SnapshotProgress describes a snapshot that a member is receiving.
type SnapshotProgress struct {
	Index         uint64 `json:"index"` // of the last entry that the snapshot includes
	ReceivedBytes int64  `json:"received_bytes"`
	TotalBytes    int64  `json:"total_bytes"`
}

// receiver passes the requests of other members to Raft, except for heartbeats. It protects the disk of a member that
// returns, because the cluster rejects no data for such a member. Each step needs less room than the one before:
//
//  1. The member replays the entries that it lacks, which include data that was deleted again.
//  2. If they do not fit, it requests a current snapshot.
//  3. If the snapshot does not fit beside the data that it replaces, it discards this data first.
//
// Three rules make the last step safe:
//
//   - The node lacks the last entry of the snapshot, which is committed. A quorum without this node therefore has all
//     that it discards, and the node cannot win an election.
//   - The node keeps its term and its vote, and the index and the term of its last entry. It votes as before.
//   - It accepts no entry until it has installed this snapshot, or another one that ends after its last entry.
type receiver struct {
	replica   Replica
	log       *slog.Logger
	streams   *streams
	entries   raft.LogStore
	snapshots SnapshotStore
	reports   *reports
	backlog   *backlogLog
	votes     *voteStore
	requests  chan raft.RPC // to Raft
	running   sync.WaitGroup

	raft      *raft.Raft
	receiving atomic.Pointer[roomReader] // until the snapshot is installed
	installed atomic.Value               // time.Time of the last snapshot
	refused   atomic.Uint64              // index of the last snapshot for which the disk had no room
	wanted    atomic.Uint64              // lowest index of a snapshot that replaces the entries without room, or 0

	// Only run uses the following fields.
	unchecked int64  // bytes of entries since the last measurement that has found room
	awaited   uint64 // Replica.Awaited, but until Raft has also restored the snapshot
	failed    uint64 // index of the newest stored snapshot at the last failed installation
	ranOut    bool   // The last snapshot has needed more room than its size, for the holes of its files.
	warnings  loglimit.Limiter
}

func (v *receiver) start(r *raft.Raft, incoming <-chan raft.RPC) {
	v.raft, v.awaited, v.warnings.Interval = r, v.replica.Awaited(), repeatInterval
	v.running.Go(func() { v.run(incoming) })
}

// stalled returns Status.Stalled for a node that needs a snapshot, or "". The files that a snapshot has replaced can fill
// the disk for a moment. The return lasts until then, so that the cluster rejects no data for them.
func (v *receiver) stalled(disk diskspace.Level) string {
	isReceiving := v.receiving.Load() != nil
	installed, _ := v.installed.Load().(time.Time)
	switch {
	case isReceiving, disk == diskspace.Full && time.Since(installed) < freeingTimeout:
		return "receives a snapshot"
	case v.refused.Load() > v.raft.LastIndex():
		return "has no room for a snapshot"
	case v.replica.Awaited() > 0, v.wanted.Load() > 0:
		return "waits for a snapshot"
	}
	return ""
}

// run handles one request at a time, as Raft does, until the connections are closed.
func (v *receiver) run(incoming <-chan raft.RPC) {
	for {
		select {
		case rpc := <-incoming:
			v.handle(rpc)
		case <-v.streams.done:
			return
		}
	}
}

func (v *receiver) handle(rpc raft.RPC) {
	switch q := rpc.Command.(type) {
	case *raft.InstallSnapshotRequest:
		rpc.Respond(v.install(q, rpc.Reader))
		return
	case *raft.AppendEntriesRequest:
		if v.awaited > 0 || v.isUnrestored(q.PrevLogEntry) || !v.hasRoomFor(q) {
			rpc.Respond(v.rejectEntries(q))
			return
		}
		v.skipApplied(q)
	case *raft.RequestVoteRequest:
		v.votes.request.Store(q)
	case *raft.RequestPreVoteRequest:
		if v.votes.awaitsResult() {
			rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: v.votes.node.header(), Term: v.raft.CurrentTerm()}, nil)
			return
		}
	}
	v.pass(rpc)
}

// isUnrestored reports whether a snapshot with this index is stored, but its restore has failed. Raft would take the
// snapshot for this entry (see retainingLog.GetLog), accept the next ones, and panic at the gap before them.
func (v *receiver) isUnrestored(index uint64) bool {
	return index > 0 && index == v.failed && index > v.raft.LastIndex()
}

// skipApplied lets this node accept a request that begins long before the end of its log. After rejectEntries, the leader
// sends its log from the first entry on, and only an accepted request moves it forward.
//
// Applied entries are committed, so they equal those of the leader. Raft would reject them if a snapshot has replaced them.
func (v *receiver) skipApplied(q *raft.AppendEntriesRequest) {
	if applied := v.raft.AppliedIndex(); q.PrevLogEntry < applied {
		q.Entries = q.Entries[min(applied-q.PrevLogEntry, uint64(len(q.Entries))):]
		q.PrevLogEntry, q.PrevLogTerm = 0, 0 // Raft then compares no previous entry.
	}
}

func (v *receiver) pass(rpc raft.RPC) {
	select {
	case v.requests <- rpc:
	case <-v.streams.done:
	}
}

// call passes a request to Raft and waits for its response, which is never nil.
func call[Response any](v *receiver, request any, data io.Reader) (*Response, error) {
	responses := make(chan raft.RPCResponse, 1)
	v.pass(raft.RPC{Command: request, Reader: data, RespChan: responses})
	select {
	case r := <-responses:
		if response, ok := r.Response.(*Response); ok {
			return response, r.Error
		}
		return new(Response), r.Error
	case <-v.streams.done:
		return new(Response), raft.ErrRaftShutdown
	}
}

// hasRoomFor reports whether Raft gets a request. A write to a full disk would end the process, also after each start.
//
// Only committed data is refused: a snapshot can replace it, and no commit waits for this node. Deletes can free space.
func (v *receiver) hasRoomFor(q *raft.AppendEntriesRequest) bool {
	if v.wanted.Load() > 0 { // The leader sends no entries meanwhile.
		if v.replica.Room(true) < v.neededBytes() && v.wanted.Load() > v.raft.LastIndex() {
			return false
		}
		v.wanted.Store(0)
	}
	for _, entry := range q.Entries {
		v.unchecked += int64(len(entry.Data))
	}
	if v.unchecked < roomCheckBytes {
		return true
	}
	committed := max(q.LeaderCommitIndex, v.reports.committed())
	if v.replica.Room(true) < v.neededBytes() {
		if committed <= v.raft.LastIndex() || !slices.ContainsFunc(q.Entries, addsData) {
			v.unchecked = roomCheckBytes
			return true
		}
		if v.waitForRoom(v.neededBytes, entriesTimeout) != nil {
			v.wanted.Store(max(committed, v.reports.committed())) // An older snapshot can still have the deleted data.
			if v.warnings.Allow("entries") {
				v.log.Warn("the disk has no room for the entries that this node has missed; it requests a snapshot instead",
					"room_bytes", v.replica.Room(true), "own_data_bytes", v.replica.DiskBytes())
			}
			return false
		}
	}
	v.unchecked = 0
	return true
}

// neededBytes returns the room for the entries until the next measurement, and for the tables of those that are not applied.
func (v *receiver) neededBytes() int64 {
	return v.unchecked + roomCheckBytes + int64(v.backlog.waitingBytes())
}

func addsData(entry *raft.Log) bool {
	return entry.Type == raft.LogCommand && stream.EntryAddsData(entry.Data)
}

// rejectEntries responds like a member with an empty log, so that the leader sends a snapshot. Raft gets only the term
// and the sender of the request.
func (v *receiver) rejectEntries(q *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	a, err := call[raft.AppendEntriesResponse](v, &raft.AppendEntriesRequest{RPCHeader: q.RPCHeader, Term: q.Term}, nil)
	return &raft.AppendEntriesResponse{RPCHeader: a.RPCHeader, Term: a.Term}, err
}

// install lets Raft install a snapshot. It refuses one without room by closing the connections, because Raft would read
// the whole snapshot before it responds.
func (v *receiver) install(q *raft.InstallSnapshotRequest, data io.Reader) (*raft.InstallSnapshotResponse, error) {
	if v.awaited == 0 && v.wanted.Load() == 0 && q.LastLogIndex < v.raft.AppliedIndex() {
		return v.skipSnapshot(q, data)
	}
	withReserve, err := v.prepare(q)
	if err != nil {
		v.streams.hangUp()
		v.recordRefusal(q, err)
		return new(raft.InstallSnapshotResponse), err
	}
	limited := &roomReader{data: data, request: q, receiver: v, withReserve: withReserve}
	v.receiving.Store(limited)
	defer v.receiving.Store(nil)
	a, err := call[raft.InstallSnapshotResponse](v, q, limited)
	switch {
	case errors.Is(err, errNoRoom):
		v.ranOut = true
		v.recordRefusal(q, err)
	case err == nil && a.Success:
		v.awaited, v.ranOut, v.unchecked = 0, false, 0
		v.installed.Store(time.Now())
		v.wanted.Store(0)
	case err != nil:
		v.failed, _ = newestSnapshotIndex(v.snapshots) // Without the list, retainingLog invents no entry either.
	}
	return a, err
}

// skipSnapshot confirms a snapshot whose entries this node has applied, so that the leader continues after it. A node gets
// one if it has restarted after rejectEntries. Raft would replace the database by the older one.
func (v *receiver) skipSnapshot(q *raft.InstallSnapshotRequest, data io.Reader) (*raft.InstallSnapshotResponse, error) {
	_, readErr := io.Copy(io.Discard, data) // The sender reads the response only afterwards.
	a, err := call[raft.AppendEntriesResponse](v, &raft.AppendEntriesRequest{RPCHeader: q.RPCHeader, Term: q.Term}, nil)
	return &raft.InstallSnapshotResponse{RPCHeader: a.RPCHeader, Term: a.Term, Success: a.Success}, errors.Join(readErr, err)
}

func (v *receiver) recordRefusal(q *raft.InstallSnapshotRequest, cause error) {
	if errors.Is(cause, errNoRoom) {
		v.refused.Store(q.LastLogIndex)
	}
	if v.warnings.Allow("") {
		v.log.Warn("snapshot refused; the leader sends it again", "err", cause, "snapshot_bytes", q.Size,
			"room_bytes", v.replica.Room(true), "own_data_bytes", v.replica.DiskBytes())
	}
}

// prepare makes room for a snapshot. The snapshot can use the reserve of the disk only if it has the disk to itself.
func (v *receiver) prepare(q *raft.InstallSnapshotRequest) (withReserve bool, _ error) {
	hasData := v.awaited == 0 && v.raft.LastIndex() > 0
	if wanted := v.wanted.Load(); wanted > 0 && hasData { // The sender has not found out which entries this node has.
		if q.LastLogIndex < wanted {
			return false, errSnapshotTooOld
		}
		if err := v.checkBehind(q); err != nil {
			return false, err
		}
	}
	switch {
	case q.LastLogIndex < v.awaited:
		return false, errSnapshotTooOld
	case !v.ranOut && q.Size <= v.replica.Room(!hasData):
		return !hasData, nil
	case q.Size-v.replica.DiskBytes() > v.replica.Room(true):
		return false, errNoRoom
	}
	if hasData {
		if err := v.checkBehind(q); err != nil {
			return false, err
		}
	}
	if v.raft.LastIndex() > 0 {
		if err := v.discard(q); err != nil {
			return false, fmt.Errorf("discard the database: %w", err)
		}
	}
	return true, v.waitForRoom(func() int64 { return q.Size }, freeingTimeout)
}

// checkBehind returns nil if this node follows the sender of a snapshot, and lacks its last entry. Raft has finished all
// earlier requests when it responds.
func (v *receiver) checkBehind(q *raft.InstallSnapshotRequest) error {
	has, probeErr := call[raft.AppendEntriesResponse](v, probeFor(q), nil)
	own, err := newestSnapshotIndex(v.snapshots)
	if err := errors.Join(probeErr, err); err != nil {
		return err
	}
	if has.Term > q.Term || (has.Success || own >= q.LastLogIndex) && !v.isUnrestored(q.LastLogIndex) {
		return errNotBehind
	}
	return nil
}

// discard deletes the database, the snapshots and the log. The log comes last, when the stand-in covers it.
func (v *receiver) discard(q *raft.InstallSnapshotRequest) error {
	if v.awaited == 0 {
		v.log.Warn("the snapshot of the leader does not fit beside the outdated database; this node deletes the database, "+
			"and serves no reads until it has the snapshot", "snapshot_bytes", q.Size, "room_bytes", v.replica.Room(false))
	}
	standIn, standInErr := v.standIn()
	own, err := newestSnapshotIndex(v.snapshots) // It is after the last entry if its restore has failed.
	if err := errors.Join(standInErr, err); err != nil {
		return err
	}
	// The snapshot of the next leader can be older than q. It only has to decide all entries that this node had.
	err = v.replica.Discard(standIn, min(q.LastLogIndex, max(standIn.Index+1, own)))
	v.awaited = max(v.awaited, v.replica.Awaited()) // A failure can follow the durable step.
	if err != nil {
		return err
	}
	first, firstErr := v.entries.FirstIndex()
	last, err := v.entries.LastIndex()
	if err := errors.Join(firstErr, err); err != nil || last == 0 {
		return err
	}
	return v.entries.DeleteRange(first, last)
}

// standIn returns a snapshot that ends at the entry with which Raft compares the logs of candidates. Without an index of the
// configuration, Raft starts no election after a restart.
func (v *receiver) standIn() (SnapshotMeta, error) {
	index, term, err := lastEntry(v.raft)
	members := v.raft.GetConfiguration().Configuration()
	return SnapshotMeta{Version: raft.SnapshotVersionMax, Index: index, Term: term, Configuration: members}, err
}

// waitForRoom waits for the work in the background: the machine applies entries, and replaced files are deleted after
// their last reader.
func (v *receiver) waitForRoom(bytes func() int64, timeout time.Duration) error {
	for began := time.Now(); bytes() > v.replica.Room(true); {
		if time.Since(began) > timeout {
			return errNoRoom
		}
		select {
		case <-time.After(freeingPause):
		case <-v.streams.done:
			return raft.ErrRaftShutdown
		}
	}
	return nil
}

// roomReader is the data of a snapshot. It fails before the snapshot fills the disk.
type roomReader struct {
	data        io.Reader
	request     *raft.InstallSnapshotRequest
	received    atomic.Int64
	receiver    *receiver
	withReserve bool
	unchecked   int // bytes since the last measurement that has found room
}

func (r *roomReader) Read(p []byte) (int, error) {
	if r.unchecked >= roomCheckBytes {
		if r.receiver.replica.Room(r.withReserve) < 0 {
			r.receiver.streams.hangUp() // The rest of the snapshot must not be read as the next request.
			return 0, errNoRoom
		}
		r.unchecked = 0
	}
	n, err := r.data.Read(p)
	r.unchecked += n
	r.received.Add(int64(n))
	return n, err
}
