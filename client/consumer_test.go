package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestDecodeFetchAcceptsAnyValidMessage(t *testing.T) {
	deep := strings.Repeat("[", 9999) + strings.Repeat("]", 9999)
	body := `{"streams":[{"messages":[{"messages":[1]} , 2]},{"offset":"1","error":"\"messages\":["},{"messages":[]},` +
		`{"messages":[` + deep + `]}],"more":true}`
	res, err := decodeFetch([]byte(body))
	if err != nil || !res.More {
		t.Fatalf("got %v, or no more", err)
	}
	for i, want := range []string{`[{"messages":[1]} 2]`, "[]", "[]", "[" + deep + "]"} {
		if got := fmt.Sprintf("%s", res.Streams[i].messages); got != want {
			t.Errorf("stream %d: got %.40s, want %.40s", i, got, want)
		}
	}
	for end := range 120 {
		if _, err := decodeFetch([]byte(body[:end])); err == nil {
			t.Errorf("got no error for %s", body[:end])
		}
	}
}

// workForAMinute runs a worker against a function that returns the members of each response, or "" for an outage.
func workForAMinute(t *testing.T, serve func(fetchRequest) string, handle func()) {
	t.Helper()
	workWithOptions(t, ConsumeOptions{OnError: func(error, *MessageInfo) {}}, serve, handle)
}

// workWithOptions is workForAMinute with options. Each append has three messages, and a page has room for one append.
func workWithOptions(t *testing.T, options ConsumeOptions, serve func(fetchRequest) string, handle func()) {
	t.Helper()
	c, err := New(Config{URL: "http://node.test", HTTPClient: &http.Client{Transport: roundTripFunc(func(r *http.Request) (*http.Response, error) {
		var before int
		if _, err := fmt.Sscanf(r.URL.Query().Get("before"), "index:%d", &before); err == nil {
			res := respond(http.StatusOK, strings.NewReader(fmt.Sprintf(`[{"index":%d,"messages":3}]`, before/3*3-3)))
			res.Header.Del("Stream-Next-Offset")
			return res, nil
		}
		var q fetchRequest
		json.NewDecoder(r.Body).Decode(&q)
		if members := serve(q); members != "" {
			return respond(http.StatusOK, strings.NewReader(`{"lease_ttl_ms":10000,`+members+`}`)), nil
		}
		return nil, errors.New("no route")
	})}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	k, _ := newConsumer(c, "c", 1, func(context.Context, []int, []MessageInfo) error {
		handle()
		return nil
	}, options)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	if err := runWorker(ctx, k, consumePolicy(k.options)); err != nil && !isOutage(err) {
		t.Fatal(err)
	}
}

// Each call takes 300 ms, and only the first request gets a response.
func TestAWorkerCallsOnlyWithAValidLeaseAndRecentAcks(t *testing.T) {
	for name, c := range map[string]struct{ delay, waited, calls int64 }{
		"a second of unconfirmed work": {0, 0, 5},
		"an expired lease":             {11_000, 0, 0},
		"an almost expired lease":      {9500, 0, 2},
		"a lease after a long wait":    {11_000, 11_000, 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int64
			workForAMinute(t, func(q fetchRequest) string {
				if q.Seq > 1 {
					return ""
				}
				time.Sleep(time.Duration(c.delay) * time.Millisecond)
				return fmt.Sprintf(`"waited_ms":%d,"streams":[{"stream":"s","lease":1,"next_index":8,"messages":[0,1,2,3,4,5,6,7]}]`, c.waited)
			}, func() {
				calls.Add(1)
				time.Sleep(300 * time.Millisecond)
			})
			if got := calls.Load(); got != c.calls {
				t.Errorf("%s: got %d calls, want %d", name, got, c.calls)
			}
		})
	}
}

// t.Fatal in a handler ends its goroutine in this way.
func TestASlotOutlivesAHandlerThatEndsItsGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		workWithOptions(t, ConsumeOptions{Concurrency: 1, OnError: func(error, *MessageInfo) {}}, func(q fetchRequest) string {
			if q.Seq > 1 {
				return ""
			}
			return `"streams":[{"stream":"a","lease":1,"next_index":1,"messages":[0]},` +
				`{"stream":"b","lease":2,"next_index":1,"messages":[0]},{"stream":"c","lease":3,"next_index":1,"messages":[0]}]`
		}, func() {
			if calls.Add(1) == 1 {
				runtime.Goexit()
			}
		})
		if got := calls.Load(); got != 3 {
			t.Fatalf("got %d calls, want 3", got)
		}
	})
}

