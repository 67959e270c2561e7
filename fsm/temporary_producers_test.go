package fsm_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

const (
	heldLevel = stream.TemporaryProducersFeatureLevel - 1
	lifetime  = stream.TemporaryProducerLifetime
)

func temporaryID(number int) string {
	return fmt.Sprintf("%s%026d", stream.TemporaryProducerPrefix, number)
}

func temporary(c stream.Append, number int, epoch uint64) stream.Append {
	c.Producer = &stream.Producer{ID: temporaryID(number), Epoch: epoch}
	return c
}

func newCurrentNode(t *testing.T) *node {
	n := newNode(t)
	n.level = stream.FeatureLevel
	return n
}

// dropCaches replaces the machine by one without caches.
func (n *node) dropCaches() {
	n.t.Helper()
	var err error
	if n.Machine, err = fsm.New(n.engine, fsm.Config{}); err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) wantData(name stream.Name, want string) {
	n.t.Helper()
	if _, got := n.readAll(name, 1<<20); got != want {
		n.t.Fatalf("%s has %q, want %q", name, got, want)
	}
}

func TestTheRetryOfATemporaryProducerGetsTheFirstResult(t *testing.T) {
	for name, meanwhile := range map[string][]stream.Command{
		"append":   {add("a", "y")},
		"close":    {stream.Append{Name: "a", Close: true}},
		"delete":   {stream.Delete{Name: "a"}},
		"recreate": {stream.Delete{Name: "a"}, create("a", "new")},
		"erase":    {forkOf("b", "a", nil, 0), stream.Delete{Name: "a"}, stream.Erase{Name: "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			n, c := newCurrentNode(t), temporary(add("a", "x"), 1, 0)
			c.Create, c.IfMatch, c.Seq = &stream.Policy{}, &stream.Offset{}, "1"
			want := n.must(c)
			n.apply(meanwhile...)
			before := n.view()
			for range 2 { // from the cache, and from the database
				got := n.must(c)
				if !got.Duplicate || !got.Replayed || got.Next != want.Next || got.NextIndex != want.NextIndex || got.Closed {
					t.Fatalf("got %+v, want a replay of %+v", got, want)
				}
				n.dropCaches()
			}
			if after := n.view(); !slices.Equal(after, before) {
				t.Fatalf("the streams are %v after the retry, want %v", after, before)
			}
		})
	}
}

func TestATemporaryProducerFencesOtherUsesOfItsEpochs(t *testing.T) {
	n := newCurrentNode(t)
	n.apply(create("a", ""), create("b", ""), temporary(add("b", "x"), 1, 5))
	for _, c := range []stream.Append{temporary(add("a", "late"), 1, 4), temporary(add("a", "copy"), 1, 5)} {
		if rej := n.apply(c)[0].Rejection; rej == nil || rej.Code != stream.ProducerFenced {
			t.Fatalf("%s: got %v, want a fence", c.Body.Data, rej)
		}
	}
	n.apply(temporary(add("missing", "x"), 1, 6), create("missing", ""), temporary(add("missing", "x"), 1, 6))
	n.wantData("missing", "x")
	n.wantData("a", "")
}

func TestATemporaryProducerLastsForItsLifetime(t *testing.T) {
	n := newCurrentNode(t)
	n.apply(create("a", ""), temporary(add("a", "1"), 1, 0))
	n.now = n.now.Add(lifetime) - 1
	last := temporary(add("a", "2"), 2, 0) // at the end of its generation
	n.apply(stream.AgeProducers{}, last)
	for _, pause := range []time.Duration{24 * time.Hour, 0, lifetime - time.Millisecond} { // The clock jumps.
		n.now = n.now.Add(pause)
		n.apply(stream.AgeProducers{}, last)
		n.wantData("a", "12")
	}
	n.now++
	n.apply(stream.AgeProducers{}, last)
	n.wantData("a", "122")
}

