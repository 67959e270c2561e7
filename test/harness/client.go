package harness

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"
)

const (
	requestTimeout = 15 * time.Second
	bodyShown      = 300 // bytes of a response in error messages
	baseStreamPath = "/v1/stream/"
)

// Client sends requests to one server. It does not follow redirects and does not retry. It is safe
// for concurrent use.
type Client struct {
	Base string // http://HOST:PORT
	http *http.Client
}

// Dial connects to an address.
type Dial func(ctx context.Context, network, addr string) (net.Conn, error)

// NewClient returns a client with its own connections.
func NewClient(base string) *Client { return NewClientVia(base, nil) }

// NewClientVia returns a client that connects with dial. If dial is nil, it connects directly.
func NewClientVia(base string, dial Dial) *Client {
	if dial == nil {
		dial = (&net.Dialer{Timeout: requestTimeout}).DialContext
	}
	return &Client{Base: base, http: &http.Client{
		Transport: &http.Transport{
			DialContext:         dial,
			MaxIdleConnsPerHost: 128,
			IdleConnTimeout:     5 * time.Second, // A node closes a connection that is unused for its first 10 s.
			DisableCompression:  true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// CloseIdle closes the connections without a request.
func (c *Client) CloseIdle() { c.http.CloseIdleConnections() }

// Answer is a complete response.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
	Last   bool // The response has "Connection: close", which net/http removes from Header.
}

// String returns the response in one line. It shortens a long body.
func (a Answer) String() string {
	body := a.Body
	if len(body) > bodyShown {
		body = append(bytes.Clone(body[:bodyShown]), "…"...)
	}
	return fmt.Sprintf("%d %v %q", a.Status, a.Header, body)
}

// Refused is the error for a response with an unexpected status.
type Refused struct{ Answer Answer }

func (r *Refused) Error() string { return "unexpected response: " + r.Answer.String() }

// Next returns the offset for the next request.
func (a Answer) Next() string { return a.Header.Get("Stream-Next-Offset") }

// UpToDate reports whether the response ends at the tail.
func (a Answer) UpToDate() bool { return a.Header.Get("Stream-Up-To-Date") == "true" }

// Closed reports whether the response ends at the end of a closed stream.
func (a Answer) Closed() bool { return a.Header.Get("Stream-Closed") == "true" }

// Headers returns a header from a list of names and values: name, value, name, value.
func Headers(pairs ...string) http.Header {
	h := http.Header{}
	for i := 0; i+1 < len(pairs); i += 2 {
		h.Add(pairs[i], pairs[i+1])
	}
	return h
}

// Do sends a request. The target has the escaped path and the query, and Do sends it unchanged.
func (c *Client) Do(ctx context.Context, method, target string, h http.Header, body io.Reader) (Answer, error) {
	return c.doWithin(ctx, requestTimeout, method, target, h, body)
}

func (c *Client) doWithin(
	ctx context.Context, timeout time.Duration, method, target string, h http.Header, body io.Reader,
) (Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, Limit(timeout))
	defer cancel()
	res, err := c.open(ctx, method, target, h, body)
	if err != nil {
		return Answer{}, err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	if err != nil {
		return Answer{}, fmt.Errorf("%s %s: read body after %d: %w", method, target, res.StatusCode, err)
	}
	return Answer{Status: res.StatusCode, Header: res.Header, Body: data, Last: res.Close}, nil
}

func (c *Client) open(ctx context.Context, method, target string, h http.Header, body io.Reader) (*http.Response, error) {
	u, err := url.Parse(c.Base + target)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, c.Base, body)
	if err != nil {
		return nil, err
	}
	req.URL = u
	for k, v := range h {
		req.Header[k] = v
	}
	return c.http.Do(req)
}

// Get sends a GET.
func (c *Client) Get(target string, h http.Header) (Answer, error) {
	return c.Do(context.Background(), http.MethodGet, target, h, nil)
}

// StreamPath returns the path of a stream. The name must be escaped.
func StreamPath(name string) string { return baseStreamPath + name }

// Create sends a PUT for a stream.
func (c *Client) Create(name string, h http.Header, body string) (Answer, error) {
	return c.send(http.MethodPut, name, h, body)
}

// Append sends a POST for a stream.
func (c *Client) Append(name string, h http.Header, body string) (Answer, error) {
	return c.send(http.MethodPost, name, h, body)
}

// Delete sends a DELETE for a stream.
func (c *Client) Delete(name string) (Answer, error) {
	return c.send(http.MethodDelete, name, nil, "")
}

// Head sends a HEAD for a stream.
func (c *Client) Head(name string, h http.Header) (Answer, error) {
	return c.send(http.MethodHead, name, h, "")
}

func (c *Client) send(method, name string, h http.Header, body string) (Answer, error) {
	var r io.Reader
	if body != "" {
		r = bytes.NewReader([]byte(body))
	}
	return c.Do(context.Background(), method, StreamPath(name), h, r)
}
