package subs

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
)

const epoch stream.Time = 1896091200000

// testView is a View in memory that also executes changes. Tests set the time and the states of
// streams.
type testView struct {
	t             *testing.T
	now           stream.Time
	lastAllocated uint64
	streams       map[stream.Name]*stream.State
	ends          map[[2]uint64]bool
	subs          map[uint64]*Subscription
	links         map[stream.Name][]StreamLink
	feeds         map[stream.Name]Feed
	visited       int // number of links and matches that the rules have read
	keys          []Key
	events        []Event
}

var _ View = (*testView)(nil)

func newTestView(t *testing.T) *testView {
	return &testView{t: t, now: epoch, streams: map[stream.Name]*stream.State{}, ends: map[[2]uint64]bool{},
		subs: map[uint64]*Subscription{}, links: map[stream.Name][]StreamLink{}, feeds: map[stream.Name]Feed{}}
}

func (w *testView) SubscriptionByID(id ID) *Subscription {
	for _, s := range w.subs {
		if s.ID == id && !s.Deleted {
			return s
		}
	}
	return nil
}

func (w *testView) SubscriptionByNumber(number uint64) *Subscription { return w.subs[number] }
func (w *testView) SubscriptionCount() int                           { return len(w.subs) }
func (w *testView) LastAllocated() uint64                            { return w.lastAllocated }
func (w *testView) FeatureLevel() byte                               { return stream.FeatureLevel }
func (w *testView) Keys() []Key                                      { return w.keys }
func (w *testView) Feed(name stream.Name) Feed                       { return w.feeds[name] }
func (w *testView) LinkCount(name stream.Name) int                   { return len(w.links[name]) }
func (w *testView) Stream(name stream.Name) *stream.State            { return w.streams[name] }
func (w *testView) IsAppendEnd(incarnation, pos uint64) bool {
	return w.ends[[2]uint64{incarnation, pos}]
}

func (w *testView) LinksOf(name stream.Name, above uint64, limit int) (links []StreamLink) {
	for _, l := range w.links[name] {
		if l.Number > above && len(links) < limit {
			links = append(links, l)
		}
	}
	w.visited += len(links)
	return links
}

// The tests of package fsm cover consumer groups.
func (w *testView) Worker(uint64, string) *Worker                   { return nil }
func (w *testView) Deadlines(uint64, Deadline, int) []Deadline      { return nil }
func (w *testView) LastTimeRepair() stream.ClockRepair              { return stream.ClockRepair{} }
func (w *testView) BranchedAt() uint64                              { return 0 }
func (w *testView) FirstAppendAt(*stream.State, stream.Time) uint64 { return 0 }

func (w *testView) HasRoom(uint64) bool { return true }

func (w *testView) OwnerCount(owner string) (n int) {
	for _, s := range w.subs {
		if !s.Deleted && s.Owner == owner {
			n++
		}
	}
	return n
}

func (w *testView) PatternCount(p Pattern) (n int) {
	for _, s := range w.subs {
		if !s.Deleted && s.Config.Pattern == p.String() {
			n++
		}
	}
	return n
}

func (w *testView) Link(number uint64, name stream.Name) (Link, bool) {
	for _, l := range w.links[name] {
		if l.Number == number {
			return l.Link, true
		}
	}
	return Link{}, false
}

func (w *testView) LinkedStreams(number uint64, after stream.Name, limit int) (names []stream.Name) {
	for _, name := range slices.Sorted(maps.Keys(w.links)) {
		if _, ok := w.Link(number, name); ok && name > after && len(names) < limit {
			names = append(names, name)
		}
	}
	return names
}

func (w *testView) Queue(number, after, upTo uint64, limit int) (entries []QueueEntry) {
	for name := range w.links {
		if l, _ := w.Link(number, name); after < l.Rank && l.Rank <= upTo {
			entries = append(entries, QueueEntry{l.Rank, name})
		}
	}
	slices.SortFunc(entries, func(a, b QueueEntry) int { return cmp.Compare(a.Rank, b.Rank) })
	return entries[:min(limit, len(entries))]
}

func (w *testView) StreamsAfter(prefix string, after stream.Name, limit int) (names []stream.Name) {
	for _, name := range slices.Sorted(maps.Keys(w.streams)) {
		if name > after && strings.HasPrefix(string(name), prefix) && len(names) < limit {
			names = append(names, name)
		}
	}
	return names
}

func (w *testView) MatchingSubscriptions(name stream.Name, above uint64, limit int) (numbers []uint64) {
	for _, number := range slices.Sorted(maps.Keys(w.subs)) {
		p := w.subs[number].Config.Patterns().Matcher()
		if number > above && len(numbers) < limit && !w.subs[number].Deleted && p.Match(name) {
			numbers = append(numbers, number)
		}
	}
	w.visited += len(numbers)
	return numbers
}

func (w *testView) UnlinkedMatches(name stream.Name, _ bool, limit int) []uint64 {
	return w.MatchingSubscriptions(name, 0, limit)
}

func (w *testView) IsWakeStream(name stream.Name) bool {
	for _, s := range w.subs {
		if !s.Deleted && s.Config.WakeStream == name {
			return true
		}
	}
	return false
}