func TestARetryIsRecognizedAfterTheLevelHasRisen(t *testing.T) {
	n, c := newNode(t), temporary(add("a", "x"), 1, 3)
	n.applyAt(heldLevel, create("a", ""), c)
	n.applyAt(stream.FeatureLevel, c, temporary(add("a", "late"), 1, 2), temporary(add("a", "y"), 1, 4))
	n.applyAt(heldLevel, temporary(add("a", "y"), 1, 4))
	n.wantData("a", "xy")
}

// The clients of the first half write while the cluster holds its level.
func TestShortLivedClientsLeaveNothingBehind(t *testing.T) {
	tiers.Require(t, tiers.CI)
	remains := func(clients int) (usage stream.Usage, keys uint64) {
		sweepingEvery(t, time.Minute, func(t *testing.T, l *leader) {
			sensor := create("tenant/sensor", "")
			sensor.Retention.Age = 60
			l.level = heldLevel
			l.put(sensor)
			l.put(producedBy(sensor.Name, "named"))
			if _, err := l.FolderUsage("tenant"); err != nil { // The tally must follow the removal.
				t.Fatal(err)
			}
			for i := range clients {
				if i == clients/2 {
					l.level = stream.FeatureLevel
				}
				if r := l.put(temporary(add(sensor.Name, "x"), i, 0)); r.Rejection != nil {
					t.Fatal(r.Rejection)
				}
			}
			time.Sleep(3 * lifetime)
			l.mu.Lock()
			defer l.mu.Unlock()
			usage, _ = l.FolderUsage("tenant")
			if want, _ := l.recount(); usage != want || l.engine.Globals().Usage != want {
				t.Fatalf("the folder uses %+v and the cluster %+v, want %+v", usage, l.engine.Globals().Usage, want)
			}
			if _, ok, _ := l.Producer(sensor.Name, "named"); !ok {
				t.Fatal("the named producer is gone")
			}
			keys = l.checksum().Keys
		})
		return usage, keys
	}
	wantUsage, wantKeys := remains(100)
	if usage, keys := remains(10_000); usage != wantUsage || keys > wantKeys {
		t.Fatalf("10,000 clients leave %+v and %d keys, and 100 leave %+v and %d", usage, keys, wantUsage, wantKeys)
	}
}

// One replica commits random groups of entries. The other loses its caches after each entry.
func TestTemporaryProducersAreEqualOnAllReplicas(t *testing.T) {
	g, now := rand.New(rand.NewPCG(1, 2)), epoch
	var logs []*raft.Log
	for i := range 400 {
		name, number := scriptNames[g.IntN(2)], g.IntN(6)
		choices := []stream.Command{create(name, ""), temporary(add(name, "x"), number, uint64(g.IntN(3)))}
		level := byte(heldLevel)
		if i > 60 {
			level = stream.FeatureLevel
			choices = append(choices, choices[1], stream.AgeProducers{}, stream.DropProducers{Name: name, IDs: []string{temporaryID(number)}})
		}
		if i%100 == 99 {
			choices = []stream.Command{stream.Delete{Name: name}}
		}
		now = now.Add(time.Duration(g.Int64N(int64(lifetime / 3))))
		l := entry(uint64(i+1), now, choices[g.IntN(len(choices))])
		stream.RaiseFeatureLevel(l.Data, level)
		logs = append(logs, l)
	}
	grouped, restarting := newNode(t), newNode(t)
	for len(logs) > 0 {
		group := logs[:min(len(logs), 1+g.IntN(40))]
		logs = logs[len(group):]
		for i, got := range grouped.ApplyBatch(group) {
			restarting.dropCaches()
			if want := restarting.Apply(group[i]); !reflect.DeepEqual(got, want) {
				t.Fatalf("entry %d: got %+v, want %+v", group[i].Index, got, want)
			}
		}
		if got, want := grouped.checksum(), restarting.checksum(); got != want {
			t.Fatalf("entry %d: the checksum is %v, want %v", group[len(group)-1].Index, got, want)
		}
	}
}

