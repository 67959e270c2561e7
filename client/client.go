package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"mainstem/internal/backoff"
	"mainstem/internal/tasks"
	"mainstem/internal/unsent"
)

const (
	defaultRetryTimeout = 30 * time.Second
	retryNoticeAfter    = time.Second
	dialTimeout         = 30 * time.Second
	failoverDialTimeout = 5 * time.Second // if there are other nodes
)

var retryPauses = backoff.Policy{Min: 100 * time.Millisecond, Max: 5 * time.Second}

// Config configures a Client. Only URL is required.
type Config struct {
	// URL is the base URL of the streams, such as http://127.0.0.1:4437/v1/stream.
	URL string
	// OtherURLs are the base URLs of further nodes of the same cluster, with the same path as URL. If a
	// node fails, hangs or has no room for a live reader, the client continues with the next one.
	OtherURLs []string
	// AllowStale permits reads while the cluster has no leader. After the first such read, Read, Head and
	// List may return old data, even when the cluster has a leader again. Client.Stale reports this state.
	AllowStale bool
	// Authorization is the value of the Authorization header, such as "Bearer KEY".
	Authorization string
	// Token replaces Authorization for tokens that expire. It returns a token without "Bearer". The client calls it
	// before the first request and whenever the server rejects the last result, and then repeats the request. It
	// makes one call at a time. After the first success, it repeats a call for up to RetryTimeout if the call fails or
	// returns an expired token. After two new tokens that were also forbidden (403), it asks for the next one of this
	// kind at most every 5 s. A Writer cannot renew its lease while it waits for a token, so choose a
	// WriterOptions.Lease that is longer than this wait.
	Token func(ctx context.Context) (string, error)
	// RetryTimeout limits the time without progress in which a request is repeated. It begins with the first
	// failure. The default is 30 s. If it is negative, the client sends each request once.
	RetryTimeout time.Duration
	// Retrying is called before each repetition once failures of the server delay a request by over a second.
	// Concurrent requests call it concurrently. It may be nil.
	Retrying func(err error)
	// HTTPClient sends the requests. Its timeouts must be longer than a long-poll of the server. The
	// default is a new client that waits up to 90 s for a response, and 45 s in a live read. Leave Timeout at 0, because it
	// also ends a transfer that makes progress. Use the ResponseHeaderTimeout of its transport instead.
	// With OtherURLs, it must not limit the number of connections, because probes need their own.
	// With your own client, concurrent appends share no request, and a burst of calls is not limited to 64 connections.
	// Unless it has a CheckRedirect function, it gets the one of this package.
	HTTPClient *http.Client
}

// Client sends requests to one server or cluster. It is safe for concurrent use.
type Client struct {
	http          *http.Client
	ownsHTTP      bool   // New has created http.
	base          string // URL of the streams; ends with a slash
	authorization string
	tokens        *tokenSource // nil without Config.Token
	retryTimeout  time.Duration
	allowStale    bool
	retrying      func(error)
	batcher       *batcher // can be nil
	producers     producerPool

	writers, requests *scope // Close ends them in this order.

	nodes        []*node
	choice       atomic.Uint64 // number of changes of the node; see nodeAt
	readsLocally atomic.Bool   // reads use the replica of the current node
	supportsIDs  atomic.Bool   // The last append with an ID was confirmed.
}

