package consensus

import (
	"context"
	"sync"
	"time"

	"mainstem/internal/backoff"
	"mainstem/internal/tasks"
)

const (
	// trialDelay is the time after a failed write until the first trial. The caller usually repeats its write meanwhile.
	trialDelay    = time.Second
	trialPauseMax = 500 * time.Millisecond
)

// outage measures for how long this node has tried to write without a success, whatever the cause. It sees the own batches,
// and on a leader also its first entry and the forwarded batches. Only a success ends an outage.
type outage struct {
	failed tasks.Trigger // after each failed attempt

	mu       sync.Mutex // guards the fields below
	attempts int        // in progress
	since    time.Time  // zero if the last attempt was successful and none is in progress
}

// begin notes an attempt to write. The caller must call end.
func (o *outage) begin() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.attempts++; o.since.IsZero() {
		o.since = time.Now()
	}
}

func (o *outage) end(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.attempts--
	switch {
	case err != nil:
		o.failed.Request()
	case o.attempts > 0:
		o.since = time.Now()
	default:
		o.since = time.Time{}
	}
}

// state returns the duration of the outage, or 0, and whether an attempt is in progress.
func (o *outage) state() (lasted time.Duration, isTrying bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.since.IsZero() {
		return 0, false
	}
	return time.Since(o.since), o.attempts > 0
}

// OutageLimit is the duration from which an outage counts. No write has reached its deadline by then.
func (c Config) OutageLimit() time.Duration { return c.SubmitTimeout / 2 }

// runTrials tries to write during an outage, until ctx ends. The outage thus ends with its cause, also if the clients have
// given up, or if a load balancer keeps them away. A trial opens a session that nobody uses, and that the machine removes
// later. Leaders of all versions accept this command, also with a full disk.
func (p *proposer) runTrials(ctx context.Context) {
	for {
		select {
		case <-p.entries.outage.failed:
		case <-ctx.Done():
			return
		}
		if tasks.Sleep(ctx, min(trialDelay, p.cfg.OutageLimit()/2)) != nil {
			return
		}
		p.tryUntilSuccess(ctx)
	}
}

func (p *proposer) tryUntilSuccess(ctx context.Context) {
	pause := backoff.Policy{Min: leaderPause, Max: trialPauseMax}
	for failures := 1; ctx.Err() == nil && !p.batches.isClosed(); failures++ {
		leader := p.leader.get()
		lasted, isTrying := p.entries.outage.state()
		if lasted == 0 || isTrying { // An attempt that fails starts the trials again.
			return
		}
		if _, err := p.propose(leader, time.Now().Add(p.cfg.SubmitTimeout), newOpening()); err == nil {
			return
		}
		select {
		case <-leader.Changed:
			failures = 0
		case <-time.After(pause.After(failures)):
		case <-ctx.Done():
		}
	}
}
