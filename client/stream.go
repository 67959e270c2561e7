package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"mainstem/stream"
)

// Info describes a stream. Its JSON encoding uses the same field names as Mainstem's stream listing.
type Info struct {
	Name        string  `json:"name"`
	ContentType string  `json:"content_type"`
	Next        string  `json:"next_offset"` // the tail
	Closed      bool    `json:"closed"`
	CreatedAt   string  `json:"created_at,omitempty"`  // RFC 3339; only from List
	TTLSeconds  *uint64 `json:"ttl_seconds,omitempty"` // nil if the stream has no TTL
	ExpiresAt   string  `json:"expires_at,omitempty"`  // RFC 3339
	ForkedFrom  string  `json:"forked_from,omitempty"` // only from List
	ETag        string  `json:"etag,omitempty"`        // only from Head
	NextIndex   *uint64 `json:"next_index,omitempty"`  // index of the next message; not from List; nil without indexes

	SizeBytes   *uint64 `json:"size_bytes,omitempty"`    // of the retained data; only from List
	LastWriteAt string  `json:"last_write_at,omitempty"` // RFC 3339; only from List

	Labels Labels `json:"labels,omitempty"` // only from Head and List
	// CloseReason is ClosedByRequest or ClosedByLease, if the server has recorded one. Only Head and List return it.
	CloseReason string `json:"close_reason,omitempty"`
	// CloseCause distinguishes the cases of ClosedByLease: "failure" if a request reported a failure, "expiry" if
	// the lease expired, or "unknown". It is "" for other close reasons.
	CloseCause string `json:"close_cause,omitempty"`
	// CloseWill means that the writer failed and its will is the last message. A read then ends without an error.
	CloseWill bool `json:"close_will,omitempty"`

	LeaseSeconds uint64 `json:"lease_seconds,omitempty"` // of the writer of an open stream; only from Head and List

	TTLAfterCloseSeconds uint64 `json:"ttl_after_close_seconds,omitempty"` // see CreateOptions

	Compact             string `json:"compact,omitempty"` // see CreateOptions
	RetentionBytes      uint64 `json:"retention_bytes,omitempty"`
	RetentionAgeSeconds uint64 `json:"retention_age_seconds,omitempty"`
	Earliest            string `json:"earliest_offset,omitempty"` // earliest retained offset, if data was trimmed

	// Incomplete means that the lifetime, the retention and Compact are unknown; see Client.Head.
	Incomplete bool `json:"incomplete,omitempty"`

	// Duplicate means that an append stored nothing, because the stream had already seen its AppendOptions.ID.
	Duplicate bool `json:"duplicate,omitempty"`
}

func infoFromHeader(name string, h http.Header) Info {
	number := func(header string) uint64 {
		n, _ := strconv.ParseUint(h.Get(header), 10, 64) // 0 if the header is missing
		return n
	}
	info := Info{
		NextIndex: indexFromHeader(h, "Stream-Next-Index"), Duplicate: isTrue(h.Get("Stream-Duplicate")),
		Name: name, ContentType: h.Get("Content-Type"), Next: h.Get("Stream-Next-Offset"),
		Closed: isTrue(h.Get("Stream-Closed")), ExpiresAt: h.Get("Stream-Expires-At"), ETag: h.Get("ETag"),
		RetentionBytes: number("Stream-Retention-Bytes"), RetentionAgeSeconds: number("Stream-Retention-Age"),
		Earliest: h.Get("Stream-Earliest-Offset"), Compact: h.Get("Stream-Compact"),
		Labels: Labels(h.Get("Stream-Labels")), CloseReason: h.Get("Stream-Close-Reason"), CloseCause: h.Get("Stream-Close-Cause"),
		TTLAfterCloseSeconds: number("Stream-TTL-After-Close"), LeaseSeconds: number("Stream-Lease"),
		CloseWill: isTrue(h.Get("Stream-Close-Will")),
	}
	if h.Get("Stream-TTL") != "" {
		info.TTLSeconds = new(number("Stream-TTL"))
	}
	return info
}

func isTrue(s string) bool { return s == "true" || s == "TRUE" || s == "True" }

// urlOf returns the URL of a stream. It returns an error if the name is invalid.
func (c *Client) urlOf(name string) (string, error) {
	canonical, err := stream.ParseName(name)
	return c.base + string(canonical), err
}

