package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"mainstem/internal/backoff"
	"mainstem/internal/tasks"
)

const (
	// wakeTimeMax ends the wake of a consumer that is always busy, because the token of a wake is valid for a day.
	wakeTimeMax = 12 * time.Hour

	acksMax   = 500     // With the longest names, a request stays below its limit of 1 MiB.
	readyMax  = 500     // While so many streams wait for a visit, the consumer asks for no more.
	failedMax = 100_000 // Beyond this number of failed streams, another pause ends early.
)

var streamPauses = backoff.Policy{Min: consumerBeat, Max: time.Minute}

// wakeLease is the right to work on a wake.
type wakeLease struct {
	endpoint   string // "ack" or "callback"
	WakeID     string `json:"wake_id"`
	Generation uint64 `json:"generation"`
	Token      string `json:"token"`
}

type ack struct {
	Stream string `json:"stream"`
	Offset string `json:"offset"`
	Closed bool   `json:"closed"`
}

type ackRequest struct {
	WakeID     string `json:"wake_id"`
	Generation uint64 `json:"generation"`
	Acks       []ack  `json:"acks,omitempty"`
	After      string `json:"after"`
	Limit      *int   `json:"limit,omitempty"`
	Done       bool   `json:"done,omitempty"`
}

type ackResponse struct {
	Streams []struct {
		Path    string `json:"path"`
		Acked   string `json:"acked_offset"`
		Trimmed bool   `json:"trimmed"`
	} `json:"streams"`
	Next     *string `json:"next"`
	LeaseTTL int64   `json:"lease_ttl_ms"`
}

// wakeWork is the work on one wake. One loop sends all its requests, one at a time. Each request acknowledges the
// progress, renews the lease, and returns the streams that have become pending. A stream that it acknowledges is
// returned again if it is still pending, so each list is current for all streams whose visit had ended before the request.
type wakeWork struct {
	*fallback
	lease  wakeLease
	stopAt time.Time
	stop   <-chan struct{}
	hurry  tasks.Trigger // requests the next exchange
	visits sync.WaitGroup
	after  string // the position in the queue of the subscription; only the loop uses it
	wakeState
}

// wakeState has the fields that fallback.mu guards.
type wakeState struct {
	order      []string // of ready
	ready      map[string]*cursor
	running    map[string]bool
	acks       map[string]ack
	validUntil time.Time     // A handler may be called until this time.
	renewal    chan struct{} // is closed and replaced with each response
	refusal    error
	isOver     bool
}

func newWakeWork(k *fallback, lease wakeLease, limit time.Duration, stop <-chan struct{}) *wakeWork {
	return &wakeWork{
		fallback: k, lease: lease, stopAt: time.Now().Add(limit), stop: stop, hurry: tasks.NewTrigger(),
		wakeState: wakeState{
			ready: map[string]*cursor{}, running: map[string]bool{}, acks: map[string]ack{}, renewal: make(chan struct{}),
		},
	}
}

// run returns when the wake is over and no handler runs. The error matches ErrUnavailable if the lease is lost.
func (w *wakeWork) run(ctx context.Context) error {
	ofVisits, cancel := context.WithCancel(ctx)
	err := w.work(ofVisits)
	w.mu.Lock()
	w.isOver, w.validUntil = true, time.Time{}
	if err != nil {
		clear(w.failed) // An operator can have moved the cursors.
	}
	w.mu.Unlock()
	cancel()
	w.visits.Wait()
	if err != nil {
		return err
	}
	// After a refusal, the end of a webhook's wake would cause the next one at once.
	if w.refusal == nil || w.lease.endpoint == "ack" {
		// All work is acknowledged, so a lost lease repeats nothing.
		if _, err := w.send(ctx, ackRequest{Done: true}); err != nil && !isOutage(err) {
			return err
		}
	}
	return w.refusal
}

func (w *wakeWork) work(ctx context.Context) error {
	for {
		sentAt, q := time.Now(), w.nextRequest()
		pending, err := w.send(ctx, q)
		if err != nil {
			return err
		}
		if pending.Next == nil {
			return errTooOld
		}
		// A page of the queue can consist of streams that are no longer pending.
		hasNews := q.Limit != nil || *pending.Next != w.after
		if q.Limit == nil {
			w.after = *pending.Next
			for _, s := range pending.Streams {
				if w.add(s.Path, s.Acked) && s.Trimmed {
					w.reportTrimmed(s.Path)
				}
			}
		}
		validFor := min(time.Duration(pending.LeaseTTL)*time.Millisecond-time.Since(sentAt), consumerBeat)
		if w.renew(ctx, validFor, hasNews) {
			return nil
		}
		select {
		case <-w.hurry:
		case <-time.After(ackInterval):
		}
	}
}

func (w *wakeWork) nextRequest() (q ackRequest) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	isStopping := w.isStopping(now)
	for _, c := range w.failed {
		if !c.retryAt.IsZero() && !c.retryAt.After(now) && !isStopping {
			c.retryAt = time.Time{}
			w.acks[c.path] = c.ack() // The stream is returned again, unless it was deleted.
		}
	}
	for path, a := range w.acks {
		if len(q.Acks) == acksMax {
			w.hurry.Request()
			break
		}
		q.Acks = append(q.Acks, a)
		delete(w.acks, path)
	}
	if isStopping || len(w.ready) >= readyMax {
		q.Limit = new(0)
	}
	return q
}

