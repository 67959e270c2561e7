package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/tasks"
)

// behind returns a client with a credential and its own HTTP client, whose requests go to node.
func behind(t *testing.T, node func(*http.Request) (http.Header, error)) *Client {
	t.Helper()
	c, err := New(Config{URL: "http://node.test:4437/v1/stream", Authorization: "Bearer key", RetryTimeout: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	c.http.Transport = roundTripFunc(func(r *http.Request) (*http.Response, error) {
		h, err := node(r)
		if err != nil {
			return nil, err
		}
		return &http.Response{StatusCode: http.StatusNoContent, Header: h, Body: http.NoBody, Request: r}, nil
	})
	return c
}

func TestABurstWaitsForPlacesAndFailsTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var held atomic.Int64
		c := behind(t, func(r *http.Request) (http.Header, error) {
			if strings.HasSuffix(r.URL.Path, "/held") {
				held.Add(1)
				return nil, tasks.Sleep(r.Context(), time.Hour)
			}
			return http.Header{"Stream-Next-Offset": {"1"}, "Stream-Closed": {"true"}}, nil
		})
		start := time.Now()
		var calls sync.WaitGroup
		for range 5000 {
			calls.Go(func() { _, _, _ = c.Create(t.Context(), "held", CreateOptions{}) })
			calls.Go(func() { _, _ = c.Head(t.Context(), "held") })
		}
		synctest.Wait()
		for _, err := range c.Follow(t.Context(), "live", Start) {
			if err != nil || held.Load() != 2*placesMax || time.Since(start) > 0 {
				t.Fatalf("got %v after %s, beside %d requests", err, time.Since(start), held.Load())
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Append(ctx, "unsent", []byte("1"), AppendOptions{}); err == nil || errors.Is(err, ErrOutcomeUnknown) {
			t.Fatalf("got %v, want a certain failure", err)
		}
		calls.Wait()
		if took := time.Since(start); took > 2*silenceMax { // The last read has got its place just before the first timeout.
			t.Fatalf("the calls have failed after %s", took)
		}
	})
}

func TestOnlyADirectConnectionCarriesBatches(t *testing.T) {
	for name, c := range map[string]struct {
		connection, direct string
		wantsBatch         bool
	}{
		"direct":               {"keep-alive, Stream-Direct", "4437 *t", true},
		"another port":         {"keep-alive, Stream-Direct", "4438 *t", false},
		"a changed Connection": {"Stream-Direct", "4437 *t", false},
		"an older node":        {"", "", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var batches, singles atomic.Int64
			var batched sync.Map // the producer of each stream in a batch
			client := behind(t, func(r *http.Request) (http.Header, error) {
				time.Sleep(time.Millisecond)
				if r.URL.Path == appendsPath {
					batches.Add(1)
					var parts []struct {
						Stream     string
						ProducerID string      `json:"producer_id"`
						Epoch      json.Number `json:"producer_epoch"`
					}
					if err := json.NewDecoder(r.Body).Decode(&parts); err != nil {
						t.Error(err)
					}
					for _, p := range parts {
						batched.Store(p.Stream, p.ProducerID+" "+string(p.Epoch))
					}
					return nil, io.ErrUnexpectedEOF
				}
				singles.Add(1)
				// An append can follow its broken batch only with the same producer.
				producer := r.Header.Get("Producer-Id") + " " + r.Header.Get("Producer-Epoch")
				if want, ok := batched.Load(path.Base(r.URL.Path)); producer == " " || ok && producer != want {
					t.Errorf("%s: got the producer %q, want %q", name, producer, want)
				}
				return http.Header{"Connection": {c.connection}, "Stream-Direct": {c.direct}}, nil
			})
			var calls sync.WaitGroup
			for i := range 1000 {
				calls.Go(func() {
					if _, err := client.Append(t.Context(), fmt.Sprint(i), []byte("1"), AppendOptions{ContentType: jsonType}); err != nil {
						t.Error(err)
					}
				})
			}
			calls.Wait()
			if (batches.Load() > 0) != c.wantsBatch || singles.Load() != 1000 {
				t.Errorf("%s: got %d batches and %d single appends", name, batches.Load(), singles.Load())
			}
		})
	}
}
