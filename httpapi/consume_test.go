package httpapi_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"reflect"
	"sync"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/httpapi"
	"mainstem/stream/subs"
)

// This test of package client is here because the embedded node of test/public has no subscriptions.
func TestConsumeKeepsOrderRetriesAndResumes(t *testing.T) {
	node := newNode(t)
	server := httptest.NewServer(node.serve(httpapi.Config{Subscriptions: node, Webhooks: &fakeWebhooks{}, InlineMessages: true}))
	defer server.Close()
	var leader sync.WaitGroup
	t.Cleanup(leader.Wait)
	leader.Go(func() { // It ends the backoff after a failure.
		for ; t.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
			if s, ok := node.Subscription("mailer"); ok {
				node.apply(true, subs.Wrap(subs.RunTimers{Number: s.Number}))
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
