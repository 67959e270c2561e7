package deliver

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// fakeLog implements Consensus and Store in memory, with the real rules of package subs. It can
// lose commands and their results.
type fakeLog struct {
	mu          sync.Mutex
	subs        map[uint64]*subs.Subscription
	links       map[uint64]map[stream.Name]subs.Link
	streams     map[stream.Name]*stream.State
	feeds       map[stream.Name]subs.Feed
	keys        []subs.Key
	lastNumber  uint64
	changed     chan struct{}
	commands    []subs.Command
	events      []subs.Event
	scans       int                      // calls of DueSubscriptions
	scanTime    time.Duration            // duration of each call of DueSubscriptions
	accepted    int                      // accepted attempts
	loseResult  func(subs.Command) error // may return an error after the command was applied
	loseCommand func(subs.Command) error // may return an error instead of applying the command
}

func newFakeLog() *fakeLog {
	return &fakeLog{
		subs: map[uint64]*subs.Subscription{}, links: map[uint64]map[stream.Name]subs.Link{},
		streams: map[stream.Name]*stream.State{}, feeds: map[stream.Name]subs.Feed{}, changed: make(chan struct{}),
	}
}

var errOutcomeUnknown = errors.New("outcome unknown")

func (b *fakeLog) WaitCurrent(ctx context.Context) error { return ctx.Err() }

func (b *fakeLog) Submit(ctx context.Context, c stream.Command) (stream.Result, error) {
	if err := ctx.Err(); err != nil {
		return stream.Result{}, err
	}
	cmd, err := subs.DecodeCommand(c.(stream.SubscriptionCommand).Encoded)
	if err != nil {
		return stream.Result{}, err
	}
	time.Sleep(time.Millisecond) // replication
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.loseCommand != nil {
		if err := b.loseCommand(cmd); err != nil {
			return stream.Result{}, err
		}
	}
	var change subs.Change
	result := subs.Decide(view{b}, stream.TimeOf(time.Now()), cmd, &change)
	b.commands = append(b.commands, cmd)
	switch cmd.(type) {
	case subs.StartWake, subs.RetryDelivery:
		if result.Rejection == nil && result.Outcome.WakeStarted {
			b.accepted++
		}
	}
	b.apply(&change)
	if b.loseResult != nil {
		if err := b.loseResult(cmd); err != nil {
			return stream.Result{}, err
		}
	}
	return stream.Result{Outcome: stream.Outcome{SubscriptionResult: subs.AppendResult(nil, cmd, result)}}, nil
}

// apply stores a change and notifies waiters.
func (b *fakeLog) apply(c *subs.Change) {
	for _, s := range c.Subscriptions {
		b.subs[s.Number] = s
	}
	for _, l := range c.Links {
		if b.links[l.Number] == nil {
			b.links[l.Number] = map[stream.Name]subs.Link{}
		}
		if b.links[l.Number][l.Name] = l.Link; l.Removed {
			delete(b.links[l.Number], l.Name)
		}
	}
	for _, number := range c.Removed {
		delete(b.subs, number)
	}
	for _, f := range c.Feeds {
		if b.feeds[f.Name] = f.Feed; f.Feed.IsZero() {
			delete(b.feeds, f.Name)
		}
	}
	if c.Event != nil {
		b.events = append(b.events, *c.Event)
	}
	if c.Keys != nil {
		b.keys = c.Keys
	}
	b.lastNumber = max(b.lastNumber, c.Allocated)
	close(b.changed)
	b.changed = make(chan struct{})
}

// append appends to a stream. It creates the stream if it does not exist.
func (b *fakeLog) append(name stream.Name) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.streams[name]
	after := &stream.State{ContentType: "application/json"}
	if before == nil {
		b.lastNumber++
		after.Incarnation = b.lastNumber
	} else {
		*after = *before
	}
	seen := subs.StreamUpdate{Name: name, Before: before, After: after, Appended: true, Start: after.End}
	after.End += 10
	b.streams[name] = after
	var change subs.Change
	subs.DecideStreamUpdate(view{b}, stream.TimeOf(time.Now()), seen, &change)
	b.apply(&change)
}

// create creates a subscription and returns its number.
func (b *fakeLog) create(t *testing.T, id subs.ID, config subs.Config) uint64 {
	t.Helper()
	if rejection := config.Normalise(); rejection != nil {
		t.Fatal(rejection)
	}
	outcome, err := propose(t.Context(), b, subs.Create{ID: id, Config: config, BaseURL: "https://server.example/v1/stream"})
	if err != nil {
		t.Fatal(err)
	}
	return outcome.Number
}

func (b *fakeLog) webhook(t *testing.T, id subs.ID, url string, lease time.Duration, streams ...stream.Name) uint64 {
	t.Helper()
	return b.create(t, id, subs.Config{Kind: subs.Webhook, URL: url, LeaseTTL: lease, Streams: streams})
}

func (b *fakeLog) get(number uint64) *subs.Subscription {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.subs[number]
}

func (b *fakeLog) pending(number uint64) uint64 { return b.get(number).Pending }

// read calls n under the lock.
func (b *fakeLog) read(n func() int) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return n()
}

func (b *fakeLog) eventCount() int        { return b.read(func() int { return len(b.events) }) }
func (b *fakeLog) scanCount() int         { return b.read(func() int { return b.scans }) }
func (b *fakeLog) commandCount() int      { return b.read(func() int { return len(b.commands) }) }
func (b *fakeLog) subscriptionCount() int { return b.read(func() int { return len(b.subs) }) }
func (b *fakeLog) linkCount(number uint64) int {
	return b.read(func() int { return len(b.links[number]) })
}

