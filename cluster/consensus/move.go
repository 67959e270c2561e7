package consensus

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// movePause is the time for Raft to finish with the results that it has already received. No call shows this.
const movePause = 5 * time.Millisecond

// moveGuard avoids a data race in Raft. After a response or an error, the leader reads the ID and the address of
// the follower without a lock. The guard delays these results while the leader stores a new address.
type moveGuard struct {
	stored atomic.Pointer[chan struct{}] // nil unless an address is being changed
}

// waitForMove returns when no address is being changed.
func (g *moveGuard) waitForMove() {
	if stored := g.stored.Load(); stored != nil {
		<-*stored
	}
}

// move runs a change of an address. It does not wait for the commit, which needs the delayed responses.
// The caller makes one change at a time.
func (g *moveGuard) move(r *instance, change func(*instance) raft.IndexFuture) raft.IndexFuture {
	stored := make(chan struct{})
	g.stored.Store(&stored)
	defer g.stored.Store(nil)
	defer close(stored)
	time.Sleep(movePause)
	future := change(r)
	_ = r.VerifyLeader().Error() // Raft handles this request after the change, and needs only heartbeats for it.
	return future
}
