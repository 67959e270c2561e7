package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/stream"
	"mainstem/stream/subs"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

var subscribedNames = []stream.Name{"e/a", "e/b", "e/c/d", "f/a", "g", "w/1", "w/2"}

// decide applies a command about subscriptions.
func (n *node) decide(c subs.Command) (subs.Outcome, *subs.Rejection) {
	n.t.Helper()
	out, rej, err := subs.Unwrap(n.apply(subs.Wrap(c))[0])
	if err != nil {
		n.t.Fatal(err)
	}
	return out, rej
}

// subscribe creates a subscription and links the existing streams.
func (n *node) subscribe(id subs.ID, c subs.Config) uint64 {
	n.t.Helper()
	if rej := c.Normalise(); rej != nil {
		n.t.Fatal(rej)
	}
	out, rej := n.decide(subs.Create{ID: id, Config: c, BaseURL: "http://h/v1/stream"})
	if rej != nil {
		n.t.Fatal(rej)
	}
	for more := out; more.More; {
		more, _ = n.decide(subs.Continue{Number: out.Number})
	}
	return out.Number
}

func createJSON(name stream.Name, text string) stream.Create {
	body, err := stream.Frame("application/json", []byte(text))
	if err != nil {
		panic(err)
	}
	return stream.Create{Name: name, ContentType: "application/json", Body: body}
}

func addJSON(name stream.Name, text string) stream.Append {
	return stream.Append{Name: name, ContentType: "application/json", Body: createJSON(name, text).Body}
}

// generator creates random commands that match the current state of a node.
type generator struct {
	*rand.Rand
	n     *node
	ids   int
	wakes int
}

func (g *generator) name() stream.Name { return subscribedNames[g.IntN(len(subscribedNames))] }
func (g *generator) id() subs.ID       { return subs.ID(rune('p' + g.IntN(g.ids))) }

func (g *generator) wakeID() string {
	g.wakes++
	return fmt.Sprintf("w_%d", g.wakes)
}

func (g *generator) streamCommand() stream.Command {
	name := g.name()
	switch k := g.IntN(20); {
	case k < 4:
		c := createJSON(name, []string{`[]`, `[1]`, `[{},2]`}[g.IntN(3)])
		if g.IntN(4) == 0 {
			c.Lifetime = ttl(g.n.t, "2")
		}
		return c
	case k < 6:
		f := forkOf(name, g.name(), nil, 0)
		if g.IntN(2) == 0 {
			f.Body = stream.Payload{Data: []byte(`[7]`), Raw: true}
		}
		if g.IntN(3) == 0 {
			f.Fork.Offset, f.Fork.SubOffset = &stream.Offset{}, 1
		}
		return f
	case k < 16:
		c := addJSON(name, `[1]`)
		c.Close = g.IntN(25) == 0
		return c
	case k < 18:
		return stream.Delete{Name: name}
	default:
		return stream.Expire{Name: name}
	}
}

