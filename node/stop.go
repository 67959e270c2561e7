package node

import (
	"context"
	"errors"
	"time"

	"mainstem/internal/durable"
	"mainstem/internal/tasks"
)

// stuckInterval is the time between two checks whether the close waits for disk space.
const stuckInterval = time.Second

// ErrStuck means that a close cannot end, because a write to the database waits for disk space.
var ErrStuck = errors.New("the database waits for space on the full disk")

// UntilStuck returns a context for the wait for a close. It ends with the cause ErrStuck if only free disk space can end
// this close. Pebble cannot cancel a write, but the Raft log has its data, so the process can exit.
func (s *Storage) UntilStuck(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for tasks.Sleep(ctx, stuckInterval) == nil {
			if s.Engine.IsStuck() {
				cancel(ErrStuck)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

func (s *Storage) toleratesFullDisk(err error) bool {
	if !durable.IsNoSpace(err) {
		return false
	}
	s.cfg.Log.Warn("the disk is full, so the next start checks the data as after a crash", "err", err.Error())
	return true
}

// Closing names the part for which Close waits.
func (s *Storage) Closing() string { return s.opened.Closing() }

// Closing names the part for which Close waits.
func (n *Node) Closing() string { return n.opened.Closing() }
