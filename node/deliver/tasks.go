package deliver

import (
	"context"
	"maps"
	"time"

	"mainstem/stream/subs"
)

// startResult is the result of an attempt to start a task.
type startResult int

const (
	taskStarted startResult = iota
	mustWait                // for another task of the subscription, a pause, or a delivery slot
	tooManyTasks
)

// start starts a task of a subscription, unless the task must wait.
func (t *leaderTasks) start(ctx context.Context, s *subs.Subscription, task subs.Task) startResult {
	if !t.reserve(s, task) {
		return mustWait
	}
	ok := t.running.TryGo(func() error {
		defer t.release(s.Number)
		t.perform(ctx, s, task)
		return nil
	})
	if !ok {
		t.release(s.Number)
		return tooManyTasks
	}
	return taskStarted
}

// reserve reserves a subscription, so that it has one task at a time, and a slot if the task sends
// a request. It returns false if the task must wait. The slot is reserved first, because the
// lease begins when the attempt is recorded in the Raft log. A delivery must not wait for a slot
// during its lease.
func (t *leaderTasks) reserve(s *subs.Subscription, task subs.Task) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, exists := t.tasks[s.Number]; exists {
		return false
	}
	if _, paused := t.paused[s.Number]; paused {
		return false
	}
	if _, postponed := t.postponed[wake{s.Number, s.Generation}]; postponed && task == subs.TaskRetry {
		return false
	}
	var slot *deliverySlot
	if isDelivery(s, task) {
		if slot = t.limits.acquire(s.Config.URL); slot == nil {
			return false
		}
	}
	t.tasks[s.Number] = slot
	return true
}

// release undoes reserve and wakes the scan loop.
func (t *leaderTasks) release(number uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tasks[number].release()
	delete(t.tasks, number)
	t.taskEnded.Request()
}

// isDelivery reports whether a task includes a request to a webhook.
func isDelivery(s *subs.Subscription, task subs.Task) bool {
	return s.Config.Kind == subs.Webhook && (task == subs.TaskWake || task == subs.TaskRetry)
}

func (t *leaderTasks) hasTask(number uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, exists := t.tasks[number]
	return exists
}

func (t *leaderTasks) slotOf(number uint64) *deliverySlot {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.tasks[number]
}

// pause prevents new tasks for a subscription for retryPause.
func (t *leaderTasks) pause(number uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.paused[number] = time.Now().Add(retryPause)
}

// postpone prevents retries of the current wake for a time. An operator can still start a new wake.
func (t *leaderTasks) postpone(s *subs.Subscription, by time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.postponed[wake{s.Number, s.Generation}] = time.Now().Add(by)
}

func (t *leaderTasks) endPauses() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(t.paused, func(_ uint64, until time.Time) bool { return !now.Before(until) })
	maps.DeleteFunc(t.postponed, func(_ wake, until time.Time) bool { return !now.Before(until) })
}

// hasPending reports whether tasks wait for something other than a change of the store.
func (t *leaderTasks) hasPending() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unattended.Load() || len(t.paused) > 0
}
