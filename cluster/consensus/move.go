package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// moveGuard avoids a data race in Raft. The leader stores the new address of a follower under a lock. The
// goroutines that replicate to this follower read the same struct without the lock:
//
//   - after a request or a snapshot that has succeeded, or whose response has a newer term;
//   - at any time while they use a pipeline.
//
// Both begin a span. A span ends when Raft sends the next request or snapshot without a pipeline, because Raft has
// then finished with all earlier results. A move waits for the end of the span, and no span begins during it.
type moveGuard struct {
	mu     sync.Mutex                      // guards the fields below
	spans  map[raft.ServerID]chan struct{} // closed and removed at the end of the span
	moving map[raft.ServerID]chan struct{} // closed and removed at the end of the move
}

func newMoveGuard() *moveGuard {
	return &moveGuard{spans: map[raft.ServerID]chan struct{}{}, moving: map[raft.ServerID]chan struct{}{}}
}

// trySpan begins a span and returns nil. During a move, it only returns a channel that the end of the move closes.
func (g *moveGuard) trySpan(id raft.ServerID) (moved <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.moving[id] == nil && g.spans[id] == nil {
		g.spans[id] = make(chan struct{})
	}
	return g.moving[id]
}

// beginSpan waits until the follower does not move, and begins a span.
func (g *moveGuard) beginSpan(id raft.ServerID) {
	for moved := g.trySpan(id); moved != nil; moved = g.trySpan(id) {
		<-moved
	}
}

func (g *moveGuard) endSpan(id raft.ServerID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if span := g.spans[id]; span != nil {
		close(span)
		delete(g.spans, id)
	}
}

// beginMove prevents new spans. It returns the channel of the current span, or nil if there is none.
func (g *moveGuard) beginMove(id raft.ServerID) (span <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.moving[id] = make(chan struct{})
	return g.spans[id]
}

func (g *moveGuard) endMove(id raft.ServerID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.moving[id])
	delete(g.moving, id)
}

// move runs a change of the address of a member between two spans. It does not wait for the commit, which
// can need the responses of this member. The caller makes one change at a time.
func (r *instance) move(id raft.ServerID, change func(*instance) raft.Future) raft.Future {
	t := r.transport
	span := t.moves.beginMove(id)
	defer t.moves.endMove(id)
	t.early.shutPipelines(id)
	for deadline := time.Now().Add(changeTimeout); span != nil; {
		select {
		case <-span:
			span = nil
		case <-time.After(redialPause): // The last span of a term never ends.
			if r.State() != raft.Leader {
				return failedFuture{raft.ErrNotLeader}
			}
			if time.Now().After(deadline) {
				return failedFuture{raft.ErrEnqueueTimeout}
			}
		}
	}
	future := change(r)
	awaitUnlessStopped(t.node.streams.done, r.VerifyLeader) // Raft handles it after the change, and needs only heartbeats.
	return future
}

// awaitUnlessStopped waits for a future that can remain incomplete after the shutdown of Raft. A move must end then, because
// the shutdown waits for the goroutines in beginSpan.
func awaitUnlessStopped(stopped <-chan struct{}, request func() raft.Future) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = request().Error()
	}()
	select {
	case <-ended:
	case <-stopped:
	}
}

// failedFuture is the result of a change that Raft has not received.
type failedFuture struct{ err error }

func (f failedFuture) Error() error { return f.err }
