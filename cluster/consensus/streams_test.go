package consensus

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// peersThatRefuse refuses each connection, as a node with a join token refuses one to itself.
type peersThatRefuse struct{ Peers }

func (peersThatRefuse) Addr(string) string { return "" }

func (peersThatRefuse) DialRaft(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("refused")
}

func TestANodeStartsItsElectionWithoutTheNetwork(t *testing.T) {
	const addr = "127.0.0.1:1"
	s := newStreams("n1", peersThatRefuse{}, addr)
	trans := raft.NewNetworkTransport(s, 1, time.Minute, io.Discard)
	defer trans.Close()
	done := make(chan struct{})
	defer close(done)
	go func() {
		for {
			select {
			case rpc := <-trans.Consumer():
				rpc.Respond(&raft.TimeoutNowResponse{}, nil)
			case <-done:
				return
			}
		}
	}()
	self, err := s.ServerAddr("n1")
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second request uses the connection again
		if err := trans.TimeoutNow("n1", self, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}); err != nil {
			t.Fatalf("the request to the own node: %v", err)
		}
	}
	// Raft uses the stored address of a member whose address is unknown. This node may have taken it over.
	if err := trans.TimeoutNow("n2", addr, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}); err == nil {
		t.Fatal("this node has answered a request for another member")
	}
}
