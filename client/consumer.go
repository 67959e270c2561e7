package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"mainstem/internal/tasks"
	"mainstem/stream"
)

const (
	defaultConcurrency   = 16
	defaultConsumerLease = 30 * time.Second
	// wakeStreamBytes is the retention of a wake stream. A consumer needs only its newest event.
	wakeStreamBytes = 64 << 10
)

var errTooOld = errors.New("the cluster does not support consumers; upgrade all its nodes, and remove cluster.max_feature_level")

// MessageInfo is what a handler learns about its message.
type MessageInfo struct {
	Stream string // name of the stream
	Index  uint64 // of the message in its stream
	// Key is the same in each repetition of this message, and differs for each other message of the cluster. Use it as
	// a primary key or as an idempotency key.
	Key      string
	UpToDate bool // This was the last message of the stream when the consumer read it.
}

// ConsumeOptions configures Consume. The zero value is a good default.
type ConsumeOptions struct {
	// FromNow lets a new subscription omit the stored messages of the streams that already exist. An existing
	// subscription always continues where it was.
	FromNow bool
	// WakeOnClose passes the messages of a stream to the handler only after the stream is closed. The last one has
	// UpToDate.
	WakeOnClose bool
	// Concurrency is the number of streams on which the handler works at once. The default is 16.
	Concurrency int
	// Lease is the time after which another process takes over from one that has died, from 1 s to 10 min. A handler
	// can take longer than this. An existing subscription keeps its lease. The default is 30 s.
	Lease time.Duration
	// OnError receives each error after which the work continues, such as an error of the handler, an outage or a
	// lost lease. info is nil unless the handler has failed. It is called concurrently. The default logs the error
	// with package slog.
	OnError func(err error, info *MessageInfo)
}

// consumer is the state that outlasts a wake.
type consumer struct {
	client      *Client
	name, url   string // of the subscription
	handle      func(ctx context.Context, message []byte, info MessageInfo) error
	concurrency int
	onError     func(error, *MessageInfo)

	mu sync.Mutex // guards failed, and the state of each wakeWork
	// failed has the streams whose last visit has failed. They outlast a wake that ends at its time limit.
	failed map[string]*cursor
}

// subscription has the fields of a request and of a response.
type subscription struct {
	Type       string   `json:"type"`
	Pattern    string   `json:"pattern"`
	WakeStream string   `json:"wake_stream"`
	WakeOn     []string `json:"wake_on"`
	LeaseTTL   int64    `json:"lease_ttl_ms"`
	From       string   `json:"from"`
}

// Consume calls a handler for each message of all JSON streams that match a pattern, at least once and in the order of
// each stream. It creates the subscription with this name if it is missing. If several processes use the same name,
// one works at a time. Other servers than Mainstem do not support it.
//
// If the handler returns an error or panics, or if a message is no T, its stream pauses and then continues with the
// same message. The other streams go on. The context of the handler ends only if the lease is lost.
//
// When ctx ends, the handler still gets the remaining messages of the current append in each stream. Consume then
// acknowledges its work, and returns nil. It outlasts each outage. It returns an error if the credential is refused,
// if the subscription exists with another pattern, type or WakeOnClose, or if the subscription is deleted.
func Consume[T any](
	ctx context.Context, c *Client, name, pattern string, handler func(context.Context, T, MessageInfo) error, options ConsumeOptions,
) error {
	k, err := newConsumer(c, name, handler, options.Concurrency, options.OnError)
	if err != nil {
		return err
	}
	wanted := subscription{
		Type: "pull-wake", Pattern: pattern, WakeStream: "_wakes/" + url.PathEscape(name), WakeOn: []string{"append"},
		LeaseTTL: cmp.Or(options.Lease, defaultConsumerLease).Milliseconds(), From: "start",
	}
	if options.FromNow {
		wanted.From = "now"
	}
	if options.WakeOnClose {
		wanted.WakeOn = []string{"close"}
	}
	return k.run(ctx, wanted)
}

func newConsumer[T any](
	c *Client, name string, handler func(context.Context, T, MessageInfo) error, concurrency int, onError func(error, *MessageInfo),
) (*consumer, error) {
	if name == "" || handler == nil || concurrency < 0 {
		return nil, errors.New("the name is empty, the handler is nil, or Concurrency is negative; check the arguments")
	}
	handle := func(ctx context.Context, text []byte, info MessageInfo) (err error) {
		defer func() {
			if cause := recover(); cause != nil {
				err = fmt.Errorf("the handler has panicked: %v\n%s", cause, debug.Stack())
			}
		}()
		var message T
		if err := json.Unmarshal(text, &message); err != nil {
			return fmt.Errorf("decode the message: %w", err)
		}
		return handler(ctx, message, info)
	}
	return &consumer{
		client: c, name: name, url: c.base + "__ds/subscriptions/" + url.PathEscape(name), handle: handle,
		concurrency: cmp.Or(concurrency, defaultConcurrency), onError: onError, failed: map[string]*cursor{},
	}, nil
}

// run claims each wake of the subscription and works on it, until ctx ends.
func (k *consumer) run(ctx context.Context, wanted subscription) error {
	worker, wakeStream := rand.Text(), ""
	for {
		var err error
		// A subscription that an operator has deleted is not created again, because it would repeat all messages.
		if wakeStream == "" {
			wakeStream, err = k.subscribe(ctx, wanted)
		}
		if err == nil {
			err = k.atEachWake(ctx, wakeStream, func() error { return k.claimAndRun(ctx, worker) })
		}
		switch {
		case ctx.Err() != nil && errors.Is(err, context.Cause(ctx)):
			return nil
		case isOutage(err), wakeStream != "" && isUnrouted(err):
			k.report(err, nil)
		case err != nil:
			return fmt.Errorf("consume %s: %w", k.name, err)
		}
		_ = tasks.Sleep(ctx, consumerBeat) // The next request reports the end of ctx.
	}
}

