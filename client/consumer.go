package client

import (
	"cmp"
	"context"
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
	defaultBatchSize     = 100
	defaultConsumerLease = 30 * time.Second
	// wakeStreamBytes is the retention of a wake stream. A consumer needs only its newest event.
	wakeStreamBytes = 64 << 10
	// ackInterval is how often a busy consumer acknowledges its progress.
	ackInterval = 250 * time.Millisecond
	// consumerBeat is the longest work without an acknowledgement, and the length of a stream's turn while others wait.
	consumerBeat = time.Second
	// describedMax is the largest limit of a request with view=appends.
	describedMax = 1000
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

// ConsumeOptions configures Consume and ConsumeBatches. The zero value is a good default.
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
	// Shared lets all processes that run this consumer work at once. Each stream is leased to one of them at a time, so
	// its messages stay in order. Without it, or below feature level 12, one process works while the others stand by.
	Shared bool
	// Timeout limits one handler call. A call that exceeds it counts as a failed attempt, and its context ends. It needs
	// feature level 12. The default is no limit.
	Timeout time.Duration
}

// consumer is the state of one call of Consume or Webhook.
type consumer struct {
	client        *Client
	name, url     string // of the subscription
	handle        func(ctx context.Context, message []byte, info MessageInfo) error
	options       ConsumeOptions
	refusalReport sync.Once
	// handleSeveral takes the calls with 2 to callSize messages.
	handleSeveral func(ctx context.Context, messages [][]byte, infos []MessageInfo) error
	callSize      int
	suspects      suspects

	// mu guards the remaining fields, the workers and their batches. A worker's loop holds it except while it waits.
	mu          sync.Mutex
	sharedSlots *slots
	pace        pace
	// retryAfterMax is the cluster's limit for retry delays. While it is 0, a node may reject the fields of level 13.
	retryAfterMax time.Duration
}

// subscription has the fields of a request and of a response.
type subscription struct {
	Type       string   `json:"type"`
	Pattern    string   `json:"pattern"`
	WakeStream string   `json:"wake_stream,omitempty"`
	WakeOn     []string `json:"wake_on"`
	LeaseTTL   int64    `json:"lease_ttl_ms"`
	From       string   `json:"from"`

	RequireSubscribe bool `json:"require_subscribe"`
}

// Consume calls a handler for every message in the JSON streams that match a pattern. Delivery is at least once, and in
// order within each stream. It creates the named subscription if necessary. If several processes use the same name, one
// works at a time, unless they set Shared. Only Mainstem servers support it.
//
// If the handler returns an error or panics, or if a message is not a T, that message is retried with backoff; see
// Attempt, Crashes and RetryAfterError. The other streams continue. The handler's context ends only if the lease is
// lost or the call times out. With Shared or Timeout, a call that is still running five seconds later is abandoned, so
// it can overlap with its retry. Otherwise, this process waits for the call before it continues with that stream,
// unless the cursor has passed the message, as after a skip. It also waits for the call before Consume returns.
//
// When ctx ends, running calls finish. Without Shared, the handler also gets the remaining messages of the current
// append in each stream. Consume then acknowledges its work, and returns nil. It survives outages. It returns an error
// if the credential is refused, if the subscription exists with another pattern, type or WakeOnClose, or if the
// subscription is deleted.
func Consume[T any](
	ctx context.Context, c *Client, name, pattern string, handler func(context.Context, T, MessageInfo) error, options ConsumeOptions,
) error {
	k, err := newConsumer(c, name, handler, options)
	if err != nil {
		return err
	}
	return k.run(ctx, k.subscriptionFor(pattern))
}

