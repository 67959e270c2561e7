package subs

import (
	"strings"
	"testing"
	"time"

	"mainstem/stream"
)

func TestExistingStreamsAreLinkedAtTheTail(t *testing.T) {
	w := newTestView(t)
	w.create("events/old", 10)
	w.create("other/old", 10)
	n := w.subscribe("s", webhook("events/*"))
	if got := w.acked("s", "events/old"); got != w.tail("events/old") {
		t.Fatalf("an existing stream is linked at %v, want its tail", got)
	}
	if _, ok := w.Link(n, "other/old"); ok {
		t.Fatal("a stream that does not match is linked")
	}
	w.create("events/empty", 0)
	if _, ok := w.Link(n, "events/empty"); ok {
		t.Fatal("an empty new stream was linked")
	}
	w.create("events/new", 7)
	if got := w.acked("s", "events/new"); got.Pos != 0 || got.Incarnation == 0 {
		t.Fatalf("a stream created with a body is linked at %v, want its start", got)
	}
	w.add("events/empty", 3)
	if got := w.subs[n].Pending; got != 2 {
		t.Fatalf("%d streams are pending, want the two that were appended to", got)
	}
}

func TestAppendBeforeContinueLinksAtTheOldTail(t *testing.T) {
	w := newTestView(t)
	w.create("events/a", 10)
	c := webhook("events/*")
	out := w.must(0, Create{ID: "s", Config: c})
	at := w.tail("events/a")
	w.add("events/a", 5)
	if w.must(0, Continue{out.Number}); w.acked("s", "events/a") != at {
		t.Fatalf("linked at %v, want %v, the tail at the time of Create", w.acked("s", "events/a"), at)
	}
	if w.subs[out.Number].Pending != 1 || w.subs[out.Number].Linking {
		t.Fatalf("got %+v; want one pending stream and nothing left to link", w.subs[out.Number])
	}
}

func TestContinueProcessesALimitedNumberOfStreams(t *testing.T) {
	w := newTestView(t)
	for i := range 3*StreamsPerStep + 5 {
		w.create(stream.Name("e/"+strings.Repeat("x", i%7)+string(rune('a'+i%26))+strings.Repeat("y", i/26)), 1)
	}
	streams := len(w.streams)
	out := w.must(0, Create{ID: "s", Config: webhook("e/*")})
	steps := 0
	for more := out.More; more; steps++ {
		before := len(w.links)
		more = w.must(0, Continue{out.Number}).More
		if got := len(w.links) - before; got > StreamsPerStep {
			t.Fatalf("one command linked %d streams", got)
		}
	}
	if len(w.links) != streams || steps != streams/StreamsPerStep+1 {
		t.Fatalf("%d commands linked %d of %d streams", steps, len(w.links), streams)
	}
	w.must(0, Delete{"s"})
	w.rejected(0, AddStreams{ID: "s", Streams: []stream.Name{"x"}}, SubscriptionNotFound)
	for steps = 0; len(w.subs) > 0; steps++ {
		w.must(0, Continue{out.Number})
	}
	if len(w.links) != 0 || steps != streams/StreamsPerStep+1 {
		t.Fatalf("%d links remain after %d commands", len(w.links), steps)
	}
}

func TestWebhookWakeKeepsItsGenerationUntilDone(t *testing.T) {
	w := newTestView(t)
	w.create("e/a", 4)
	n := w.subscribe("s", webhook("e/*"))
	if out := w.must(0, StartWake{Number: n, WakeID: "w1"}); out.WakeStarted {
		t.Fatal("a wake started without pending links")
	}
	w.add("e/a", 4)
	if task, at := w.subs[n].NextTask(); task != TaskWake || at != 0 {
		t.Fatalf("due is %v at %v, want a wake at once", task, at)
	}
	out := w.must(0, StartWake{Number: n, WakeID: "w1"})
	if !out.WakeStarted || out.Generation != 1 || out.WakeID != "w1" {
		t.Fatalf("got %+v", out)
	}
	if out := w.must(0, StartWake{Number: n, WakeID: "w2"}); out.WakeStarted {
		t.Fatal("a second wake started while the first is in flight")
	}
	snapshot := w.tail("e/a")
	w.add("e/a", 4) // after the wake
	out = w.must(time.Millisecond, Ack{Number: n, Generation: 1, WakeID: "w1", Acks: []Cursor{{Stream: "e/a", Offset: snapshot}},
		Done: true, WebhookResponse: true})
	if !out.Pending || w.acked("s", "e/a") != snapshot {
		t.Fatalf("got %+v and %v; want pending links and the cursor at the tail of the first wake", out, w.acked("s", "e/a"))
	}
	if out := w.must(0, StartWake{Number: n, WakeID: "w2"}); out.Generation != 2 {
		t.Fatalf("got %+v, want generation 2", out)
	}
}