func (g *generator) command() stream.Command {
	if g.IntN(2) == 0 {
		return g.streamCommand()
	}
	if changed := g.n.StreamsToUpdate(1); len(changed) > 0 && g.IntN(3) == 0 {
		return subs.Wrap(subs.UpdateSubscriptions{Stream: changed[0]})
	}
	id := g.id()
	s, ok := g.n.Subscription(id)
	if !ok || g.IntN(12) == 0 {
		c := subs.Config{Kind: subs.Kind(1 + g.IntN(2)), URL: "https://h/", WakeStream: subscribedNames[5+g.IntN(2)],
			LeaseTTL: 2 * time.Second}
		if g.IntN(3) > 0 {
			c.Pattern = []string{"e/*", "**", "e/**", "*/a", "w/*"}[g.IntN(5)]
		}
		if g.IntN(3) == 0 || c.Pattern == "" {
			c.Streams = []stream.Name{subscribedNames[g.IntN(5)], "w/1"}
		}
		if c.Normalise() != nil {
			return g.streamCommand()
		}
		return subs.Wrap(subs.Create{ID: id, Config: c})
	}
	generation, jitter := s.Generation, g.IntN(401)-200
	if g.IntN(10) == 0 {
		generation--
	}
	ack := subs.Ack{
		Number: s.Number, Endpoint: s.Config.Kind, Token: s.Generation, Generation: generation, WakeID: s.WakeID,
		Done: g.IntN(2) == 0, WebhookResponse: g.IntN(4) == 0,
	}
	links, err := g.n.Links(s.Number, 100)
	if err != nil {
		g.n.t.Fatal(err)
	}
	for _, l := range links {
		if g.IntN(3) > 0 {
			ack.Acks = append(ack.Acks, subs.Cursor{Stream: l.Name, Offset: l.Tail})
		}
	}
	if g.n.level >= stream.QueueFeatureLevel && len(ack.Acks) > 0 && g.IntN(6) == 0 {
		ack.Lenient, ack.Acks[0].Offset.Pos = true, ack.Acks[0].Offset.Pos/2
		return subs.Wrap([]subs.Command{
			ack, subs.RewindAll{ID: id}, subs.Continue{Number: s.Number}, subs.Skip{ID: id, To: ack.Acks[len(ack.Acks)-1]},
			subs.Create{ID: g.id(), Config: s.Config, FromStart: true}, subs.SetWebhook{ID: id, URL: "https://h/" + g.wakeID()},
		}[g.IntN(6)])
	}
	return subs.Wrap([]subs.Command{
		subs.StartWake{Number: s.Number, WakeID: g.wakeID(), Jitter: jitter},
		subs.StartWake{Number: s.Number, WakeID: g.wakeID(), Jitter: jitter},
		subs.RetryDelivery{Number: s.Number, Generation: generation, WakeID: s.WakeID},
		subs.Delivered{Number: s.Number, Generation: generation, WakeID: s.WakeID},
		subs.DeliveryFailed{Number: s.Number, Generation: generation, WakeID: s.WakeID, Jitter: jitter},
		subs.ExpireLease{Number: s.Number, Generation: generation, Jitter: jitter},
		subs.Continue{Number: uint64(1 + g.IntN(int(s.Number)))},
		subs.Claim{ID: id, Worker: "one", WakeID: g.wakeID()},
		subs.Claim{ID: id, Worker: "two", WakeID: g.wakeID()},
		subs.Release{Number: s.Number, Token: generation, Generation: generation, WakeID: s.WakeID},
		subs.AddStreams{ID: id, Streams: []stream.Name{g.name(), g.name()}},
		subs.RemoveStream{ID: id, Stream: g.name()},
		ack, ack, ack,
		subs.Continue{Number: s.Number},
		[]subs.Command{subs.Delete{ID: id}, subs.PutKey{Key: subs.Key{Kid: g.wakeID()}, Rotate: true},
			subs.Continue{Number: s.Number}}[g.IntN(3)],
	}[g.IntN(17)])
}

// checkCounts compares the number of pending links of each subscription with its links.
func (n *node) checkCounts() (pending int) {
	n.t.Helper()
	if len(n.StreamsToUpdate(1)) > 0 { // a pass is not complete
		return 0
	}
	n.EachSubscription(func(s *subs.Subscription) bool {
		links, err := n.Links(s.Number, 1000)
		if err != nil {
			n.t.Fatal(err)
		}
		count := uint64(0)
		for _, l := range links {
			if l.Pending {
				count++
			}
		}
		if count != s.Pending {
			n.t.Fatalf("subscription %s counts %d pending links of %+v", s.ID, s.Pending, links)
		}
		n.checkQueue(s, links)
		pending += int(count)
		return true
	})
	return pending
}