// New returns a client. It returns an error if a URL is invalid, and does not connect to the
// server.
func New(cfg Config) (*Client, error) {
	nodes, err := parseNodes(append([]string{cfg.URL}, cfg.OtherURLs...))
	if err != nil {
		return nil, err
	}
	if err := checkUnit("RetryTimeout", cfg.RetryTimeout); err != nil {
		return nil, err
	}
	c := &Client{
		http: cfg.HTTPClient, base: strings.TrimSuffix(cfg.URL, "/") + "/",
		authorization: cfg.Authorization, retryTimeout: cmp.Or(cfg.RetryTimeout, defaultRetryTimeout),
		allowStale: cfg.AllowStale, nodes: nodes, retrying: cfg.Retrying,
		ownsHTTP: cfg.HTTPClient == nil, writers: newScope(), requests: newScope(),
	}
	if cfg.Token != nil {
		if cfg.Authorization != "" {
			return nil, errors.New("the Config has both Authorization and Token; set only one of them")
		}
		c.tokens = &tokenSource{fetch: cfg.Token, fetching: make(chan struct{}, 1)}
	}
	if c.ownsHTTP {
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.MaxIdleConnsPerHost = transport.MaxIdleConns // Concurrent requests reuse their connections.
		dialer := &net.Dialer{Timeout: dialTimeout, Control: unsent.Limit}
		if len(nodes) > 1 {
			dialer.Timeout = failoverDialTimeout
		}
		transport.DialContext = dialer.DialContext
		// Without pings, each repetition of a request would use the same dead HTTP/2 connection.
		transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: liveSilenceMax - pingTimeout, PingTimeout: pingTimeout}
		c.http = &http.Client{Transport: transport}
	}
	if c.http.CheckRedirect == nil {
		c.http = new(*c.http) // The caller may use its client elsewhere.
		c.http.CheckRedirect = CheckRedirect
	}
	c.batcher = newBatcher(c)
	return c, nil
}

// Stale reports whether the client has begun to read from a node without a leader. See Config.AllowStale.
func (c *Client) Stale() bool { return c.readsLocally.Load() }

// request is an HTTP request that can be sent several times.
type request struct {
	method         string
	url            string
	header         http.Header
	body           []byte
	canReadLocally bool // A node without a leader can respond from its replica.
	idempotent     bool // A repetition has no effect if the server has already executed the request.
	isAppend       bool // The caller must learn of an unknown outcome, also after the last repetition.
	isLive         bool // The server waits for new data.
	isUrgent       bool // The request belongs to a live read or a lease, so it never waits behind a burst of calls.
	isUncertain    bool // A batch may already have executed the request.
	isOnce         bool // The request is not repeated.
	keepsToken     bool // The request belongs to a call that has already had its chance of a new token.
	// silence replaces silenceMax until the response begins, and doubles after each attempt that reaches it. It is 0
	// for the default.
	silence time.Duration
	// temporary is the producer in the header if the client has chosen a temporary one, and otherwise nil.
	temporary *temporaryProducer
	// onHeader receives the header of each response, whatever its status. It can be nil.
	onHeader func(http.Header)
	// onSuccess receives the response that the caller gets. It can be nil.
	onSuccess func(*http.Response)
}

// do sends a request and repeats it while that is safe and the retry timeout has not passed. The
// response has a status below 300, or 304. The caller must close its body.
func (c *Client) do(ctx context.Context, r request) (*http.Response, error) {
	if r.isLive && c.ownsHTTP {
		r.silence = liveSilenceMax // It doubles for a server with longer long-polls.
	}
	ctx, cancel := c.requests.bind(ctx)
	res, err := c.repeat(ctx, r)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	r.temporary.noteSuccess(res)
	if r.onSuccess != nil {
		r.onSuccess(res)
	}
	res.Body = endingBody{res.Body, func() { cancel(nil) }}
	return res, nil
}

