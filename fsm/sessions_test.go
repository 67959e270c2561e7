package fsm

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// replica is a machine without Raft.
type replica struct {
	t       *testing.T
	fs      vfs.FS
	engine  *storage.Engine
	machine *Machine
	index   uint64
	now     stream.Time
}

func newReplica(t *testing.T) *replica {
	r := &replica{t: t, fs: vfs.NewMem(), now: 1_000_000}
	r.open()
	t.Cleanup(func() { r.engine.Close() })
	return r
}

func (r *replica) open() {
	r.t.Helper()
	var err error
	if r.engine, err = storage.Open(storage.Config{Dir: "copy", FS: r.fs}); err != nil {
		r.t.Fatal(err)
	}
	if r.machine, err = New(r.engine, Config{}); err != nil {
		r.t.Fatal(err)
	}
}

// reopen flushes the database and opens it again.
func (r *replica) reopen() {
	r.t.Helper()
	if err := r.engine.Flush(); err != nil {
		r.t.Fatal(err)
	}
	if err := r.engine.Close(); err != nil {
		r.t.Fatal(err)
	}
	r.open()
}

func (r *replica) propose(session, sequence, floor uint64, commands ...stream.Command) []stream.Result {
	r.t.Helper()
	e := stream.NewEnvelope(nil)
	for _, c := range commands {
		e = stream.AppendToEnvelope(e, c)
	}
	stream.SetSession(e, session, sequence, floor)
	if err := stream.SetTime(e, r.now); err != nil {
		r.t.Fatal(err)
	}
	r.index++
	l := &raft.Log{Index: r.index, Term: 1, Type: raft.LogCommand, Data: e}
	return r.machine.Apply(l).([]stream.Result)
}

// wantSessions checks that a restart loads the sessions as they are in memory.
func (r *replica) wantSessions() {
	r.t.Helper()
	live := r.machine.txn.sessions
	found, err := loadSessions(r.engine)
	if err != nil {
		r.t.Fatal(err)
	}
	if !reflect.DeepEqual(found.byID, live.byID) || !reflect.DeepEqual(found.results, live.results) {
		r.t.Fatalf("stored\n%v\n%v\nin memory\n%v\n%v", found.byID, found.results, live.byID, live.results)
	}
}

func (r *replica) openSession() uint64 {
	r.t.Helper()
	return r.propose(0, 0, 0, stream.OpenSession{})[0].Outcome.Session
}

func (r *replica) tail(name stream.Name) uint64 {
	r.t.Helper()
	info, ok, err := r.machine.Info(name)
	if err != nil || !ok {
		r.t.Fatalf("info of %s: ok %v, err %v", name, ok, err)
	}
	return info.Tail.Pos
}

func hello(name stream.Name) stream.Command {
	return stream.Append{Name: name, ContentType: "text/plain", Body: stream.Payload{Data: []byte("hello")}}
}

func TestRepeatedBatchReturnsTheFirstResults(t *testing.T) {
	r := newReplica(t)
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"})
	session := r.openSession()
	first := r.propose(session, 7, 7, hello("s"), hello("missing"))
	r.propose(session, 8, 7, hello("s"))
	for _, reopen := range []bool{false, true} {
		if reopen {
			r.reopen()
		}
		again := r.propose(session, 7, 7, hello("s"), hello("missing"))
		if got, want := again[0].Outcome.Next, first[0].Outcome.Next; got != want {
			t.Fatalf("reopened %v: the repeated batch returned tail %v, the first %v", reopen, got, want)
		}
		if rej := again[1].Rejection; rej == nil || rej.Code != stream.NotFound {
			t.Fatalf("reopened %v: the rejection was not repeated: %v", reopen, rej)
		}
		if got := r.tail("s"); got != 10 {
			t.Fatalf("reopened %v: %d bytes after two appends and a repeat, want 10", reopen, got)
		}
	}
}

// Two batches in flight can enter the log in either order.
func TestBatchesOfASessionCanArriveOutOfOrder(t *testing.T) {
	r := newReplica(t)
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"})
	session := r.openSession()
	r.propose(session, 2, 1, hello("s"))
	late := r.propose(session, 1, 1, hello("s"))
	if late[0].Rejection != nil {
		t.Fatalf("batch 1 was rejected after batch 2: %v", late[0].Rejection)
	}
	if got := r.tail("s"); got != 10 {
		t.Fatalf("%d bytes, want 10", got)
	}
}

