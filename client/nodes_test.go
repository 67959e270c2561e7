package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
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
		if r.URL.Query().Get("offset") == Start {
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
		cfg   Config
		err   error
		stale bool
	}{
		"default":      {cfg: Config{URL: isolated}, err: ErrStale},
		"allowed":      {cfg: Config{URL: isolated, AllowStale: true}, stale: true},
		"another node": {cfg: Config{URL: isolated, OtherURLs: []string{current}, AllowStale: true}},
	} {
		c, err := New(want.cfg)
		data := ""
		for chunk, readErr := range c.Read(t.Context(), "s", Start) {
			data, err = data+string(chunk.Data), readErr
		}
		if data != "a" || !errors.Is(err, want.err) || c.Stale() != want.stale {
			t.Errorf("%s: got %q, %v, stale %v", name, data, err, c.Stale())
		}
	}
}

func TestOnlySafeAppendsAreRepeatedOnAnotherNode(t *testing.T) {
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer broken.Close()
	for name, want := range map[string]struct {
		first    string
		producer *Producer
		err      error
		requests int64
	}{
		"refused":               {first: "http://127.0.0.1:1", requests: 1},
		"interrupted":           {first: broken.URL, err: ErrOutcomeUnknown},
		"interrupted, producer": {first: broken.URL, producer: &Producer{ID: "p"}, requests: 1},
	} {
		other, requests := fakeReplica(t, true)
		c, _ := New(Config{URL: want.first, OtherURLs: []string{other}})
		_, err := c.Append(t.Context(), "s", []byte("x"), AppendOptions{Producer: want.producer})
		if !errors.Is(err, want.err) || requests.Load() != want.requests {
			t.Errorf("%s: got %v and %d requests", name, err, requests.Load())
		}
	}
}
