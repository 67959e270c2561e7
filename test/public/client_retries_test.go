package public

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"mainstem/client"
)

// attempt is the result of one HTTP request of a test.
type attempt struct {
	status int // 0 for err
	body   string
	header map[string]string
	err    error
}

// fakeServer returns the attempts in order, and repeats the last one.
type fakeServer struct {
	attempts []attempt
	requests int
}

func (s *fakeServer) RoundTrip(r *http.Request) (*http.Response, error) {
	a := s.attempts[min(s.requests, len(s.attempts)-1)]
	s.requests++
	if a.status == 0 {
		return nil, a.err
	}
	h := http.Header{}
	for name, value := range a.header {
		h.Set(name, value)
	}
	var body io.Reader = strings.NewReader(a.body)
	if a.err != nil { // after the body
		body = io.MultiReader(body, iotest.ErrReader(a.err))
	}
	return &http.Response{StatusCode: a.status, Header: h, Body: io.NopCloser(body), Request: r}, nil
}

func (s *fakeServer) client(t *testing.T) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{URL: "http://server/v1/stream", HTTPClient: &http.Client{Transport: s}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func problem(status int, reason string) attempt {
	return attempt{status: status, body: `{"reason":"` + reason + `"}`,
		header: map[string]string{"Content-Type": "application/problem+json"}}
}

// statusOf returns the status of the response that has caused an error, or 0.
func statusOf(err error) int {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Status
	}
	return 0
}

func TestRequestsAreRepeatedOnlyIfThatIsSafe(t *testing.T) {
	appendPlain := func(ctx context.Context, c *client.Client) error {
		_, err := c.Append(ctx, "s", []byte("x"), client.AppendOptions{ContentType: "text/plain"})
		return err
	}
	appendAsProducer := func(ctx context.Context, c *client.Client) error {
		_, err := c.Append(ctx, "s", []byte("x"),
			client.AppendOptions{ContentType: "text/plain", Producer: &client.Producer{ID: "p"}})
		return err
	}
	appendIf := func(ctx context.Context, c *client.Client) error {
		_, err := c.Append(ctx, "s", []byte("x"), client.AppendOptions{ContentType: "text/plain", IfMatch: client.Start})
		return err
	}
	duplicate := attempt{status: 204, header: map[string]string{"Producer-Epoch": "0"}}
	remove := func(ctx context.Context, c *client.Client) error { return c.Delete(ctx, "s") }
	success, lost := attempt{status: 204}, attempt{err: io.ErrUnexpectedEOF}
	refused := attempt{err: &net.OpError{Op: "dial", Err: errors.New("refused")}}
	for name, c := range map[string]struct {
		send     func(context.Context, *client.Client) error
		first    attempt
		then     attempt
		requests int
		err      error // nil, client.ErrOutcomeUnknown, or an *Error with the status
	}{
		"append, no connection":              {appendPlain, refused, success, 2, nil},
		"append, lost response":              {appendPlain, lost, success, 2, nil},
		"append, lost response, then closed": {appendPlain, lost, problem(409, "STREAM_CLOSED"), 2, client.ErrOutcomeUnknown},
		"append, no room for a producer":     {appendPlain, problem(413, "TOO_MANY_PRODUCERS"), success, 2, nil},
		"append if, lost position":           {appendIf, lost, duplicate, 2, client.ErrOutcomeUnknown},
		"append, duplicate":                  {appendPlain, lost, duplicate, 2, nil},
		"append, no leader":                  {appendPlain, problem(503, "NO_LEADER"), success, 2, nil},
		"append, unknown outcome":            {appendPlain, problem(503, "OUTCOME_UNKNOWN"), success, 2, nil},
		"append, gateway timeout":            {appendPlain, problem(504, ""), success, 2, nil},
		"append, too many requests":          {appendPlain, problem(429, ""), success, 2, nil},
		"append, conflict": {appendPlain, problem(409, "STREAM_CLOSED"), success, 1,
			&client.Error{Status: 409}},
		"append, full disk":                 {appendPlain, problem(507, ""), success, 1, &client.Error{Status: 507}},
		"append as producer, lost response": {appendAsProducer, lost, success, 2, nil},
		"delete, lost response":             {remove, lost, success, 2, nil},
		"delete, lost response of success":  {remove, lost, problem(404, "STREAM_NOT_FOUND"), 2, nil},
		"delete, missing stream": {remove, problem(404, "STREAM_NOT_FOUND"), success, 1,
			&client.Error{Status: 404}},
		"delete, missing stream, restart": {remove, refused, problem(404, "STREAM_NOT_FOUND"), 2,
			&client.Error{Status: 404}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &fakeServer{attempts: []attempt{c.first, c.then}}
				err := c.send(t.Context(), s.client(t))
				if s.requests != c.requests {
					t.Fatalf("got %d requests, want %d", s.requests, c.requests)
				}
				var want *client.Error
				if errors.As(c.err, &want) {
					if statusOf(err) != want.Status {
						t.Fatalf("got %v, want status %d", err, want.Status)
					}
				} else if !errors.Is(err, c.err) {
					t.Fatalf("got %v, want %v", err, c.err)
				}
			})
		})
	}
}

func TestNoRequestAfterTheContextHasEnded(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	s := &fakeServer{attempts: []attempt{{status: 204}}}
	_, err := s.client(t).Append(ctx, "s", []byte("a"), client.AppendOptions{})
	if !errors.Is(err, context.Canceled) || errors.Is(err, client.ErrOutcomeUnknown) || s.requests != 0 {
		t.Fatalf("got %v after %d requests", err, s.requests)
	}
}

func TestRetriesEndAfterTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeServer{attempts: []attempt{{status: 503, header: map[string]string{"Retry-After": "10"}}}}
		start := time.Now()
		_, err := s.client(t).Head(t.Context(), "s")
		if took := time.Since(start); statusOf(err) != 503 || took < 20*time.Second || took > time.Minute {
			t.Fatalf("got %v after %s", err, took)
		}
	})
}

func TestReadRepeatsAnInterruptedChunk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		next := map[string]string{"Stream-Next-Offset": "1"}
		end := map[string]string{"Stream-Next-Offset": "2", "Stream-Up-To-Date": "true"}
		s := &fakeServer{attempts: []attempt{
			{status: 200, body: "a", header: next},
			{status: 200, body: "b", header: end, err: io.ErrUnexpectedEOF},
			{status: 200, body: "bc", header: end},
		}}
		got := ""
		for chunk, err := range s.client(t).Read(t.Context(), "s", client.Start) {
			if err != nil {
				t.Fatal(err)
			}
			got += string(chunk.Data)
		}
		if got != "abc" || s.requests != 3 {
			t.Fatalf("got %q after %d requests", got, s.requests)
		}
	})
}

func TestIfMatchSendsEachFormAsOneTag(t *testing.T) {
	for given, want := range map[string]string{client.Start: `"-1"`, `"1:0:9"`: `"1:0:9"`, `W/"1:0:9:gzip"`: `W/"1:0:9:gzip"`} {
		got := ""
		c := transportFunc(func(r *http.Request) (int, error) {
			got = r.Header.Get("If-Match")
			return http.StatusNoContent, nil
		}).client(t, client.Config{})
		if _, err := c.Append(t.Context(), "s", []byte("x"), client.AppendOptions{IfMatch: given}); err != nil || got != want {
			t.Errorf("%s: got %s and %v, want %s", given, got, err, want)
		}
	}
}
