package consensus_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A node that is told of its removal leaves for good. The next leader can discard an uncommitted removal.
func TestANodeLeavesOnlyAfterItsRemovalIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, disks := clusterWithBlockableDisks(t)
		leader, leaving := c.WaitLeader(), c.Follower()
		for id, disk := range disks {
			if id != leader.ID {
				disk.close() // The node still responds to heartbeats.
				t.Cleanup(disk.open)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = leader.Remove(ctx, leaving.ID) }()
		select {
		case <-leaving.Removed():
			t.Fatal("the node has left, although only the leader has stored its removal")
		case <-time.After(3 * time.Second):
		}
		for _, disk := range disks {
			disk.open()
		}
		select {
		case <-leaving.Removed():
		case <-time.After(time.Minute):
			t.Fatal("the node has not left after the commit")
		}
	})
}