// count returns the number of commands of type T in the log.
func count[T subs.Command](b *fakeLog) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.commands {
		if _, ok := c.(T); ok {
			n++
		}
	}
	return n
}

// Methods of Store.

func (b *fakeLog) DueSubscriptions(now stream.Time, limit int) (due []*subs.Subscription) {
	time.Sleep(b.scanTime)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.scans++
	for _, s := range b.subs {
		if w, at := s.NextTask(); w != subs.NoTask && at <= now {
			due = append(due, s)
		}
	}
	slices.SortFunc(due, func(p, q *subs.Subscription) int {
		_, a := p.NextTask()
		_, b := q.NextTask()
		return cmp.Or(cmp.Compare(a, b), cmp.Compare(p.Number, q.Number))
	})
	return due[:min(limit, len(due))]
}

func (b *fakeLog) NextTaskTime() (at stream.Time, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range b.subs {
		if w, when := s.NextTask(); w != subs.NoTask && (!ok || when < at) {
			at, ok = when, true
		}
	}
	return at, ok
}

func (b *fakeLog) SubscriptionsChanged() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

func (b *fakeLog) StreamsToUpdate(limit int) (names []stream.Name) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, f := range b.feeds {
		if f.Pass != nil && len(names) < limit {
			names = append(names, name)
		}
	}
	return names
}

func (b *fakeLog) SubscriptionByNumber(number uint64) (*subs.Subscription, bool) {
	s := b.get(number)
	return s, s != nil && !s.Deleted
}

func (b *fakeLog) EachSubscription(fn func(*subs.Subscription) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, number := range slices.Sorted(maps.Keys(b.subs)) {
		if !fn(b.subs[number]) {
			return
		}
	}
}

func (b *fakeLog) Links(number uint64, limit int) (list []subs.LinkInfo, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(b.links[number])) {
		list = append(list, b.links[number][name].Info(name, b.streams[name], b.feeds[name]))
	}
	return list[:min(limit, len(list))], nil
}

func (b *fakeLog) SigningKeys() []subs.Key {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.keys
}

// view implements subs.View. The caller holds the lock.
type view struct{ *fakeLog }

func (v view) SubscriptionByID(id subs.ID) *subs.Subscription {
	for _, s := range v.subs {
		if s.ID == id && !s.Deleted {
			return s
		}
	}
	return nil
}
func (v view) SubscriptionByNumber(number uint64) *subs.Subscription { return v.subs[number] }
func (v view) SubscriptionCount() int                                { return len(v.subs) }
func (v view) Link(number uint64, name stream.Name) (subs.Link, bool) {
	l, ok := v.links[number][name]
	return l, ok
}
func (v view) LinksOf(name stream.Name, above uint64, limit int) (list []subs.StreamLink) {
	for _, number := range slices.Sorted(maps.Keys(v.links)) {
		if l, ok := v.links[number][name]; ok && number > above && len(list) < limit {
			list = append(list, subs.StreamLink{Number: number, Link: l})
		}
	}
	return list
}
func (v view) Queue(number, after, upTo uint64, limit int) (entries []subs.QueueEntry) {
	for name, l := range v.links[number] {
		if after < l.Rank && l.Rank <= upTo {
			entries = append(entries, subs.QueueEntry{Rank: l.Rank, Name: name})
		}
	}
	slices.SortFunc(entries, func(a, b subs.QueueEntry) int { return int(a.Rank) - int(b.Rank) })
	return entries[:min(limit, len(entries))]
}
func (v view) LinkedStreams(number uint64, after stream.Name, limit int) (names []stream.Name) {
	for _, name := range slices.Sorted(maps.Keys(v.links[number])) {
		if name > after && len(names) < limit {
			names = append(names, name)
		}
	}
	return names
}
func (v view) LinkCount(name stream.Name) int                          { return len(v.LinksOf(name, 0, math.MaxInt)) }
func (v view) MatchingSubscriptions(stream.Name, uint64, int) []uint64 { return nil }
func (v view) UnlinkedMatches(stream.Name, bool, int) []uint64         { return nil }
func (v view) Worker(uint64, string) *subs.Worker                      { return nil }
func (v view) Deadlines(uint64, subs.Deadline, int) []subs.Deadline    { return nil }
func (v view) LastTimeRepair() stream.ClockRepair                      { return stream.ClockRepair{} }
func (v view) BranchedAt() uint64                                      { return 0 }
func (v view) FirstAppendAt(*stream.State, stream.Time) uint64         { return 0 }
func (v view) PatternCount(subs.Pattern) int                           { return 0 }
func (v view) HasRoom(uint64) bool                                     { return true }
func (v view) OwnerCount(string) int                                   { return 0 }
func (v view) Feed(name stream.Name) subs.Feed                         { return v.feeds[name] }
func (v view) IsWakeStream(stream.Name) bool                           { return false }
func (v view) WithWakeStream(name stream.Name) (numbers []uint64) {
	for _, number := range slices.Sorted(maps.Keys(v.subs)) {
		if v.subs[number].Config.WakeStream == name {
			numbers = append(numbers, number)
		}
	}
	return numbers
}
func (v view) Stream(name stream.Name) *stream.State {
	return v.streams[name]
}
func (v view) StreamsAfter(prefix string, after stream.Name, limit int) (names []stream.Name) {
	for _, name := range slices.Sorted(maps.Keys(v.streams)) {
		if name > after && strings.HasPrefix(string(name), prefix) && len(names) < limit {
			names = append(names, name)
		}
	}
	return names
}
func (v view) IsAppendEnd(uint64, uint64) bool { return true }
func (v view) LastAllocated() uint64           { return v.lastNumber }
func (v view) FeatureLevel() byte              { return stream.FeatureLevel }
func (v view) Keys() []subs.Key                { return v.keys }
