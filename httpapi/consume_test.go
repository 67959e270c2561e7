package httpapi_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/httpapi"
	"mainstem/internal/tasks"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// This test of package client is here because the embedded node of test/public has no subscriptions.
func TestConsumeKeepsOrderRetriesAndResumes(t *testing.T) {
	node := newNode(t)
	server := httptest.NewServer(node.serve(httpapi.Config{Subscriptions: node, Webhooks: &fakeWebhooks{}}))
	defer server.Close()
	var leader sync.WaitGroup
	t.Cleanup(leader.Wait)
	leader.Go(func() { // It ends the backoff after a failure.
		for ; t.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
			if s, ok := node.Subscription("mailer"); ok {
				node.apply(true, subs.Wrap(subs.RunDeadlines{Number: s.Number}))
			}
		}
	})
	c, err := client.New(client.Config{URL: server.URL + "/v1/stream"})
	if err != nil {
		t.Fatal(err)
	}
	const json = "application/json"
	node.apply(true, create("orders/a", json, "[1,2,3]"), create("orders/b", json, "[4]"), create("other/c", json, "[0]"))
	add := func(name, messages string) {
		if _, err := c.Append(t.Context(), name, []byte(messages), client.AppendOptions{ContentType: json}); err != nil {
			t.Error(err)
		}
	}

	var (
		mu       sync.Mutex
		keys     = map[string]bool{}
		failures []uint64
		declined = errors.New("declined")
	)
	options := client.ConsumeOptions{OnError: func(err error, info *client.MessageInfo) {
		mu.Lock()
		defer mu.Unlock()
		t.Log(err)
		if errors.Is(err, declined) {
			failures = append(failures, info.Index)
		}
	}}
	consume := func(calls int, want map[string][]int) {
		t.Helper()
		ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
		defer stop()
		got := map[string][]int{}
		err := client.Consume(ctx, c, "mailer", "orders/*", func(_ context.Context, n int, info client.MessageInfo) error {
			if n == 4 {
				add("orders/b", "[5]") // arrives while the consumer runs
			}
			mu.Lock()
			defer mu.Unlock()
			isRetry := keys[info.Key]
			keys[info.Key], got[info.Stream] = true, append(got[info.Stream], n)
			if calls--; calls == 0 {
				stop()
			}
			if n == 2 && !isRetry {
				return declined
			}
			return nil
		}, options)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("the handler got %v, want %v; Consume returned %v", got, want, err)
		}
	}

	consume(6, map[string][]int{"orders/a": {1, 2, 2, 3}, "orders/b": {4, 5}})
	add("orders/a", "[6]")
	consume(1, map[string][]int{"orders/a": {6}})
	if len(keys) != 6 || !reflect.DeepEqual(failures, []uint64{1}) {
		t.Errorf("got %d keys and failures at %v, want 6 keys and one failure at index 1", len(keys), failures)
	}
}

// inProcess sends requests to a handler after a delay. It needs no network, so it works in virtual time.
type inProcess struct {
	http.Handler
	delay time.Duration
}

func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := tasks.Sleep(r.Context(), p.delay); err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	p.ServeHTTP(w, httptest.NewRequestWithContext(r.Context(), r.Method, r.URL.RequestURI(), r.Body))
	return w.Result(), nil
}

// The simulated workers of the other incidents do not prefetch, so this one uses the real client.
func TestConsumerIncidentsWithSlowFetches(t *testing.T) {
	const streams, roundTripsMax = 2000, 15
	for _, delay := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, 2 * time.Second} {
		withGroup(t, `{"type":"fetch","pattern":"*"}`, func(g *testGroup) {
			for i := range streams {
				g.write(stream.Name(strconv.Itoa(i)), "[0]")
			}
			c, err := client.New(client.Config{URL: "http://node.test" + base, HTTPClient: &http.Client{Transport: inProcess{g.s, delay}}})
			if err != nil {
				g.Fatal(err)
			}
			defer c.Close()
			ctx, stop := context.WithTimeout(g.Context(), roundTripsMax*delay)
			defer stop()
			var calls atomic.Int64
			err = client.Consume(ctx, c, "g", "*", func(context.Context, int, client.MessageInfo) error {
				time.Sleep(time.Millisecond)
				calls.Add(1)
				return nil
			}, client.ConsumeOptions{Shared: true})
			if err != nil || calls.Load() != streams {
				g.Errorf("fetches of %v: got %d calls and %v, want %d calls", delay, calls.Load(), err, streams)
			}
		})
	}
}