func TestUnknownBatchIsRejected(t *testing.T) {
	r := newReplica(t)
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"})
	session := r.openSession()
	r.propose(session, 1, 1, hello("s"))
	r.propose(session, 2, 2, hello("s")) // the node has the results of batch 1, so they are deleted
	for what, results := range map[string][]stream.Result{
		"below the floor": r.propose(session, 1, 1, hello("s")),
		"unknown session": r.propose(999, 1, 1, hello("s")),
	} {
		if rej := results[0].Rejection; rej == nil || rej.Code != stream.OutcomeUnknown {
			t.Fatalf("%s: got %v, want outcome unknown", what, rej)
		}
	}
	if got := r.tail("s"); got != 10 {
		t.Fatalf("%d bytes, want 10", got)
	}
}

func TestSessionsAreLimited(t *testing.T) {
	r := newReplica(t)
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"})
	first := r.openSession()
	r.now++
	for range stream.SessionsMax {
		r.openSession()
	}
	if got := len(r.machine.txn.sessions.byID); got != stream.SessionsMax {
		t.Fatalf("%d sessions, want %d", got, stream.SessionsMax)
	}
	if rej := r.propose(first, 1, 1, hello("s"))[0].Rejection; rej == nil || rej.Code != stream.OutcomeUnknown {
		t.Fatalf("the least recently used session still exists: %v", rej)
	}
	r.now = r.now.Add(stream.SessionIdleTimeout + 1e6)
	last := r.openSession()
	if got := len(r.machine.txn.sessions.byID); got != 1 {
		t.Fatalf("%d sessions after an idle hour, want 1", got)
	}
	r.reopen()
	if got := len(r.machine.txn.sessions.byID); got != 1 {
		t.Fatalf("%d sessions after a restart, want 1", got)
	}
	if rej := r.propose(last, 1, 1, hello("s"))[0].Rejection; rej != nil {
		t.Fatalf("the session did not survive a restart: %v", rej)
	}
}

// The test uses sequence numbers in any order, and invalid values of AnsweredBelow.
func TestSessionsSurviveARestart(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(6) {
		g := rand.New(rand.NewPCG(seed, 5))
		r := newReplica(t)
		r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"})
		ids := []uint64{r.openSession(), r.openSession()}
		floors, next := map[uint64]uint64{}, map[uint64]uint64{}
		own := 0
		for range 300 {
			r.now += stream.Time(g.IntN(3))
			id := ids[g.IntN(2)]
			sequence := next[id]
			switch g.IntN(10) {
			case 0:
				sequence += uint64(g.IntN(9)) // the others follow later
			case 1:
				sequence -= min(sequence, uint64(g.IntN(9))) // a repeated or late batch
			}
			next[id] = max(next[id], sequence+1)
			switch g.IntN(12) {
			case 0:
				floors[id] = max(floors[id], sequence+uint64(g.IntN(3))) // can be greater than the sequence number
			case 1, 2, 3:
				floors[id] = max(floors[id], sequence-min(sequence, 1))
			}
			r.propose(id, sequence, floors[id], hello("s"))
			r.wantSessions()
			for _, o := range r.machine.txn.sessions.results[id] {
				if o.ownKey {
					own++
				}
			}
		}
		if own == 0 {
			t.Fatalf("seed %d: no result had a key of its own; the test needs some", seed)
		}
		r.reopen()
		r.wantSessions()
	}
}

// If the node does not receive one result for a long time, later batches must not write more bytes.
func TestOutstandingResultDoesNotIncreaseWrites(t *testing.T) {
	r := newReplica(t)
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"})
	session := r.openSession()
	first, last := 0, 0
	for i := range uint64(500) {
		e := stream.AppendToEnvelope(stream.NewEnvelope(nil), hello("s"))
		stream.SetSession(e, session, i+1, 1)
		last = r.staged(e)
		if i == sessionSlots { // the first batch without a free slot
			first = last
		}
	}
	if last > first+8 { // the encoded numbers become longer
		t.Fatalf("batch 500 wrote %d bytes, the first without a slot %d", last, first)
	}
	r.wantSessions()
	r.propose(session, 501, 501, hello("s"))
	if got := len(r.machine.txn.sessions.results[session]); got != 1 {
		t.Fatalf("%d results are stored, want 1", got)
	}
	r.wantSessions()
}

func TestARewindSurvivesARestart(t *testing.T) {
	r := newReplica(t)
	id := r.openSession()
	r.propose(id, 1, 0, stream.Create{Name: "s", ContentType: "text/plain"})
	r.propose(id, 2, 0, hello("s"))
	r.now = 500_000
	r.propose(id, 3, 2, stream.RepairClock{})
	r.now = 1000
	r.propose(id, 4, 2, stream.RepairClock{})
	r.wantSessions()
	r.reopen()
	want := stream.ClockRepairs{}.Then(1_000_000, 500_000).Then(500_000, 1000)
	if got := r.engine.Globals().ClockRepairs; got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
	if r.propose(id, 2, 2, hello("s")); r.tail("s") != 5 {
		t.Fatal("a repeated batch was applied again")
	}
}
