package public

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"mainstem/client"
)

// fakeReplica serves a stream with the data "a". If current is false, it responds like a node without a leader.
func fakeReplica(t *testing.T, current bool) (url string, requests *atomic.Int64) {
	requests = new(atomic.Int64)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		w.Header().Set("Stream-Next-Offset", "1")
		if !current {
			w.Header().Set("Stream-Staleness", "5000")
		}
		if current || r.Header.Get("Stream-Read-Consistency") == "local" {
			w.Header().Set("Stream-Up-To-Date", "true")
		}
		if r.URL.Query().Get("offset") == client.Start {
			w.Write([]byte("a"))
		}
	}))
	t.Cleanup(s.Close)
	return s.URL, requests
}

func TestReadEndsWithoutALeader(t *testing.T) {
	isolated, _ := fakeReplica(t, false)
	current, _ := fakeReplica(t, true)
	for name, want := range map[string]struct {
		cfg   client.Config
		err   error
		stale bool
	}{
		"default":      {cfg: client.Config{URL: isolated}, err: client.ErrStale},
		"allowed":      {cfg: client.Config{URL: isolated, AllowStale: true}, stale: true},
		"another node": {cfg: client.Config{URL: isolated, OtherURLs: []string{current}, AllowStale: true}},
	} {
		c, err := client.New(want.cfg)
		data := ""
		for chunk, readErr := range c.Read(t.Context(), "s", client.Start) {
			data, err = data+string(chunk.Data), readErr
		}
		if data != "a" || !errors.Is(err, want.err) || c.Stale() != want.stale {
			t.Errorf("%s: got %q, %v, stale %v", name, data, err, c.Stale())
		}
	}
}

func TestAppendsAreRepeatedOnAnotherNode(t *testing.T) {
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer broken.Close()
	for name, want := range map[string]struct {
		first    string
		producer *client.Producer
		requests int64
	}{
		"refused":               {first: "http://127.0.0.1:1", requests: 1},
		"interrupted":           {first: broken.URL, requests: 1},
		"interrupted, producer": {first: broken.URL, producer: &client.Producer{ID: "p"}, requests: 1},
	} {
		other, requests := fakeReplica(t, true)
		c, _ := client.New(client.Config{URL: want.first, OtherURLs: []string{other}})
		_, err := c.Append(t.Context(), "s", []byte("x"), client.AppendOptions{Producer: want.producer})
		if err != nil || requests.Load() != want.requests {
			t.Errorf("%s: got %v and %d requests", name, err, requests.Load())
		}
	}
}

func TestAReaderLeavesAFullNodeButKeepsTheLimitOfItsUser(t *testing.T) {
	for cause, want := range map[string]int{"NODE": http.StatusGone, "USER": http.StatusTooManyRequests} {
		synctest.Test(t, func(t *testing.T) {
			c := transportFunc(func(r *http.Request) (int, error) {
				if r.URL.Host == "other" {
					return http.StatusGone, nil
				}
				return 0, &client.Error{Status: http.StatusTooManyRequests, Reason: "TOO_MANY_LIVE_READERS", Cause: cause}
			}).client(t, client.Config{OtherURLs: []string{"http://other/v1/stream"}})
			var last error
			for _, err := range c.Follow(t.Context(), "s", client.Start) {
				last = err
			}
			if statusOf(last) != want {
				t.Errorf("%s: got %v, want status %d", cause, last, want)
			}
		})
	}
}
