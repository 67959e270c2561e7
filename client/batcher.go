package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/go-faster/jx"

	"mainstem/internal/jsonfields"
	"mainstem/stream"
)

// Concurrent appends share a request to appendsPath if a node has granted a direct ticket; see docs/http-api.md.
// A batch is sent once. An append that it has not stored goes alone, so errors and retries remain with single requests.

const (
	appendsPath = "/v1/appends"

	// A node accepts 256 parts and 1 MiB. A byte needs up to six in JSON.
	partsMax      = 256
	batchBytesMax = 128 << 10
	partBytesMax  = 16 << 10

	// ticketTime is how long the client trusts the response to a request for a ticket.
	ticketTime = 8 * time.Second
	// With more than callsAloneMax calls in flight, the others wait up to askTime for the ticket.
	callsAloneMax = 8
	askTime       = time.Second
)

// batcher joins concurrent appends.
type batcher struct {
	client *Client
	url    string

	mu         sync.Mutex // guards the next fields
	calls      int
	bytesMax   int    // of a batch; it shrinks if the node or a proxy has a lower body limit
	ticket     string // "" if there is none
	renewAt    time.Time
	asking     <-chan struct{} // ends with a request for a ticket; nil if no call has to wait
	open       *batchedRequest // takes further parts; can be nil
	usualBytes int             // of the recent requests; a larger body has to grow
}

type batchedRequest struct {
	body  jx.Writer // lacks the closing bracket
	parts int
	size  int // without escapes and field names

	done    chan struct{} // is closed when the next fields are set
	results partResults   // nil if the request has failed or was not sent
	err     error
}

// newBatcher returns nil if the client cannot batch. Another HTTP client can add a credential for each context, and a
// client without a credential can have that of a proxy.
func newBatcher(c *Client) *batcher {
	base := c.nodes[0].url
	isStream := strings.HasPrefix(appendsPath, strings.TrimSuffix(base.Path, "/")+"/")
	if !c.ownsHTTP || c.authorization == "" && c.tokens == nil || c.retryTimeout < 0 || isStream {
		return nil
	}
	return &batcher{client: c, bytesMax: batchBytesMax, url: base.ResolveReference(&url.URL{Path: appendsPath}).String()}
}

// fitsPart reports whether a part can express an append.
func (o *AppendOptions) fitsPart(data []byte) bool {
	hasMore := o.Seq != "" || o.IfMatch != "" || o.Close || o.Checkpoint != "" || o.Labels != ""
	hasPlainID := o.Producer == nil || o.Producer.ID != "" && !strings.ContainsFunc(o.Producer.ID, func(r rune) bool { return r <= ' ' || r > '~' })
	return !hasMore && hasPlainID && o.ContentType != "" && utf8.ValidString(o.ContentType) &&
		len(data) > 0 && len(data) <= partBytesMax && utf8.Valid(data)
}

// append is Client.change for an append that fits a part. A call without company goes alone at once. Only then does r get
// its header.
func (b *batcher) append(ctx context.Context, name string, r request, options *AppendOptions) (Info, error) {
	canonical, err := stream.ParseName(name)
	if err != nil {
		return Info{}, err
	}
	ticket, asked := b.enter(ctx)
	defer b.leave()
	if ticket == "" || ctx.Err() != nil {
		r.header = options.header()
		if asked != nil {
			defer asked()
			r.header.Set("Stream-Ticket", "new")
			r.onSuccess = b.takeTicket
		}
		return b.client.change(ctx, name, r)
	}
	sentAt := time.Now()
	result, err := b.share(ctx, part{string(canonical), ticket, options, r.body})
	// Only a single request reports whether the stream of a duplicate is closed.
	isDuplicate := result.Duplicate == "true" || options.Producer != nil && result.Status == http.StatusNoContent
	switch {
	case err == nil && result.Status != 0 && !isDuplicate:
		return Info{Name: name, Next: result.NextOffset, NextIndex: result.NextIndex}, nil
	case err == nil || notExecuted(err):
	case r.idempotent:
		r.isUncertain = true
		r.temporary.noteUncertain(sentAt)
	case errors.Is(err, ErrOutcomeUnknown):
		return Info{}, err
	default:
		return Info{}, r.finalError(ctx, err, true)
	}
	r.header = options.header()
	return b.client.change(ctx, name, r)
}