func TestRetriesUseBackoffAndKeepTheWake(t *testing.T) {
	w := newTestView(t)
	w.create("e/a", 0)
	n := w.subscribe("s", webhook("", "e/a"))
	w.add("e/a", 1)
	w.must(0, StartWake{Number: n, WakeID: "w1"})
	for i, want := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
		w.must(0, DeliveryFailed{Number: n, Generation: 1, WakeID: "w1", Jitter: 200})
		s := w.subs[n]
		pause := time.Duration(s.NextAttempt-w.now) * time.Millisecond
		if pause != want*time.Second*12/10 || s.Status() != "failed" || s.LeaseUntil != 0 {
			t.Fatalf("failure %d: pause %v and %+v; want %v plus 20 %%, and no lease", i, pause, s, want*time.Second)
		}
		if task, at := s.NextTask(); task != TaskRetry || at != s.NextAttempt {
			t.Fatalf("due is %v at %v", task, at)
		}
		w.rejected(pause-time.Millisecond, RetryDelivery{n, 1, "w1"}, Fenced)
		if out := w.must(time.Millisecond, RetryDelivery{n, 1, "w1"}); out.Generation != 1 || out.WakeID != "w1" {
			t.Fatalf("got %+v, want the same wake", out)
		}
	}
	w.must(0, Delivered{n, 1, "w1"})
	if s := w.subs[n]; s.Failed || s.Retries != 0 || s.Phase != Accepted {
		t.Fatalf("got %+v, want no failures", s)
	}
	w.must(0, DeliveryFailed{Number: n, Generation: 1, WakeID: "w1"})
	if w.subs[n].Phase != Accepted {
		t.Fatal("a late failure changed an accepted wake")
	}
}

func TestBackoffIsLimited(t *testing.T) {
	for failures := range uint32(100) {
		for _, jitter := range []int{-1 << 40, -200, 0, 200, 1 << 40} {
			got := Backoff(failures, jitter)
			if got < 800*time.Millisecond || got > 72*time.Second {
				t.Fatalf("after %d failures: %v", failures, got)
			}
		}
	}
}

func TestAcksExtendTheLease(t *testing.T) {
	w := newTestView(t)
	w.create("wake/pool", 0)
	w.create("e/a", 0)
	n := w.subscribe("s", pull("e/*"))
	w.add("e/a", 1)
	w.must(0, StartWake{Number: n, WakeID: "w1"})
	c := w.must(0, Claim{ID: "s", Worker: "one", WakeID: "x"})
	if c.WakeID != "w1" || c.Generation != 1 {
		t.Fatalf("the claim got %+v, want the wake in flight", c)
	}
	for range 5 { // each ack comes before the lease expires
		w.must(1999*time.Millisecond, Ack{Number: n, Endpoint: PullWake, Token: 1, Generation: 1, WakeID: "w1"})
	}
	w.must(1999*time.Millisecond, ExpireLease{Number: n, Generation: 1})
	if w.subs[n].Holder != "one" {
		t.Fatal("the lease ended early")
	}
	rej := w.rejected(0, Claim{ID: "s", Worker: "two", WakeID: "w2"}, AlreadyClaimed)
	if rej.Holder != "one" || rej.Generation != 1 {
		t.Fatalf("got %+v, want the holder and its generation", rej)
	}
	c = w.must(time.Millisecond, Claim{ID: "s", Worker: "two", WakeID: "w2"})
	if c.Generation != 2 || w.subs[n].Holder != "two" {
		t.Fatalf("after the lease got %+v", c)
	}
	w.rejected(0, Ack{Number: n, Endpoint: PullWake, Token: 1, Generation: 1, WakeID: "w1", Done: true}, Fenced)
	w.rejected(0, Release{Number: n, Token: 1, Generation: 1, WakeID: "w1"}, Fenced)
	if len(w.events) != 2 {
		t.Fatalf("%d events, want one for each of two generations", len(w.events))
	}
}