// The same log is applied in groups of different sizes, with small caches, and with restarts. The
// subscriptions of the first entries have no queue.
func TestSubscriptionsDoNotDependOnCommitGrouping(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(6) {
		one, passes := newNode(t), 0
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 9)), n: one, ids: 5 + 25*int(seed%2)}
		var logs []*raft.Log
		var want []any
		pending, accepted := 0, 0
		for i := range 500 {
			if i == 100*int(seed) { // never for the last seed
				one.level = stream.FeatureLevel
			}
			batch := []stream.Command{g.command()}
			for g.IntN(2) == 0 {
				batch = append(batch, g.command())
			}
			one.now += stream.Time(g.IntN(700))
			one.index++
			l := entry(one.index, one.now, batch...)
			stream.RaiseFeatureLevel(l.Data, one.level)
			logs = append(logs, l)
			results := one.Apply(l).([]stream.Result)
			want = append(want, results)
			pending += one.checkCounts()
			passes += len(one.StreamsToUpdate(1))
			for _, r := range results {
				if r.Outcome.SubscriptionResult != nil {
					if _, rej, err := subs.Unwrap(r); err == nil && rej == nil {
						accepted++
					}
				}
			}
		}
		if pending < 200 || accepted < 200 || g.ids > 5 && passes < 20 {
			t.Fatalf("seed %d: %d times pending, %d commands accepted, %d entries during a pass; the test needs more",
				seed, pending, accepted, passes)
		}
		for variant := range uint64(5) {
			fs, cfg := vfs.NewMem(), fsm.Config{}
			if variant == 1 {
				cfg.CachedStreams = 1
			} else if variant == 4 {
				cfg.CachedStreams, cfg.PackedStateBytes = 1, 1<<20
			}
			other := openNode(t, fs, cfg)
			h := rand.New(rand.NewPCG(seed, variant))
			var got []any
			for rest := logs; len(rest) > 0; {
				k := min(1+h.IntN(30), len(rest))
				if variant == 2 {
					k = len(rest)
				}
				got = append(got, other.ApplyBatch(rest[:k])...)
				rest = rest[k:]
				if variant == 3 && h.IntN(4) == 0 { // restart
					m, err := fsm.New(other.engine, cfg)
					if err != nil {
						t.Fatal(err)
					}
					other.Machine = m
				}
			}
			for i := range want {
				if !reflect.DeepEqual(got[i], want[i]) {
					t.Fatalf("seed %d, variant %d: entry %d returned\n%s\nwant\n%s", seed, variant, i, show(got[i]), show(want[i]))
				}
			}
			if got, want := other.checksum(), one.checksum(); got != want {
				t.Fatalf("seed %d, variant %d: %+v; one by one %+v", seed, variant, got, want)
			}
			if got, want := other.due(), one.due(); !slices.Equal(got, want) {
				t.Fatalf("seed %d, variant %d: due %v, want %v", seed, variant, got, want)
			}
		}
	}
}

func show(results any) (text string) {
	for _, r := range results.([]stream.Result) {
		text += fmt.Sprintf("%+v %s; ", r.Outcome.Next, r.Outcome.SubscriptionResult)
	}
	return text
}

func (n *node) due() (list []string) {
	for _, s := range n.DueSubscriptions(1<<60, 100) {
		w, at := s.NextTask()
		list = append(list, fmt.Sprint(s.Number, w, at))
	}
	return list
}

func TestSnapshotContainsSubscriptions(t *testing.T) {
	fs := vfs.NewMem()
	from := openNode(t, fs, fsm.Config{})
	from.must(createJSON("e/a", `[]`))
	n := from.subscribe("s", subs.Config{Kind: subs.Webhook, Pattern: "e/*", URL: "https://h/"})
	from.must(addJSON("e/a", `[1]`))
	if out, rej := from.decide(subs.StartWake{Number: n, WakeID: "w_1"}); rej != nil || !out.WakeStarted {
		t.Fatalf("%+v, %v", out, rej)
	}
	from.decide(subs.DeliveryFailed{Number: n, Generation: 1, WakeID: "w_1", Jitter: 100})
	from.decide(subs.PutKey{Key: subs.Key{Kid: "k", Secret: []byte("x")}})

	snapshots := openSnapshots(t, fs, "snapshots")
	persist(t, from, snapshots, from.index, 1)
	want, _ := from.Subscription("s")
	keys := from.SigningKeys()

	to := from // the node changes and then restores its own snapshot
	to.decide(subs.Delete{ID: "s"})
	to.decide(subs.PutKey{Key: subs.Key{Kid: "l"}, Rotate: true})
	to.subscribe("lost", subs.Config{Kind: subs.Webhook, Pattern: "**", URL: "https://h/"})
	changed := to.SubscriptionsChanged()
	_, source, err := snapshots.Open(newestSnapshot(t, snapshots))
	if err != nil {
		t.Fatal(err)
	}
	if err := to.Restore(source); err != nil {
		t.Fatal(err)
	}
	select {
	case <-changed:
	default:
		t.Fatal("the restore did not notify waiters")
	}
	if _, ok := to.Subscription("lost"); ok {
		t.Fatal("a subscription of the old database still exists")
	}
	got, _ := to.Subscription("s")
	if !reflect.DeepEqual(got, want) || got.NextAttempt != epoch.Add(1100*time.Millisecond) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
	if !reflect.DeepEqual(to.SigningKeys(), keys) || len(keys) != 1 {
		t.Fatal("the signing keys are not in the snapshot")
	}
	to.index, to.now = to.engine.Globals().Applied, epoch+5000
	to.must(addJSON("e/a", `[2]`))
	if out, rej := to.decide(subs.RetryDelivery{Number: n, Generation: 1, WakeID: "w_1"}); rej != nil || out.WakeID != "w_1" {
		t.Fatalf("the delivery cannot be repeated after the restore: %+v, %v", out, rej)
	}
}