func TestAWorkerPrefetchesOnlyForFastHandlers(t *testing.T) {
	for callTime, want := range map[time.Duration]int{0: leasesMax, time.Second: defaultConcurrency} {
		synctest.Test(t, func(t *testing.T) {
			lease, largest := 0, 0
			workForAMinute(t, func(q fetchRequest) string {
				var streams []string
				if q.Seq <= 5 && q.MaxStreams > 0 {
					largest = max(largest, q.MaxStreams)
					for range q.MaxStreams {
						lease++
						streams = append(streams, fmt.Sprintf(`{"stream":"%d","lease":%[1]d,"next_index":1,"messages":[0]}`, lease))
					}
				} else if q.Wait > 0 && len(q.Acks) > 0 {
					time.Sleep(callTime * 3 / 5)
				}
				return `"more":true,"streams":[` + strings.Join(streams, ",") + `]`
			}, func() { time.Sleep(callTime) })
			if largest != want {
				t.Errorf("calls of %v: got requests for up to %d streams, want %d", callTime, largest, want)
			}
		})
	}
}

// The backlog has endless streams of one message, so the prefetch alone determines the throughput.
func TestAWorkerKeepsUpWhenFetchesAreSlow(t *testing.T) {
	const ms = time.Millisecond
	for _, callTime := range []time.Duration{ms, 10 * ms, 100 * ms} {
		for _, latency := range []time.Duration{100 * ms, 260 * ms, 400 * ms, 700 * ms, 1500 * ms} {
			synctest.Test(t, func(t *testing.T) {
				var calls, leases atomic.Int64
				began := time.Now()
				workForAMinute(t, func(q fetchRequest) string {
					time.Sleep(latency)
					var streams []string
					for i := 0; i < q.MaxStreams && time.Since(began) < 15*time.Second; i++ {
						streams = append(streams, fmt.Sprintf(`{"stream":"%d","lease":%[1]d,"next_index":1,"messages":[0]}`, leases.Add(1)))
					}
					return `"more":true,"streams":[` + strings.Join(streams, ",") + `]`
				}, func() {
					calls.Add(1)
					time.Sleep(callTime)
				})
				// The limits are the slots, and the leases of one fetch.
				possible := int64(min(defaultConcurrency*15*time.Second/callTime, leasesMax*15*time.Second/latency))
				if got := calls.Load(); got < possible/5 {
					t.Errorf("calls of %v, fetches of %v: got %d calls, want at least a fifth of %d", callTime, latency, got, possible)
				}
			})
		}
	}
}

func TestConsumeEndsIfItsFetchIsRefused(t *testing.T) {
	for _, status := range []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed} {
		var requests []string
		proxy := roundTripFunc(func(r *http.Request) (*http.Response, error) {
			requests = append(requests, r.Method+" "+r.URL.Path)
			if r.Method != http.MethodPut {
				return respond(status, http.NoBody), nil
			}
			return respond(http.StatusCreated, r.Body), nil
		})
		c, err := New(Config{URL: "http://user:secret@node.test", HTTPClient: &http.Client{Transport: proxy}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		err = Consume(t.Context(), c, "c", "*", func(context.Context, int, MessageInfo) error { return nil }, ConsumeOptions{})
		if text := fmt.Sprint(err); !strings.Contains(text, "POST …/__ds/subscriptions/c/fetch") || strings.Contains(text, "secret") {
			t.Errorf("status %d: got %v, want the route", status, err)
		}
		if got, want := fmt.Sprint(requests), "[PUT /__ds/subscriptions/c POST /__ds/subscriptions/c/fetch]"; got != want {
			t.Errorf("status %d: got the requests %s, want %s", status, got, want)
		}
	}
}

func TestAWorkerFinishesItsAppendUnlessShared(t *testing.T) {
	for name, c := range map[string]struct {
		more, shared bool
		grantAfter   time.Duration // The worker stops after a minute.
		calls        int64
	}{
		"a time slice":                 {true, false, 0, 3},
		"a shared time slice":          {true, true, 0, 1},
		"no other stream":              {false, false, 0, 9},
		"a time slice for new workers": {false, true, 0, 4},
		"a stop":                       {false, false, 58 * time.Second, 3},
		"a shared stop":                {false, true, 58 * time.Second, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int64
			var isGranted atomic.Bool
			began := time.Now()
			workWithOptions(t, ConsumeOptions{Shared: c.shared}, func(q fetchRequest) string {
				if time.Since(began) >= c.grantAfter && !isGranted.Swap(true) {
					return `"streams":[{"stream":"s","lease":1,"next_index":9,"messages":[0,1,2,3,4,5,6,7,8]}]`
				}
				return fmt.Sprintf(`"more":%t`, c.more)
			}, func() {
				calls.Add(1)
				time.Sleep(1500 * time.Millisecond)
			})
			if got := calls.Load(); got != c.calls {
				t.Errorf("%s: got %d calls, want %d", name, got, c.calls)
			}
		})
	}
}

func TestAWorkerWaitsASixthOfTheLeaseWhileBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		workForAMinute(t, func(q fetchRequest) string {
			if q.Seq == 1 {
				return `"streams":[{"stream":"s","lease":1,"next_index":1,"messages":[0]}]`
			}
			if want := int64(10_000 / 6); q.Seq == 2 && q.Wait != want {
				t.Errorf("got wait_ms %d, want %d", q.Wait, want)
			}
			return `"streams":[]`
		}, func() { time.Sleep(time.Second) })
	})
}