func TestLeaseExpiryDuringDeliveryCountsAsFailure(t *testing.T) {
	w := newTestView(t)
	w.create("e/a", 0)
	n := w.subscribe("s", webhook("e/*"))
	w.add("e/a", 1)
	w.must(0, StartWake{Number: n, WakeID: "w1"})
	if task, at := w.subs[n].NextTask(); task != TaskExpireLease || at != w.now.Add(2*time.Second) {
		t.Fatalf("due is %v at %v", task, at)
	}
	w.must(2*time.Second, ExpireLease{Number: n, Generation: 1, Jitter: -200})
	s := w.subs[n]
	if s.WakeID != "" || !s.Failed || s.NextAttempt != w.now.Add(800*time.Millisecond) {
		t.Fatalf("got %+v, want no wake and a delay", s)
	}
	if out := w.must(0, StartWake{Number: n, WakeID: "w2"}); out.WakeStarted {
		t.Fatal("the wake started before the delay ended")
	}
	if out := w.must(800*time.Millisecond, StartWake{Number: n, WakeID: "w2"}); !out.WakeStarted || out.Generation != 2 {
		t.Fatalf("got %+v", out)
	}
	w.rejected(0, Delivered{n, 1, "w1"}, Fenced)
}

func TestCallbackBeforeTheResponseIsAccepted(t *testing.T) {
	w := newTestView(t)
	w.create("e/a", 0)
	n := w.subscribe("s", webhook("e/*"))
	w.add("e/a", 1)
	w.must(0, StartWake{Number: n, WakeID: "w1"})
	w.must(0, DeliveryFailed{Number: n, Generation: 1, WakeID: "w1"})
	w.must(0, Ack{Number: n, Endpoint: Webhook, Token: 1, Generation: 1, WakeID: "w1"})
	if s := w.subs[n]; s.Failed || s.Phase != Accepted || s.LeaseUntil != w.now.Add(2*time.Second) {
		t.Fatalf("got %+v, want an accepted wake", s)
	}
	w.rejected(0, RetryDelivery{n, 1, "w1"}, Fenced)
}

func TestAnAckMovesAllCursorsOrNone(t *testing.T) {
	w := newTestView(t)
	w.create("wake/pool", 0)
	w.create("e/a", 4)
	w.create("e/b", 4)
	start := w.tail("e/a")
	n := w.subscribe("s", pull("e/*"))
	w.add("e/a", 4)
	middle := w.tail("e/a")
	w.add("e/a", 4)
	w.add("e/b", 4)
	w.must(0, Claim{ID: "s", Worker: "one", WakeID: "w1"})
	ack := func(acks ...Cursor) Ack {
		return Ack{Number: n, Endpoint: PullWake, Token: 1, Generation: 1, WakeID: "w1", Acks: acks}
	}
	inside, beyond, newer := middle, w.tail("e/a"), stream.Offset{Incarnation: 999, Pos: 1}
	inside.Pos--
	beyond.Pos++
	for name, bad := range map[string]Cursor{
		"beyond the tail":     {Stream: "e/a", Offset: beyond},
		"inside an append":    {Stream: "e/a", Offset: inside},
		"of a later life":     {Stream: "e/a", Offset: newer},
		"of another stream":   {Stream: "e/a", Offset: w.tail("e/b")},
		"a stream not linked": {Stream: "e/none", Offset: middle},
		"before the cursor":   {Stream: "e/a", Offset: stream.Offset{}},
	} {
		rej := w.rejected(0, ack(Cursor{Stream: "e/b", Offset: w.tail("e/b")}, bad), InvalidOffset)
		if w.acked("s", "e/b") == w.tail("e/b") {
			t.Fatalf("%s: rejected (%v), but a cursor moved", name, rej)
		}
	}
	w.must(0, ack(Cursor{Stream: "e/a", Offset: middle}, Cursor{Stream: "e/a", Offset: w.tail("e/a")}))
	w.must(0, ack(Cursor{Stream: "e/a", Offset: w.tail("e/a")})) // a repeated ack
	w.rejected(0, ack(Cursor{Stream: "e/a", Offset: middle}), InvalidOffset)
	w.rejected(0, ack(Cursor{Stream: "e/a", Offset: start}), InvalidOffset)
	done := ack(Cursor{Stream: "e/b", Offset: w.tail("e/b")})
	done.Done = true
	if out := w.must(0, done); out.Pending || w.subs[n].Pending != 0 || w.subs[n].Holder != "" {
		t.Fatalf("got %+v and %+v", out, w.subs[n])
	}
	w.rejected(0, Claim{ID: "s", Worker: "one", WakeID: "w2"}, NoPendingWork)
}