// ConsumeBatches is like Consume, but passes the handler up to batchSize consecutive messages of one stream in a single
// call, for example for a bulk insert. It never waits to fill a batch. infos[i] describes messages[i]. A batchSize of 0
// selects 100.
//
// If a call fails, OnError gets the error without info, and the worker retries with half as many messages until one
// fails alone. After a timeout, it goes straight to single messages. Only the failure of a single message counts as an
// attempt, and the worker then retries that message alone. A RetryAfterError delays the stream, and does not shrink the
// batch. Attempt and Crashes describe the first message of a call.
//
// Batch boundaries can change on redelivery, so deduplicate by message. Below feature level 12, each call gets one message.
func ConsumeBatches[T any](
	ctx context.Context, c *Client, name, pattern string, batchSize int,
	handler func(ctx context.Context, messages []T, infos []MessageInfo) error, options ConsumeOptions,
) error {
	if handler == nil {
		return errors.New("the handler is nil; pass a function")
	}
	if batchSize < 0 {
		return errors.New("batchSize is negative; pass 1 or more, or 0 for the default")
	}
	k, err := newConsumer(c, name, func(ctx context.Context, message T, info MessageInfo) error {
		return handler(ctx, []T{message}, []MessageInfo{info})
	}, options)
	if err != nil {
		return err
	}
	k.callSize = cmp.Or(batchSize, defaultBatchSize)
	k.handleSeveral = func(ctx context.Context, texts [][]byte, infos []MessageInfo) (err error) {
		defer recoverHandler(&err)
		messages := make([]T, len(texts))
		for i, text := range texts {
			if err := json.Unmarshal(text, &messages[i]); err != nil {
				return fmt.Errorf("decode message %d of %s: %w", infos[i].Index, infos[i].Stream, err)
			}
		}
		return handler(ctx, messages, infos)
	}
	return k.run(ctx, k.subscriptionFor(pattern))
}

func newConsumer[T any](
	c *Client, name string, handler func(context.Context, T, MessageInfo) error, options ConsumeOptions,
) (*consumer, error) {
	if name == "" || handler == nil || options.Concurrency < 0 || options.Timeout < 0 {
		return nil, errors.New("the name is empty, the handler is nil, or Concurrency or Timeout is negative; check the arguments")
	}
	handle := func(ctx context.Context, text []byte, info MessageInfo) (err error) {
		defer recoverHandler(&err)
		var message T
		if err := json.Unmarshal(text, &message); err != nil {
			return fmt.Errorf("decode the message: %w", err)
		}
		return handler(ctx, message, info)
	}
	options.Concurrency = cmp.Or(options.Concurrency, defaultConcurrency)
	return &consumer{
		client: c, name: name, url: c.base + "__ds/subscriptions/" + url.PathEscape(name), handle: handle, options: options,
		callSize: 1, sharedSlots: newSlots(options.Concurrency),
	}, nil
}

func recoverHandler(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the handler has panicked: %v\n%s", cause, debug.Stack())
	}
}

func (k *consumer) subscriptionFor(pattern string) subscription {
	wanted := subscription{
		Type: "pull-wake", Pattern: pattern, WakeStream: k.wakeStream(), WakeOn: []string{"append"},
		LeaseTTL: cmp.Or(k.options.Lease, defaultConsumerLease).Milliseconds(), From: "start", RequireSubscribe: true,
	}
	if k.options.FromNow {
		wanted.From = "now"
	}
	if k.options.WakeOnClose {
		wanted.WakeOn = []string{"close"}
	}
	return wanted
}

// run subscribes and works until ctx ends. It starts over after an outage.
func (k *consumer) run(ctx context.Context, wanted subscription) error {
	wakes, wakeStream, isSubscribed := newFallback(k), "", false
	for ctx.Err() == nil {
		var err error
		// A subscription that an operator has deleted is not created again, because it would repeat all messages.
		if !isSubscribed {
			wakeStream, err = k.subscribe(ctx, wanted)
			isSubscribed = err == nil
		}
		if isSubscribed {
			err = k.fetchOrFallBack(ctx, wakeStream, wakes)
		}
		switch {
		case ctx.Err() != nil && errors.Is(err, context.Cause(ctx)):
			return nil
		case isOutage(err), isSubscribed && isUnrouted(err):
			k.report(err, nil)
		case err != nil:
			return fmt.Errorf("consume %s: %w", k.name, err)
		}
		_ = tasks.Sleep(ctx, consumerBeat) // The loop checks ctx.
	}
	return nil
}

func (k *consumer) fetchOrFallBack(ctx context.Context, wakeStream string, wakes *fallback) error {
	if wakeStream == "" {
		return runWorker(ctx, k, consumePolicy(k.options))
	}
	isMissing, err := k.probe(ctx, "fetch")
	if err != nil {
		return err
	}
	if isMissing {
		return wakes.consume(ctx, wakeStream, upgradeProbes)
	}
	if err := k.createWakeStream(ctx, wakeStream); err != nil && !errors.Is(err, ErrPermission) {
		return err
	}
	if err := runWorker(ctx, k, consumePolicy(k.options)); !k.fallsBack(err) {
		return err
	}
	return wakes.consume(ctx, wakeStream, refusalProbes)
}

