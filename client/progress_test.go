package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/tasks"
)

// roundTripFunc returns whole responses.
type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// client returns a client that treats the transport like its own.
func (f roundTripFunc) client(t *testing.T, otherURLs ...string) *Client {
	t.Helper()
	c, err := New(Config{URL: "http://server/v1/stream", OtherURLs: otherURLs})
	if err != nil {
		t.Fatal(err)
	}
	c.http.Transport = f
	return c
}

func respond(status int, body io.Reader, header ...string) *http.Response {
	res := &http.Response{StatusCode: status, Header: http.Header{"Stream-Next-Offset": {"1"}}, Body: io.NopCloser(body)}
	for pair := range slices.Chunk(header, 2) {
		res.Header.Set(pair[0], pair[1])
	}
	return res
}

// pacedBody returns one byte after each pause.
type pacedBody struct {
	sleep func() error
	text  io.Reader
}

func paced(r *http.Request, pause time.Duration, text string) io.Reader {
	return pacedBody{func() error { return tasks.Sleep(r.Context(), pause) }, strings.NewReader(text)}
}

func (b pacedBody) Read(p []byte) (int, error) {
	if err := b.sleep(); err != nil {
		return 0, err
	}
	return b.text.Read(p[:1])
}

// receiveSlowly reads up to limit bytes of the body of a request, at 4 KiB per second.
func receiveSlowly(r *http.Request, limit int64) error {
	for read := int64(0); read < min(limit, r.ContentLength); {
		n, _ := io.CopyN(io.Discard, r.Body, 4<<10)
		read += n
		if err := tasks.Sleep(r.Context(), time.Second); err != nil {
			return err
		}
	}
	return nil
}

func TestTheWaitOfALongPollIsProgress(t *testing.T) {
	const polls = 50
	for name, tt := range map[string]struct {
		wait     time.Duration
		status   int // 0 for a broken connection
		survives bool
	}{
		"killed node": {28 * time.Second, 0, true}, "idle limit of a proxy": {3 * time.Second, 0, true},
		"killed node behind a proxy": {28 * time.Second, 502, true},
		"dropped at once":            {0, 0, false}, "no leader": {5 * time.Second, 503, false},
		"gateway timeout": {time.Minute, 504, false}, "silence": {time.Hour, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			count := 0
			var downUntil time.Time
			c := roundTripFunc(func(r *http.Request) (*http.Response, error) {
				if !r.URL.Query().Has("live") {
					return respond(200, http.NoBody, "Stream-Up-To-Date", "true"), nil
				}
				if time.Now().Before(downUntil) {
					return nil, syscall.ECONNREFUSED
				}
				if count++; count == polls {
					return respond(200, http.NoBody, "Stream-Closed", "true"), nil
				}
				err := tasks.Sleep(r.Context(), tt.wait)
				downUntil = time.Now().Add(3 * time.Second)
				if err != nil || tt.status == 0 {
					return nil, io.ErrUnexpectedEOF
				}
				return respond(tt.status, http.NoBody), nil
			}).client(t)
			var err error
			for _, err = range c.Follow(t.Context(), "s", Start) {
			}
			if (count == polls) != tt.survives || errors.Is(err, ErrUnavailable) == tt.survives {
				t.Errorf("%s: got %v after %d polls", name, err, count)
			}
		})
	}
}

func TestOnlyABodyThatStallsIsReadAgain(t *testing.T) {
	const page = `{"streams":[{"name":"a"}]}`
	reads := map[string]func(context.Context, *Client) error{
		"read": func(ctx context.Context, c *Client) (err error) {
			for _, err = range c.Read(ctx, "s", Start) {
			}
			return err
		},
		"list": func(ctx context.Context, c *Client) (err error) {
			for _, err = range c.List(ctx, "", 0) {
			}
			return err
		},
	}
	for name, tt := range map[string]struct {
		stalls, requests int
		want             error
	}{"slow": {0, 1, nil}, "one stall": {1, 2, nil}, "only stalls": {100, 2, ErrUnavailable}} {
		for kind, read := range reads {
			synctest.Test(t, func(t *testing.T) {
				requests := 0
				c := roundTripFunc(func(r *http.Request) (*http.Response, error) {
					pause := silenceMax - time.Second
					if requests++; requests <= tt.stalls {
						pause = 24 * time.Hour
					}
					return respond(200, paced(r, pause, page), "Stream-Up-To-Date", "true"), nil
				}).client(t)
				if err := read(t.Context(), c); !errors.Is(err, tt.want) || requests != tt.requests {
					t.Errorf("%s, %s: got %v after %d requests, want %d", name, kind, err, requests, tt.requests)
				}
			})
		}
	}
}

