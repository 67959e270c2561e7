package subs

import (
	"fmt"
	"testing"
	"time"

	"mainstem/stream"
)

// updateSubscriptions completes the pass of a stream and returns the number of commands.
func (w *testView) updateSubscriptions(name stream.Name) (steps int) {
	w.t.Helper()
	for steps = 1; w.must(0, UpdateSubscriptions{name}).More; steps++ {
		if steps > 1000 {
			w.t.Fatal("the pass does not end")
		}
	}
	return steps
}

func (w *testView) allPending(want uint64, numbers ...uint64) {
	w.t.Helper()
	for _, number := range numbers {
		if got := w.subs[number].Pending; got != want {
			w.t.Fatalf("subscription %d counts %d pending streams, want %d", number, got, want)
		}
	}
}

func TestAppendCostDoesNotDependOnSubscriptions(t *testing.T) {
	for name, config := range map[string]Config{
		"with explicit links":         webhook("", "e/a"),
		"with a pattern and no links": webhook("e/*"),
	} {
		t.Run(name, func(t *testing.T) {
			w := newTestView(t)
			if config.Pattern == "" {
				w.create("e/a", 4)
			}
			var all []uint64
			for i := range 3*streamsPerCommand + 1 {
				all = append(all, w.subscribe(ID(fmt.Sprint(i)), config))
			}
			if config.Pattern != "" {
				w.create("e/a", 0)
			}
			w.visited = 0
			for range 3 {
				before, feed := w.subs[all[0]], w.feeds["e/a"]
				w.add("e/a", 4)
				if w.subs[all[0]] != before || feed.Pass != nil && w.feeds["e/a"] != feed {
					t.Fatal("the append changed a subscription, or the feed during a pass")
				}
			}
			if w.visited > 2*ImmediateUpdatesMax+2 {
				t.Fatalf("three appends read %d subscriptions", w.visited)
			}
			w.allPending(0, all...)
			if steps := w.updateSubscriptions("e/a"); steps != 4 {
				t.Fatalf("the pass took %d commands", steps)
			}
			w.allPending(1, all...)
			if len(w.feeds) != 0 {
				t.Fatalf("feeds remain: %+v", w.feeds)
			}
		})
	}
}

func TestAppendDuringAPassReachesAllSubscriptions(t *testing.T) {
	w := newTestView(t)
	w.create("e/a", 4)
	var all []uint64
	for i := range streamsPerCommand + 10 {
		all = append(all, w.subscribe(ID(fmt.Sprint(i)), webhook("e/*")))
	}
	w.add("e/a", 4)
	w.must(0, UpdateSubscriptions{"e/a"})
	first := all[0]
	w.allPending(1, first)
	w.must(0, StartWake{Number: first, WakeID: "w"})
	w.must(0, Ack{Number: first, Generation: 1, WakeID: "w", WebhookResponse: true, Done: true,
		Acks: []Cursor{{Stream: "e/a", Offset: w.tail("e/a")}}})
	w.allPending(0, first)
	w.add("e/a", 4)
	w.allPending(0, first)
	w.updateSubscriptions("e/a")
	w.allPending(1, all...)
}

func TestDeletedStreamDuringAPassLeavesNothingPending(t *testing.T) {
	w := newTestView(t)
	w.create("e/a", 4)
	var globs, named []uint64
	for i := range streamsPerCommand {
		globs = append(globs, w.subscribe(ID(fmt.Sprint("glob", i)), webhook("e/*")))
		named = append(named, w.subscribe(ID(fmt.Sprint("named", i)), webhook("", "e/a")))
	}
	w.add("e/a", 4)
	w.must(0, UpdateSubscriptions{"e/a"})
	w.drop("e/a")
	w.allPending(0, globs...)
	w.allPending(0, named...)
	if len(w.feeds) != 0 || len(w.links["e/a"]) != len(named) {
		t.Fatalf("%+v and %d links remain, want %d explicit links", w.feeds, len(w.links["e/a"]), len(named))
	}
	w.create("e/a", 2)
	w.updateSubscriptions("e/a")
	w.allPending(1, globs...)
	w.allPending(1, named...)
	if got := w.acked("glob0", "e/a"); got.Pos != 0 || got.Incarnation != w.tail("e/a").Incarnation {
		t.Fatalf("the new stream is linked at %v, want its start", got)
	}
}

