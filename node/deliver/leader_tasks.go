package deliver

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const (
	// scanMin is the number of due subscriptions that a scan reads first. If there are more, a long
	// scan also reads the next ones, up to scanMax: the first ones may all wait for a busy domain.
	scanMin = 256
	scanMax = 1 << 16

	// Long scans are expensive. The pause after a long scan is at least longScanPauseMin, and at
	// least longScanPauseFactor times the duration of the scan.
	longScanPauseMin    = 50 * time.Millisecond
	longScanPauseFactor = 10

	scanInterval = time.Minute          // maximum time between two scans, in case a clock is changed
	emptyPause   = 5 * time.Millisecond // after a scan that started nothing

	// retryPause is the time after which a task is repeated that failed or had no effect.
	retryPause = 200 * time.Millisecond
)

// wake identifies a wake of a subscription.
type wake struct{ number, generation uint64 }

// leaderTasks holds the running tasks while this node is the leader.
type leaderTasks struct {
	*Deliverer

	limits       *deliveryLimits
	running      errgroup.Group
	taskEnded    tasks.Trigger    // wakes the scan loop
	nextLongScan time.Time        // used only by the scan loop
	keyWarnings  loglimit.Limiter // about the signing key
	// unattended is true if the state may contain a started delivery that no task performs: it was
	// started by an earlier leader, or by a task that failed.
	unattended atomic.Bool

	mu     sync.Mutex               // guards the fields below
	tasks  map[uint64]*deliverySlot // by subscription; nil for a task without a delivery
	paused map[uint64]time.Time     // by subscription, until when no task may start for it
	// postponed has the retries that a receiver has postponed with Retry-After. They are not replicated:
	// after an election, the receiver gets one early request and can postpone the retry again.
	postponed map[wake]time.Time
}

// Run delivers wakes and performs the other tasks of subscriptions until ctx ends. Call it while
// this node is the leader. It cancels the deliveries in flight when ctx ends, and returns after all
// tasks have ended. The next leader repeats the cancelled deliveries.
func (d *Deliverer) Run(ctx context.Context) {
	t := &leaderTasks{
		Deliverer: d, taskEnded: tasks.NewTrigger(),
		limits: newDeliveryLimits(d.cfg.DeliveriesMax, deliveriesPerDomainMax),
		tasks:  map[uint64]*deliverySlot{}, paused: map[uint64]time.Time{}, postponed: map[wake]time.Time{},
		keyWarnings: loglimit.Limiter{Interval: keyWarningInterval},
	}
	t.unattended.Store(true)
	t.running.SetLimit(tasksMax)
	var updating sync.WaitGroup
	updating.Go(func() { t.updateSubscriptions(ctx) })
	t.scan(ctx)
	updating.Wait()
	_ = t.running.Wait() // Tasks return no error.
	d.sender.closeIdle()
}

// scan starts due tasks until ctx ends.
func (t *leaderTasks) scan(ctx context.Context) {
	for ctx.Err() == nil {
		changed := t.store.SubscriptionsChanged() // before the scan, so that no change is missed
		if t.startDue(ctx) == 0 {
			// Pause, because each append to a subscribed stream causes another scan.
			_ = tasks.Sleep(ctx, emptyPause)
		}
		select {
		case <-changed:
		case <-t.taskEnded:
		case <-time.After(t.untilNextScan()):
		case <-ctx.Done():
		}
	}
}

// untilNextScan returns the time until the next scan if nothing changes.
func (t *leaderTasks) untilNextScan() time.Duration {
	at, ok := t.store.NextTaskTime()
	now := stream.TimeOf(t.cfg.Now())
	switch {
	case ok && at <= now, t.hasPending(): // a task must wait for a slot or the end of a pause
		return retryPause
	case ok:
		return min(time.Duration(at-now)*time.Millisecond, scanInterval)
	}
	return scanInterval
}

// startDue starts all due tasks that may start now, and returns their number. It reads more
// than scanMin subscriptions only if the pause after the last long scan has passed.
func (t *leaderTasks) startDue(ctx context.Context) (started int) {
	t.endPauses()
	started = t.resumeDeliveries(ctx)
	begin, now := time.Now(), stream.TimeOf(t.cfg.Now())
	limitMax := scanMin
	if !begin.Before(t.nextLongScan) {
		limitMax = scanMax
	}
	for limit := scanMin; limit <= limitMax; limit *= 4 {
		n, more := t.startFirst(ctx, now, limit)
		started += n
		if limit > scanMin {
			end := time.Now()
			t.nextLongScan = end.Add(max(longScanPauseMin, longScanPauseFactor*end.Sub(begin)))
		}
		if !more {
			break
		}
	}
	return started
}

// startFirst starts the tasks of the limit longest overdue subscriptions, except those that must
// wait. more reports whether there are more due subscriptions and room for their tasks.
func (t *leaderTasks) startFirst(ctx context.Context, now stream.Time, limit int) (started int, more bool) {
	due := t.store.DueSubscriptions(now, limit)
	for _, s := range due {
		task, at := s.NextTask()
		if task == subs.NoTask || at > now {
			continue
		}
		switch t.start(ctx, s, task) {
		case taskStarted:
			started++
		case tooManyTasks:
			return started, false
		}
	}
	return started, len(due) == limit
}

// resumeDeliveries starts tasks for deliveries that were started, but that no task performs. They
// were started by an earlier leader, or Submit returned an error although the command was
// committed. It returns the number of started tasks.
func (t *leaderTasks) resumeDeliveries(ctx context.Context) (started int) {
	if !t.unattended.Swap(false) {
		return 0
	}
	var sending []*subs.Subscription
	t.store.EachSubscription(func(s *subs.Subscription) bool {
		if s.Phase == subs.Sending && !s.Deleted {
			sending = append(sending, s)
		}
		return true
	})
	for _, s := range sending {
		if t.start(ctx, s, subs.TaskRetry) == taskStarted {
			started++
		} else if !t.hasTask(s.Number) {
			t.unattended.Store(true) // The delivery must wait. The next scan tries again.
		}
	}
	return started
}