func TestWrongEndpointsAndTokensAreRejected(t *testing.T) {
	w := newTestView(t)
	w.create("wake/pool", 0)
	w.create("e/a", 0)
	p, h := w.subscribe("p", pull("e/*")), w.subscribe("h", webhook("e/*"))
	w.add("e/a", 1)
	w.must(0, Claim{ID: "p", Worker: "one", WakeID: "w1"})
	w.must(0, StartWake{Number: h, WakeID: "w2"})
	w.rejected(0, Ack{Number: p, Endpoint: Webhook, Token: 1, Generation: 1, WakeID: "w1"}, InvalidRequest)
	w.rejected(0, Ack{Number: h, Endpoint: PullWake, Token: 1, Generation: 1, WakeID: "w2"}, InvalidRequest)
	w.rejected(0, Release{Number: h, Token: 1, Generation: 1, WakeID: "w2"}, InvalidRequest)
	w.rejected(0, Claim{ID: "h", Worker: "one", WakeID: "w3"}, InvalidRequest)
	w.rejected(0, Ack{Number: p, Endpoint: PullWake, Token: 0, Generation: 1, WakeID: "w1"}, Fenced)
	w.rejected(0, Ack{Number: p, Endpoint: PullWake, Token: 1, Generation: 0, WakeID: "w1"}, Fenced)
	w.rejected(0, Ack{Number: p, Endpoint: PullWake, Token: 1, Generation: 1, WakeID: ""}, Fenced)
	w.must(0, Delete{"p"})
	w.rejected(0, Ack{Number: p, Endpoint: PullWake, Token: 1, Generation: 1, WakeID: "w1"}, SubscriptionNotFound)
	again := w.subscribe("p", pull("e/*"))
	w.add("e/a", 1)
	w.must(0, Claim{ID: "p", Worker: "two", WakeID: "w4"})
	w.rejected(0, Ack{Number: p, Endpoint: PullWake, Token: 1, Generation: 1, WakeID: "w1"}, SubscriptionNotFound)
	if again == p {
		t.Fatal("a number was used twice")
	}
}

