package deliver

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/internal/tasks"
	"mainstem/stream/subs"
)

const (
	updatedStreamsMax = 8                    // streams whose subscriptions are updated concurrently
	updatePause       = 5 * time.Millisecond // between two rounds of commands, so that appends have priority
)

// updateSubscriptions proposes UpdateSubscriptions commands until ctx ends. They are needed for
// streams with more subscriptions than an append updates itself.
func (t *leaderTasks) updateSubscriptions(ctx context.Context) {
	for ctx.Err() == nil {
		changed := t.store.SubscriptionsChanged() // before the query, so that no change is missed
		streams := t.store.StreamsToUpdate(updatedStreamsMax)
		if len(streams) == 0 {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		var proposals errgroup.Group
		for _, name := range streams {
			proposals.Go(func() error {
				_, err := propose(ctx, t.consensus, subs.UpdateSubscriptions{Stream: name})
				return err
			})
		}
		pause := updatePause
		if err := proposals.Wait(); err != nil && ctx.Err() == nil {
			t.cfg.Log.Debug("subscription update failed; retrying", "err", err)
			pause = retryPause
		}
		_ = tasks.Sleep(ctx, pause)
	}
}
