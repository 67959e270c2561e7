package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster/peer"
)

// No future of Raft has a deadline. A timeout of Raft limits only the wait until its main goroutine accepts the request.
// docs/design/raft.md lists the futures, and what limits each wait.

// errNotCommitted means that the leader has not applied an entry in time. Raft can still commit the entry.
var errNotCommitted = fmt.Errorf("%w (the leader has not committed the entry in time)", peer.ErrOutcomeUnknown)

var errTransferUnanswered = errors.New("raft has not answered in time")

// await sends a request to Raft and returns the error of its future, or the cause of ctx if that ends first. The
// request then continues on its own goroutine. Nothing waits for this goroutine, because a future can remain
// incomplete after the shutdown of Raft.
func await(ctx context.Context, request func() raft.Future) error {
	result := make(chan error, 1)
	go func() { result <- request().Error() }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// pendingEntries measures for how long the entries of a leader have made no progress.
type pendingEntries struct {
	mu       sync.Mutex // guards the fields below
	count    int
	progress time.Time // when the last entry ended, or when the first of the pending ones began
}

// apply writes an entry, and returns its complete future. It has no time limit.
func (p *pendingEntries) apply(r *instance, entry []byte) raft.ApplyFuture {
	p.add(1)
	defer p.add(-1)
	future := r.Apply(entry, 0)
	_ = future.Error() // The future keeps the error for the caller.
	return future
}

func (p *pendingEntries) add(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count == 0 || n < 0 {
		p.progress = time.Now()
	}
	p.count += n
}

// stalledFor returns 0 if no entry is pending.
func (p *pendingEntries) stalledFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count == 0 {
		return 0
	}
	return time.Since(p.progress)
}
