package fsm_test

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// checkSamples returns encoded commands: random commands about streams, and all kinds of commands
// about subscriptions.
func checkSamples(t testing.TB) (encoded [][]byte) {
	scripted, _ := script(t, 11, 30)
	var commands []stream.Command
	for _, batch := range scripted {
		commands = append(commands, batch...)
	}
	config := subs.Config{Kind: subs.PullWake, Pattern: "**", WakeStream: "wakes", LeaseTTL: time.Minute}
	for _, c := range []subs.Command{
		subs.Create{ID: "s", Config: config}, subs.Continue{Number: 3}, subs.AddStreams{ID: "s", Streams: []stream.Name{"a"}},
		subs.StartWake{Number: 3, WakeID: "w"}, subs.Claim{ID: "s", Worker: "me", WakeID: "w"},
		subs.Ack{Number: 3, Endpoint: subs.PullWake, Generation: 1, WakeID: "w", Acks: []subs.Cursor{{Stream: "a"}}},
		subs.Fetch{Number: 3, Worker: "me", StreamsMax: 2, Acks: []subs.LeaseAck{{Lease: subs.Lease{Stream: "a", Token: 9}, Done: 1}}},
		subs.RunDeadlines{Number: 3},
		subs.RemoveStream{ID: "s", Stream: "a"}, subs.ExpireLease{Number: 3, Generation: 1}, subs.Delete{ID: "s"},
		subs.PutKey{Key: subs.Key{Kid: "k", Public: []byte{1}}},
	} {
		commands = append(commands, subs.Wrap(c))
	}
	commands = append(commands, stream.OpenSession{}, stream.ChecksumRange{From: "s", Bytes: 10},
		stream.Create{Name: "wakes", ContentType: "application/json"})
	for _, c := range commands {
		encoded = append(encoded, stream.AppendCommand(nil, c))
	}
	return encoded
}

// propose applies a forwarded envelope if the check of the leader accepts it, and reports whether
// it did.
func (n *node) propose(session, sequence uint64, command []byte) bool {
	e := binary.BigEndian.AppendUint32(stream.NewEnvelope(nil), uint32(len(command)))
	e = append(e, command...)
	stream.SetSession(e, session, sequence, sequence)
	if n.CheckEnvelope(e) != nil {
		return false
	}
	if err := stream.SetTime(e, n.now); err != nil {
		n.t.Fatal(err)
	}
	n.index++
	n.Apply(&raft.Log{Index: n.index, Term: 1, Type: raft.LogCommand, Data: e})
	return true
}

// TestAcceptedEnvelopesNeverStopAReplica applies commands with random damage. The machine panics if an
// accepted command cannot be applied.
func TestAcceptedEnvelopesNeverStopAReplica(t *testing.T) {
	samples := checkSamples(t)
	random := rand.New(rand.NewPCG(5, 5))
	n := newNode(t)
	accepted, rejected := 0, 0
	for i := range 20_000 {
		command := append([]byte(nil), samples[random.IntN(len(samples))]...)
		for range random.IntN(3) {
			command[random.IntN(len(command))] = byte(random.Uint32())
		}
		if n.propose(uint64(i%2), uint64(i), command) {
			accepted++
		} else {
			rejected++
		}
		n.now += stream.Time(random.IntN(100))
	}
	if accepted < 5000 || rejected < 5000 {
		t.Fatalf("%d commands were accepted and %d rejected; the test needs both", accepted, rejected)
	}
	for _, name := range scriptNames {
		if info, ok, err := n.Info(name); err != nil {
			t.Fatal(err)
		} else if ok && !info.SoftDeleted {
			n.readAll(name, 100)
		}
	}
}

func FuzzAcceptedEnvelopesNeverStopAReplica(f *testing.F) {
	for i, command := range checkSamples(f) {
		f.Add(uint64(i%2), uint64(i), command)
	}
	n := newNode(f)
	f.Fuzz(func(t *testing.T, session, sequence uint64, command []byte) {
		n.propose(session, sequence, command)
	})
}
