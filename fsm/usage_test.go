package fsm_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/stream"
	"mainstem/stream/subs"
	"mainstem/test/tiers"
)

// entryOfLevel returns a log entry as a leader writes it if the members support a feature level.
func entryOfLevel(index uint64, level byte, l stream.CountLimits, commands ...stream.Command) *raft.Log {
	e := entry(index, epoch, commands...)
	e.Data = stream.BundleWithLimits([][]byte{e.Data}, l, level)
	if err := stream.SetFeatureLevel(e.Data, level); err != nil {
		panic(err)
	}
	return e
}

// applyCounted applies commands as one entry of the level that counts state.
func (n *node) applyCounted(commands ...stream.Command) []stream.Result {
	n.index++
	e := entry(n.index, n.now, commands...)
	stream.RaiseFeatureLevel(e.Data, max(n.level, stream.BoundsFeatureLevel))
	return n.Apply(e).([]stream.Result)
}

const crowdStreams, crowdSubscriptions = 1500, 1100 // Each kind of key needs more than one step of the census.

func crowdName(i int) stream.Name { return stream.Name(fmt.Sprint("s/", i)) }

func producedBy(name stream.Name, id string) stream.Append {
	c := add(name, "x")
	c.Producer = &stream.Producer{ID: id}
	return c
}

func subscriptionTo(id int, names ...stream.Name) stream.Command {
	return subs.Wrap(subs.Create{ID: subs.ID(fmt.Sprint("u", id)),
		Config: subs.Config{Kind: subs.PullWake, WakeStream: "wakes", Streams: names, LeaseTTL: time.Second}})
}

// crowd returns commands that create streams, producers, subscriptions and links. The subscriptions get the
// numbers from 1 on.
func crowd() (commands []stream.Command) {
	for i := range crowdSubscriptions {
		commands = append(commands, subscriptionTo(i, crowdName(i)))
	}
	for i := range crowdStreams {
		commands = append(commands, create(crowdName(i), ""), producedBy(crowdName(i), "first"))
	}
	return commands
}

// changeOfCrowd returns commands that add, change or remove random state.
func changeOfCrowd(g *rand.Rand) []stream.Command {
	name, text := crowdName(g.IntN(crowdStreams+100)), strings.Repeat("x", 1+g.IntN(20))
	i := g.IntN(crowdSubscriptions)
	id := subs.ID(fmt.Sprint("u", i))
	closing := producedBy(name, text)
	closing.Close, closing.Seq = true, text
	choices := [][]stream.Command{
		{create(name, text)},
		{forkOf(name, crowdName(g.IntN(crowdStreams)), nil, 0)},
		{forkOf(name+"/f", name, nil, 0), stream.Delete{Name: name}, stream.Erase{Name: name}},
		{producedBy(name, text), producedBy(name, text), producedBy(name, "other")},
		{producedBy(name, text), stream.Delete{Name: name}, create(name, "")},
		{closing},
		{stream.Append{Name: name, Lease: &stream.LeaseRequest{Seconds: 5, Will: text}}},
		{stream.Delete{Name: name}},
		{subscriptionTo(crowdSubscriptions+i, name)},
		{subs.Wrap(subs.AddStreams{ID: id, Streams: []stream.Name{name, name}})},
		{subs.Wrap(subs.RemoveStream{ID: id, Stream: crowdName(i)})},
		{subs.Wrap(subs.Delete{ID: id}), subs.Wrap(subs.Continue{Number: uint64(i + 1)})},
	}
	return choices[g.IntN(len(choices))]
}

// recount returns the usage of everything in the database, and the commands that delete it.
func (n *node) recount() (u stream.Usage, deletes []stream.Command) {
	n.t.Helper()
	check := func(err error) bool {
		if err != nil {
			n.t.Fatal(err)
		}
		return true
	}
	check(n.engine.EachStream("", "", func(name stream.Name, s *stream.State) bool {
		var producers stream.Usage
		check(n.EachProducer(s.Incarnation, func(id string, _ stream.ProducerState) bool {
			producers.Add(stream.UsageOfProducer(id))
			return true
		}))
		if got, err := n.engine.ProducerUsage(s.Incarnation); check(err) && got != producers {
			n.t.Fatalf("the producers of %q count as %+v, want %+v", name, got, producers)
		}
		u.Add(s.Usage(name))
		u.Bytes += producers.Bytes
		deletes = append(deletes, stream.Delete{Name: name})
		return true
	}))
	check(n.engine.EachSubscription(func(number uint64, encoded []byte) error {
		s, err := subs.DecodeSubscription(encoded)
		check(err)
		u.Bytes += s.UsedBytes()
		deletes = append(deletes, subs.Wrap(subs.Delete{ID: s.ID}), subs.Wrap(subs.Continue{Number: number}))
		return n.engine.Linked(number, "", func(name stream.Name) bool {
			u.Bytes += subs.LinkBytes(name)
			return true
		})
	}))
	return u, deletes
}

