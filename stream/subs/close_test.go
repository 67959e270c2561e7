package subs

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
)

// close closes a stream with n more bytes.
func (w *testView) close(name stream.Name, n int) {
	s := *w.streams[name]
	at := s.End
	s.End, s.Closed = s.End+uint64(n), true
	w.ends[[2]uint64{s.Incarnation, s.End}] = true
	w.update(StreamUpdate{Name: name, After: &s, Appended: n > 0, Start: at})
}

// finishPass completes the update of the subscriptions of a stream.
func (w *testView) finishPass(name stream.Name) {
	for w.feeds[name].Pass != nil {
		w.must(0, UpdateSubscriptions{name})
	}
}

func (w *testView) wantPending(number, want uint64) {
	w.t.Helper()
	if got := w.subs[number].Pending; got != want {
		w.t.Fatalf("got %d pending links, want %d", got, want)
	}
}

// finish acknowledges the tail of a stream as a worker that does not use the extensions.
func (w *testView) finish(number uint64, name stream.Name) {
	w.t.Helper()
	s := w.subs[number]
	w.must(0, Ack{Number: number, Endpoint: s.Config.Kind, Token: s.Generation, Generation: s.Generation, WakeID: s.WakeID,
		Acks: []Cursor{{Stream: name, Offset: w.tail(name)}}, Done: true})
}

func on(wakeOn WakeOn, c Config) Config {
	c.WakeOn = wakeOn
	return c
}

func TestWakeOnSelectsTheChanges(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*testView)
		want   [3]uint64 // by WakeOn
	}{
		"append":             {func(w *testView) { w.add("e/a", 4) }, [3]uint64{1, 1, 0}},
		"close with data":    {func(w *testView) { w.close("e/a", 4) }, [3]uint64{1, 1, 1}},
		"close without data": {func(w *testView) { w.close("e/a", 0) }, [3]uint64{0, 1, 1}},
		"new empty stream":   {func(w *testView) { w.drop("e/a"); w.create("e/a", 0); w.close("e/a", 0) }, [3]uint64{0, 1, 1}},
		"closed and deleted": {func(w *testView) { w.close("e/a", 0); w.drop("e/a") }, [3]uint64{}},
		"nothing":            {func(*testView) {}, [3]uint64{}},
	} {
		for _, others := range []int{0, ImmediateUpdatesMax} {
			t.Run(fmt.Sprint(name, others), func(t *testing.T) {
				w := newTestView(t)
				w.create("e/a", 4)
				w.create("e/old", 4)
				w.close("e/old", 0)
				for i := range others {
					w.subscribe(ID(fmt.Sprint("other", i)), webhook("e/*"))
				}
				want := map[uint64]uint64{}
				for wakeOn, pending := range c.want {
					want[w.subscribe(ID(fmt.Sprint("pattern", wakeOn)), on(WakeOn(wakeOn), webhook("e/*")))] = pending
					want[w.subscribe(ID(fmt.Sprint("named", wakeOn)), on(WakeOn(wakeOn), webhook("", "e/a", "e/old")))] = pending
				}
				c.change(w)
				w.finishPass("e/a")
				for number, pending := range want {
					w.wantPending(number, pending)
				}
			})
		}
	}
}

func TestACloseDuringAWakeIsNotLost(t *testing.T) {
	for _, others := range []int{0, ImmediateUpdatesMax} {
		for _, ackBeforePass := range []bool{false, true} {
			w := newTestView(t)
			for i := range others {
				w.subscribe(ID(fmt.Sprint("other", i)), webhook("e/*"))
			}
			n := w.subscribe("s", on(OnAppendOrClose, webhook("e/*")))
			w.create("e/a", 4)
			w.finishPass("e/a")
			w.must(0, StartWake{Number: n, WakeID: "w1"})
			w.close("e/a", 0)
			if !ackBeforePass {
				w.finishPass("e/a")
			}
			w.finish(n, "e/a")
			w.finishPass("e/a")
			w.wantPending(n, 1)
			w.must(0, StartWake{Number: n, WakeID: "w2"})
			w.finish(n, "e/a")
			w.wantPending(n, 0)
		}
	}
}

func TestTheResponseOfAWebhookAcknowledgesOnlyAReportedClose(t *testing.T) {
	w := newTestView(t)
	n := w.subscribe("s", on(OnAppendOrClose, webhook("e/*")))
	w.create("e/a", 4)
	w.close("e/a", 0)
	for i, closed := range []bool{false, true} {
		out := w.must(0, StartWake{Number: n, WakeID: "w"})
		w.must(0, Ack{Number: n, Generation: out.Generation, WakeID: "w", Done: true, WebhookResponse: true,
			Acks: []Cursor{{"e/a", w.tail("e/a"), closed}}})
		w.wantPending(n, uint64(1-i))
	}
}

func TestEachStreamWithANameIsClosedOnce(t *testing.T) {
	w := newTestView(t)
	w.create("wake/pool", 0)
	n := w.subscribe("s", on(OnClose, pull("", "a")))
	for round := range 2 {
		w.create("a", 4)
		w.wantPending(n, 0)
		w.close("a", 0)
		w.must(0, Claim{ID: "s", Worker: "one", WakeID: "w"})
		if event := string(w.events[round].Body.Data); !strings.Contains(event, `"closed":true`) {
			t.Fatalf("got the event %s", event)
		}
		w.finish(n, "a")
		w.wantPending(n, 0)
		w.drop("a")
	}
}