// CreateOptions describes a new stream. The zero value creates an empty stream of bytes.
type CreateOptions struct {
	ContentType string        // default: application/octet-stream
	TTL         time.Duration // in whole seconds; 0 for no TTL
	ExpiresAt   time.Time     // zero for no fixed expiry time
	Closed      bool
	Data        []byte // first data of the stream
	Checkpoint  string // name for the start of Data; see AtCheckpoint
	Labels      Labels // of a new stream; an existing one keeps its own, and a fork inherits none

	// ForkFrom makes the stream a fork, which begins with the data of the named stream.
	ForkFrom      string // name of a stream on the same server
	ForkOffset    string // end of the inherited data; "" for the tail
	ForkSubOffset string // number of messages or bytes after ForkOffset

	// Mainstem removes data that is older than RetentionAge, and keeps only the newest RetentionBytes. Zero means
	// no limit.
	RetentionAge   time.Duration // in whole seconds
	RetentionBytes int64

	// With Compact set to "state", Mainstem keeps only the latest version of each State Protocol row.
	Compact string

	// TTLAfterClose becomes the TTL when the stream is closed, in whole seconds. Only Mainstem supports it.
	TTLAfterClose time.Duration
	// IgnoreRules prevents a Mainstem server's rules from applying a default lifetime or retention.
	IgnoreRules bool
}

// Create creates a stream. It is idempotent: if the stream exists with the same properties, Create returns it with
// created set to false. If the properties differ, the error is an *Error with status 409.
func (c *Client) Create(ctx context.Context, name string, options CreateOptions) (info Info, created bool, err error) {
	res, err := c.put(ctx, name, options, nil)
	if err != nil {
		return Info{}, false, err
	}
	return infoFromHeader(name, res.Header), res.StatusCode == http.StatusCreated, res.Body.Close()
}

// put sends the request of Create with further headers. The caller must close the body of the response.
func (c *Client) put(ctx context.Context, name string, options CreateOptions, more http.Header) (*http.Response, error) {
	target, err := c.urlOf(name)
	if err != nil {
		return nil, err
	}
	header, err := c.createHeader(options)
	if err != nil {
		return nil, err
	}
	maps.Copy(header, more)
	return c.do(ctx, request{method: http.MethodPut, url: target, header: header, body: options.Data, idempotent: true})
}

func (c *Client) createHeader(o CreateOptions) (http.Header, error) {
	err := errors.Join(checkSeconds("TTL", o.TTL), checkSeconds("TTLAfterClose", o.TTLAfterClose),
		checkSeconds("RetentionAge", o.RetentionAge))
	if err != nil {
		return nil, err
	}
	h := http.Header{}
	setUnlessEmpty(h, "Content-Type", o.ContentType)
	setUnlessEmpty(h, "Stream-Compact", o.Compact)
	setUnlessEmpty(h, "Stream-Checkpoint", o.Checkpoint)
	setUnlessEmpty(h, "Stream-Labels", string(o.Labels))
	if o.TTL > 0 {
		h.Set("Stream-TTL", seconds(o.TTL))
	}
	if !o.ExpiresAt.IsZero() {
		at := o.ExpiresAt.UTC()
		if at.Year() > 9999 { // RFC 3339 can express the last hours of the year 9999 only in their own zone.
			at = o.ExpiresAt
		}
		h.Set("Stream-Expires-At", at.Format(time.RFC3339Nano))
	}
	if o.RetentionBytes > 0 {
		h.Set("Stream-Retention-Bytes", strconv.FormatInt(o.RetentionBytes, 10))
	}
	if o.RetentionAge > 0 {
		h.Set("Stream-Retention-Age", seconds(o.RetentionAge))
	}
	if o.TTLAfterClose > 0 {
		h.Set("Stream-TTL-After-Close", seconds(o.TTLAfterClose))
	}
	if o.IgnoreRules {
		h.Set("Stream-Rules", "none")
	}
	if o.Closed {
		h.Set("Stream-Closed", "true")
	}
	if o.ForkFrom == "" {
		return h, nil
	}
	source, err := c.urlOf(o.ForkFrom)
	if err != nil {
		return nil, err
	}
	u, err := url.Parse(source)
	if err != nil {
		return nil, err
	}
	h.Set("Stream-Forked-From", u.EscapedPath()) // The protocol identifies the source by its path.
	setUnlessEmpty(h, "Stream-Fork-Offset", o.ForkOffset)
	setUnlessEmpty(h, "Stream-Fork-Sub-Offset", o.ForkSubOffset)
	return h, nil
}

func setUnlessEmpty(h http.Header, name, value string) {
	if value != "" {
		h.Set(name, value)
	}
}

// Producer numbers an append, so that the server can deduplicate retries. Seq starts at 0 and increases by 1 with
// each append. A process that takes over uses the same ID with a higher Epoch, which fences its predecessor.
type Producer struct {
	ID         string
	Epoch, Seq uint64
}