// Commands change the state before and behind the census. One replica commits each entry and restarts after
// it, and the other one commits all entries together.
func TestStateOfAnOldDatabaseIsCounted(t *testing.T) {
	tiers.Require(t, tiers.CI)
	g := rand.New(rand.NewPCG(1, 2))
	logs := []*raft.Log{entryOfLevel(1, stream.BoundsFeatureLevel-1, stream.CountLimits{}, crowd()...)}
	for i := range uint64(12) {
		var commands []stream.Command
		for range 100 {
			commands = append(commands, changeOfCrowd(g)...)
		}
		level := byte(stream.BoundsFeatureLevel)
		if i%3 == 0 { // A new leader uses a lower level until it knows the members.
			level--
		}
		logs = append(logs, entryOfLevel(i+2, level, stream.CountLimits{}, commands...))
	}
	together, fs := newNode(t), vfs.NewMem()
	results := together.ApplyBatch(logs)
	apart, steps := openNode(t, fs, fsm.Config{}), 0
	for i, l := range logs {
		if got := apart.Apply(l); !reflect.DeepEqual(got, results[i]) {
			t.Fatalf("the results of entry %d differ", l.Index)
		}
		census := apart.engine.Globals().Census
		if census.IsStarted() != (i >= 2) {
			t.Fatalf("after entry %d, the census is %+v", l.Index, census)
		}
		if census.IsStarted() && !census.IsComplete() {
			steps++
		}
		if err := apart.engine.Flush(); err != nil {
			t.Fatal(err)
		}
		if err := apart.engine.Close(); err != nil {
			t.Fatal(err)
		}
		apart = openNode(t, fs, fsm.Config{})
	}
	if a, b := apart.checksum(), together.checksum(); a != b || steps < 5 {
		t.Fatalf("after %d steps, the databases are %+v and %+v", steps, a, b)
	}
	want, deletes := apart.recount()
	if got := apart.engine.Globals(); got.Usage != want || !got.Census.IsComplete() {
		t.Fatalf("got %+v, want a complete census with %+v", got, want)
	}
	apart.applyCounted(deletes...)
	if got, keys := apart.engine.Globals(), apart.checksum().Keys; got.Usage != (stream.Usage{}) || got.Stored != 0 || keys != 1 {
		t.Fatalf("after the deletion of everything, the database has %d keys and %+v", keys, got)
	}
}

func TestSweepCompletesTheCensusOfAnIdleCluster(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n := newNode(t)
	n.apply(crowd()...)
	n.applyCounted(stream.OpenSession{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	n.Sweep(ctx, time.Millisecond, time.Now, func(_ context.Context, c ...stream.Command) error {
		if n.applyCounted(c...); n.engine.Globals().Census.IsComplete() {
			cancel()
		}
		return nil
	})
	if got := n.engine.Globals().Usage.Count; got != crowdStreams {
		t.Fatalf("%d streams are counted, want %d", got, crowdStreams)
	}
}

func TestCountLimitsAreTakenFromTheEntry(t *testing.T) {
	n := newNode(t)
	e := entryOfLevel(1, stream.BoundsFeatureLevel, stream.CountLimits{Streams: 3, Forks: 1, Producers: 2},
		create("a", ""), forkOf("f", "a", nil, 0), forkOf("g", "a", nil, 0), create("b", ""), create("c", ""),
		producedBy("a", "p"), producedBy("a", "q"), producedBy("a", "r"))
	want := map[int]stream.Code{2: stream.TooManyForks, 4: stream.TooManyStreams, 7: stream.TooManyProducers}
	got := map[int]stream.Code{}
	for i, r := range n.Apply(e).([][]stream.Result)[0] {
		if r.Rejection != nil {
			got[i] = r.Rejection.Code
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got the rejections %v, want %v", got, want)
	}
	n.index++
	if rej := n.applyCounted(create("c", ""))[0].Rejection; rej != nil {
		t.Fatalf("an entry without limits: %v", rej)
	}
}

func TestTotalLimitCountsSubscriptions(t *testing.T) {
	link := func(name stream.Name) stream.Command {
		return subs.Wrap(subs.AddStreams{ID: "u0", Streams: []stream.Name{name}})
	}
	const room = 512 + len("u0") + len("wakes") + 2*(32+2)
	for level, want := range map[byte]string{stream.BoundsFeatureLevel - 1: "", stream.BoundsFeatureLevel: "2 5 "} {
		e := entryOfLevel(1, level, stream.CountLimits{},
			subscriptionTo(0, "a"), link("b"), link("c"), link("b"), subscriptionTo(0, "a"), subscriptionTo(1, "a"))
		if err := stream.SetLimits(e.Data, stream.Limits{TotalBytes: uint64(room)}); err != nil {
			t.Fatal(err)
		}
		got := ""
		for i, r := range newNode(t).Apply(e).([]stream.Result) {
			if _, rej, err := subs.Unwrap(r); err != nil || rej != nil && rej.Code != subs.StoreFull {
				t.Fatalf("level %d, command %d: %v, %v", level, i, rej, err)
			} else if rej != nil {
				got += fmt.Sprint(i, " ")
			}
		}
		if got != want {
			t.Fatalf("level %d: the rejected commands are %q, want %q", level, got, want)
		}
	}
}