// add lets a pending stream wait for a visit. It reports whether the stream or its offset is new.
func (w *wakeWork) add(path, offset string) (isNew bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, isUnsent := w.acks[path]; isUnsent || w.running[path] {
		return false
	}
	c, isReady := w.ready[path]
	if !isReady {
		c = w.failed[path]
	}
	isNew = c == nil || c.offset != offset
	if isNew {
		c = &cursor{path: path, offset: offset}
	} else if !c.retryAt.IsZero() {
		return false
	}
	delete(w.failed, path)
	w.ready[path] = c
	if !isReady {
		w.order = append(w.order, path)
	}
	return isNew
}

// renew lets the visits go on after a response. It reports whether the work is complete.
func (w *wakeWork) renew(ctx context.Context, validFor time.Duration, hasNews bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.validUntil = time.Now().Add(validFor)
	close(w.renewal)
	w.renewal = make(chan struct{})
	w.startVisits(ctx)
	switch {
	case len(w.running) > 0 || len(w.acks) > 0:
		return false
	case w.isStopping(time.Now()):
		for path, c := range w.ready {
			if c.failures > 0 {
				w.failed[path] = c
			}
		}
		return true
	case hasNews:
		return false
	}
	for _, c := range w.failed {
		if !c.retryAt.IsZero() {
			return false
		}
	}
	clear(w.failed)
	return true
}

// startVisits needs the lock.
func (w *wakeWork) startVisits(ctx context.Context) {
	for len(w.order) > 0 && len(w.running) < w.options.Concurrency && !w.isStopping(time.Now()) {
		c := w.ready[w.order[0]]
		w.order = w.order[1:]
		delete(w.ready, c.path)
		w.running[c.path] = true
		w.visits.Go(func() { w.runVisit(ctx, c) })
	}
}

func (w *wakeWork) runVisit(ctx context.Context, c *cursor) {
	offset, v := c.offset, visit{wake: w, cursor: c}
	err := v.run(ctx)
	isRefused := isDenied(err)
	if err != nil && !isRefused && ctx.Err() == nil {
		w.report(fmt.Errorf("read %s: %w", c.path, err), nil)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.running, c.path)
	if w.isOver {
		return
	}
	if isRefused {
		w.refusal = err
	}
	isDone := err == nil && !v.hasFailed
	if isDone {
		w.acks[c.path] = c.ack()
	} else {
		w.pause(c)
	}
	w.startVisits(ctx)
	// Without progress, an early request could begin a busy loop.
	if isDone && (c.offset != offset || c.closed) && len(w.ready) == 0 {
		w.hurry.Request()
	}
}

// pause needs the lock.
func (w *wakeWork) pause(c *cursor) {
	for path, other := range w.failed {
		if len(w.failed) < failedMax {
			break
		}
		w.acks[path] = other.ack()
		delete(w.failed, path)
	}
	c.failures++
	c.retryAt = time.Now().Add(streamPauses.After(c.failures))
	w.failed[c.path] = c
}

// isStopping needs the lock.
func (w *wakeWork) isStopping(now time.Time) bool {
	return w.isOver || w.refusal != nil || now.After(w.stopAt) || tasks.IsClosed(w.stop)
}

// mustYield reports whether a visit must end before its next append. beganAt is zero before its first message.
func (w *wakeWork) mustYield(beganAt, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.isStopping(now) || len(w.ready) > 0 && !beganAt.IsZero() && now.Sub(beganAt) > consumerBeat
}

// renewed waits until a handler may be called. The result is false if the lease is lost.
func (w *wakeWork) renewed(ctx context.Context) bool {
	for {
		w.mu.Lock()
		validUntil, renewal := w.validUntil, w.renewal
		w.mu.Unlock()
		if time.Until(validUntil) > 0 {
			return true
		}
		w.hurry.Request()
		select {
		case <-renewal:
		case <-ctx.Done():
			return false
		}
	}
}

func (w *wakeWork) acknowledge(c *cursor) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acks[c.path] = c.ack()
}

func (w *wakeWork) send(ctx context.Context, q ackRequest) (pending ackResponse, err error) {
	q.WakeID, q.Generation, q.After = w.lease.WakeID, w.lease.Generation, w.after
	r := request{method: http.MethodPost, url: w.url + "/" + w.lease.endpoint, authorization: "Bearer " + w.lease.Token}
	err = w.client.call(ctx, r, q, &pending)
	// A restored cluster can still have the wake, but not the position in its queue.
	isRestored := responseIn(err).Status == http.StatusBadRequest && w.after != ""
	if isRestored || isOutage(err) || errors.Is(err, ErrConflict) || errors.Is(err, ErrUnauthenticated) {
		err = connectionError{fmt.Errorf("the consumer has lost its lease, so some messages can be repeated: %w", err)}
	}
	return pending, err
}
