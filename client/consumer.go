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
	"slices"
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
	// ackInterval is how often a busy consumer acknowledges its progress.
	ackInterval = 250 * time.Millisecond
	// consumerBeat is the longest work without an acknowledgement, and the length of a stream's time slice while others wait.
	consumerBeat = time.Second
	// describedMax is the largest limit of a request with view=appends.
	describedMax = 1000
)

// MessageInfo is the metadata that a handler receives with its message.
type MessageInfo struct {
	Stream string // name of the stream
	Index  uint64 // of the message in its stream
	// Key is stable across redeliveries, and unique within the cluster. Use it as a primary key or an idempotency
	// key.
	Key      string
	UpToDate bool // whether this was the last message of the stream when the consumer read it
	// AppendedAt is when the cluster stored the message.
	AppendedAt time.Time
}

// ConsumeOptions configures Consume and ConsumeBatches. The zero value is a good default.
type ConsumeOptions struct {
	// Include lists additional patterns to consume, and Exclude lists patterns to leave out. To change an existing
	// subscription's patterns, run `mainstem subscription set-patterns`.
	Include, Exclude []string
	// FromNow makes a new subscription skip the messages that are already stored. An existing subscription always
	// resumes from its cursors.
	FromNow bool
	// WakeOnClose delivers a stream's messages only once it is closed. UpToDate marks the last one.
	WakeOnClose bool
	// Concurrency is how many streams are handled at the same time. The default is 16.
	Concurrency int
	// Lease is how long a dead worker's streams wait for another worker, from 1 s to 10 min. It does not limit how
	// long a handler can run. An existing subscription keeps its lease period. The default is 30 s.
	Lease time.Duration
	// OnError receives non-fatal errors, such as a handler error, an outage or a lost lease. info is nil except
	// for handler errors. It can be called concurrently. By default, errors are logged with package slog.
	OnError func(err error, info *MessageInfo)
	// Shared spreads the streams over all processes that run this consumer, like a consumer group. Each stream is
	// leased to one process at a time, so its messages stay in order. Without it, one process works while the
	// others stand by.
	Shared bool
	// StreamsPerCall is the maximum number of streams in one call of a batch handler. Each stream's messages stay
	// in order. Raise it if most streams contain only a few messages. Concurrency then limits calls instead of
	// streams, and all streams in a call share its context. If the call returns any error, even a RetryAfterError,
	// each stream is retried in a separate call. The default is 1.
	StreamsPerCall int
	// Timeout limits one handler call. A call that exceeds it counts as a failed attempt, and its context is
	// cancelled. The default is no limit.
	Timeout time.Duration
}

// consumer is the state of one call of Consume or Webhook.
type consumer struct {
	client    *Client
	name, url string // of the subscription
	// handle decodes 1 to callSize messages, and passes them to the handler.
	handle   func(ctx context.Context, messages [][]byte, infos []MessageInfo) error
	callSize int
	options  ConsumeOptions
	suspects suspects

	// mu guards the remaining fields, the workers and their batches. A worker's loop holds it except while it waits.
	mu          sync.Mutex
	sharedSlots *slots
	pace        pace
}

// subscription has the fields of a request and of a response.
type subscription struct {
	Type     string   `json:"type"`
	Pattern  string   `json:"pattern,omitempty"`
	Patterns []string `json:"patterns,omitempty"`
	Exclude  []string `json:"exclude,omitempty"`
	WakeOn   []string `json:"wake_on"`
	LeaseTTL int64    `json:"lease_ttl_ms"`
	From     string   `json:"from"`
}