// AppendOptions describes an append.
type AppendOptions struct {
	ContentType string    // must match the stream; required if there is data
	Producer    *Producer // makes it safe to retry the call; nil for none
	Seq         string    // Stream-Seq; "" for none
	IfMatch     string    // append only if the tail is at this offset, or Start for an empty stream; also Info.ETag; "" for any
	Close       bool      // close the stream after the append
	CloseReason string    // with Close: ClosedByLease reports a failure; other servers ignore it
	Checkpoint  string    // name for the start of the append; see AtCheckpoint
	Labels      Labels    // changed atomically with the append
	CloseCause  string    // with ClosedByLease: the Info.CloseCause of a stream that is copied; "" reports a failure
	CloseWill   bool      // with ClosedByLease: the Info.CloseWill of a stream that is copied

	// ID is an optional idempotency key of up to 1,024 bytes, such as "order-17-shipped". If the stream has
	// already seen it, from any process, the append stores nothing; see Info.Duplicate. A stream remembers an ID
	// for seven days, or for at least one day if its message is trimmed. Use it instead of Producer. Only Mainstem
	// supports it. To send many messages with IDs, use Writer.WriteWithID.
	ID string

	// Create creates the stream with ContentType and TTL if it is missing. Mainstem needs no extra request for
	// this. It has no effect on an append without data, or with a Producer whose Seq is above 0.
	Create bool
	TTL    time.Duration // with Create: in whole seconds; 0 for no TTL
}

// Append appends data to a stream and returns the new tail. If the content type is application/json, data is one
// message or an array of messages. Without data, Append can only close the stream.
//
// Concurrent calls are batched if the client uses a credential and connects directly to a Mainstem node.
//
// Append retries through a failover, and stores the data exactly once. If no node responds in time, or if a retry
// is rejected before the server can check it for a duplicate, the error matches ErrOutcomeUnknown. Calling Append
// again could then store the data twice, unless you set an ID or a Producer.
//
// The returned offset is normally the end of this append. After a retry or a duplicate, it can instead be a later
// tail that includes other clients' appends. This happens only with an ID or a Producer, on other servers, or below
// feature level 15.
func (c *Client) Append(ctx context.Context, name string, data []byte, options AppendOptions) (next string, err error) {
	info, err := c.AppendWithInfo(ctx, name, data, options)
	return info.Next, err
}

// AppendWithInfo is like Append, but returns an Info with Name, Next, NextIndex, Closed and Duplicate set.
func (c *Client) AppendWithInfo(ctx context.Context, name string, data []byte, options AppendOptions) (Info, error) {
	if err := checkSeconds("TTL", options.TTL); err != nil {
		return Info{}, err
	}
	options.Create = options.Create && len(data) > 0 && (options.Producer == nil || options.Producer.Seq == 0)
	if options.Producer != nil || options.ID != "" || len(data) == 0 || c.retryTimeout < 0 {
		return c.appendOrCreate(ctx, name, data, options, nil)
	}
	info, err := c.producers.use(options, func(p *temporaryProducer) (Info, error) {
		return c.appendOrCreate(ctx, name, data, options, p)
	})
	if responseIn(err).Reason == "TOO_MANY_PRODUCERS" && !errors.Is(err, ErrOutcomeUnknown) { // only below feature level 15
		return c.appendOrCreate(ctx, name, data, options, nil)
	}
	return info, err
}

// appendOrCreate sends an append, and creates a missing stream if the options say so. temporary can be nil.
func (c *Client) appendOrCreate(ctx context.Context, name string, data []byte, options AppendOptions,
	temporary *temporaryProducer) (Info, error) {
	if temporary != nil {
		options.Producer = &temporary.Producer
	}
	info, err := c.append(ctx, name, data, options, temporary)
	if !options.Create || responseIn(err).Status != http.StatusNotFound {
		return info, err
	}
	// After most conflicts, another client has just created the stream.
	_, _, err = c.Create(ctx, name, CreateOptions{ContentType: options.ContentType, TTL: options.TTL})
	if e := responseIn(err); err != nil && (e.Status != http.StatusConflict || e.Reason == "FOLDER_BLOCKED") {
		return Info{}, err
	}
	return c.append(ctx, name, data, options, temporary)
}

func (c *Client) append(ctx context.Context, name string, data []byte, options AppendOptions, temporary *temporaryProducer) (Info, error) {
	onlyCloses := options.Close && len(data) == 0
	isIdentified := options.Producer != nil || options.ID != ""
	r := request{method: http.MethodPost, body: data, temporary: temporary,
		idempotent: isIdentified || onlyCloses, isAppend: isIdentified}
	if c.batcher != nil && options.fitsPart(data) {
		return c.batcher.append(ctx, name, r, &options)
	}
	r.header = options.header()
	return c.change(ctx, name, r)
}

