package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// fetch finishes some leases, and asks for n others.
func (w *subscribed) fetch(worker string, n int, finished ...subs.Grant) []subs.Grant {
	w.t.Helper()
	c := subs.Fetch{Number: w.number, Worker: worker, StreamsMax: n}
	for _, g := range finished {
		c.Acks = append(c.Acks, subs.LeaseAck{Lease: g.Lease, To: g.To})
	}
	return w.accept(c).Grants
}

func TestTheWorkOfAFetchDoesNotDependOnTheBacklog(t *testing.T) {
	// A quarter of the streams each is done, failing, leased and waiting.
	keys := func(n int) int {
		w := newSubscribed(t, stream.FeatureLevel, subs.FetchOnly, n)
		w.appendToFirst(n)
		for i := range n / 40 {
			w.fetch("done", 0, w.fetch("done", 10)...)
			w.fetch(fmt.Sprint("busy", i), 10)
			c := subs.Fetch{Number: w.number, Worker: fmt.Sprint("failing", i)}
			for _, g := range w.fetch(c.Worker, 10) {
				c.Acks = append(c.Acks, subs.LeaseAck{Lease: g.Lease, Error: "failed"})
			}
			w.accept(c)
		}
		grants := w.fetch("measured", 10)
		w.restart()
		w.takeWork()
		if grants = w.fetch("measured", 10, grants...); len(grants) != 10 {
			t.Fatalf("got %+v", grants)
		}
		work := w.takeWork()
		return work.KeysRead + work.KeysWritten
	}
	if few, many := keys(120), keys(2400); many > few+20 || many > 300 {
		t.Fatalf("a fetch visits %d keys with few streams, and %d with many", few, many)
	}
}

func TestManyWorkersAreRemovedInSteps(t *testing.T) {
	const n = 3 * stepLinks
	w := newSubscribed(t, stream.FeatureLevel, subs.FetchOnly, n)
	w.appendToFirst(n)
	for i := range n {
		w.fetch(fmt.Sprint(i), 1)
	}
	w.now = w.now.Add(time.Minute)
	w.accept(subs.RunDeadlines{Number: w.number})
	s := w.subscription()
	if task, at := s.NextTask(); s.ReadyLinks() == 0 || s.ReadyLinks() > stepLinks || task != subs.TaskRunDeadlines || at > w.now {
		t.Fatalf("got %+v after one step", s)
	}
	w.accept(subs.Delete{ID: "s"})
	w.finishSteps()
	w.EachWorker(w.number, func(left *subs.Worker) bool {
		t.Errorf("%+v is left", left)
		return false
	})
}

func TestARevocationOutlastsAClockRewind(t *testing.T) {
	w := newSubscribed(t, stream.FeatureLevel, subs.FetchOnly, 1)
	w.appendToFirst(1)
	w.fetch("first", 1)
	w.accept(subs.Rewind{ID: "s", Stream: crowdName(0)})
	w.now -= oneDay
	w.must(stream.RepairClock{})
	for want := range 2 {
		if got := w.fetch("second", 1); len(got) != want {
			t.Fatalf("got %+v after %d lease periods", got, want)
		}
		w.now = w.now.Add(w.subscription().Config.LeaseTTL)
	}
}

func TestARewindFencesAClaimBesideALeaseOnADeletedStream(t *testing.T) {
	w := newSubscribed(t, stream.FeatureLevel, subs.PullWake, 2)
	w.appendToFirst(2)
	w.must(stream.Delete{Name: w.fetch("new", 1)[0].Stream})
	stale := w.ackOf(w.claim(), true)
	w.accept(subs.Rewind{ID: "s", Stream: crowdName(1)})
	if _, rej := w.decide(stale); rej == nil || rej.Code != subs.Fenced {
		t.Fatalf("the old worker got %v", rej)
	}
}

func TestManySuspectsBlockNeitherOtherStreamsNorEachOther(t *testing.T) {
	const suspects = 100
	w := newSubscribed(t, stream.FeatureLevel, subs.FetchOnly, suspects+5)
	w.appendToFirst(suspects + 5)
	for range 2 {
		w.fetch("dead", suspects)
		w.now = w.now.Add(time.Minute)
	}
	grants := w.fetch("alive", 10)
	if len(grants) != 6 || grants[0].Crashes != 2 || grants[1].Crashes != 0 {
		t.Fatalf("got %+v, want one suspect and the five other streams", grants)
	}
	for range suspects - 1 {
		if grants = w.fetch("alive", 10, grants...); len(grants) != 1 {
			t.Fatalf("got %+v, want the next suspect", grants)
		}
	}
}