// Consume calls a handler for every message in the JSON streams that match a pattern. Delivery is at least once, and in
// order within each stream. It creates the named subscription if necessary. If several processes use the same name, one
// works at a time, unless they set Shared. Only Mainstem servers support it.
//
// If the handler returns an error or panics, or if a message cannot be decoded into T, that message is retried
// with backoff while the other streams continue; see Attempt, Crashes and RetryAfterError.
//
// The handler's context is cancelled only if the lease is lost or the call times out. With Shared or Timeout, a
// call that is still running five seconds later is abandoned, so it can overlap with its retry. Without them, this
// process waits for the call before it continues with that stream, unless the cursor has moved past the message,
// for example after a skip. It also waits for the call before Consume returns.
//
// When ctx ends, Consume shuts down gracefully: it lets running calls finish, acknowledges them, and returns nil.
// Without Shared, it first delivers the rest of each stream's current append.
//
// Consume survives outages. It returns an error if the credential or the fetch request is rejected, if the
// subscription is deleted, or if it already exists as a webhook or with different patterns or WakeOnClose.
func Consume[T any](
	ctx context.Context, c *Client, name, pattern string, handler func(context.Context, T, MessageInfo) error, options ConsumeOptions,
) error {
	return ConsumeBatches(ctx, c, name, pattern, 1, asBatchHandler(handler), options)
}

// ConsumeBatches is like Consume, but passes the handler up to batchSize consecutive messages of one stream in a single
// call, for example for a bulk insert. It never waits to fill a batch. infos[i] describes messages[i]. A batchSize of 0
// selects 100. With StreamsPerCall, a call covers several streams.
//
// If a call fails, the worker cannot tell which message was at fault. It reports the error to OnError without
// info, and halves the batch until a single message fails. After a timeout, it goes straight to single messages.
// Only a single message's failure counts as an attempt, and the worker then retries that message alone. A
// RetryAfterError delays the stream without shrinking the batch. Attempt and Crashes describe the first message in
// a call.
//
// Batch boundaries can change on redelivery, so deduplicate by message.
func ConsumeBatches[T any](
	ctx context.Context, c *Client, name, pattern string, batchSize int,
	handler func(ctx context.Context, messages []T, infos []MessageInfo) error, options ConsumeOptions,
) error {
	k, err := newConsumer(c, name, batchSize, handler, options)
	if err != nil {
		return err
	}
	err = k.run(ctx, k.subscriptionFor(pattern))
	if err != nil {
		return fmt.Errorf("consume %s: %w", name, err)
	}
	return nil
}

// asBatchHandler adapts a handler to batches of one message. It returns nil for nil.
func asBatchHandler[T any](handler func(context.Context, T, MessageInfo) error) func(context.Context, []T, []MessageInfo) error {
	if handler == nil {
		return nil
	}
	return func(ctx context.Context, messages []T, infos []MessageInfo) error {
		return handler(ctx, messages[0], infos[0])
	}
}

func newConsumer[T any](
	c *Client, name string, batchSize int, handler func(context.Context, []T, []MessageInfo) error, options ConsumeOptions,
) (*consumer, error) {
	switch {
	case name == "":
		return nil, errors.New("the name is empty; pass the name of the subscription")
	case handler == nil:
		return nil, errors.New("the handler is nil; pass a function")
	case batchSize < 0:
		return nil, errors.New("batchSize is negative; pass 1 or more, or 0 for the default")
	case options.Concurrency < 0 || options.StreamsPerCall < 0 || options.Timeout < 0:
		return nil, errors.New("the option Concurrency, StreamsPerCall or Timeout is negative; use 0 for the default")
	}
	if err := errors.Join(checkUnit("Lease", options.Lease), checkUnit("Timeout", options.Timeout)); err != nil {
		return nil, err
	}
	handle := func(ctx context.Context, texts [][]byte, infos []MessageInfo) (err error) {
		defer func() {
			if cause := recover(); cause != nil {
				err = fmt.Errorf("the handler has panicked: %v\n%s", cause, debug.Stack())
			}
		}()
		messages := make([]T, len(texts))
		for i, text := range texts {
			if err := json.Unmarshal(text, &messages[i]); err != nil {
				return fmt.Errorf("decode message %d of %s: %w", infos[i].Index, infos[i].Stream, err)
			}
		}
		return handler(ctx, messages, infos)
	}
	options.Concurrency = cmp.Or(options.Concurrency, defaultConcurrency)
	batchSize = cmp.Or(batchSize, defaultBatchSize)
	options.StreamsPerCall = min(max(options.StreamsPerCall, 1), batchSize, leasesMax)
	return &consumer{
		client: c, name: name, url: c.base + "__ds/subscriptions/" + url.PathEscape(name), handle: handle,
		callSize: batchSize, options: options, sharedSlots: newSlots(options.Concurrency),
	}, nil
}