func newestSnapshot(t *testing.T, s raft.SnapshotStore) string {
	t.Helper()
	list, err := s.List()
	if err != nil || len(list) == 0 {
		t.Fatalf("%v, %v", list, err)
	}
	return list[0].ID
}

func TestSubscriptionChangesNotifyWaiters(t *testing.T) {
	n := newNode(t)
	number := n.subscribe("s", subs.Config{Kind: subs.Webhook, Pattern: "e/*", URL: "https://h/"})
	if at, ok := n.NextTaskTime(); ok {
		t.Fatalf("something is due at %v", at)
	}
	notifies := func(what string, want bool, do func()) {
		t.Helper()
		changed := n.SubscriptionsChanged()
		do()
		select {
		case <-changed:
			if !want {
				t.Fatalf("%s notified waiters", what)
			}
		default:
			if want {
				t.Fatalf("%s did not notify waiters", what)
			}
		}
	}
	notifies("an append to another stream", false, func() { n.must(createJSON("f/a", `[1]`)) })
	notifies("the first append", true, func() { n.must(createJSON("e/a", `[1]`)) })
	notifies("an append to a pending stream", false, func() { n.must(addJSON("e/a", `[2]`)) })
	if due := n.DueSubscriptions(n.now, 10); len(due) != 1 || due[0].Number != number {
		t.Fatalf("due are %v", due)
	}
	before, _ := n.SubscriptionByNumber(number)
	notifies("a rejected claim", false, func() { n.decide(subs.Claim{ID: "s", Worker: "x", WakeID: "w"}) })
	if after, _ := n.SubscriptionByNumber(number); after != before {
		t.Fatal("a command without effect replaced the subscription")
	}
	notifies("a wake", true, func() { n.decide(subs.StartWake{Number: number, WakeID: "w"}) })
	if due := n.DueSubscriptions(n.now, 10); len(due) != 0 {
		t.Fatalf("due are %v", due)
	}
	if at, ok := n.NextTaskTime(); !ok || at != n.now.Add(subs.LeaseTTLDefault) {
		t.Fatalf("next is %v, %v; want the end of the lease", at, ok)
	}
	notifies("the deletion", true, func() { n.decide(subs.Delete{ID: "s"}) })
	if _, ok := n.SubscriptionByNumber(number); ok {
		t.Fatal("a deleted subscription was returned")
	}
	if w, _ := n.DueSubscriptions(n.now, 10)[0].NextTask(); w != subs.TaskContinue {
		t.Fatalf("the next task of the deleted subscription is %v, want TaskContinue", w)
	}
	n.decide(subs.Continue{Number: number})
	if due := n.DueSubscriptions(1<<60, 10); len(due) != 0 {
		t.Fatalf("due are %v after the last Continue", due)
	}
}

func TestLinksReturnsPendingLinksIfThereAreMany(t *testing.T) {
	n := newNode(t)
	var names []stream.Name
	for i := range 30 {
		names = append(names, stream.Name(fmt.Sprintf("e/%02d", i)))
		n.must(createJSON(names[i], `[]`))
	}
	number := n.subscribe("s", subs.Config{Kind: subs.Webhook, Pattern: "e/*", URL: "https://h/"})
	for _, i := range []int{3, 12, 29} {
		n.must(addJSON(names[i], `[1]`))
	}
	for limit, want := range map[int]int{100: 30, 30: 30, 29: 3, 5: 3, 2: 2} {
		links, err := n.Links(number, limit)
		if err != nil || len(links) != want {
			t.Fatalf("limit %d: got %d links, %v; want %d", limit, len(links), err, want)
		}
		if want <= 3 && (!links[0].Pending || links[0].Name != "e/03") {
			t.Fatalf("limit %d: the first link is %+v", limit, links[0])
		}
	}
}

