package fsm_test

import (
	"testing"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// checkRounds compares the counter of the next round with the links in the queue.
func (n *node) checkRounds(s *subs.Subscription, queued []stream.Name) {
	n.t.Helper()
	next := uint64(0)
	for _, name := range queued {
		encoded, _, _ := n.engine.Link(name, s.Number)
		l, err := subs.DecodeLink(encoded)
		if err != nil || l.Round > s.Rounds.Current+1 {
			n.t.Fatalf("%s has the link %+v, %v in %+v", name, l, err, s.Rounds)
		}
		if l.Round > s.Rounds.Current {
			next++
		}
	}
	if next != s.Rounds.NextLinks || next > 0 && next >= s.Pending {
		n.t.Fatalf("%d of %d links are in the next round of %+v", next, s.Pending, s.Rounds)
	}
}

func TestTheLagTellsABusyWorkerFromASlowOne(t *testing.T) {
	const steps, step = 60, 1000
	// In each step, every stream gets one byte. The cursor of a stream is then at the position that acked returns.
	for name, test := range map[string]struct {
		streams int
		acked   func(stream, step int) int
	}{
		"one busy stream":     {1, func(_, at int) int { return at }},
		"many busy streams":   {20, func(_, at int) int { return at }},
		"streams in turn":     {2, func(i, at int) int { return at + 1 - (at+i)%2 }},
		"a constant distance": {3, func(_, at int) int { return at - 8 }},
		"half of the speed":   {1, func(_, at int) int { return at / 2 }},
		"one stream fails":    {20, func(i, at int) int { return min(at, 5+i*steps) }},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSubscribed(t, stream.FeatureLevel, subs.PullWake, test.streams)
			longest := 0
			for at := 1; at <= steps; at++ {
				w.now += step
				if w.appendToFirst(test.streams); at == 1 {
					w.claim()
				}
				links, waited := w.listed(), 0
				for i := range links {
					pos := max(1, test.acked(i, at))
					links[i].Tail.Pos, waited = uint64(pos), max(waited, at-pos)
				}
				w.accept(w.ackOf(links, false))
				s := w.subscription()
				w.checkQueue(s, w.listed())
				longest = max(longest, waited+1)
				if lag := int(w.now-s.LagsSince()) / step; s.Pending == 0 || lag < waited || lag > 3*longest {
					t.Fatalf("step %d: the lag is %d, but data has waited for %d steps, and at most for %d: %+v", at, lag, waited, longest, s)
				}
			}
		})
	}
}