// A pass links patterns to a fork at its fork point.
func TestPassDoesNotDeliverInheritedData(t *testing.T) {
	w := newTestView(t)
	glob := w.subscribe("glob", webhook("e/*"))
	var named []uint64
	for i := range 2 * ImmediateUpdatesMax {
		named = append(named, w.subscribe(ID(fmt.Sprint(i)), webhook("", "e/fork")))
	}
	w.lastAllocated++
	w.setStream("e/fork", &stream.State{Incarnation: w.lastAllocated, ContentType: "application/json", OwnStart: 10, End: 10,
		Inherited: []stream.Span{{Incarnation: 1, From: 0, To: 10}}}, false, 0)
	w.updateSubscriptions("e/fork")
	w.allPending(1, named...)
	w.allPending(0, glob)
	w.add("e/fork", 5)
	w.updateSubscriptions("e/fork")
	w.allPending(1, glob)
}

func TestQuotasLimitSubscriptions(t *testing.T) {
	w := newTestView(t)
	create := func(id ID, owner string, config Config, q Quota) *Rejection {
		if rej := config.Normalise(); rej != nil {
			t.Fatal(rej)
		}
		_, rej := w.do(0, Create{ID: id, Config: config, Owner: owner, Quota: q})
		return rej
	}
	want := func(rej *Rejection, rejected bool) {
		t.Helper()
		if (rej != nil) != rejected || rejected && rej.Code != TooManySubscriptions {
			t.Fatalf("got %v, want rejected: %v", rej, rejected)
		}
	}
	perClient, perStream := Quota{PerClient: 2}, Quota{PerStream: 2}
	want(create("1", "a", webhook("x"), perClient), false)
	want(create("2", "a", webhook("y"), perClient), false) // exists already
	want(create("3", "a", webhook("z"), perClient), true)
	want(create("2", "a", webhook("y"), perClient), false) // exists already
	want(create("3", "b", webhook("z"), perClient), false)
	w.must(0, Delete{"1"})
	want(create("4", "a", webhook("z"), perClient), false)

	want(create("5", "c", webhook("z"), perStream), true) // 3 and 4 have the same pattern
	want(create("5", "c", webhook("", "s"), perStream), false)
	want(create("6", "d", webhook("", "s"), perStream), false)
	want(create("7", "e", webhook("", "s"), perStream), true)
	want(create("7", "e", webhook("", "t"), perStream), false)
	add := AddStreams{ID: "7", Streams: []stream.Name{"u", "s"}, Quota: perStream}
	w.rejected(0, add, TooManySubscriptions)
	if _, linked := w.Link(w.SubscriptionByID("7").Number, "u"); linked {
		t.Fatal("a rejected command added a stream")
	}
	w.must(0, AddStreams{ID: "6", Streams: []stream.Name{"s"}, Quota: perStream}) // the link exists already
	want(create("8", "", webhook("", "s"), Quota{}), false)                       // without a quota
}

// Two subscriptions for all streams must not wake each other.
func TestWakeEventsDoNotWakePatterns(t *testing.T) {
	w := newTestView(t)
	numbers := map[ID]uint64{}
	for _, id := range []ID{"a", "b"} {
		w.create("wake/"+stream.Name(id), 0)
		c := pull("**")
		c.WakeStream = "wake/" + stream.Name(id)
		numbers[id] = w.subscribe(id, c)
	}
	w.create("work", 4)
	events := 0
	for round := range 10 {
		for id, number := range numbers {
			if w.subs[number].Pending == 0 {
				continue
			}
			out := w.must(time.Second, Claim{ID: id, Worker: "w", WakeID: fmt.Sprint(id, round)})
			w.must(0, Ack{Number: number, Endpoint: PullWake, Token: out.Generation, Generation: out.Generation, WakeID: out.WakeID,
				Acks: []Cursor{{Stream: "work", Offset: w.tail("work")}}, Done: true})
			events++
		}
	}
	if events != 2 || len(w.events) != 2 {
		t.Fatalf("one append caused %d wakes and %d events, want 2", events, len(w.events))
	}
	w.add("wake/a", 4) // an append of a client
	w.allPending(1, numbers["a"], numbers["b"])
}
