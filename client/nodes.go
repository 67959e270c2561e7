package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"mainstem/internal/tasks"
)

const (
	probeInterval = 2 * time.Second // while a request waits
	probeTimeout  = 3 * time.Second
)

var errHangs = errors.New("the node has stopped responding; it may still execute the request")

// node is one server of a cluster.
type node struct {
	url           *url.URL
	reads, writes *gate

	mu       sync.Mutex // guards the result of the last probe, which concurrent requests share
	probedAt time.Time
	probeErr error
}

// ParseBaseURL parses an HTTP or HTTPS URL without a query or a fragment. The error contains no credentials.
func ParseBaseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" && !strings.ContainsAny(text, "?#") {
		return u, nil
	}
	if i := strings.LastIndex(text, "@"); i >= 0 {
		text = "..." + text[i:]
	}
	if i := strings.IndexAny(text, "?#"); i >= 0 {
		text = text[:i+1] + "..."
	}
	return nil, fmt.Errorf("%q is not a base URL; use a URL such as http://127.0.0.1:4437/v1/stream", text)
}

// Probe sends "OPTIONS *" without credentials to the server of a URL. This request has no effect and needs no
// leader. Every response is a success, except that the error is an *Error if the URL must use https.
func Probe(ctx context.Context, via http.RoundTripper, server *url.URL) error {
	if via == nil {
		via = http.DefaultTransport
	}
	req := &http.Request{Method: http.MethodOptions, Header: http.Header{},
		URL: &url.URL{Scheme: server.Scheme, Host: server.Host, Opaque: "*"}}
	res, err := via.RoundTrip(req.WithContext(ctx))
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if e := readError(res); e.needsTLS {
		return e
	}
	return nil
}

func parseNodes(urls []string) (nodes []*node, err error) {
	for _, text := range urls {
		u, err := ParseBaseURL(text)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, &node{url: u, reads: newGate(true), writes: newGate(false)})
		if first := nodes[0].url; strings.TrimSuffix(u.Path, "/") != strings.TrimSuffix(first.Path, "/") {
			return nil, fmt.Errorf("%s and %s have different paths; use the same path for all nodes",
				first.Redacted(), u.Redacted())
		}
	}
	return nodes, nil
}

// nodeAt returns the node that the client uses with a choice.
func (c *Client) nodeAt(choice uint64) *node { return c.nodes[choice%uint64(len(c.nodes))] }

// leaveNode selects the next node, unless a concurrent request has already changed the choice.
func (c *Client) leaveNode(choice uint64) { c.choice.CompareAndSwap(choice, choice+1) }

// sendWatched sends a request, and cancels it if it makes no progress before the caller has closed the response. With
// several nodes, probes notice a node that hangs much earlier. A timeout could not distinguish it from a long-poll.
func (c *Client) sendWatched(req *http.Request, r request, choice uint64, moves *watch) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	giveUp := func(cause error) {
		c.leaveNode(choice)
		cancel(cause)
		if r.isLive && c.ownsHTTP { // If the network has changed, they are dead too, and each would cost another timeout.
			c.http.CloseIdleConnections()
		}
	}
	if r.silence == 0 && c.ownsHTTP { // Another HTTP client can permit longer long-polls.
		r.silence = silenceMax
	}
	moves.begin(req, r.body, r.silence, func() { giveUp(silenceError{}) })
	if len(c.nodes) > 1 {
		go func() { // ends with the request, or after the probes that have begun
			for tasks.Sleep(ctx, probeInterval) == nil {
				probedAt := time.Now()
				// On a slow link, a transfer can keep the probe from arriving.
				if c.hangs(ctx, c.nodeAt(choice)) && !moves.hasMovedSince(probedAt.Add(-probeInterval/2)) {
					giveUp(errHangs)
				}
			}
		}()
	}
	res, err := c.http.Do(req.WithContext(ctx))
	moves.endUpload()
	if err != nil {
		cancel(nil)
		if cause := context.Cause(ctx); errors.Is(cause, errHangs) {
			err = fmt.Errorf("%s: %w", req.URL.Host, errHangs)
		} else if u, ok := errors.AsType[*url.Error](err); ok && errors.Is(cause, silenceError{}) {
			u.Err = cause
		}
		return nil, moves.abandon(err)
	}
	body := receivedBody{res.Body, moves, moves.timer, silenceMax, func() error { return context.Cause(ctx) }}
	if r.isLive {
		body.limit = liveSilenceMax
	}
	res.Body = endingBody{body, func() { cancel(nil) }}
	return res, nil
}

// hangs reports whether a probe of n times out while another node responds. A refused probe does not count,
// because a node that shuts down completes its requests.
func (c *Client) hangs(ctx context.Context, n *node) bool {
	return errors.Is(c.probe(ctx, n), context.DeadlineExceeded) &&
		slices.ContainsFunc(c.nodes, func(other *node) bool { return other != n && c.probe(ctx, other) == nil })
}

func (c *Client) probe(ctx context.Context, n *node) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.probedAt) >= probeInterval {
		ctx, end := c.requests.bind(context.WithoutCancel(ctx))
		defer end(nil)
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		n.probeErr = Probe(ctx, c.http.Transport, n.url)
		n.probedAt = time.Now()
	}
	return n.probeErr
}