func (options AppendOptions) header() http.Header {
	h := http.Header{}
	setUnlessEmpty(h, "Stream-Checkpoint", options.Checkpoint)
	setUnlessEmpty(h, "Stream-Labels", string(options.Labels))
	setUnlessEmpty(h, "Content-Type", options.ContentType)
	setUnlessEmpty(h, "Stream-Seq", options.Seq)
	setUnlessEmpty(h, "Stream-Message-Id", url.PathEscape(options.ID))
	setUnlessEmpty(h, "Stream-Create", options.creation())
	if p := options.Producer; p != nil {
		h.Set("Producer-Id", p.ID)
		h.Set("Producer-Epoch", strconv.FormatUint(p.Epoch, 10))
		h.Set("Producer-Seq", strconv.FormatUint(p.Seq, 10))
	}
	if options.IfMatch == "*" || strings.HasPrefix(options.IfMatch, `W/"`) { // Compression, also by a proxy, makes a tag weak.
		h.Set("If-Match", options.IfMatch)
	} else if options.IfMatch != "" {
		h.Set("If-Match", strconv.Quote(strings.Trim(options.IfMatch, `"`)))
	}
	if options.Close {
		h.Set("Stream-Closed", "true")
		setUnlessEmpty(h, "Stream-Close-Reason", options.CloseReason)
		setUnlessEmpty(h, "Stream-Close-Cause", options.CloseCause)
		if options.CloseWill {
			h.Set("Stream-Close-Will", "true")
		}
	}
	return h
}

// creation returns the value of Stream-Create, or "" for none.
func (options AppendOptions) creation() string {
	switch {
	case !options.Create:
		return ""
	case options.TTL > 0:
		return "ttl=" + seconds(options.TTL)
	}
	return "true"
}

// Delete deletes a stream. If it does not exist, the error is an *Error with status 404.
func (c *Client) Delete(ctx context.Context, name string) error {
	_, err := c.change(ctx, name, request{method: http.MethodDelete, idempotent: true})
	return err
}

// DeleteIfMatch deletes a stream only if it still ends at tail, so that no unseen append is lost. Otherwise, the
// error is an *Error with status 412. Servers other than Mainstem may ignore the condition.
func (c *Client) DeleteIfMatch(ctx context.Context, name, tail string) error {
	condition := http.Header{"If-Match": {strconv.Quote(tail)}}
	_, err := c.change(ctx, name, request{method: http.MethodDelete, header: condition, idempotent: true})
	return err
}

// DeleteByKey deletes the stream that contains the message with this MessageInfo.Key, provided that it is the last
// message. If later messages exist, DeleteByKey keeps them, and only trims the stream through the key. If the
// stream is already gone, the call succeeds, and does not touch a new stream with the same name.
func (c *Client) DeleteByKey(ctx context.Context, key string) error {
	message, ok := stream.ParseMessageKey(key)
	if !ok {
		return fmt.Errorf("%w: %q is not the key of a message", ErrInvalid, key)
	}
	_, err := c.patch(ctx, string(message.Stream), http.Header{"Stream-Earliest-Offset": {Through(key)}, "Stream-Delete-If-Empty": {"true"}})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// Trim removes a stream's data before an offset, and returns the stream's properties. Only Mainstem supports it.
//
// In place of an offset, you can pass the result of AtIndex or Through. Both round down to the start of an append,
// so they never remove a later message.
func (c *Client) Trim(ctx context.Context, name, offset string) (Info, error) {
	return c.patch(ctx, name, http.Header{"Stream-Earliest-Offset": {offset}})
}

// Erase removes a deleted stream's data from the forks that still inherit it. Only Mainstem supports it.
func (c *Client) Erase(ctx context.Context, name string) error {
	_, err := c.patch(ctx, name, http.Header{"Stream-Erase": {"true"}})
	return err
}

func (c *Client) patch(ctx context.Context, name string, h http.Header) (Info, error) {
	return c.change(ctx, name, request{method: http.MethodPatch, header: h, idempotent: true})
}

// change sends a request to the URL of a stream, and returns the properties in the response.
func (c *Client) change(ctx context.Context, name string, r request) (_ Info, err error) {
	if r.url, err = c.urlOf(name); err != nil {
		return Info{}, err
	}
	do := c.do
	if r.header["Stream-Message-Id"] != nil || r.header["Stream-Message-Ids"] != nil {
		do = c.doWithID
	}
	res, err := do(ctx, r)
	if err != nil {
		return Info{}, err
	}
	return infoFromHeader(name, res.Header), res.Body.Close()
}