func TestUnusableWakeStreamIsRetried(t *testing.T) {
	for name, spoil := range map[string]func(*stream.State) *stream.State{
		"missing":      func(*stream.State) *stream.State { return nil },
		"soft-deleted": func(s *stream.State) *stream.State { s.SoftDeleted = true; return s },
		"closed":       func(s *stream.State) *stream.State { s.Closed = true; return s },
		"expired":      func(s *stream.State) *stream.State { s.Deadline = epoch; return s },
		"not JSON":     func(s *stream.State) *stream.State { s.ContentType = "text/plain"; return s },
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestView(t)
			w.create("wake/pool", 0)
			good, bad := w.streams["wake/pool"], *w.streams["wake/pool"]
			w.create("e/a", 0)
			n := w.subscribe("s", pull("e/*"))
			w.setStream("wake/pool", spoil(&bad), false, 0)
			w.add("e/a", 1)
			if out := w.must(0, StartWake{Number: n, WakeID: "w1"}); out.WakeStarted {
				t.Fatalf("got %+v", out)
			}
			s := w.subs[n]
			if s.Status() != "failed" || s.Generation != 0 || s.NextAttempt != w.now.Add(time.Second) {
				t.Fatalf("got %+v, want a failure, no generation and a delay", s)
			}
			if c := w.must(0, Claim{ID: "s", Worker: "one", WakeID: "w2"}); c.Generation != 1 || len(w.events) != 0 {
				t.Fatalf("claim without an event: %+v and %d events", c, len(w.events))
			}
			w.must(0, Release{Number: n, Token: 1, Generation: 1, WakeID: "w2"})
			w.setStream("wake/pool", good, false, 0)
			if out := w.must(0, StartWake{Number: n, WakeID: "w3"}); !out.WakeStarted || len(w.events) != 1 ||
				w.subs[n].Status() != "active" {
				t.Fatalf("after the wake stream was restored: %+v, %d events, %s", out, len(w.events), w.subs[n].Status())
			}
		})
	}
}

func TestWakeRestartsAfterItsEventWasDeleted(t *testing.T) {
	w := newTestView(t)
	w.create("wake/pool", 0)
	w.create("e/a", 0)
	n, claimed := w.subscribe("s", pull("e/*")), w.subscribe("held", pull("e/*"))
	w.add("e/a", 1)
	w.must(0, StartWake{Number: n, WakeID: "w1"})
	w.must(0, StartWake{Number: claimed, WakeID: "w2"})
	w.must(0, Claim{ID: "held", Worker: "one", WakeID: "x"})
	w.drop("wake/pool")
	if s := w.subs[n]; s.WakeID != "" || w.subs[claimed].Holder != "one" {
		t.Fatalf("got %+v and %+v; want the end of the unclaimed wake only", s, w.subs[claimed])
	}
	w.must(0, StartWake{Number: n, WakeID: "w3"})
	w.create("wake/pool", 0)
	if out := w.must(2*time.Second, StartWake{Number: n, WakeID: "w4"}); !out.WakeStarted || out.Generation != 2 ||
		len(w.events) != 3 {
		t.Fatalf("got %+v and %d events, want one in the new stream", out, len(w.events))
	}
}

// A stream that becomes a wake stream stays linked to other subscriptions.
func TestWakeStreamKeepsItsOtherSubscriptions(t *testing.T) {
	w := newTestView(t)
	w.create("orders", 4)
	w.create("e/a", 0)
	webhooks, pulls := w.subscribe("webhook", webhook("**")), w.subscribe("pull", pull("orders"))
	c := pull("e/*")
	c.WakeStream = "orders"
	n := w.subscribe("s", c)
	later := w.subscribe("later", webhook("**"))
	w.add("orders", 4)
	w.allPending(1, webhooks, pulls, later)
	w.add("e/a", 1)
	w.must(0, StartWake{Number: n, WakeID: "w1"})
	w.allPending(2, webhooks, later) // orders and e/a; the event does not count
	w.rejected(0, AddStreams{ID: "s", Streams: []stream.Name{"orders"}}, InvalidRequest)
	if rej := (&Config{Kind: PullWake, Streams: []stream.Name{"a", "w"}, WakeStream: "w"}).Normalise(); rej == nil {
		t.Fatal("a subscription with its own wake stream was accepted")
	}
}

func TestWakeEventsArePendingForExplicitLinks(t *testing.T) {
	w := newTestView(t)
	w.create("wake/pool", 0)
	w.create("e/a", 0)
	n := w.subscribe("s", pull("e/*"))
	other := w.subscribe("other", webhook("", "wake/pool"))
	w.add("e/a", 1)
	w.must(0, StartWake{Number: n, WakeID: "w1"})
	if w.subs[other].Pending != 1 {
		t.Fatalf("got %+v, want pending work", w.subs[other])
	}
	want := `{"type":"wake","subscription_id":"s","stream":"e/a","generation":1,"ts":1896091200000},`
	if got := string(w.events[0].Body.Data); got != want {
		t.Fatalf("the event is %s, want %s", got, want)
	}
}