// subscribe creates the subscription unless it exists, and returns the name of its wake stream.
func (k *consumer) subscribe(ctx context.Context, wanted subscription) (string, error) {
	// An old node would ignore From. A new cluster needs a moment to reach its feature level.
	for tries := 0; k.isTooOld(ctx); tries++ {
		if tries%60 == 3 {
			k.report(errTooOld, nil)
		}
		_ = tasks.Sleep(ctx, consumerBeat) // The next request reports the end of ctx.
	}
	var found subscription
	conflict := k.client.call(ctx, request{method: http.MethodPut, url: k.url}, wanted, &found)
	if !errors.Is(conflict, ErrConflict) {
		return found.WakeStream, conflict
	}
	if err := k.client.call(ctx, request{method: http.MethodGet, url: k.url}, nil, &found); err != nil {
		return "", err
	}
	if found.describe() != wanted.describe() {
		return "", fmt.Errorf("the subscription exists as %s, not as %s; use another name, or delete it (%w)",
			found.describe(), wanted.describe(), conflict)
	}
	return found.WakeStream, nil
}

func (k *consumer) isTooOld(ctx context.Context) bool {
	return k.client.lacks(ctx, k.client.base+"any", "consumers")
}

func (s subscription) describe() string {
	pattern, _ := stream.ParseName(s.Pattern) // It escapes the pattern as the server does.
	return s.Type + " for " + cmp.Or(string(pattern), s.Pattern, "single streams") +
		" on " + cmp.Or(strings.Join(s.WakeOn, " and "), "append")
}

// atEachWake calls work at once, and then whenever a claim can succeed. It returns nil if the wake stream has lost its
// position.
func (k *consumer) atEachWake(ctx context.Context, name string, work func() error) error {
	_, _, err := k.client.Create(ctx, name, CreateOptions{ContentType: jsonType, RetentionBytes: wakeStreamBytes})
	if err != nil && responseIn(err).Status != http.StatusConflict {
		return err
	}
	r := request{method: http.MethodGet, url: k.client.base + name + "?offset=now", header: noRules(), idempotent: true}
	for {
		h, _, err := k.client.readBody(ctx, r)
		switch {
		case errors.Is(err, ErrNotFound) || errors.Is(err, ErrGone) || responseIn(err).Reason == "INVALID_OFFSET":
			return nil
		case err != nil:
			return err
		case isTrue(h.Get("Stream-Closed")):
			return fmt.Errorf("the wake stream %s is closed; delete it", name)
		}
		r.url, r.isLive = k.client.base+name+"?live=long-poll&offset="+url.QueryEscape(h.Get("Stream-Next-Offset")), true
		if err := work(); err != nil {
			return err
		}
	}
}

func (k *consumer) claimAndRun(ctx context.Context, worker string) error {
	// A stop does not cancel a claim, because the lease would then have no worker that gives it back.
	claim, lease := request{method: http.MethodPost, url: k.url + "/claim"}, wakeLease{endpoint: "ack"}
	err := k.client.call(context.WithoutCancel(ctx), claim, map[string]string{"worker": worker}, &lease)
	switch {
	case errors.Is(err, ErrConflict):
		clear(k.failed) // Another process can move the cursors. No visit runs.
		return nil
	case isOutage(err) || isUnrouted(err):
		return err
	// A claim needs the same right as the read of the wake stream before it. Only an administrator gets 404.
	case errors.Is(err, ErrNotFound) || errors.Is(err, ErrPermission):
		return fmt.Errorf("the subscription was deleted, and a new start of the consumer creates it again (%w)", err)
	case err != nil:
		return err
	}
	return newWakeWork(k, lease, wakeTimeMax, ctx.Done()).run(context.WithoutCancel(ctx))
}

func (k *consumer) report(err error, info *MessageInfo) {
	switch {
	case k.onError != nil:
		k.onError(err, info)
	case info != nil:
		slog.Default().Error("handler failed", "consumer", k.name, "stream", info.Stream, "index", info.Index, "err", err)
	default:
		slog.Default().Error("consumer interrupted", "consumer", k.name, "err", err)
	}
}

// isOutage reports whether an error can pass without a change of the program or of its rights.
func isOutage(err error) bool {
	failed, ok := errors.AsType[*tokenError](err)
	return ok && failed.isTemporary || errors.Is(err, ErrUnavailable)
}

// isUnrouted reports whether an error is the response of a proxy that has no node at the moment.
func isUnrouted(err error) bool {
	response := responseIn(err)
	return response.Status == http.StatusNotFound && response.Reason == ""
}

// call sends a request whose repetition is harmless, with a JSON body unless in is nil. It decodes the response.
func (c *Client) call(ctx context.Context, r request, in, out any) (err error) {
	r.idempotent = true
	if in != nil {
		r.header = http.Header{"Content-Type": {jsonType}}
		if r.body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	return c.repeatInterrupted(ctx, func() error {
		_, body, err := c.readBody(ctx, r)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(body, out); err != nil {
			return fmt.Errorf("the response is not from Mainstem; check the URL: %w", err)
		}
		return nil
	})
}