func TestAWorkerStopsWhileIdleAndNoNodeResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outage, end := context.WithTimeout(t.Context(), time.Minute+graceTime+time.Millisecond)
		defer end()
		workForAMinute(t, func(fetchRequest) string {
			<-outage.Done()
			return ""
		}, nil)
		if outage.Err() != nil {
			t.Error("the stop waited for the end of the outage")
		}
	})
}

func TestAWorkerFetchesDuringASlowOnError(t *testing.T) {
	for name, members := range map[string]string{
		"a trim":       `"streams":[{"stream":"t","lease":2,"trimmed":true}]`,
		"a bad stream": `"streams":[{"stream":"t","lease":2,"error":"compacted"}]`,
		"a lost lease": `"revoked":[1]`,
		"an outage":    "",
	} {
		synctest.Test(t, func(t *testing.T) {
			var requests, overlaps atomic.Int64
			workWithOptions(t, ConsumeOptions{OnError: func(error, *MessageInfo) {
				before := requests.Load()
				time.Sleep(time.Hour) // The worker must wait for this before it returns.
				overlaps.Add(requests.Load() - before)
			}}, func(q fetchRequest) string {
				requests.Add(1)
				switch {
				case q.Seq == 1 && name == "a lost lease":
					return `"streams":[{"stream":"s","lease":1,"next_index":1,"messages":[0]}]`
				case q.Seq == 2, members == "":
					return members
				}
				return `"streams":[]`
			}, func() { time.Sleep(time.Second) })
			if overlaps.Load() == 0 {
				t.Errorf("%s: got no request during OnError", name)
			}
		})
	}
}

func TestAWorkerWaitsForAnAbandonedCallUnlessShared(t *testing.T) {
	for _, shared := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			finished := make(chan struct{}, 1)
			workWithOptions(t, ConsumeOptions{Shared: shared, OnError: func(error, *MessageInfo) {}}, func(q fetchRequest) string {
				if q.Seq == 1 {
					return `"streams":[{"stream":"s","lease":1,"next_index":1,"messages":[0]}]`
				}
				return `"revoked":[1]`
			}, func() {
				time.Sleep(time.Hour)
				finished <- struct{}{}
			})
			if hasWaited := len(finished) > 0; hasWaited == shared {
				t.Errorf("shared %t: got a wait: %t", shared, hasWaited)
			}
			<-finished
		})
	}
}

func TestAWorkerStartsNoCallAfterAPause(t *testing.T) {
	for _, shared := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int64
			workWithOptions(t, ConsumeOptions{Shared: shared, Concurrency: 1}, func(q fetchRequest) string {
				if q.Seq == 1 {
					return `"streams":[{"stream":"s","lease":1,"next_index":3,"messages":[0,1,2]},` +
						`{"stream":"t","lease":2,"next_index":1,"messages":[0]}]`
				}
				return `"paused":true`
			}, func() {
				calls.Add(1)
				time.Sleep(100 * time.Millisecond)
			})
			if got := calls.Load(); got != 1 {
				t.Errorf("shared %t: got %d calls, want 1", shared, got)
			}
		})
	}
}

func TestAFailureKeepsItsRootCauseAndDelay(t *testing.T) {
	got := failureOf(fmt.Errorf("x%s: %w", strings.Repeat("é", 999), &RetryAfterError{Delay: time.Minute, Err: errors.New("status 429")}))
	if len(got.text) > failureBytesMax || !strings.HasSuffix(got.text, "in 1m0s: status 429") || got.delay != time.Minute {
		t.Errorf("got %+v", got)
	}
	if got := failureOf((*RetryAfterError)(nil)); got.text == "" || got.delay != 0 {
		t.Errorf("got %+v for a nil pointer", got)
	}
}

func TestSuspectsAreBoundedAndEndWithARewind(t *testing.T) {
	var s suspects
	for i := range suspectStreamsMax + 1 {
		s.narrow(fmt.Sprint(i), 10, 5, 3)
	}
	last := fmt.Sprint(suspectStreamsMax)
	got := fmt.Sprint(len(s.ranges), s.limit(last, 10, 8), s.limit(last, 13, 8), s.limit(last, 0, 8), s.limit(last, 10, 8))
	if want := fmt.Sprint(suspectStreamsMax, 3, 2, 8, 8); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestConsumeBatchesNamesTheWrongArgument(t *testing.T) {
	handler := func(context.Context, []int, []MessageInfo) error { return nil }
	for want, err := range map[string]error{
		"the handler is nil;":    ConsumeBatches[int](t.Context(), nil, "c", "*", 1, nil, ConsumeOptions{}),
		"batchSize is negative;": ConsumeBatches(t.Context(), nil, "c", "*", -1, handler, ConsumeOptions{}),
	} {
		if !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
