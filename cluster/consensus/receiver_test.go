package consensus

import (
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/diskspace"
	"mainstem/stream"
)

// fakeReplica has 100 bytes of data, and a reserve of 10 bytes.
type fakeReplica struct {
	room    int64
	standIn SnapshotMeta
	awaited uint64
}

func (r *fakeReplica) Room(withReserve bool) int64 {
	if withReserve {
		return r.room + 10
	}
	return r.room
}

func (r *fakeReplica) DiskBytes() int64 { return 100 }
func (r *fakeReplica) DataBytes() int64 { return 100 }
func (r *fakeReplica) Awaited() uint64  { return r.awaited }

func (r *fakeReplica) Discard(standIn SnapshotMeta, awaited uint64) error {
	r.room, r.standIn, r.awaited = r.room+100, standIn, awaited
	return nil
}

// receiverTransport connects a Raft without other members to its receiver.
type receiverTransport struct {
	*raft.InmemTransport
	requests chan raft.RPC
}

func (t receiverTransport) Consumer() <-chan raft.RPC { return t.requests }

// newReceiver returns the receiver of a follower in term 5. Its snapshot ends at 10, and its log has the entries 11 to 20
// of term 3.
func newReceiver(t *testing.T, replica *fakeReplica) *receiver {
	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, inner := raft.NewInmemTransport("self")
	sink, err := snapshots.Create(raft.SnapshotVersionMax, 10, 3, raft.Configuration{}, 0, inner)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(sink.Close(), store.SetUint64([]byte(currentTermKey), 5))
	for index := uint64(11); index <= 20; index++ {
		err = errors.Join(err, store.StoreLog(&raft.Log{Index: index, Term: 3}))
	}
	log := slog.New(slog.DiscardHandler)
	v := &receiver{replica: replica, log: log, streams: newStreams("self", nil, "self"), entries: store, snapshots: snapshots,
		requests: make(chan raft.RPC), reports: new(reports), backlog: new(backlogLog)}
	cfg := Config{NodeID: "self"}.WithDefaults().raftConfig()
	cfg.Logger = newRaftLogger(log)
	r, startErr := raft.NewRaft(cfg, &raft.MockFSM{}, store, store, snapshots, receiverTransport{inner, v.requests})
	if err := errors.Join(err, startErr); err != nil {
		t.Fatal(err)
	}
	v.start(r, nil)
	t.Cleanup(func() {
		if err := errors.Join(v.streams.Close(), r.Shutdown().Error()); err != nil {
			t.Error(err)
		}
	})
	return v
}

func snapshotRequest(term, lastTerm, index uint64, size int64) *raft.InstallSnapshotRequest {
	return &raft.InstallSnapshotRequest{
		RPCHeader:       raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte("leader")},
		SnapshotVersion: raft.SnapshotVersionMax, Configuration: raft.EncodeConfiguration(raft.Configuration{}),
		Term: term, LastLogTerm: lastTerm, LastLogIndex: index, Size: size,
	}
}

func TestANodeDiscardsOnlyDataThatASnapshotMakesUseless(t *testing.T) {
	for name, test := range map[string]struct {
		request  *raft.InstallSnapshotRequest
		want     error
		discards bool
	}{
		"it fits beside the data":           {snapshotRequest(5, 5, 30, 50), nil, false},
		"it would need the reserve":         {snapshotRequest(5, 5, 30, 51), nil, true},
		"it just fits without the data":     {snapshotRequest(5, 5, 30, 160), nil, true},
		"it does not fit at all":            {snapshotRequest(5, 5, 30, 161), errNoRoom, false},
		"it replaces uncommitted entries":   {snapshotRequest(5, 4, 15, 100), nil, true},
		"the log has its last entry":        {snapshotRequest(5, 3, 15, 100), errNotBehind, false},
		"it is older than the own snapshot": {snapshotRequest(5, 3, 8, 100), errNotBehind, false},
		"the sender was replaced":           {snapshotRequest(4, 4, 30, 100), errNotBehind, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				replica := &fakeReplica{room: 50}
				v := newReceiver(t, replica)
				_, err := v.prepare(test.request)
				last, _ := v.entries.LastIndex()
				if !errors.Is(err, test.want) || (replica.awaited > 0) != test.discards || (last == 0) != test.discards {
					t.Fatalf("got %v, awaited %d, a log up to %d; want %v, discarded: %v", err, replica.awaited, last, test.want,
						test.discards)
				}
				if test.discards && (replica.standIn.Index != 20 || replica.standIn.Term != 3) {
					t.Fatalf("the stand-in is %+v, want entry 20 of term 3", replica.standIn)
				}
			})
		})
	}
}

func TestANodeAwaitsTheFirstSnapshotThatReplacesAllItsData(t *testing.T) {
	for name, test := range map[string]struct{ sent, unrestored, want uint64 }{
		"after its last entry":       {sent: 30, want: 21},
		"within uncommitted entries": {sent: 15, want: 15},
		"after a failed restore":     {sent: 30, unrestored: 25, want: 25},
	} {
		synctest.Test(t, func(t *testing.T) {
			replica := &fakeReplica{room: 50}
			v := newReceiver(t, replica)
			if test.unrestored > 0 {
				_, transport := raft.NewInmemTransport("self")
				_, _ = v.snapshots.Create(raft.SnapshotVersionMax, test.unrestored, 4, raft.Configuration{}, 0, transport)
			}
			if _, err := v.prepare(snapshotRequest(5, 4, test.sent, 100)); err != nil || replica.awaited != test.want {
				t.Errorf("%s: got %v, awaited %d; want %d", name, err, replica.awaited, test.want)
			}
		})
	}
}

