package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"mainstem/internal/tasks"
)

const (
	fetchWaitMax = 20 * time.Second
	// lingerTime lets running handlers finish before a fetch, so that one request acknowledges them all.
	lingerTime = 5 * time.Millisecond
	// graceTime is how long a worker waits for a cancelled handler, and at least for a silent node.
	graceTime = 5 * time.Second
	// never is the time of an event that has not happened. Adding a lease to it does not overflow.
	never time.Duration = 1 << 62
)

var (
	errFetchRefused = errors.New("the fetch request was refused")
	errBusy         = errors.New("earlier requests of the webhook use all slots")
	errReplaced     = errors.New("the next request is due")
)

type workerState int

const (
	workerIdle     workerState = iota // It has no batch, and waits for work.
	workerBusy                        // Batches are running or queued.
	workerStopping                    // Its last batches are finishing.
	workerLeaving                     // Only the final request remains.
)

// worker runs the fetch loop. Each request acknowledges progress, renews the leases, and asks for more batches.
//
// A request mentions every lease that the worker holds, and the server redelivers those that it does not mention. The
// worker can therefore ignore any response, and replace a waiting request as soon as it has something to report.
type worker struct {
	*consumer
	policy   policy
	id       string
	began    time.Time       // All times of the worker count from here.
	stop     func()          // begins a clean stop
	stopping <-chan struct{} // is closed by stop
	changed  tasks.Trigger   // wakes the loop
	// reports runs the callbacks for the loop's errors, so that a slow one delays no renewal or cancellation.
	reports sync.WaitGroup
	batches sync.WaitGroup // includes the abandoned ones

	// consumer.mu guards the remaining fields.
	answered sync.Cond // announces a response or a cancellation to the batches
	denial   error     // of a read; it ends the worker
	scheduler
	exchange
}

// exchange is the state of a worker's requests.
type exchange struct {
	seq         uint64
	sentAt      time.Duration
	hasSentStop bool
	advancedAt  time.Duration // the stop or the last completed call, whichever is later
	// The times of the oldest progress and batch end that are unsent, and of the oldest progress without a response.
	progressAt, endAt, unconfirmedAt time.Duration

	hasResponse   bool
	hasMore       bool // Other streams are waiting for a worker.
	isPaused      bool
	retryAfterMax time.Duration // the cluster's limit for retry delays
	leaseTTL      time.Duration
	leaseEnd      time.Duration // The server ends the leases no earlier.
}

// runWorker works until ctx ends or, for a webhook, until it runs out of work. The error can be errBusy.
func runWorker(ctx context.Context, k *consumer, p policy) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	host, _ := os.Hostname() // The name is only for operators.
	w := &worker{
		consumer: k, id: fmt.Sprintf("%.60s/%.12s", cmp.Or(host, "go"), rand.Text()), policy: p, began: time.Now(),
		stop: stop, stopping: ctx.Done(), changed: tasks.NewTrigger(),
		scheduler: scheduler{held: map[uint64]*batch{}, slots: newSlots(k.options.Concurrency)},
		exchange:  exchange{progressAt: never, endAt: never, unconfirmedAt: never, leaseTTL: defaultConsumerLease},
	}
	w.answered.L = &w.mu
	context.AfterFunc(ctx, w.changed.Request)
	defer w.reports.Wait()
	if p.awaitsStrays {
		w.slots = k.sharedSlots
		defer w.batches.Wait() // The caller may exit, which would cut a call short.
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.slots.isFull() {
		return errBusy
	}
	err := w.loop(WithCounts(context.WithoutCancel(ctx), 1, 0))
	for _, b := range w.held {
		w.cancel(b, err)
	}
	w.waitUntil(func() time.Duration { return nowIf(w.active() == 0) })
	if w.isRefusal(err) {
		return w.explainRefusal(err)
	}
	return cmp.Or(err, w.denial)
}

func (w *worker) loop(ctx context.Context) error {
	requests, abort := context.WithCancel(ctx)
	defer abort()
	for mayWait, retries := false, (patience{}); ; {
		q := w.nextRequest()
		// Only a waiting request can be replaced. One that asks for nothing must not delay the next by a round trip.
		if mayWait || q.MaxStreams == 0 && retries.failures == 0 {
			q.Wait = w.waitOf(q).Milliseconds()
		}
		isLast := w.state() == workerLeaving
		res, err := w.send(requests, q, retries.failures)
		switch {
		case isLast && (err == nil || len(w.held) == 0):
			return nil
		case errors.Is(err, errReplaced):
			continue
		case err != nil:
			if !w.backOff(err, &retries, isLast || !w.policy.isPersistent) {
				return err
			}
			mayWait = false
			continue
		}
		w.accept(ctx, q, res)
		if !w.policy.isPersistent && len(w.held) == 0 {
			w.stop()
		}
		isEmpty, idleAt := len(res.Streams) == 0, time.Duration(0)
		mayWait, retries = isEmpty || !res.More, patience{}
		if isEmpty && q.Wait > 0 { // A wait that ends early must not cause a busy loop.
			idleAt = w.sentAt + ackInterval
		} else if w.active() > 0 {
			idleAt = w.now() + lingerTime
		}
		w.waitUntil(func() time.Duration {
			if due := w.dueAt(); due < never {
				return due
			}
			return idleAt
		})
	}
}

