package deliver

import (
	"context"
	"errors"
	"net/url"
	"time"

	"mainstem/stream/subs"
)

const (
	// leaseReserveDivisor sets the timeout of a request: 1/10 of its lease remains. In this time,
	// the failure must be written to the Raft log. If the lease expired first, the retry would have
	// another wake ID.
	leaseReserveDivisor = 10
	// wakeStreamsMax limits the streams in the body of a wake. If the subscription has more, the
	// body contains only streams with pending data.
	wakeStreamsMax = subs.StreamsMax

	keyWarningInterval = time.Minute
)

// perform performs a task of a subscription. If the state machine rejects a command, another
// command has made it unnecessary. A task that fails is still due afterwards.
func (t *leaderTasks) perform(ctx context.Context, s *subs.Subscription, task subs.Task) {
	var err error
	switch {
	case task == subs.TaskContinue:
		_, err = propose(ctx, t.consensus, subs.Continue{Number: s.Number})
	case task == subs.TaskExpireLease:
		_, err = propose(ctx, t.consensus, subs.ExpireLease{Number: s.Number, Generation: s.Generation, Jitter: t.jitter()})
	case task == subs.TaskRunDeadlines:
		_, err = propose(ctx, t.consensus, subs.RunDeadlines{Number: s.Number})
	case isDelivery(s, task):
		err = t.deliver(ctx, s, task)
	case task == subs.TaskWake:
		_, err = propose(ctx, t.consensus, subs.StartWake{Number: s.Number, WakeID: t.NewWakeID(), Jitter: t.jitter()})
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil && !errors.As(err, new(*subs.Rejection)) {
		t.cfg.Log.Debug("subscription task failed; retrying", "err", err)
		if isDelivery(s, task) {
			t.unattended.Store(true)
		}
	}
	if err != nil || t.isUnchanged(s, task) {
		t.pause(s.Number)
	}
}

// isUnchanged reports whether the same task is still due. This happens if the clock of this node is
// ahead of the time in the log. TaskContinue is repeated without a pause, because linking many
// streams needs many steps. So is TaskRunDeadlines after it has released links, because thousands of
// timers can have the same time.
func (t *leaderTasks) isUnchanged(s *subs.Subscription, task subs.Task) bool {
	current, ok := t.store.SubscriptionByNumber(s.Number)
	if !ok || task == subs.TaskContinue {
		return false
	}
	_, previousAt := s.NextTask()
	next, at := current.NextTask()
	return next == task && at == previousAt && current.Generation == s.Generation && current.Group.Held >= s.Group.Held
}

// deliver records an attempt in the Raft log, sends the request, and records the result. It sends
// no request if the attempt is not committed, for example because this node has lost its quorum.
func (t *leaderTasks) deliver(ctx context.Context, s *subs.Subscription, task subs.Task) error {
	key, err := t.keys.signingKey(ctx)
	if err != nil {
		t.metrics.deliveries.WithLabelValues(string(resultUnsigned)).Inc()
		t.warnUnsigned(err)
		return err
	}
	number, generation, wakeID := s.Number, s.Generation, s.WakeID
	if task == subs.TaskWake {
		outcome, err := propose(ctx, t.consensus, subs.StartWake{Number: number, WakeID: t.NewWakeID(), Jitter: t.jitter()})
		if err != nil || !outcome.WakeStarted {
			return err
		}
		generation, wakeID = outcome.Generation, outcome.WakeID
	} else {
		attempt := subs.RetryDelivery{Number: number, Generation: generation, WakeID: wakeID}
		if _, err := propose(ctx, t.consensus, attempt); err != nil {
			return err
		}
		t.metrics.retries.Inc()
	}
	current, ok := t.store.SubscriptionByNumber(number)
	if !ok || current.Generation != generation || current.WakeID != wakeID {
		return nil // Another command has ended the wake.
	}
	resultCommand, err := t.attempt(ctx, key, current)
	if err != nil {
		return err
	}
	_, err = propose(ctx, t.consensus, resultCommand)
	return err
}

// attempt sends one request and returns the command that records its result. An error means that no
// request was sent, or that ctx has ended.
func (t *leaderTasks) attempt(ctx context.Context, key *signingKey, s *subs.Subscription) (subs.Command, error) {
	links, err := t.store.Links(s.Number, wakeStreamsMax)
	if err != nil {
		return nil, err
	}
	begin, started := t.cfg.Now(), time.Now()
	token, err := newToken(key, s.Number, s.Generation, begin)
	if err != nil {
		return nil, err
	}
	body, tails, err := encodeWake(s, links, token)
	if err != nil {
		return nil, err
	}
	sendCtx, cancel := context.WithTimeout(ctx, t.requestTimeout(s, begin))
	defer cancel()
	t.metrics.inFlight.Inc()
	defer t.metrics.inFlight.Dec()
	result, cause := t.sender.send(sendCtx, s.Config.URL, body, sign(key, begin, body), t.slotOf(s.Number).connected)
	if ctx.Err() != nil {
		return nil, ctx.Err() // The next leader repeats the delivery.
	}
	t.metrics.ended(result, time.Since(started))
	t.failures.record(s.Number, result, cause)
	switch result {
	case resultDone:
		return subs.Ack{
			Number: s.Number, Generation: s.Generation, WakeID: s.WakeID, Acks: tails, Done: true, WebhookResponse: true,
		}, nil
	case resultAccepted:
		return subs.Delivered{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID}, nil
	}
	t.logFailure(s, result, cause)
	if response, ok := errors.AsType[*statusError](cause); ok && response.retryAfter > 0 {
		t.postpone(s, response.retryAfter)
	}
	return subs.DeliveryFailed{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID, Jitter: t.jitter()}, nil
}

func (t *leaderTasks) requestTimeout(s *subs.Subscription, now time.Time) time.Duration {
	lease := time.UnixMilli(int64(s.LeaseUntil)).Sub(now)
	return min(requestTimeoutMax, lease-lease/leaseReserveDivisor)
}

// logFailure logs a warning for the first failure of a wake. It logs only the host of the URL,
// because the path may contain a secret.
func (t *leaderTasks) logFailure(s *subs.Subscription, r result, cause error) {
	u, err := url.Parse(s.Config.URL)
	if err != nil {
		u = &url.URL{}
	}
	log := t.cfg.Log.Debug
	if s.Retries == 0 {
		log = t.cfg.Log.Warn
	}
	log("webhook delivery failed; retrying", "subscription", s.ID, "host", u.Host, "generation", s.Generation,
		"attempt", s.Retries+1, "result", r, "err", cause)
}

// warnUnsigned logs at most one warning per keyWarningInterval.
func (t *leaderTasks) warnUnsigned(err error) {
	if t.keyWarnings.Allow("") {
		t.cfg.Log.Warn("webhooks are not delivered because this node cannot sign them", "err", err)
	}
}

// jitter returns a random number of thousandths by which a retry delay changes (§7.1).
func (d *Deliverer) jitter() int { return d.cfg.Jitter(2*subs.JitterMax+1) - subs.JitterMax }