// fallsBack reports whether a worker's error calls for wakes. It warns once if they lack a requested option.
func (k *consumer) fallsBack(err error) bool {
	isRefused := errors.Is(err, errFetchRefused)
	if isRefused && (k.options.Shared || k.options.Timeout > 0) {
		k.refusalReport.Do(func() {
			k.report(fmt.Errorf("%w; Shared and Timeout have no effect until your proxy or authorisation service allows it", err), nil)
		})
	}
	return isRefused
}

// subscribe creates the subscription unless it exists, and returns the name of its wake stream, or "" if it has none.
// It prefers the type pull-wake, so that workers that use wakes can join.
func (k *consumer) subscribe(ctx context.Context, wanted subscription) (string, error) {
	if err := k.awaitSupport(ctx); err != nil {
		return "", err
	}
	var found subscription
	put := request{method: http.MethodPut, url: k.url}
	conflict := k.client.call(ctx, put, wanted, &found)
	if errors.Is(conflict, ErrPermission) && !k.client.isKnownToLack(ctx, k.client.base+k.wakeStream(), "fetch") {
		// This type needs no access to a wake stream. An old node rejects it as invalid.
		direct := wanted
		direct.Type, direct.WakeStream = "fetch", ""
		if err := k.client.call(ctx, put, direct, &found); !errors.Is(err, ErrInvalid) {
			conflict = err
		}
	}
	if !errors.Is(conflict, ErrConflict) {
		return found.WakeStream, conflict
	}
	if err := k.client.call(ctx, request{method: http.MethodGet, url: k.url}, nil, &found); err != nil {
		return "", err
	}
	if found.Type == "fetch" {
		wanted.Type = found.Type
	}
	if found.describe() != wanted.describe() {
		return "", fmt.Errorf("the subscription exists as %s, not as %s; use another name, or delete it (%w)",
			found.describe(), wanted.describe(), conflict)
	}
	return found.WakeStream, nil
}

func (k *consumer) createWakeStream(ctx context.Context, name string) error {
	_, _, err := k.client.Create(ctx, name, CreateOptions{ContentType: jsonType, RetentionBytes: wakeStreamBytes})
	if responseIn(err).Status == http.StatusConflict {
		return nil
	}
	return err
}

// awaitSupport waits for an upgrade, because an old node would ignore From. A new cluster also needs a moment to reach
// its feature level.
func (k *consumer) awaitSupport(ctx context.Context) error {
	for tries := 0; ; tries++ {
		if isMissing, err := k.probe(ctx, "consumers"); !isMissing {
			return err
		}
		if tries%60 == 3 {
			k.report(errTooOld, nil)
		}
		_ = tasks.Sleep(ctx, consumerBeat) // The next request reports the end of ctx.
	}
}

// probe uses the wake stream, which each consumer that an old node accepts may read.
func (k *consumer) probe(ctx context.Context, extension string) (isMissing bool, err error) {
	return k.client.probeExtension(ctx, k.client.base+k.wakeStream(), extension)
}

func (k *consumer) wakeStream() string { return "_wakes/" + url.PathEscape(k.name) }

func (s subscription) describe() string {
	pattern, _ := stream.ParseName(s.Pattern) // It escapes the pattern as the server does.
	return s.Type + " for " + cmp.Or(string(pattern), s.Pattern, "single streams") +
		" on " + cmp.Or(strings.Join(s.WakeOn, " and "), "append")
}

func (k *consumer) report(err error, info *MessageInfo) {
	switch {
	case k.options.OnError != nil:
		k.options.OnError(err, info)
	case info != nil:
		slog.Default().Error("handler failed", "consumer", k.name, "stream", info.Stream, "index", info.Index, "err", err)
	default:
		slog.Default().Error("consumer interrupted", "consumer", k.name, "err", err)
	}
}

func (k *consumer) reportTrimmed(name string) {
	k.report(fmt.Errorf("messages of %s were removed before the handler got them: %w", name, ErrGone), nil)
}

// isDenied reports whether the credential was refused.
func isDenied(err error) bool {
	return !isOutage(err) && (errors.Is(err, ErrUnauthenticated) || errors.Is(err, ErrPermission))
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
