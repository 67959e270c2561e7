package consensus

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"mainstem/cluster/peer"
)

// No future of Raft has a deadline. A timeout of Raft limits only the wait until its main goroutine accepts the request.
// docs/design/raft.md lists the futures, and what limits each wait.

// errNotCommitted means that the leader has not applied an entry in time. Raft can still commit the entry.
var errNotCommitted = fmt.Errorf("%w (the leader has not committed the entry in time)", peer.ErrOutcomeUnknown)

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
