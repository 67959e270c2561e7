package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

func TestWhichRequestsRenewTheTTL(t *testing.T) { withAllEventWriters(t, testWhichRequestsRenewTheTTL) }

func testWhichRequestsRenewTheTTL(t *testing.T, newNode newNodeFunc) {
	get := http.MethodGet
	for name, r := range map[string]struct {
		method, query string
		ttl           int
		age           time.Duration // of the stream when it is read
		headers       []string
		touches       int // in the log before the response
		expires       int
		status        int
	}{
		"get with a short TTL":          {get, "", 5, 0, nil, 1, 0, 200},
		"get late in a short TTL":       {get, "", 5, 4900 * time.Millisecond, nil, 1, 0, 200},
		"get after a short TTL":         {get, "", 5, 5 * time.Second, nil, 1, 0, 404},
		"get early in a long TTL":       {get, "", 100, 0, nil, 0, 0, 200},
		"get at three quarters":         {get, "", 100, 75 * time.Second, nil, 0, 0, 200},
		"get in the last quarter":       {get, "", 100, 76 * time.Second, nil, 1, 0, 200},
		"get after a long TTL":          {get, "", 100, 100 * time.Second, nil, 1, 0, 404},
		"now":                           {get, "?offset=now", 5, time.Second, nil, 1, 0, 200},
		"304":                           {get, "", 5, time.Second, []string{"If-None-Match", "*"}, 1, 0, 304},
		"long-poll":                     {get, "?offset=-1&live=long-poll", 5, time.Second, nil, 1, 0, 200},
		"sse":                           {get, "?offset=-1&live=sse", 5, time.Second, nil, 1, 0, 200},
		"get of a stream without a TTL": {get, "", -1, time.Hour, nil, 0, 0, 200},
		"get with a TTL of 0":           {get, "", 0, 0, nil, 1, 0, 404},
		"head":                          {http.MethodHead, "", 5, 4900 * time.Millisecond, nil, 0, 0, 200},
		"head after the TTL":            {http.MethodHead, "", 5, 5 * time.Second, nil, 0, 1, 404},
		"local get after the TTL":       {get, "", 5, 5 * time.Second, local, 0, 0, 200},
		"local head after the TTL":      {http.MethodHead, "", 5, 5 * time.Second, local, 0, 0, 200},
		"get with an invalid offset":    {get, "?offset=0000000000000001_9999999999999999", 5, 0, nil, 0, 0, 400},
		"get with a foreign offset":     {get, "?offset=9999999999999999_0000000000000000", 5, 0, nil, 0, 0, 410},
		"get of a missing stream":       {get, "/x", 5, 0, nil, 0, 0, 404},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				c := create("s", text, "data")
				if r.ttl >= 0 {
					c = withTTL(c, r.ttl)
				}
				n.apply(true, c)
				s := n.serve(httpapi.Config{SSEReconnectInterval: time.Millisecond})
				time.Sleep(r.age)
				do(s, r.method, "/v1/stream/s"+r.query, "", r.headers...).want(t, r.status)
				if _, touches, expires := n.counts(); touches != r.touches || expires != r.expires {
					t.Fatalf("got %d Touch and %d Expire commands, want %d and %d", touches, expires, r.touches, r.expires)
				}
			})
		})
	}
}

func TestReadsDoNotChangeAFixedExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		at := time.Now().Add(time.Minute).UTC().Format(time.RFC3339)
		lifetime, err := stream.ParseLifetime(nil, &at)
		if err != nil {
			t.Fatal(err)
		}
		c := create("s", text, "data")
		c.Lifetime = lifetime
		n.apply(true, c)
		s := n.serve(httpapi.Config{})
		time.Sleep(59 * time.Second)
		do(s, http.MethodGet, "/v1/stream/s", "").want(t, 200)
		if _, touches, _ := n.counts(); touches != 0 {
			t.Fatalf("got %d touches of a stream that cannot be renewed", touches)
		}
		time.Sleep(time.Second)
		do(s, http.MethodGet, "/v1/stream/s", "").want(t, 404)
	})
}

// The clock of the node is ahead of the time in the log. The log decides that the stream has not
// expired.
func TestExpiryIsNotDecidedByTheLocalClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, withTTL(create("s", text, "data"), 20))
		s := n.serve(httpapi.Config{Now: func() time.Time { return time.Now().Add(time.Minute) }})
		do(s, http.MethodHead, "/v1/stream/s", "").want(t, 200)
		do(s, http.MethodGet, "/v1/stream/s", "").want(t, 200)
		if _, touches, expires := n.counts(); touches != 1 || expires != 1 {
			t.Fatalf("got %d Touch and %d Expire commands, want 1 of each", touches, expires)
		}
	})
}

// The stream expires in half a second. By the clock of the node, more than a quarter of the TTL is
// left.
func TestASlowClockDoesNotDelayRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, withTTL(create("s", text, "data"), 12))
		s := n.serve(httpapi.Config{Now: func() time.Time { return time.Now().Add(-3 * time.Second) }})
		time.Sleep(11500 * time.Millisecond)
		do(s, http.MethodGet, "/v1/stream/s", "").want(t, 200)
		if _, touches, _ := n.counts(); touches != 1 {
			t.Fatalf("got %d touches before the response, want 1", touches)
		}
	})
}

func TestReadsCauseOneRenewalPerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		for i := range 3 {
			n.apply(true, withTTL(create(stream.Name(fmt.Sprint("s", i)), text, "data"), 100))
		}
		s := n.serve(httpapi.Config{})
		stop := run(s)
		for range 50 {
			for i := range 3 {
				do(s, http.MethodGet, fmt.Sprint("/v1/stream/s", i), "").want(t, 200)
			}
		}
		time.Sleep(1100 * time.Millisecond)
		if _, touches, _ := n.counts(); touches != 3 {
			t.Fatalf("got %d touches after an interval, want 3", touches)
		}
		do(s, http.MethodGet, "/v1/stream/s0", "").want(t, 200)
		stop()
		if _, touches, _ := n.counts(); touches != 4 {
			t.Fatalf("got %d touches after the end, want 4", touches)
		}
	})
}

// The log always has a deadline that covers the last read, so the loss of a node changes nothing.
func TestReadsOfAStreamWithALongTTLRarelyWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 24 * time.Hour
		n := newNode(t)
		n.apply(true, withTTL(create("s", text, "data"), int(ttl.Seconds())))
		s := n.serve(httpapi.Config{})
		defer run(s)()
		for range 150 {
			read := stream.TimeOf(time.Now())
			do(s, http.MethodGet, "/v1/stream/s", "").want(t, 200)
			time.Sleep(time.Minute)
			if info, _, _ := n.Info("s"); info.Deadline < read.Add(ttl) || info.Deadline > read.Add(ttl+time.Hour+time.Second) {
				t.Fatalf("got a deadline %d ms after a read", info.Deadline-read)
			}
		}
		if _, touches, _ := n.counts(); touches != 3 {
			t.Fatalf("got %d renewals, want one for each hour", touches)
		}
	})
}

func TestFailedRenewalsAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, withTTL(create("s", text, "data"), 100))
		s := n.serve(httpapi.Config{})
		defer run(s)()
		do(s, http.MethodGet, "/v1/stream/s", "").want(t, 200)
		n.failWrites(errors.New("no leader"))
		time.Sleep(2500 * time.Millisecond)
		n.failWrites(nil)
		before, _, _ := n.Info("s")
		time.Sleep(time.Second)
		after, _, _ := n.Info("s")
		if after.Deadline <= before.Deadline {
			t.Fatalf("got deadline %d, not later than %d", after.Deadline, before.Deadline)
		}
		_, touches, _ := n.counts()
		time.Sleep(3 * time.Second)
		if _, again, _ := n.counts(); again != touches {
			t.Fatalf("got %d more touches after one had succeeded", again-touches)
		}
	})
}

// 20 readers wait for data that never arrives. One TTL is shorter than TTLRenewalInterval and one
// is longer.
func TestLiveReadsRenewTheTTL(t *testing.T) {
	tiers.Require(t, tiers.CI)
	withAllEventWriters(t, testLiveReadsRenewTheTTL)
}

func testLiveReadsRenewTheTTL(t *testing.T, newNode newNodeFunc) {
	for name, seconds := range map[string]int{"short": 1, "long": 12} {
		for _, query := range []string{"?offset=-1&live=sse", "?offset=now&live=long-poll"} {
			t.Run(name+query, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newNode(t)
					n.apply(true, withTTL(stream.Create{Name: "s", ContentType: text}, seconds))
					s := n.serve(httpapi.Config{LongPollTimeout: 50 * time.Second})
					defer run(s)()
					defer expireStreams(n)()
					const readers = 20
					var responses []*response
					for range readers {
						a, leave := start(s, http.MethodGet, "/v1/stream/s"+query)
						defer leave()
						responses = append(responses, a)
					}
					time.Sleep(40 * time.Second)
					for _, a := range responses {
						if a.ended() {
							t.Fatalf("a live read ended: %d %s", a.status, a.text())
						}
					}
					if _, ok, err := n.Info("s"); !ok || err != nil {
						t.Fatal("the stream has expired")
					}
					most := readers + 2*4*40/seconds // one at each start, and about four per TTL for all readers
					if _, touches, _ := n.counts(); touches > most {
						t.Fatalf("got %d touches, want at most %d for %d readers", touches, most, readers)
					}
				})
			})
		}
	}
}

func TestAStreamWithoutReadersExpires(t *testing.T) {
	withAllEventWriters(t, testAStreamWithoutReadersExpires)
}

func testAStreamWithoutReadersExpires(t *testing.T, newNode newNodeFunc) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, withTTL(stream.Create{Name: "s", ContentType: text}, 2))
		s := n.serve(httpapi.Config{})
		defer run(s)()
		a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
		time.Sleep(10 * time.Second)
		leave()
		synctest.Wait()
		if !a.ended() {
			t.Fatal("the connection did not end")
		}
		do(s, http.MethodHead, "/v1/stream/s", "").want(t, 200)
		time.Sleep(2 * time.Second)
		do(s, http.MethodHead, "/v1/stream/s", "").want(t, 404)
	})
}

// expireStreams removes expired streams until stop is called. In a cluster, the leader does this.
func expireStreams(n *testNode) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		n.log.Sweep(ctx, 100*time.Millisecond, n.now, func(_ context.Context, commands ...stream.Command) error {
			for _, c := range commands {
				n.log.submit(c, n.now())
			}
			return nil
		})
	})
	return func() {
		cancel()
		running.Wait()
	}
}
