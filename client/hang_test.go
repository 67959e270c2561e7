package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/tasks"
)

// fakeNetwork has nodes whose host names describe their behaviour. It counts the requests of the node "good".
type fakeNetwork struct {
	start    time.Time
	requests atomic.Int64
}

func (n *fakeNetwork) RoundTrip(r *http.Request) (*http.Response, error) {
	res := &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("a")),
		Header: http.Header{"Stream-Next-Offset": {"1"}, "Stream-Up-To-Date": {"true"}}}
	switch host, probe := r.URL.Host, r.Method == http.MethodOptions; {
	case host == "good" && !probe:
		n.requests.Add(1)
	case host == "down":
		return nil, syscall.ECONNREFUSED
	case host == "leaderless":
		res.StatusCode, res.Header = http.StatusServiceUnavailable, http.Header{"Content-Type": {"application/json"}}
		if r.Method != http.MethodHead {
			res.Body = io.NopCloser(strings.NewReader(`{"reason":"NO_LEADER"}`))
		}
	case host == "draining" && probe:
		return nil, io.EOF
	case (host == "slow" || host == "draining") && !probe:
		return res, tasks.Sleep(r.Context(), time.Minute)
	case host == "hangs-in-body" && !probe:
		body, w := io.Pipe()
		context.AfterFunc(r.Context(), func() { w.CloseWithError(context.Canceled) })
		res.Body = body
	case host == "hangs-later" && probe && time.Since(n.start) < defaultRetryTimeout:
	case strings.HasPrefix(host, "hangs"):
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return res, nil
}

func TestRequestsLeaveANodeThatHangs(t *testing.T) {
	read := func(ctx context.Context, c *Client) (err error) {
		for _, readErr := range c.Read(ctx, "s", Start) {
			err = readErr
		}
		return err
	}
	appendAs := func(p *Producer) func(context.Context, *Client) error {
		return func(ctx context.Context, c *Client) error {
			_, err := c.Append(ctx, "s", []byte("x"), AppendOptions{Producer: p})
			return err
		}
	}
	for name, want := range map[string]struct {
		first    string
		call     func(context.Context, *Client) error
		err      error
		requests int64
	}{
		"read":      {"hangs", read, nil, 1},
		"body":      {"hangs-in-body", read, nil, 1},
		"long wait": {"hangs-later", read, nil, 1},
		"producer":  {"hangs", appendAs(&Producer{ID: "p"}), nil, 1},
		"append":    {"hangs", appendAs(nil), nil, 1},
		"slow":      {"slow", appendAs(nil), nil, 0},
		"draining":  {"draining", appendAs(nil), nil, 0},
		"delete":    {"hangs", func(ctx context.Context, c *Client) error { return c.Delete(ctx, "s") }, errHangs, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			network := &fakeNetwork{start: time.Now()}
			c, _ := New(Config{URL: "http://" + want.first, OtherURLs: []string{"http://good"},
				HTTPClient: &http.Client{Transport: network}})
			if err := want.call(t.Context(), c); !errors.Is(err, want.err) || network.requests.Load() != want.requests {
				t.Errorf("%s: got %v and %d requests", name, err, network.requests.Load())
			}
		})
	}
}

func TestNodesThatAreDownDoNotHideAMissingLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reported error
		c, _ := New(Config{URL: "http://leaderless", OtherURLs: []string{"http://down", "http://down"},
			HTTPClient: &http.Client{Transport: &fakeNetwork{}}, Retrying: func(err error) { reported = err }})
		if _, err := c.Head(t.Context(), "s"); !isNoLeader(err) || !isNoLeader(reported) {
			t.Fatalf("got %v and the report %v, want NO_LEADER", err, reported)
		}
	})
}