func (k *consumer) subscriptionFor(pattern string) subscription {
	wanted := subscription{
		Type: "fetch", Pattern: pattern, WakeOn: []string{"append"},
		LeaseTTL: cmp.Or(k.options.Lease, defaultConsumerLease).Milliseconds(), From: "start",
	}
	if len(k.options.Include)+len(k.options.Exclude) > 0 { // Without Pattern, a node that knows no lists refuses the request.
		wanted.Pattern, wanted.Patterns, wanted.Exclude = "", append([]string{pattern}, k.options.Include...), k.options.Exclude
	}
	if k.options.FromNow {
		wanted.From = "now"
	}
	if k.options.WakeOnClose {
		wanted.WakeOn = []string{"close"}
	}
	return wanted
}

// run subscribes, and works until ctx ends. It subscribes only once, because a subscription that an operator has deleted
// would repeat all messages.
func (k *consumer) run(ctx context.Context, wanted subscription) error {
	for ctx.Err() == nil {
		switch err := k.subscribe(ctx, wanted); {
		case err == nil:
			return k.work(ctx)
		case ctx.Err() != nil:
		case isOutage(err):
			k.report(err, nil)
			_ = tasks.Sleep(ctx, consumerBeat) // The loop checks ctx.
		default:
			return err
		}
	}
	return nil
}

// work only reports an outage, which ends a worker only during its stop.
func (k *consumer) work(ctx context.Context) error {
	err := runWorker(ctx, k, consumePolicy(k.options))
	if !errors.Is(err, errFetchRefused) && (isOutage(err) || isUnrouted(err)) {
		k.report(err, nil)
		return nil
	}
	return err
}

// subscribe creates the subscription, or accepts an existing one that delivers the same messages. It can have another
// lease, and the type pull-wake, which serves fetch requests too.
func (k *consumer) subscribe(ctx context.Context, wanted subscription) error {
	var found subscription
	withoutCursors := k.url + "?max_streams=0"
	conflict := k.client.call(ctx, request{method: http.MethodPut, url: withoutCursors}, wanted, &found)
	if !errors.Is(conflict, ErrConflict) {
		return conflict
	}
	if err := k.client.call(ctx, request{method: http.MethodGet, url: withoutCursors}, nil, &found); err != nil {
		return err
	}
	if found.Type == "pull-wake" {
		wanted.Type = found.Type
	}
	if found.describe() != wanted.describe() {
		return fmt.Errorf("the subscription exists as %s, not as %s: %w", found.describe(), wanted.describe(), conflict)
	}
	return nil
}

func (s subscription) describe() string {
	if len(s.Patterns) == 0 {
		s.Patterns = []string{s.Pattern}
	}
	text := s.Type + " for " + cmp.Or(describePatterns(s.Patterns), "single streams")
	if len(s.Exclude) > 0 {
		text += " except " + describePatterns(s.Exclude)
	}
	return text + " on " + cmp.Or(strings.Join(s.WakeOn, " and "), "append")
}

// describePatterns escapes and sorts the patterns as the server does.
func describePatterns(patterns []string) string {
	var canonical []string
	for _, text := range patterns {
		parsed, _ := stream.ParsePattern(strings.TrimLeft(text, "/")) // The server has checked it.
		canonical = append(canonical, parsed.String())
	}
	slices.Sort(canonical)
	return strings.Join(slices.Compact(canonical), ", ")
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
