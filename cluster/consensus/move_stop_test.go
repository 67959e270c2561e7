package consensus

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// lostFuture is a future that Raft has queued, and that completes only when the test ends.
type lostFuture chan struct{}

func (f lostFuture) Error() error { <-f; return nil }

func TestAMoveEndsWhenRaftStopsWithoutAnAnswer(t *testing.T) {
	synctest.Test(t, func(*testing.T) { // It fails if the call blocks.
		future, stopped := make(lostFuture), make(chan struct{})
		defer close(future)
		awaitUnlessStopped(stopped, func() raft.Future { close(stopped); return future })
	})
}
