package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/tasks"
)

func refuse(status int, reason string) *http.Response {
	return respond(status, strings.NewReader(`{"reason":"`+reason+`"}`), "Content-Type", "application/problem+json")
}

func TestAPersistentReadContinuesAfterAnHourOfErrors(t *testing.T) {
	const kept, lost, later = "0000000000000001_0000000000000005", "0000000000000001_0000000000000009", "0000000000000002_0000000000000007"
	for name, tt := range map[string]struct {
		status int // 0 for a refused connection
		reason string
		next   string // offset of the request that succeeds; "" if the error ends the read
	}{
		"outage": {0, "", lost}, "no leader": {503, ReasonNoLeader, lost}, "limit": {429, "", lost},
		"another service": {404, "NO_ROUTE", lost}, "missing": {404, "STREAM_NOT_FOUND", lost},
		"removed": {410, "TRIMMED", Start}, "restored": {400, "INVALID_OFFSET", kept},
		"compacted": {410, "COMPACTED", ""}, "forbidden": {403, "", ""}, "expired key": {401, "CREDENTIALS_EXPIRED", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			c := roundTripFunc(func(r *http.Request) (*http.Response, error) {
				switch offset := r.URL.Query().Get("offset"); {
				case r.URL.Query().Has("view"):
					res := respond(200, strings.NewReader(fmt.Sprintf(`[{"nextOffset":%q},{"nextOffset":%q}]`, kept, later)))
					res.Header = http.Header{}
					return res, nil
				case offset == "tail:1":
					return respond(200, strings.NewReader("first"), "Stream-Next-Offset", lost, "Stream-Up-To-Date", "true"), nil
				case offset != lost || time.Since(start) > time.Hour:
					return respond(200, strings.NewReader(offset), "Stream-Closed", "true"), nil
				case tt.status == 0:
					return nil, syscall.ECONNREFUSED
				}
				return refuse(tt.status, tt.reason), nil
			}).client(t)
			var got []string
			for chunk, err := range c.FollowPersistent(t.Context(), "s", Last(1)) {
				if (err != nil) != (len(got) == 1 && tt.next == "") {
					t.Errorf("%s: got %v after %q", name, err, got)
				}
				got = append(got, string(chunk.Data))
			}
			if want := []string{"first", tt.next}; !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		})
	}
}

func TestAPersistentReadEndsWithItsContextOrClient(t *testing.T) {
	for _, want := range []error{context.Canceled, ErrClientClosed} {
		synctest.Test(t, func(t *testing.T) {
			c := roundTripFunc(func(*http.Request) (*http.Response, error) { return refuse(404, "STREAM_NOT_FOUND"), nil }).client(t)
			ctx, end := context.WithCancel(t.Context())
			defer end()
			if errors.Is(want, ErrClientClosed) {
				end = func() { c.Close() }
			}
			time.AfterFunc(time.Minute, end)
			var err error
			for _, err = range c.FollowPersistent(ctx, "s", Now) {
			}
			if !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
		})
	}
}

func TestALiveReadLeavesADeadConnectionButPermitsLongerPolls(t *testing.T) {
	for name, tt := range map[string]struct {
		mode  readMode
		waits []time.Duration // of each live request
	}{
		"long-poll": {longPoll, []time.Duration{time.Minute, 0}}, "SSE": {sse, []time.Duration{time.Minute, 0}},
		"default poll": {longPoll, []time.Duration{30 * time.Second}}, "longer poll": {longPoll, []time.Duration{80 * time.Second, 80 * time.Second}},
	} {
		synctest.Test(t, func(t *testing.T) {
			requests := 0
			c := roundTripFunc(func(r *http.Request) (*http.Response, error) {
				if !r.URL.Query().Has("live") {
					return respond(200, http.NoBody, "Stream-Up-To-Date", "true", "Content-Type", "text/plain"), nil
				}
				wait := tt.waits[requests]
				requests++
				if tt.mode == sse {
					const end = "event: control\ndata: {\"streamNextOffset\":\"1\",\"streamClosed\":true}\n\n"
					return respond(200, paced(r, wait, end), "Content-Type", "text/event-stream"), nil
				}
				if err := tasks.Sleep(r.Context(), wait); err != nil {
					return nil, err
				}
				return respond(200, http.NoBody, "Stream-Closed", "true"), nil
			}).client(t)
			var err error
			for _, err = range c.chunks(t.Context(), "s", Start, tt.mode) {
			}
			if err != nil || requests != len(tt.waits) {
				t.Errorf("%s: got %v after %d live requests, want %d", name, err, requests, len(tt.waits))
			}
		})
	}
}

func TestAForeignResponseIsNoEmptyList(t *testing.T) {
	c := roundTripFunc(func(*http.Request) (*http.Response, error) { return respond(200, strings.NewReader("{}")), nil }).client(t)
	var err error
	for _, err = range c.List(t.Context(), "", 0) {
	}
	if !errors.Is(err, errNoListing) {
		t.Fatalf("got %v, want %v", err, errNoListing)
	}
}
