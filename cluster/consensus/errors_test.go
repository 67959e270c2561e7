package consensus

import (
	"errors"
	"io"
	"testing"

	"github.com/hashicorp/raft"

	"mainstem/cluster/peer"
)

func TestErrorsOfRaftAreClassified(t *testing.T) {
	for err, noEffect := range map[error]bool{
		raft.ErrNotLeader:                    true,
		raft.ErrLeadershipTransferInProgress: true,
		raft.ErrEnqueueTimeout:               true,
		raft.ErrLeadershipLost:               false,
		raft.ErrAbortedByRestore:             false,
		raft.ErrRaftShutdown:                 false,
		io.ErrUnexpectedEOF:                  false, // for example after a disk error
	} {
		got := proposeError(err)
		if peer.HadNoEffect(got) != noEffect || errors.Is(got, peer.ErrOutcomeUnknown) == noEffect {
			t.Errorf("%v was classified as %v", err, got)
		}
	}
}

func TestANotificationUsesTheTermOfItsEntry(t *testing.T) {
	q := commitNotification{Index: 42, Term: 7}.request(raft.RPCHeader{Addr: []byte("n1:1")})
	if q.Term != 7 || q.PrevLogTerm != 7 || q.PrevLogEntry != 42 || q.LeaderCommitIndex != 42 ||
		len(q.Entries) != 0 || string(q.Leader) != "n1:1" { //nolint:staticcheck // The field is still sent.
		t.Fatalf("%+v", q)
	}
}
