package consensus_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
)

// The messages of Raft when it enters a pipeline, when it has left one, and before it stores an address.
const (
	pipelineBegins = "pipelining replication"
	pipelineEnds   = "aborting pipeline replication"
	addressChanges = "updating peer"
)

// peerEvents is a slog.Handler that keeps these messages for each follower.
type peerEvents struct {
	mu     sync.Mutex
	byPeer map[raft.ServerID][]string
}

func (e *peerEvents) Enabled(context.Context, slog.Level) bool { return true }
func (e *peerEvents) WithAttrs([]slog.Attr) slog.Handler       { return e }
func (e *peerEvents) WithGroup(string) slog.Handler            { return e }

func (e *peerEvents) Handle(_ context.Context, r slog.Record) error {
	if !slices.Contains([]string{pipelineBegins, pipelineEnds, addressChanges}, r.Message) {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for a := range r.Attrs {
		switch peer := a.Value.Any().(type) {
		case raft.Server:
			e.byPeer[peer.ID] = append(e.byPeer[peer.ID], r.Message)
		case raft.ServerID:
			e.byPeer[peer] = append(e.byPeer[peer], r.Message)
		}
	}
	return nil
}

// take returns the messages for a follower since the last call.
func (e *peerEvents) take(id string) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer delete(e.byPeer, raft.ServerID(id))
	return e.byPeer[raft.ServerID(id)]
}

// Raft reads the address of a follower without a lock while it uses a pipeline. The slow disk of the leader
// gives it the time to begin the next pipeline before the address is stored.
func TestAnAddressChangesBetweenTwoPipelines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events := &peerEvents{byPeer: map[raft.ServerID][]string{}}
		o := options()
		o.Log = slog.New(events)
		o.Stores = func(string) cluster.Stores {
			s := clustertest.NewStores()
			s.Log = slowLog{s.Log, &block{}, 300 * time.Millisecond}
			return s
		}
		c := clustertest.Of(t, 3, o)
		leader, moved := c.WaitLeader(), c.Follower()
		// The cluster takes both forms for the same address, so it does not revert the change.
		addr := clustertest.Addr(moved.ID)
		for _, address := range []string{moved.ID + "@" + addr, addr} {
			submit(t, leader, "before")
			time.Sleep(time.Second)
			events.take(moved.ID)
			if err := leader.Group().PutMember(consensus.Member{ID: moved.ID, Address: address, Voter: true}); err != nil {
				t.Fatal(err)
			}
			submit(t, leader, "after")
			current(t, moved)
			if got, want := events.take(moved.ID), []string{pipelineEnds, addressChanges, pipelineBegins}; !slices.Equal(got, want) {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
	})
}
