package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"mainstem/internal/tasks"
	"mainstem/stream"
)

// Offsets that are valid for every stream.
const (
	Start = "-1"  // before the first data
	Now   = "now" // at the tail
)

var errNoOffset = errors.New("no Stream-Next-Offset header")

// Chunk is the part of a stream that one response contains.
type Chunk struct {
	Data        []byte // a JSON array of messages if ContentType is application/json
	ContentType string
	Next        string // offset after the chunk
	UpToDate    bool   // the chunk ends at the tail
	Closed      bool   // the stream is closed, and the chunk ends at its tail
	CloseReason string // with Closed: ClosedByLease if the writer has failed or died, and otherwise ""; see Err

	// Index is the index of the chunk's first message, and NextIndex that of the message at Next. Both are nil if
	// the stream has no indexes.
	Index, NextIndex *uint64

	endsWithWill bool   // of a failed writer
	failure      error  // see Err
	noLeader     bool   // the node could not confirm that its replica is current
	cursor       string // for the next live read
	unwanted     uint64 // number of messages before the one that AtIndex or AtKey names
}

// Err returns an error that matches ErrWriterFailed if this is the last chunk of a stream whose writer failed
// without a will. The chunk's data is still valid. If you use the function Messages, it reports this error for
// you.
func (c Chunk) Err() error { return c.failure }

// Read yields a stream's data in chunks, from an offset or a position, such as Last(10), up to the tail.
//
// Interrupted transfers are retried, so the sequence contains all data once and in order. If a request fails for
// good, the sequence ends with the error, and you can resume from the last chunk's Next. If no node can reach a
// leader, the sequence yields the available data and then ErrStale, unless Config.AllowStale is set. To find out
// whether a closed stream is complete, call Chunk.Err on its last chunk.
func (c *Client) Read(ctx context.Context, name, offset string) iter.Seq2[Chunk, error] {
	return c.chunks(ctx, name, offset, catchUp)
}

// Follow is like Read, but waits for new data at the tail. The sequence ends when the stream is closed, or with an
// error when ctx ends. If a server rule sets wait_for_creation, Follow also waits for a missing stream, and until
// then yields chunks without data or a content type.
//
// Follow resolves Now to an offset once, in its first successful request. If it later fails before any data has
// arrived, it yields an empty chunk with that offset before the error, so that you can resume without a gap.
func (c *Client) Follow(ctx context.Context, name, offset string) iter.Seq2[Chunk, error] {
	return c.chunks(ctx, name, offset, longPoll)
}

// FollowSSE is like Follow, but receives new data as server-sent events. This saves a request per chunk, which
// lowers the latency on a slow network. In a text stream, each CR and CRLF arrives as LF.
func (c *Client) FollowSSE(ctx context.Context, name, offset string) iter.Seq2[Chunk, error] {
	return c.chunks(ctx, name, offset, sse)
}

// FollowPersistent is like Follow, but keeps going until the stream is closed. Use it for a feed that is open all day.
//
//   - It survives outages of any length, also of Config.Token once that has returned a token. As a result, it never
//     reports an unreachable URL.
//   - It waits for a missing stream, and then reads it from its start. It does the same if the stream expires or is
//     deleted later.
//   - If retention has removed unread data, it skips to the oldest remaining data.
//   - After a cluster restore, it continues with the first data that was appended since.
//
// The sequence still ends with an error if the credential is invalid or lacks permission, or when ctx ends.
func (c *Client) FollowPersistent(ctx context.Context, name, offset string) iter.Seq2[Chunk, error] {
	return c.chunks(ctx, name, offset, persistent)
}

// readMode is the way in which a read continues at the tail.
type readMode int

const (
	catchUp readMode = iota // not at all
	longPoll
	sse
	persistent // with long-polls
)

// reader is the state of one iteration over the chunks of a stream.
type reader struct {
	client *Client
	name   string
	target string // URL of the stream
	mode   readMode
	yield  func(Chunk, error) bool

	offset, cursor string  // of the next request
	contentType    string  // "" until a response has it
	nextIndex      *uint64 // number of the message at offset
	waits          bool    // The next request is a live read.
	start          *Chunk  // the result for Now, until the caller has a chunk
	leaderless     int     // number of nodes that had neither a leader nor more data
	hasContact     bool    // A node has responded.
	failures       int     // of a persistent read, since its last chunk
	isDone         bool
}

