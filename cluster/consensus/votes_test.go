package consensus

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// voter is a follower in term 5 whose log ends with entry 2 of term 3.
type voter struct {
	t         *testing.T
	disk      *raft.InmemStore
	votes     *voteStore
	candidate *raft.InmemTransport
}

func newVoter(t *testing.T) voter {
	disk, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, own := raft.NewInmemTransport("self")
	_, candidate := raft.NewInmemTransport("other")
	candidate.Connect("self", own)
	cfg := Config{NodeID: "self", HeartbeatTimeout: time.Hour}.WithDefaults()
	rc := cfg.raftConfig()
	rc.LogOutput = io.Discard
	members := raft.Configuration{Servers: []raft.Server{{ID: "self", Address: "self"}, {ID: "a", Address: "a"}, {ID: "b", Address: "b"}}}
	for _, err := range []error{raft.BootstrapCluster(rc, disk, disk, snapshots, own, members),
		disk.StoreLog(&raft.Log{Index: 2, Term: 3, Type: raft.LogNoop}), disk.SetUint64([]byte(currentTermKey), 5)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	votes := &voteStore{StableStore: disk, node: &raftNode{cfg: cfg}, reports: &reports{}}
	r, err := raft.NewRaft(rc, &raft.MockFSM{}, disk, votes, snapshots, own)
	if err != nil {
		t.Fatal(err)
	}
	votes.node.current.Store(&instance{Raft: r})
	t.Cleanup(func() { _ = r.Shutdown().Error() })
	return voter{t, disk, votes, candidate}
}

func voteRequest(from string, term, lastIndex, lastTerm uint64) *raft.RequestVoteRequest {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from), Addr: []byte(from)}
	return &raft.RequestVoteRequest{RPCHeader: header, Term: term, LastLogIndex: lastIndex, LastLogTerm: lastTerm}
}

// want sends a request, and checks the response and the vote in term 6 that a crash would leave.
func (v voter) want(q *raft.RequestVoteRequest, granted bool, stored string) {
	v.t.Helper()
	var a raft.RequestVoteResponse
	if err := v.candidate.RequestVote("self", "self", q, &a); err != nil {
		v.t.Fatal(err)
	}
	term, _ := v.disk.GetUint64([]byte(currentTermKey))
	voteTerm, _ := v.disk.GetUint64([]byte(voteTermKey))
	candidate, _ := v.disk.Get([]byte(voteCandidateKey))
	if a.Granted != granted || term != 6 || string(candidate) != stored || stored != "" && voteTerm != 6 {
		v.t.Fatalf("got granted %v, term %d and the vote for %q in term %d, want %v and %q in term 6", a.Granted, term, candidate,
			voteTerm, granted, stored)
	}
}

func TestOnlyAValidVoteIsStoredWithItsTerm(t *testing.T) {
	tests := map[string]struct {
		lastIndex, lastTerm uint64
		stored              string
	}{
		"equal log":            {2, 3, "a"},
		"later term":           {1, 4, "a"},
		"shorter log":          {1, 3, ""},
		"longer, earlier term": {9, 2, ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v, q := newVoter(t), voteRequest("a", 6, tt.lastIndex, tt.lastTerm)
				v.votes.request.Store(q)
				v.want(q, tt.stored != "", tt.stored)
			})
		})
	}
}

// The request of b has arrived when Raft handles that of a.
func TestAnEarlyVoteGivesNoSecondVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, a, b := newVoter(t), voteRequest("a", 6, 2, 3), voteRequest("b", 6, 2, 3)
		v.votes.request.Store(b)
		v.want(a, true, "a")
		v.want(b, false, "a")
		v.want(a, true, "a")
	})
}