func TestExpiredStreamIsRemovedFromSubscriptions(t *testing.T) {
	n := newNode(t)
	c := createJSON("e/a", `[1]`)
	c.Lifetime = ttl(t, "1")
	number := n.subscribe("s", subs.Config{Kind: subs.Webhook, Pattern: "e/*", URL: "https://h/"})
	n.must(c)
	n.now += 1500
	err := n.apply(stream.Expire{Name: "e/a"})[0].Rejection
	if s, _ := n.SubscriptionByNumber(number); s.Pending != 0 || err == nil {
		t.Fatalf("got %+v and %v", s, err)
	}
	if links, err := n.Links(number, 10); err != nil || len(links) != 0 {
		t.Fatalf("links %v, %v", links, err)
	}
}

// An append to a stream with many subscriptions writes one key for all of them.
func TestAppendWritesNoKeyPerSubscription(t *testing.T) {
	written := func(count int) (keys int) {
		n := newNode(t)
		n.must(createJSON("e/a", `[]`))
		for i := range count {
			n.subscribe(subs.ID(fmt.Sprint(i)), subs.Config{Kind: subs.Webhook, Streams: []stream.Name{"e/a"}, URL: "https://h/"})
		}
		before := n.checksum().Keys
		n.must(addJSON("e/a", `[1]`))
		woken := 0
		n.EachSubscription(func(s *subs.Subscription) bool {
			woken += int(s.Pending)
			return true
		})
		return int(n.checksum().Keys-before) + woken
	}
	if few, many := written(100), written(1000); few != many || many != 2 {
		t.Fatalf("an append changes %d keys with 100 subscriptions and %d with 1000, want a record and a feed", few, many)
	}
}

// unrelatedSubscriptions returns a function that appends to streams on a node with count
// subscriptions of other streams.
func unrelatedSubscriptions(t testing.TB, count int) (apply func()) {
	n := newNode(t)
	var creates, steps []stream.Command
	for i := range count {
		c := subs.Config{Kind: subs.Webhook, Pattern: fmt.Sprintf("tenant-%d/**/events/*", i), URL: "https://h/"}
		if rej := c.Normalise(); rej != nil {
			t.Fatal(rej)
		}
		creates = append(creates, subs.Wrap(subs.Create{ID: subs.ID(fmt.Sprint(i)), Config: c}))
		steps = append(steps, subs.Wrap(subs.Continue{Number: uint64(i + 1)}))
	}
	n.apply(creates...)
	n.apply(steps...)
	if got := n.SubscriptionStats().Count; got != count || len(n.DueSubscriptions(1<<60, 1)) != 0 {
		t.Fatalf("%d subscriptions of %d, and %v due", got, count, n.DueSubscriptions(1<<60, 1))
	}
	var batch []stream.Command
	for i := range 100 {
		name := stream.Name(fmt.Sprintf("bench/%d/events", i))
		n.must(create(name, "x"))
		batch = append(batch, add(name, "a payload of some thirty bytes."))
	}
	e := entry(0, epoch, batch...)
	return func() {
		n.index++
		e.Index = n.index
		n.Apply(e)
	}
}

// The test compares the number of allocations. It only logs the times, because they depend on the
// load of the machine.
func TestSubscriptionsOfOtherStreamsDoNotSlowAppends(t *testing.T) {
	tiers.Require(t, tiers.CI)
	if harness.Race {
		t.Skip("in race builds, Pebble clones every key during randomly chosen flushes")
	}
	without, with := unrelatedSubscriptions(t, 0), unrelatedSubscriptions(t, 10_000)
	for range 50 { // fills caches and pools
		without()
		with()
	}
	a, b := testing.AllocsPerRun(200, without), testing.AllocsPerRun(200, with)
	if b > a+50 { // the database allocates concurrently
		t.Fatalf("100 appends make %v allocations, and %v with 10,000 unrelated subscriptions", a, b)
	}
}

func BenchmarkAppendsBesideSubscriptions(b *testing.B) {
	for _, count := range []int{0, 10_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			apply := unrelatedSubscriptions(b, count)
			b.ReportAllocs()
			for b.Loop() {
				apply()
			}
		})
	}
}