func TestASlowCallerIsNoSilentNode(t *testing.T) {
	const event = "event: control\ndata: {\"streamNextOffset\":\"1\"}\n\n"
	synctest.Test(t, func(t *testing.T) {
		requests, chunks := 0, 0
		c := roundTripFunc(func(r *http.Request) (*http.Response, error) {
			if requests++; requests == 1 {
				return respond(200, http.NoBody, "Stream-Up-To-Date", "true", "Content-Type", "text/plain"), nil
			}
			return respond(200, paced(r, time.Second, strings.Repeat(event, 9)), "Content-Type", "text/event-stream"), nil
		}).client(t)
		for _, err := range c.FollowSSE(t.Context(), "s", Start) {
			if chunks++; err != nil || chunks == 5 {
				break
			}
			time.Sleep(time.Hour)
		}
		if chunks != 5 || requests != 2 {
			t.Fatalf("got %d chunks with %d requests, want 5 with 2", chunks, requests)
		}
	})
}

func TestASilentNodeIsATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := roundTripFunc(func(r *http.Request) (*http.Response, error) {
			return nil, tasks.Sleep(r.Context(), 24*time.Hour)
		}).client(t)
		if err := c.Delete(t.Context(), "s"); !os.IsTimeout(err) || !errors.Is(err, ErrUnavailable) {
			t.Fatalf("got %v", err)
		}
	})
}

func TestAWriterKeepsAnUploadThatMovesAndItsLease(t *testing.T) {
	const lease, size = 3 * time.Second, 900 << 10
	for name, tt := range map[string]struct {
		failures int64
		fail     func(*http.Request) error
	}{
		"slow":   {0, nil},
		"stalls": {1, func(r *http.Request) error { return tasks.Sleep(r.Context(), 24*time.Hour) }},
		"breaks": {3, func(*http.Request) error { return io.ErrUnexpectedEOF }},
	} {
		synctest.Test(t, func(t *testing.T) {
			var uploads, renewedAt atomic.Int64
			c := roundTripFunc(func(r *http.Request) (*http.Response, error) {
				switch {
				case r.Method == http.MethodOptions && r.URL.Host == "server": // The upload fills the link.
					return nil, tasks.Sleep(r.Context(), time.Hour)
				case r.Method == http.MethodOptions:
					return respond(200, http.NoBody), nil
				case r.ContentLength > 0 && uploads.Add(1) <= tt.failures:
					return nil, errors.Join(receiveSlowly(r, size/2), tt.fail(r))
				}
				if err := receiveSlowly(r, 2*size); err != nil {
					return nil, err
				}
				now := time.Now().UnixNano()
				if last := renewedAt.Swap(now); last != 0 && time.Duration(now-last) >= lease {
					t.Errorf("%s: the lease has expired", name)
				}
				return respond(201, http.NoBody), nil
			}).client(t, []string{"http://other/v1/stream"}[:max(0, 1-tt.failures)]...)
			w, err := c.NewWriter(t.Context(), "s", WriterOptions{Lease: lease})
			if err == nil {
				err = errors.Join(w.Write(strings.Repeat("x", size)), w.Close(), c.Close())
			}
			if err != nil || uploads.Load() != tt.failures+1 {
				t.Errorf("%s: got %v after %d uploads, want %d", name, err, uploads.Load(), tt.failures+1)
			}
		})
	}
}

func TestTheErrorOfAnUploadKeepsItsType(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := roundTripFunc(func(*http.Request) (*http.Response, error) { return nil, os.ErrDeadlineExceeded }).client(t)
		_, err := c.Append(t.Context(), "s", make([]byte, 1<<20), AppendOptions{ContentType: "application/octet-stream"})
		if _, ok := err.(*url.Error); !ok || !os.IsTimeout(err) {
			t.Fatalf("got %T: %v", err, err)
		}
	})
}

// A node takes only the beginning of a body while the request waits for memory.
func TestOnlyAnUploadThatHasLeftMayBeStored(t *testing.T) {
	const size = 1 << 20
	for _, taken := range []int64{16 << 10, size} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			var first io.Reader
			c := roundTripFunc(func(r *http.Request) (*http.Response, error) {
				if attempts++; attempts > 1 {
					return respond(http.StatusNotFound, http.NoBody), nil
				}
				first = r.Body
				_, _ = io.CopyN(io.Discard, r.Body, taken)
				<-r.Context().Done()
				return nil, r.Context().Err()
			}).client(t)
			_, err := c.Append(t.Context(), "s", make([]byte, size), AppendOptions{ContentType: "application/octet-stream"})
			if attempts != 2 || !errors.Is(err, ErrNotFound) || errors.Is(err, ErrOutcomeUnknown) != (taken == size) {
				t.Fatalf("got %v after %d attempts", err, attempts)
			}
			if n, _ := io.Copy(io.Discard, first); n != 0 {
				t.Fatalf("the first attempt could still send %d bytes", n)
			}
		})
	}
}