func (c *Client) repeat(ctx context.Context, r request) (*http.Response, error) {
	if ctx.Err() != nil && !r.isUncertain { // The request is not sent, so its outcome is certain.
		return nil, context.Cause(ctx)
	}
	if r.temporary.mayBeForgotten() {
		return nil, errTooLate
	}
	start, p := time.Now(), patience{limit: c.retryTimeout}
	uncertain := r.isUncertain // an earlier attempt may have been executed
	var noLeader error         // the last response of a node without a leader
	for {
		choice, sentAt, moves := c.choice.Load(), time.Now(), new(watch)
		res, err := c.sendWithToken(ctx, r, choice, moves)
		if err == nil {
			return res, nil
		}
		if !notExecuted(err) {
			r.temporary.noteUncertain(sentAt)
		}
		if r.method == http.MethodHead && responseIn(err).Status == http.StatusServiceUnavailable {
			err = c.explainHead(ctx, r, err)
		}
		if errors.Is(err, silenceError{}) {
			r.silence *= 2 // for a node or a link that is slower than expected
		}
		if uncertain && r.method == http.MethodDelete && responseIn(err).Status == http.StatusNotFound {
			return &http.Response{StatusCode: http.StatusNoContent, Header: http.Header{}, Body: http.NoBody}, nil
		}
		if r.isLive && hasWaited(err, time.Since(sentAt)) {
			p = patience{limit: c.retryTimeout}
		}
		p.fail(time.Since(sentAt) - moves.sentFor(sentAt))
		if p.failures >= len(c.nodes) && isNoLeader(err) && c.allowStale && r.canReadLocally && !c.Stale() {
			c.readsLocally.Store(true)
			continue
		}
		if isNoLeader(err) {
			noLeader = err
		} else if noLeader != nil && isDialError(err) {
			err = noLeader // It explains more than the nodes that are down. Neither request was executed.
		}
		wait := max(p.nextPause(), responseIn(err).RetryAfter)
		if ctx.Err() == nil && isNodeFailure(err) {
			c.leaveNode(choice)
			if triedAll := p.failures%len(c.nodes) == 0; !triedAll {
				wait = 0
			}
		}
		if r.isOnce || !r.canRepeat(err) || !p.allows(wait) {
			return nil, r.finalError(ctx, err, uncertain)
		}
		if c.retrying != nil && ctx.Err() == nil && isNodeFailure(err) && time.Since(start)+wait > retryNoticeAfter {
			c.retrying(err)
		}
		if tasks.Sleep(ctx, wait) != nil || r.temporary.mayBeForgotten() {
			return nil, r.finalError(ctx, err, uncertain)
		}
		uncertain = uncertain || !notExecuted(err)
	}
}

// send sends a request once, to the node of a choice. It returns an *Error if the status is not a
// success.
func (c *Client) send(ctx context.Context, r request, choice uint64, moves *watch, authorization string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, r.url, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	node := c.nodeAt(choice).url
	req.URL.Scheme, req.URL.User, req.URL.Host, req.Host = node.Scheme, node.User, node.Host, node.Host
	if r.canReadLocally && c.Stale() {
		req.Header.Set("Stream-Read-Consistency", "local")
	}
	maps.Copy(req.Header, r.header)
	if authorization != "" {
		req.Header.Set("Authorization", authorization)
	}
	res, err := c.gateOf(r, choice).pass(ctx, func() (*http.Response, error) { return c.sendWatched(req, r, choice, moves) })
	if err != nil {
		return nil, err
	}
	if r.onHeader != nil {
		r.onHeader(res.Header)
	}
	if last := res.Request; last != nil && last.Response != nil && last.Method != r.method {
		defer res.Body.Close() // The success of this GET says nothing about the write.
		return nil, &Error{Status: last.Response.StatusCode,
			Detail: "a redirect has turned a write into a read; use the URL of a node, or let the proxy send status 307 or 308"}
	}
	if res.StatusCode >= http.StatusMultipleChoices && res.StatusCode != http.StatusNotModified {
		defer res.Body.Close()
		return nil, readError(res)
	}
	return res, nil
}

// canRepeat reports whether a repetition of the request is safe and can succeed.
func (r request) canRepeat(err error) bool {
	if r.method == http.MethodDelete && errors.Is(err, errHangs) {
		return false // After a success, the caller could create the stream again, and the node could then delete it.
	}
	if failed, ok := errors.AsType[*tokenError](err); ok {
		return failed.isTemporary
	}
	var e *Error
	if !errors.As(err, &e) {
		return !isHandshakeError(err) && (r.idempotent || notExecuted(err))
	}
	switch e.Status {
	case http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented, http.StatusInsufficientStorage:
		return false
	case http.StatusServiceUnavailable:
		return r.idempotent || notExecuted(err)
	}
	return e.Status >= http.StatusInternalServerError && r.idempotent
}

// finalError returns the error of a request that is not repeated again. With uncertain, the server may have
// executed an earlier attempt.
func (r request) finalError(ctx context.Context, err error, uncertain bool) error {
	if ctx.Err() == nil {
		err = markUnavailable(err)
	}
	if r.method == http.MethodPost && !r.idempotent && !notExecuted(err) {
		return &unknownOutcomeError{cause: err}
	}
	isUnknown := r.isAppend && (!notExecuted(err) || uncertain && !refutesEarlierAttempts(err))
	err = cmp.Or(context.Cause(ctx), err)
	if isUnknown {
		return &unknownOutcomeError{cause: err, hasProducer: true}
	}
	return err
}