func (w *testView) WithWakeStream(name stream.Name) (numbers []uint64) {
	for _, number := range slices.Sorted(maps.Keys(w.subs)) {
		if s := w.subs[number]; !s.Deleted && s.Config.WakeStream == name {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

func (w *testView) apply(c *Change) {
	w.lastAllocated = max(w.lastAllocated, c.Allocated)
	for _, s := range c.Subscriptions {
		w.subs[s.Number] = s
	}
	for _, l := range c.Links {
		w.links[l.Name] = slices.DeleteFunc(w.links[l.Name], func(x StreamLink) bool { return x.Number == l.Number })
		if !l.Removed {
			w.links[l.Name] = append(w.links[l.Name], StreamLink{l.Number, l.Link})
			slices.SortFunc(w.links[l.Name], func(a, b StreamLink) int { return cmp.Compare(a.Number, b.Number) })
		}
		if len(w.links[l.Name]) == 0 {
			delete(w.links, l.Name)
		}
	}
	for _, number := range c.Removed {
		delete(w.subs, number)
	}
	if c.Keys != nil {
		w.keys = c.Keys
	}
	for _, f := range c.Feeds {
		if w.feeds[f.Name] = f.Feed; f.Feed.IsZero() {
			delete(w.feeds, f.Name)
		}
	}
	if c.Event != nil {
		w.events = append(w.events, *c.Event)
		w.grow(c.Event.Stream, len(c.Event.Body.Data), true)
	}
	w.check()
}

// check compares the number of pending links and the queue of each subscription with its links.
func (w *testView) check() {
	w.t.Helper()
	for number, s := range w.subs {
		if s.Deleted {
			continue
		}
		var pending uint64
		for name := range w.links {
			l, ok := w.Link(number, name)
			isPending := ok && l.isPending(w.feeds[name].counted(number, w.streams[name]), w.streams[name])
			if isPending {
				pending++
			}
			if isQueued := l.Rank > s.Queue.Head; isQueued != isPending {
				w.t.Fatalf("subscription %s has the queue %+v, and the link %+v to %s is pending: %t", s.ID, s.Queue, l, name, isPending)
			}
		}
		if s.Pending != pending {
			w.t.Fatalf("subscription %s counts %d pending links, want %d", s.ID, s.Pending, pending)
		}
	}
}

// do executes a command after a delay.
func (w *testView) do(after time.Duration, c Command) (Outcome, *Rejection) {
	w.t.Helper()
	w.now = w.now.Add(after)
	var change Change
	r := Decide(w, w.now, c, &change)
	w.apply(&change)
	return r.Outcome, r.Rejection
}

// must executes a command that is accepted.
func (w *testView) must(after time.Duration, c Command) Outcome {
	w.t.Helper()
	out, rej := w.do(after, c)
	if rej != nil {
		w.t.Fatalf("%+v: rejected with %s: %v", c, rej.Code, rej)
	}
	return out
}

// rejected executes a command that is rejected with a code.
func (w *testView) rejected(after time.Duration, c Command, want Code) *Rejection {
	w.t.Helper()
	out, rej := w.do(after, c)
	if rej == nil || rej.Code != want {
		w.t.Fatalf("%+v: got %+v, %v; want %s", c, out, rej, want)
	}
	return rej
}

func (w *testView) setStream(name stream.Name, after *stream.State, appended bool, at uint64) {
	w.t.Helper()
	w.update(StreamUpdate{Name: name, After: after, Appended: appended, Start: at})
}

func (w *testView) update(update StreamUpdate) {
	name, after := update.Name, update.After
	before := w.streams[name]
	if after == nil {
		delete(w.streams, name)
	} else {
		w.streams[name] = after
	}
	var c Change
	update.Before = before
	DecideStreamUpdate(w, w.now, update, &c)
	w.apply(&c)
}

// create creates a JSON stream with n bytes.
func (w *testView) create(name stream.Name, n int) {
	w.lastAllocated++
	s := &stream.State{Incarnation: w.lastAllocated, ContentType: "application/json", End: uint64(n)}
	w.ends[[2]uint64{w.lastAllocated, uint64(n)}] = true
	w.setStream(name, s, n > 0, 0)
}

// add appends n bytes.
func (w *testView) add(name stream.Name, n int) { w.grow(name, n, false) }

func (w *testView) grow(name stream.Name, n int, event bool) {
	s := *w.streams[name]
	at := s.End
	s.End += uint64(n)
	w.ends[[2]uint64{s.Incarnation, s.End}] = true
	w.update(StreamUpdate{Name: name, After: &s, Appended: true, Start: at, WakeEvent: event})
}

func (w *testView) drop(name stream.Name) { w.setStream(name, nil, false, 0) }

func (w *testView) tail(name stream.Name) stream.Offset { return w.streams[name].Tail() }

func (w *testView) acked(id ID, name stream.Name) stream.Offset {
	w.t.Helper()
	l, ok := w.Link(w.SubscriptionByID(id).Number, name)
	if !ok {
		w.t.Fatalf("%s is not linked to %s", id, name)
	}
	return l.Acked
}

func webhook(pattern string, streams ...stream.Name) Config {
	return Config{Kind: Webhook, Pattern: pattern, Streams: streams, URL: "https://h.example/", LeaseTTL: 2 * time.Second}
}

func pull(pattern string, streams ...stream.Name) Config {
	return Config{Kind: PullWake, Pattern: pattern, Streams: streams, WakeStream: "wake/pool", LeaseTTL: 2 * time.Second}
}

// subscribe creates a subscription, links the existing streams, and returns its number.
func (w *testView) subscribe(id ID, c Config) uint64 {
	w.t.Helper()
	if rej := c.Normalise(); rej != nil {
		w.t.Fatal(rej)
	}
	out := w.must(0, Create{ID: id, Config: c})
	for more := out.More; more; {
		more = w.must(0, Continue{out.Number}).More
	}
	return out.Number
}