func TestMinIntervalDelaysWakesAndClaims(t *testing.T) {
	w := newTestView(t)
	w.create("wake/pool", 0)
	c := pull("e/*")
	c.MinInterval = time.Minute
	n := w.subscribe("s", c)
	w.create("e/a", 4)
	w.must(0, StartWake{Number: n, WakeID: "w1"})
	began := w.now
	w.must(time.Second, Claim{ID: "s", Worker: "one"})
	w.finish(n, "e/a")
	w.add("e/a", 4)
	if task, at := w.subs[n].NextTask(); task != TaskWake || at != began.Add(time.Minute) {
		t.Fatalf("got task %d at %d", task, at-began)
	}
	w.rejected(58*time.Second, Claim{ID: "s", Worker: "one", WakeID: "w2"}, NoPendingWork)
	if w.must(999*time.Millisecond, StartWake{Number: n, WakeID: "w2"}).WakeStarted {
		t.Fatal("a wake started within the interval")
	}
	if !w.must(time.Millisecond, StartWake{Number: n, WakeID: "w2"}).WakeStarted {
		t.Fatal("no wake started after the interval")
	}
}

func TestRewindDeliversAgainAndFencesTheWake(t *testing.T) {
	w := newTestView(t)
	n := w.subscribe("s", on(OnAppendOrClose, webhook("e/*")))
	w.create("e/a", 4)
	w.create("other", 4)
	first := w.tail("e/a")
	w.close("e/a", 4)
	tail, inside, foreign := w.tail("e/a"), stream.Offset{Incarnation: first.Incarnation, Pos: 3}, w.tail("other")
	w.rejected(0, Rewind{ID: "s", Stream: "e/a", To: &first}, InvalidOffset) // forward
	w.must(0, StartWake{Number: n, WakeID: "w1"})
	w.finish(n, "e/a")
	for _, bad := range []Rewind{{"s", "e/a", &inside, 0}, {"s", "e/a", &foreign, 0}, {"s", "other", nil, 0}, {"s", "e/none", nil, 0}} {
		w.rejected(0, bad, InvalidOffset)
	}
	w.rejected(0, Rewind{ID: "none", Stream: "e/a", To: nil}, SubscriptionNotFound)
	w.wantPending(n, 0)
	w.must(0, Rewind{ID: "s", Stream: "e/a", To: &tail}) // only the close
	w.wantPending(n, 1)
	w.must(0, StartWake{Number: n, WakeID: "w2"})
	w.must(0, Rewind{ID: "s", Stream: "e/a", To: &first})
	w.rejected(0, Ack{Number: n, Generation: 2, WakeID: "w2", WebhookResponse: true}, Fenced)
	if got := w.acked("s", "e/a"); got != first {
		t.Fatalf("got the cursor %v, want %v", got, first)
	}
	trimmed := *w.streams["e/a"]
	trimmed.Earliest = first.Pos
	w.setStream("e/a", &trimmed, false, 0)
	w.rejected(0, Rewind{ID: "s", Stream: "e/a", To: &stream.Offset{Incarnation: first.Incarnation}}, InvalidOffset)
	w.must(0, Rewind{ID: "s", Stream: "e/a", To: nil})
	if got := w.acked("s", "e/a"); got != first {
		t.Fatalf("got the cursor %v, want the earliest offset %v", got, first)
	}
}

func TestOnlyExtensionsNeedTheNewFeatureLevel(t *testing.T) {
	commands := sampleCommands()
	for i, c := range commands {
		want := byte(stream.OldestFeatureLevel)
		switch {
		case i >= len(commands)-4:
			want = stream.ConsumerPolicyFeatureLevel
		case i >= len(commands)-4-6:
			want = stream.FetchFeatureLevel
		case i >= len(commands)-4-6-5:
			want = stream.QueueFeatureLevel
		case i >= len(commands)-4-6-5-4:
			want = stream.PositionsFeatureLevel
		}
		if got := stream.RequiredFeatureLevel(Wrap(c)); got != want {
			t.Errorf("%+v: got level %d, want %d", c, got, want)
		}
	}
}

// After each change, testView.check compares the counted pending links with the links.
func TestPendingLinksAreExactWithRandomCloses(t *testing.T) {
	for seed := range uint64(4) {
		w, random := newTestView(t), rand.New(rand.NewPCG(seed, 0))
		for step := range 200 {
			name, id := stream.Name(fmt.Sprint("e/", random.IntN(3))), ID(fmt.Sprint(random.IntN(25)))
			state, s := w.streams[name], w.SubscriptionByID(id)
			switch action := random.IntN(10); {
			case state == nil:
				w.create(name, random.IntN(2))
			case action == 0:
				w.drop(name)
			case action < 3 && !state.Closed:
				w.close(name, random.IntN(2))
			case action < 5 && !state.Closed:
				w.add(name, 1)
			case s == nil:
				w.subscribe(id, on(WakeOn(step%3), webhook("e/*", "e/0")))
			case action == 5:
				w.must(0, UpdateSubscriptions{name})
			case action == 6:
				_, _ = w.do(0, Rewind{ID: id, Stream: name}) // The stream can have no link yet.
			case s.WakeID == "":
				w.must(0, StartWake{Number: s.Number, WakeID: "w"})
			default:
				w.must(0, Ack{Number: s.Number, Generation: s.Generation, WakeID: "w", WebhookResponse: true, Done: true,
					Acks: []Cursor{{name, state.Tail(), state.Closed}}})
			}
		}
	}
}