func (c *Client) chunks(ctx context.Context, name, offset string, mode readMode) iter.Seq2[Chunk, error] {
	return func(yield func(Chunk, error) bool) {
		target, err := c.urlOf(name)
		r := reader{client: c, name: name, target: target, mode: mode, yield: yield, offset: offset}
		for err == nil && !r.isDone {
			err = c.repeatInterrupted(ctx, func() error { return r.step(ctx) })
			if err != nil && mode == persistent {
				err = r.persist(ctx, err)
			}
		}
		if err == nil || r.start != nil && ctx.Err() == nil && !yield(*r.start, nil) {
			return
		}
		yield(Chunk{}, err)
	}
}

// step sends one request, and passes on its chunks.
func (r *reader) step(ctx context.Context) error {
	if r.mode == sse && r.waits && r.contentType != "" { // The response to SSE lacks the content type.
		err := r.readEvents(ctx)
		if err == nil && !r.isDone {
			_ = tasks.Sleep(ctx, rand.N(retryPauses.Min)) // The next request reports the end of ctx.
		}
		return err
	}
	choice, from := r.client.choice.Load(), r.offset
	chunk, err := r.readChunk(ctx)
	beginsToFollow := r.mode != catchUp && !r.waits && (from == Start || from == Now)
	switch {
	case beginsToFollow && responseIn(err).Status == http.StatusNotFound:
		r.offset, r.waits = Start, true // A rule can let a long-poll wait for the stream. All its data is new.
		return nil
	case err != nil:
		return err
	case beginsToFollow && from == Now && !chunk.Closed && !chunk.hasData():
		// A live read from Now would evaluate it again with each repetition, and skip the data in between.
		r.advance(chunk)
		r.start, r.waits = &chunk, true
		return nil
	}
	r.deliver(chunk)
	if !r.isDone && chunk.noLeader && !chunk.UpToDate && chunk.Next == from {
		return r.findLeader(choice)
	}
	return nil
}

// deliver passes a chunk to the caller.
func (r *reader) deliver(chunk Chunk) {
	p, _ := stream.ParsePosition(r.offset)
	if p != nil && (p.Kind == stream.IndexPosition || p.Kind == stream.KeyPosition) && chunk.Index != nil {
		chunk.unwanted = p.Number - min(p.Number, *chunk.Index)
	}
	if chunk.CloseReason == ClosedByLease && !chunk.endsWithWill {
		chunk.failure = fmt.Errorf("read %s: %w", r.name, ErrWriterFailed)
	}
	r.advance(chunk)
	r.start = nil
	r.isDone = !r.yield(chunk, nil) || chunk.Closed || chunk.UpToDate && r.mode == catchUp
}

func (r *reader) advance(chunk Chunk) {
	r.offset, r.cursor, r.nextIndex = chunk.Next, chunk.cursor, chunk.NextIndex
	r.waits, r.hasContact, r.failures = r.waits || chunk.UpToDate, true, 0
	if chunk.ContentType != "" {
		r.contentType = chunk.ContentType
	}
}

// findLeader selects the next request after a node without a leader had no more data. Only a leader can confirm
// the tail.
func (r *reader) findLeader(choice uint64) error {
	c := r.client
	switch r.leaderless++; {
	case r.mode != catchUp:
		r.waits = true
	case c.choice.Load() != choice: // It is not known which node has responded.
		r.leaderless--
	case r.leaderless < len(c.nodes):
		c.leaveNode(choice)
	case c.allowStale && r.leaderless == len(c.nodes):
		c.readsLocally.Store(true)
	default:
		return ErrStale
	}
	return nil
}

// url returns the URL of the next request. live is "" for a read that does not wait.
func (r *reader) url(live string) string {
	target := r.target + "?offset=" + url.QueryEscape(r.offset)
	if live != "" {
		target += "&live=" + live
	}
	if live != "" && r.cursor != "" {
		target += "&cursor=" + url.QueryEscape(r.cursor)
	}
	return target
}