func (w *worker) nextRequest() fetchRequest {
	w.seq++
	w.sentAt = w.now()
	if w.isStopDue() {
		w.hasSentStop, w.advancedAt = true, w.sentAt
	}
	w.unconfirmedAt, w.progressAt, w.endAt = min(w.unconfirmedAt, w.progressAt), never, never
	q := fetchRequest{Worker: w.id, Seq: w.seq, Exclusive: w.policy.isExclusive, Token: w.policy.token}
	q.MaxMessages, q.WholeAppends = w.pace.limit(w.callSize), w.policy.finishesAppends
	// The order of the acks is the order in which their streams return to the queue.
	for _, lease := range slices.Sorted(maps.Keys(w.held)) {
		if b := w.held[lease]; b.hasEnded || !b.isRevoked {
			q.Acks = append(q.Acks, w.ackOf(b))
		}
	}
	switch state := w.state(); state {
	case workerIdle, workerBusy:
		q.MaxStreams = w.demand(w.sentAt, w.options.StreamsPerCall)
		if len(w.held) == 0 { // Even if strays fill all slots, it needs a lease to learn of a skip.
			q.MaxStreams = max(q.MaxStreams, 1)
		}
	case workerStopping, workerLeaving:
		q.Stop = w.policy.mayHandOver(stopCondition{
			isBusy: state == workerStopping, isHung: w.sentAt-w.advancedAt >= w.leaseTTL, isDenied: w.denial != nil,
		})
	}
	return q
}

// waitOf returns how long a request may wait for work.
func (w *worker) waitOf(q fetchRequest) time.Duration {
	switch w.state() {
	case workerIdle:
		if w.policy.isPersistent && q.MaxStreams > 0 {
			return fetchWaitMax
		}
	case workerBusy, workerStopping:
		// Running batches need their results confirmed, and could replace one waiting request after another.
		hasResults := w.unconfirmedAt < never || slices.ContainsFunc(q.Acks, func(a leaseAck) bool { return !a.Keep })
		if !hasResults {
			// The lease must outlast the previous wait, this one at a silent node, and its retry.
			return min(w.leaseTTL/6, fetchWaitMax)
		}
	}
	return 0
}

// send returns errReplaced if the next request is due, or if a stop can do without the response.
func (w *worker) send(ctx context.Context, q fetchRequest, failures int) (*fetchResponse, error) {
	// Leave a silent node while there is still time to renew the leases at another.
	silence := time.Duration(q.Wait)*time.Millisecond + max(w.leaseTTL/4, graceTime<<min(failures, 3))
	type result struct {
		res *fetchResponse
		err error
	}
	done := make(chan result, 1)
	go func() { // The next request ends this one, and so does ctx.
		res, err := w.fetch(ctx, q, silence)
		done <- result{res, err}
		w.changed.Request()
	}()
	w.waitUntil(func() time.Duration {
		switch {
		case len(done) > 0, w.isStopDue() && w.active() == 0:
			return 0
		case w.hasSentStop && len(w.held) == 0: // There is nothing to acknowledge.
			return w.sentAt + graceTime
		case q.Wait > 0:
			return w.dueAt()
		}
		return never
	})
	if len(done) == 0 {
		return nil, errReplaced
	}
	r := <-done
	return r.res, r.err
}

// backOff pauses after a failed request, or reports false if it must not be retried.
func (w *worker) backOff(err error, p *patience, mayGiveUp bool) bool {
	if w.isRefusal(err) || !isOutage(err) && !isUnrouted(err) {
		return false
	}
	p.limit = min(w.client.retryTimeout, w.leaseTTL)
	p.fail(w.now() - w.sentAt)
	pause := max(min(p.nextPause(), w.leaseTTL/4), responseIn(err).RetryAfter)
	if isNodeFailure(err) && p.failures%len(w.client.nodes) != 0 {
		pause = 0 // The client has selected the next node.
	}
	switch isBrief := p.allows(pause); {
	case !isBrief && mayGiveUp:
		return false
	case !isBrief, isUnrouted(err) && p.failures == 1:
		w.reports.Go(func() { w.report(err, nil) })
		p.spent, p.pauses = 0, p.pauses+1
	case w.client.retrying != nil && isNodeFailure(err) && p.spent > retryNoticeAfter:
		w.reports.Go(func() { w.client.retrying(err) })
	}
	retryAt := w.now() + min(pause, time.Minute)
	w.waitUntil(func() time.Duration { return min(retryAt, nowIf(w.isStopDue())) })
	return true
}