// The entries have from one producer to more than the whole journal. Some producers return within the journal, and most after
// it. One replica commits groups of entries in the background. The other loses its caches after each entry.
func TestTemporaryProducersOutlastTheJournal(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const producers, cachedMax = 40_000, 16 << 10
	g, now, index := rand.New(rand.NewPCG(3, 4)), epoch, uint64(0)
	running, restarting := openNode(t, vfs.NewMem(), fsm.Config{BackgroundCommits: true}), newNode(t)
	apply := func(entries ...[]stream.Command) (all []stream.Result) {
		var logs []*raft.Log
		for _, commands := range entries {
			index++
			logs = append(logs, entry(index, now, commands...))
			stream.RaiseFeatureLevel(logs[len(logs)-1].Data, stream.FeatureLevel)
		}
		for i, got := range running.ApplyBatch(logs) {
			restarting.dropCaches()
			if !reflect.DeepEqual(got, restarting.Apply(logs[i])) {
				t.Fatalf("entry %d has other results after a restart", logs[i].Index)
			}
			all = append(all, got.([]stream.Result)...)
		}
		return all
	}
	apply([]stream.Command{create("a", "")})
	epochs, ends := map[int]uint64{}, map[int]stream.Offset{}
	for round := range 30 {
		var numbers []int // of all commands; -1 for AgeProducers
		entries := make([][]stream.Command, 1+g.IntN(4))
		for i := range entries {
			for range []int{1, 5, 5, 200, 600, 600, 600, 5000}[g.IntN(8)] {
				number := g.IntN([]int{40, producers, producers, producers}[g.IntN(4)])
				epochs[number]++
				numbers, entries[i] = append(numbers, number), append(entries[i], temporary(add("a", "x"), number, epochs[number]))
			}
		}
		if round == 10 { // in the middle of an entry
			now = now.Add(lifetime)
			numbers, entries[0] = slices.Insert(numbers, 1, -1), slices.Insert(entries[0], 1, stream.Command(stream.AgeProducers{}))
		}
		for i, r := range apply(entries...) {
			ends[numbers[i]] = r.Outcome.Next
		}
	}
	if len(epochs) < cachedMax*5/4 {
		t.Fatalf("%d producers are too few to leave the cache", len(epochs))
	}
	running.WaitCommitted()
	if got, want := running.checksum(), restarting.checksum(); got != want {
		t.Fatalf("the checksum is %v, and %v after restarts", got, want)
	}
	var retries []stream.Command
	numbers := slices.Sorted(maps.Keys(epochs))
	for i, number := range numbers {
		retries = append(retries, temporary(add("a", "x"), number, epochs[number]))
		if i >= 200 {
			continue
		}
		if p, _, err := running.Producer("a", temporaryID(number)); err != nil || p.Epoch != epochs[number] {
			t.Fatalf("a reader gets %+v and %v for producer %d, want epoch %d", p, err, number, epochs[number])
		}
	}
	for i, r := range apply(retries) {
		if want := ends[numbers[i]]; !r.Outcome.Duplicate || r.Outcome.Next != want {
			t.Fatalf("the retry of producer %d gets %+v, want a duplicate that ends at %v", numbers[i], r, want)
		}
	}
}

func TestBusyTemporaryProducersShareTheirKeys(t *testing.T) {
	keysAfter := func(producers int) uint64 {
		n := newCurrentNode(t)
		n.apply(create("a", ""))
		for epoch := range uint64(2 * storage.JournalPages) {
			var commands []stream.Command
			for number := range producers {
				commands = append(commands, temporary(add("a", "x"), number, epoch))
			}
			for _, r := range n.apply(commands...) {
				if r.Rejection != nil {
					t.Fatal(r.Rejection)
				}
			}
		}
		return n.checksum().Keys
	}
	if many, one := keysAfter(256), keysAfter(1); many != one {
		t.Fatalf("256 producers need %d keys, and one needs %d", many, one)
	}
}
