package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// subscribed is a node with many streams, the subscription "s" to them, and counters for its reads.
type subscribed struct {
	*largeState
	number uint64
}

// newSubscribed creates n streams with one byte each, and then the subscription.
func newSubscribed(t *testing.T, level byte, kind subs.Kind, n int) *subscribed {
	w := &subscribed{largeState: &largeState{}}
	w.node = openNodeWith(t, storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: w.count}, fsm.Config{})
	w.level = level
	w.must(createJSON("wakes", `[]`))
	w.each(n, func(name stream.Name) stream.Command { return create(name, "x") })
	w.number = w.subscribe("s", subs.Config{Kind: kind, Pattern: "s/*", URL: "https://h/", WakeStream: "wakes"})
	return w
}

func (w *subscribed) each(n int, command func(stream.Name) stream.Command) {
	var commands []stream.Command
	for i := range n {
		commands = append(commands, command(crowdName(i)))
	}
	for batch := range slices.Chunk(commands, 1000) {
		w.apply(batch...)
	}
}

func (w *subscribed) appendToFirst(n int) {
	w.each(n, func(name stream.Name) stream.Command { return add(name, "y") })
}

func (w *subscribed) accept(c subs.Command) subs.Outcome {
	w.t.Helper()
	out, rej := w.decide(c)
	if rej != nil {
		w.t.Fatalf("%T: %v", c, rej)
	}
	return out
}

func (w *subscribed) subscription() *subs.Subscription {
	s, _ := w.SubscriptionByNumber(w.number)
	return s
}

func (w *subscribed) listed() []subs.LinkInfo {
	links, err := w.Links(w.number, subs.StreamsMax)
	if err != nil {
		w.t.Fatal(err)
	}
	return links
}

func (w *subscribed) claim() []subs.LinkInfo {
	w.t.Helper()
	w.accept(subs.Claim{ID: "s", Worker: "one", WakeID: "w"})
	return w.listed()
}

// ackOf returns the acknowledgement of the tails of some streams in the current wake.
func (w *subscribed) ackOf(links []subs.LinkInfo, done bool) subs.Ack {
	s := w.subscription()
	c := subs.Ack{Number: s.Number, Endpoint: s.Config.Kind, Token: s.Generation, Generation: s.Generation, WakeID: s.WakeID, Done: done}
	for _, l := range links {
		c.Acks = append(c.Acks, subs.Cursor{Stream: l.Name, Offset: l.Tail})
	}
	return c
}

// restart discards all that the machine has in memory.
func (w *subscribed) restart() {
	m, err := fsm.New(w.engine, fsm.Config{})
	if err != nil {
		w.t.Fatal(err)
	}
	w.Machine = m
}

// finishSteps does the work of the leader. It checks the bound of each step.
func (w *subscribed) finishSteps() {
	w.t.Helper()
	for more := true; more; {
		w.takeWork()
		more = w.accept(subs.Continue{Number: w.number}).More
		if got := w.takeWork(); got.KeysRead > 2*stepLinks*linkKeys || got.KeysWritten > stepLinks*linkKeys {
			w.t.Fatalf("a step did %+v", got)
		}
	}
}

// drain processes all pending streams, and returns the position from which each one was delivered.
func (w *subscribed) drain() map[stream.Name]uint64 {
	w.t.Helper()
	from := map[stream.Name]uint64{}
	for w.subscription().Pending > 0 {
		links := slices.DeleteFunc(w.claim(), func(l subs.LinkInfo) bool { return !l.Pending })
		for _, l := range links {
			from[l.Name] = l.Resume.Pos
		}
		if w.accept(w.ackOf(links, true)); len(links) == 0 {
			w.t.Fatalf("the claim lists nothing of %+v", w.subscription())
		}
	}
	return from
}

func (w *subscribed) wantDelivered(n int, pos uint64) {
	w.t.Helper()
	from := w.drain()
	for i := range n {
		if got, ok := from[crowdName(i)]; !ok || got != pos || len(from) != n {
			w.t.Fatalf("stream %d was delivered from %d (%t) among %d streams, want %d among %d", i, got, ok, len(from), pos, n)
		}
	}
}

// checkQueue compares the stored queue of a subscription with its links.
func (n *node) checkQueue(s *subs.Subscription, links []subs.LinkInfo) {
	n.t.Helper()
	var got, want []stream.Name
	err := n.engine.Queue(s.Number, 0, 1<<62, func(rank uint64, name stream.Name) bool {
		if got = append(got, name); rank <= s.Queue.Head || rank > s.Queue.Last {
			n.t.Fatalf("%s has the rank %d in %+v", name, rank, s.Queue)
		}
		return true
	})
	n.checkRounds(s, got)
	for _, l := range links {
		if l.Pending {
			want = append(want, l.Name)
		}
	}
	if slices.Sort(got); err != nil || s.Queue.State == subs.Ready && !slices.Equal(got, want) {
		n.t.Fatalf("the queue of %s has %v, %v, want %v", s.ID, got, err, want)
	}
}