// readChunk returns the data after the offset. With r.waits, it waits for new data, for as long as the server allows.
func (r *reader) readChunk(ctx context.Context) (Chunk, error) {
	req := request{method: http.MethodGet, idempotent: true, isLive: r.waits, isUrgent: r.mode != catchUp}
	if r.waits {
		req.url = r.url("long-poll")
	} else {
		// An old replica would let a follower begin before the tail.
		req.url, req.canReadLocally = r.url(""), r.mode == catchUp || r.offset != Now
		if r.offset == Start || r.offset == Now {
			req.header = noRules() // Only a long-poll waits for the creation of the stream.
		}
	}
	h, data, err := r.client.readBody(ctx, req)
	if err != nil {
		return Chunk{}, err
	}
	if h.Get("Stream-Next-Offset") == "" {
		target, _ := url.Parse(req.url) // The request was sent.
		return Chunk{}, fmt.Errorf("the response to GET %s has %w", target.Redacted(), errNoOffset)
	}
	return chunkFromHeader(h, data), nil
}

// noRules returns the header with which a rule of the server neither creates a missing stream nor waits for it.
func noRules() http.Header { return http.Header{"Stream-Rules": {"none"}} }

func (c Chunk) hasData() bool {
	for range c.Messages() {
		return true
	}
	return false
}

// withCloseReason ignores an ordinary close, which server-sent events do not name.
func (c Chunk) withCloseReason(reason string, endsWithWill bool) Chunk {
	if c.Closed && reason == ClosedByLease {
		c.CloseReason, c.endsWithWill = reason, endsWithWill
	}
	return c
}

func chunkFromHeader(h http.Header, data []byte) Chunk {
	return Chunk{
		Index: indexFromHeader(h, "Stream-Index"), NextIndex: indexFromHeader(h, "Stream-Next-Index"),
		Data: data, ContentType: h.Get("Content-Type"), Next: h.Get("Stream-Next-Offset"),
		UpToDate: isTrue(h.Get("Stream-Up-To-Date")),
		Closed:   isTrue(h.Get("Stream-Closed")), cursor: h.Get("Stream-Cursor"),
		noLeader: h.Get("Stream-Staleness") != "",
	}.withCloseReason(h.Get("Stream-Close-Reason"), isTrue(h.Get("Stream-Close-Will")))
}

// readBody returns the header and the whole body of a response. The error is an *interruptedError if the transfer breaks.
func (c *Client) readBody(ctx context.Context, r request) (http.Header, []byte, error) {
	res, err := c.do(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	defer res.Body.Close()
	data, err := readAll(res)
	if err != nil {
		return nil, nil, &interruptedError{err}
	}
	if res.StatusCode == http.StatusNoContent { // Not all servers add the header to the timeout of a long-poll.
		res.Header.Set("Stream-Up-To-Date", "true")
	}
	return res.Header, data, nil
}

// readAll returns the body of a response. If its length is known and plausible, it needs only one buffer.
func readAll(res *http.Response) ([]byte, error) {
	const trustedBytesMax = 16 << 20
	if res.ContentLength <= 0 || res.ContentLength > trustedBytesMax {
		return io.ReadAll(res.Body)
	}
	data := bytes.NewBuffer(make([]byte, 0, res.ContentLength+bytes.MinRead))
	_, err := data.ReadFrom(res.Body)
	return data.Bytes(), err
}

// repeatInterrupted calls read again while it returns an *interruptedError. Such a response has made progress until it
// broke, so only its silence counts towards the retry timeout.
func (c *Client) repeatInterrupted(ctx context.Context, read func() error) error {
	for p := (patience{limit: c.retryTimeout}); ; {
		err := read()
		if !errors.As(err, new(*interruptedError)) {
			return err
		}
		var idle time.Duration
		if errors.Is(err, silenceError{}) {
			idle = silenceMax
		}
		p.fail(idle)
		pause := p.nextPause()
		ctx, cancel := c.requests.bind(ctx)
		isOver := !p.allows(pause) || tasks.Sleep(ctx, pause) != nil
		err = cmp.Or(context.Cause(ctx), err)
		cancel(nil)
		if isOver {
			return err
		}
	}
}

// interruptedError is the error of a response that ended before it was complete.
type interruptedError struct{ err error }

func (e *interruptedError) Error() string        { return "the response was interrupted: " + e.err.Error() }
func (e *interruptedError) Is(target error) bool { return target == ErrUnavailable }
func (e *interruptedError) Unwrap() error        { return e.err }