// isRefusal reports whether a node, a proxy or an authorisation service rejects the fetch request as such. Once the route
// has worked, a proxy's 404 means that it has no node at the moment.
func (w *worker) isRefusal(err error) bool {
	if isOutage(err) || w.hasResponse && isUnrouted(err) {
		return false
	}
	return isDenied(err) || errors.Is(err, ErrNotFound) || responseIn(err).Status == http.StatusMethodNotAllowed
}

func (w *worker) explainRefusal(err error) error {
	remedy := "let proxies and authorisation services pass this route, and give the credential the scope subscribe"
	// Only an administrator gets 404 for a deleted subscription, and others get 403.
	if isMissing := errors.Is(err, ErrNotFound) && !isUnrouted(err); isMissing || w.hasResponse {
		remedy = "the subscription was deleted, or the credential lost access; " +
			"restart the consumer to create it again, but a new subscription repeats all stored messages, or skips them with FromNow"
	}
	route := strings.TrimPrefix(w.url, w.client.base) + "/fetch" // The base can contain a password.
	return fmt.Errorf("%w (POST …/%s): %s (%w)", errFetchRefused, route, remedy, err)
}

func (w *worker) accept(ctx context.Context, q fetchRequest, res *fetchResponse) {
	w.hasResponse, w.hasMore, w.unconfirmedAt = true, res.More, never
	w.isPaused, w.retryAfterMax = res.Paused, time.Duration(res.RetryAfterMax)*time.Millisecond
	w.leaseTTL = time.Duration(res.LeaseTTL) * time.Millisecond
	w.leaseEnd = w.sentAt + time.Duration(res.Waited)*time.Millisecond + w.leaseTTL
	if w.progressAt < never { // A crash repeats no idle time, so the wait for a slow response must not block its batches.
		w.progressAt += w.now() - w.advancedAt
	}
	for _, a := range q.Acks {
		if !a.Keep {
			delete(w.held, a.Lease)
		}
	}
	for _, lease := range res.Revoked {
		if b := w.held[lease]; b != nil {
			b.isRevoked, b.isSkipped = true, !slices.Contains(res.Rewound, lease)
			w.lose(b, "it expired, or the stream was skipped or rewound")
		}
	}
	for _, g := range res.Streams {
		if w.held[g.Lease] == nil {
			w.enqueue(ctx, g)
		}
	}
	w.answered.Broadcast()
}

// dueAt returns when the unsent events must be sent.
func (w *worker) dueAt() time.Duration {
	switch {
	case w.isStopDue(), w.endAt < never && w.active() == 0:
		return 0
	case w.endAt < never && len(w.queue) == 0:
		return w.endAt + lingerTime
	case min(w.endAt, w.progressAt) == never:
		return never
	case len(w.queue) > 0: // However slow the last response was, its batches get time to show the throughput.
		return max(w.sentAt, w.queue[0].since) + ackInterval
	}
	return w.sentAt + ackInterval
}

// waitUntil waits for a time that each event can change. Meanwhile, it enforces the deadlines of the batches.
func (w *worker) waitUntil(due func() time.Duration) {
	for {
		now := w.now()
		if now >= w.leaseEnd {
			for _, b := range w.held {
				w.lose(b, "no node responded in time")
			}
		}
		w.dispatch(now)
		pause := due() - now
		if pause <= 0 {
			return
		}
		if w.active() > 0 && now < w.leaseEnd {
			pause = min(pause, ackInterval, w.leaseEnd-now)
		}
		w.mu.Unlock()
		select {
		case <-w.changed:
		case <-time.After(pause):
		}
		w.mu.Lock()
	}
}

func (w *worker) now() time.Duration { return time.Since(w.began) }

// state counts a stop from the first request after it.
func (w *worker) state() workerState {
	switch isBusy := w.active() > 0; {
	case w.hasSentStop && isBusy:
		return workerStopping
	case w.hasSentStop:
		return workerLeaving
	case isBusy:
		return workerBusy
	}
	return workerIdle
}

func (w *worker) isStopDue() bool { return !w.hasSentStop && tasks.IsClosed(w.stopping) }

// isWindingDown reports whether batches must end early.
func (w *worker) isWindingDown() bool { return w.isPaused || tasks.IsClosed(w.stopping) }

func nowIf(isDue bool) time.Duration {
	if isDue {
		return 0
	}
	return never
}