// enter counts a call. It returns the ticket if the call can share a request. If the call must ask for a ticket, it
// returns a function for the end of that request.
func (b *batcher) enter(ctx context.Context) (ticket string, asked func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calls++
	if asking := b.asking; asking != nil && b.calls > callsAloneMax {
		b.mu.Unlock()
		select {
		case <-asking:
		case <-ctx.Done():
		}
		b.mu.Lock()
	}
	switch isFresh := time.Now().Before(b.renewAt); {
	case isFresh && b.calls > 1:
		return b.ticket, nil
	case isFresh:
		return "", nil
	case b.asking != nil || b.ticket == "" && !b.renewAt.IsZero(): // A client that was refused expects no ticket.
		return "", func() {}
	}
	asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTime)
	b.asking = asking.Done()
	return "", func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.asking = nil
		cancel()
	}
}

func (b *batcher) leave() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calls--
}

// takeTicket keeps the direct ticket of a response. A proxy that adds no header has another port, or changes
// Connection, which is only for one hop.
func (b *batcher) takeTicket(res *http.Response) {
	port, ticket, _ := strings.Cut(res.Header.Get("Stream-Direct"), " ")
	u := res.Request.URL
	dialled := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	if res.Header.Get("Connection") != "keep-alive, Stream-Direct" || port != dialled || res.Request.Response != nil {
		ticket = ""
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ticket, b.renewAt = ticket, time.Now().Add(ticketTime)
}

// share adds a part to the next batch. The result has no status if no other part has joined it.
func (b *batcher) share(ctx context.Context, p part) (partResult, error) {
	size := p.size()
	b.mu.Lock()
	if b.open == nil || b.open.parts == partsMax || b.open.size+size > b.bytesMax {
		b.open = &batchedRequest{body: jx.Writer{Buf: append(make([]byte, 0, b.usualBytes), '[')}, done: make(chan struct{})}
		go b.send(context.WithoutCancel(ctx), b.open) // ends with its request, or with the client
	}
	joined, index := b.open, b.open.parts
	if index > 0 {
		joined.body.Comma()
	}
	p.encode(&joined.body)
	joined.parts, joined.size = index+1, joined.size+size
	b.mu.Unlock()
	select {
	case <-joined.done:
	case <-ctx.Done():
		return partResult{}, context.Cause(ctx)
	}
	if joined.results == nil {
		return partResult{}, joined.err
	}
	result := joined.results[index]
	if result.Status >= http.StatusMultipleChoices {
		return result, &Error{Status: result.Status, Reason: result.Problem.Reason, Detail: result.Problem.Detail}
	}
	return result, nil
}

// send sends a batch, after the goroutines that are ready to run have had their turn to join it.
func (b *batcher) send(ctx context.Context, joined *batchedRequest) {
	defer close(joined.done)
	runtime.Gosched()
	b.mu.Lock()
	if b.open == joined {
		b.open = nil
	}
	b.usualBytes = (3*b.usualBytes + len(joined.body.Buf)*5/4) / 4
	b.mu.Unlock()
	if joined.parts == 1 {
		return
	}
	joined.body.ArrEnd()
	joined.results, joined.err = b.exchange(ctx, joined.body.Buf, joined.parts)
	if joined.err != nil || strings.HasPrefix(joined.results[0].Problem.Reason, "TICKET_") {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.renewAt = time.Now() // The appends that now go alone get a new ticket.
		if responseIn(joined.err).Status == http.StatusRequestEntityTooLarge {
			b.bytesMax = min(b.bytesMax, joined.size/2)
		}
	}
}

func (b *batcher) exchange(ctx context.Context, body []byte, parts int) (results partResults, _ error) {
	choice := b.client.choice.Load()
	_, body, err := b.client.readBody(ctx, request{method: http.MethodPost, url: b.url,
		header: http.Header{"Content-Type": {jsonType}}, body: body, isOnce: true})
	if err != nil {
		return nil, err
	}
	if jsonfields.Parse(body, &results) != nil || len(results) != parts {
		return nil, errors.New("the response to " + strconv.Itoa(parts) + " batched appends lacks their results")
	}
	if results[0].Status == http.StatusServiceUnavailable {
		b.client.leaveNode(choice) // A node without a leader would make the single requests wait as long again.
	}
	return results, nil
}