// The snapshot of another leader can end before the entries that this node has acknowledged.
func TestANodeWithoutItsDataRefusesAnOlderSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newReceiver(t, &fakeReplica{room: 1000, awaited: 30})
		for index, want := range map[uint64]error{15: errSnapshotTooOld, 29: errSnapshotTooOld, 30: nil} {
			if _, err := v.prepare(snapshotRequest(6, 3, index, 100)); !errors.Is(err, want) {
				t.Errorf("a snapshot up to %d: got %v, want %v", index, err, want)
			}
		}
	})
}

// fillingReader takes two bytes of room for each byte that it returns.
type fillingReader struct {
	io.Reader
	replica *fakeReplica
}

func (r fillingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.replica.room -= 2 * int64(n)
	return n, err
}

func TestASnapshotThatNeedsMoreThanItsSizeEndsBeforeTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 8 * roomCheckBytes
		replica := &fakeReplica{room: size}
		v, q := newReceiver(t, replica), snapshotRequest(5, 5, 30, size)
		v.snapshots = raft.NewInmemSnapshotStore() // The other one lists a snapshot before it is complete.
		_, err := v.install(q, fillingReader{strings.NewReader(strings.Repeat("x", size)), replica})
		if !errors.Is(err, errNoRoom) || replica.room < -3*roomCheckBytes || v.stalled(diskspace.OK) == "" {
			t.Fatalf("got %v with a room of %d, and the state %q", err, replica.room, v.stalled(diskspace.OK))
		}
		replica.room = size
		if _, err := v.prepare(q); err != nil || replica.awaited != 21 {
			t.Fatalf("the next attempt: got %v, awaited %d; want it without the old data", err, replica.awaited)
		}
	})
}

// largeRequest returns a request with entry 21.
func largeRequest(commit uint64, c stream.Command) *raft.AppendEntriesRequest {
	entry := stream.NewEnvelope(nil)
	for len(entry) < roomCheckBytes {
		entry = stream.AppendToEnvelope(entry, c)
	}
	return &raft.AppendEntriesRequest{LeaderCommitIndex: commit, Entries: []*raft.Log{{Index: 21, Data: entry}}}
}

func TestANodeWithoutRoomRefusesOnlyCommittedData(t *testing.T) {
	data := stream.Append{Name: "s", Body: stream.Payload{Data: make([]byte, 8<<10)}}
	for name, test := range map[string]struct {
		room             int64
		request          *raft.AppendEntriesRequest
		reported, wanted uint64
	}{
		"it fits":                     {room: 3 * roomCheckBytes, request: largeRequest(21, data)},
		"it does not fit":             {room: roomCheckBytes, request: largeRequest(21, data), wanted: 21},
		"the others are further":      {request: largeRequest(21, data), reported: 90, wanted: 90},
		"the leader has just started": {request: largeRequest(0, data), reported: 90, wanted: 90},
		"the commit can need it":      {request: largeRequest(20, data), reported: 20},
		"it only deletes":             {request: largeRequest(21, stream.Delete{Name: "s"})},
	} {
		synctest.Test(t, func(t *testing.T) {
			v := newReceiver(t, &fakeReplica{room: test.room})
			v.reports.put("other", Report{Applied: test.reported})
			if hasRoom := v.hasRoomFor(test.request); hasRoom != (test.wanted == 0) || v.wanted.Load() != test.wanted {
				t.Errorf("%s: accepted: %v, wanted snapshot: %d; want %d", name, hasRoom, v.wanted.Load(), test.wanted)
			}
		})
	}
}

// The node answers the probe of the leader like a member without entries, but it still has them.
func TestANodeWithoutRoomAcceptsOnlyASnapshotAfterItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replica := &fakeReplica{room: 50}
		v := newReceiver(t, replica)
		v.wanted.Store(15) // Entries that were in flight have passed it.
		for index, want := range map[uint64]error{14: errSnapshotTooOld, 20: errNotBehind, 21: nil} {
			if _, err := v.prepare(snapshotRequest(5, 3, index, 10)); !errors.Is(err, want) {
				t.Errorf("a snapshot up to %d: got %v, want %v", index, err, want)
			}
		}
		v.wanted.Store(30)
		probe := new(raft.AppendEntriesRequest)
		if v.hasRoomFor(probe) || v.stalled(diskspace.OK) == "" {
			t.Error("the node accepts requests without room")
		}
		replica.room = 1 << 30
		if !v.hasRoomFor(probe) || v.stalled(diskspace.OK) != "" {
			t.Error("the node still waits for a snapshot with a free disk")
		}
	})
}

func TestTheReplacedFilesOfANodeRejectNoData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newReceiver(t, &fakeReplica{room: 1000})
		const empty = "\x90" // A list without elements, for raft.MockFSM.
		if a, err := v.install(snapshotRequest(5, 5, 30, 1), strings.NewReader(empty)); err != nil || !a.Success {
			t.Fatalf("got %+v, %v", a, err)
		}
		if full, low := v.stalled(diskspace.Full), v.stalled(diskspace.Low); full == "" || low != "" {
			t.Fatalf("after the snapshot, the state is %q on a full disk and %q on another one", full, low)
		}
		time.Sleep(freeingTimeout)
		if got := v.stalled(diskspace.Full); got != "" {
			t.Fatalf("a disk that stays full has the state %q", got)
		}
	})
}