func TestTheReadsOfAWakeDoNotDependOnTheNumberOfStreams(t *testing.T) {
	reads := func(n int) int {
		w := newSubscribed(t, stream.FeatureLevel, subs.PullWake, n)
		w.appendToFirst(n)
		w.wantDelivered(n, 1) // The queue has as many removed entries.
		if err := w.engine.Flush(); err != nil {
			t.Fatal(err)
		}
		w.restart()
		w.takeWork()
		// The wake event must search, because the stream that became pending last is gone.
		w.apply(add(crowdName(n-2), "z"), add(crowdName(n-1), "z"), stream.Delete{Name: crowdName(n - 1)})
		w.accept(subs.StartWake{Number: w.number, WakeID: "w"})
		links := w.claim()
		if w.accept(w.ackOf(links, true)); len(links) != 1 || links[0].Name != crowdName(n-2) {
			t.Fatalf("got %+v", links)
		}
		return w.takeWork().KeysRead
	}
	if few, many := reads(1100), reads(6000); many > few+20 || many > subs.StreamsMax+200 {
		t.Fatalf("a wake reads %d keys with few streams, and %d with many", few, many)
	}
}

func TestTheHeadOfTheQueueFollowsALongWake(t *testing.T) {
	w := newSubscribed(t, stream.FeatureLevel, subs.PullWake, 2001)
	w.appendToFirst(2001)
	w.accept(w.ackOf(w.claim(), false))
	w.accept(w.ackOf(w.listed(), false))
	w.accept(w.ackOf(nil, false))
	w.takeWork()
	links, err := w.QueuedLinks(w.subscription(), subs.StreamsMax)
	if got := w.takeWork(); err != nil || len(links) != 1 || got.KeysRead > 20 {
		t.Fatalf("got %d links and %v after %+v", len(links), err, got)
	}
}

func TestNoStreamWaitsForEver(t *testing.T) {
	const n = 2500
	// Each function ends the wake or the attempt that has listed some streams, and begins the next one.
	for name, test := range map[string]struct {
		kind subs.Kind
		next func(w *subscribed, listed []subs.LinkInfo)
	}{
		"busy streams": {subs.PullWake, func(w *subscribed, listed []subs.LinkInfo) {
			w.appendToFirst(n)
			w.accept(w.ackOf(listed, true))
			w.claim()
		}},
		"failing streams": {subs.PullWake, func(w *subscribed, _ []subs.LinkInfo) {
			w.accept(w.ackOf(nil, true))
			w.claim()
		}},
		"half of them fail": {subs.Webhook, func(w *subscribed, listed []subs.LinkInfo) {
			w.accept(w.ackOf(listed[:len(listed)/2], true))
			w.accept(subs.StartWake{Number: w.number, WakeID: "w"})
		}},
		"a webhook that fails": {subs.Webhook, func(w *subscribed, _ []subs.LinkInfo) {
			w.accept(subs.DeliveryFailed{Number: w.number, Generation: 1, WakeID: "w"})
			w.now += 120_000
			w.accept(subs.RetryDelivery{Number: w.number, Generation: 1, WakeID: "w"})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSubscribed(t, stream.FeatureLevel, test.kind, n)
			w.appendToFirst(n)
			if w.accept(subs.StartWake{Number: w.number, WakeID: "w"}); test.kind == subs.PullWake {
				w.claim()
			}
			for round := range 2 {
				waiting := map[stream.Name]bool{}
				all, _ := w.QueuedLinks(w.subscription(), n)
				for _, l := range all {
					waiting[l.Name] = true
				}
				if round == 0 && len(waiting) != n {
					t.Fatalf("got %d pending streams, want %d", len(waiting), n)
				}
				for range (n + subs.StreamsMax - 1) / subs.StreamsMax {
					listed := w.listed()
					for _, l := range listed {
						delete(waiting, l.Name)
					}
					test.next(w, listed)
				}
				if len(waiting) > 0 {
					t.Fatalf("round %d: %d streams were not listed", round, len(waiting))
				}
			}
		})
	}
}

func TestASubscriptionOfAnOlderLevelGetsItsQueue(t *testing.T) {
	const n = 1300
	w := newSubscribed(t, stream.QueueFeatureLevel-1, subs.PullWake, n)
	w.appendToFirst(n)
	first := w.claim()
	if s := w.subscription(); s.Queue != (subs.Queue{}) || len(first) != subs.StreamsMax {
		t.Fatalf("got %+v and %d links below the level", s.Queue, len(first))
	}
	w.level = stream.FeatureLevel
	w.accept(w.ackOf(first[:100], true))
	if task, _ := w.subscription().NextTask(); task != subs.TaskContinue || len(w.listed()) != subs.StreamsMax {
		t.Fatalf("got the task %d and %d links before the queue is complete", task, len(w.listed()))
	}
	w.accept(subs.Continue{Number: w.number})
	w.restart()
	w.apply(add(first[0].Name, "z"), stream.Delete{Name: first[150].Name}, stream.Delete{Name: first[900].Name})
	w.finishSteps()
	from := w.drain()
	if w.subscription().Queue.State != subs.Ready || len(from) != n-100+1-2 || from[first[0].Name] != 2 || from[first[100].Name] != 1 {
		t.Fatalf("got %d streams from %+v", len(from), w.subscription())
	}
}

func TestASubscriptionBeginsAtTheStart(t *testing.T) {
	const n = 1300
	w := newSubscribed(t, stream.FeatureLevel, subs.PullWake, n)
	c := subs.Create{ID: "s", Config: w.subscription().Config, FromStart: true}
	if w.accept(c).Created || w.subscription().Pending != 0 {
		t.Fatalf("a repeated creation has changed %+v", w.subscription())
	}
	w.accept(subs.Delete{ID: "s"})
	w.number = w.accept(c).Number
	w.accept(subs.Continue{Number: w.number})
	w.restart()
	w.appendToFirst(n / 2) // Some of these streams are not linked yet.
	w.finishSteps()
	w.wantDelivered(n, 0)
}

func TestAllCursorsAreRewound(t *testing.T) {
	const n = 1300
	for _, level := range []byte{stream.QueueFeatureLevel - 1, stream.FeatureLevel} {
		t.Run(fmt.Sprint("created at level ", level), func(t *testing.T) {
			w := newSubscribed(t, level, subs.PullWake, n)
			w.appendToFirst(300)
			stale := w.ackOf(w.claim(), false)
			w.accept(subs.RewindAll{ID: "s"})
			w.level = stream.FeatureLevel
			w.accept(subs.Continue{Number: w.number})
			w.restart()
			for c, want := range map[subs.Command]subs.Code{
				subs.Claim{ID: "s", Worker: "one", WakeID: "w"}:       subs.NoPendingWork,
				subs.Skip{ID: "s", To: stale.Acks[len(stale.Acks)-1]}: subs.InvalidOffset,
			} {
				if _, rej := w.decide(c); rej == nil || rej.Code != want {
					t.Fatalf("%T during the rewind: got %v, want %s", c, rej, want)
				}
			}
			if w.accept(subs.StartWake{Number: w.number, WakeID: "w"}).WakeStarted {
				t.Fatal("a wake began during the rewind")
			}
			w.finishSteps()
			if _, rej := w.decide(stale); rej == nil || rej.Code != subs.Fenced {
				t.Fatalf("the old worker got %v", rej)
			}
			w.wantDelivered(n, 0)
		})
	}
}

func TestAReplacedStreamReturnsToTheEndOfTheQueue(t *testing.T) {
	w := newSubscribed(t, stream.FeatureLevel, subs.PullWake, 1)
	w.accept(subs.AddStreams{ID: "s", Streams: []stream.Name{"named"}})
	c := create("named", "x")
	c.Lifetime = ttl(t, "1")
	w.must(c)
	last := w.subscription().Queue.Last
	w.now += 3_600_000
	w.must(create("named", "y"))
	if links, err := w.QueuedLinks(w.subscription(), 10); err != nil || len(links) != 1 || w.subscription().Queue.Last <= last {
		t.Fatalf("got %+v, %v, want the new stream", links, err)
	}
}

func TestStatsHaveTheSubscriptionsThatLagMost(t *testing.T) {
	n := newNode(t)
	var want []subs.ID
	for i := range 30 {
		n.apply(subscriptionTo(i, crowdName(i)))
	}
	for i := 28; i > 0; i-- {
		n.now++
		n.must(create(crowdName(i), "x"))
		want = append(want, subs.ID(fmt.Sprint("u", i)))
	}
	var got []subs.ID
	for _, s := range n.SubscriptionStats().Lagging {
		got = append(got, s.ID)
	}
	if !slices.Equal(got, want[:10]) {
		t.Fatalf("got %v, want %v", got, want[:10])
	}
}
