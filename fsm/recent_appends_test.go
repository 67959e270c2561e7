package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
)

func TestTrimsOfAShortStreamReadNothing(t *testing.T) {
	var keys atomic.Int64
	n := openNodeWith(t, storage.Config{Dir: "db", FS: vfs.NewMem(), CountWork: func(w storage.Work) { keys.Add(int64(w.KeysRead)) }}, fsm.Config{})
	s := create("s", "")
	n.level, s.Retention = stream.FeatureLevel, stream.Retention{Age: 10}
	n.must(s)
	for i := range uint64(200) {
		n.now += 1000
		n.apply(add("s", "ab"), add("s", "c"))
		keys.Store(0)
		if got, want := n.must(stream.Trim{Name: "s"}).Earliest.Pos, 3*(max(i, 9)-9); got != want || keys.Load() > 0 {
			t.Fatalf("trim %d: got the earliest position %d from %d keys, want %d from none", i, got, keys.Load(), want)
		}
	}
}

func TestRecentAppendsOmitLongStreamsAndRecordsWithReferences(t *testing.T) {
	n, s := newNode(t), create("s", "")
	n.level, s.Retention = stream.FeatureLevel, stream.Retention{Age: 10}
	n.must(s)
	plain := add("s", "x")
	packed := withPackedBodies([]stream.Command{plain})[0]
	for i, step := range []struct {
		entry []stream.Command
		want  int
	}{
		{[]stream.Command{plain, plain}, 2},
		{[]stream.Command{plain, packed, plain}, 0},
		{[]stream.Command{plain}, 1},
		{slices.Repeat([]stream.Command{plain}, 100), 0},
		{[]stream.Command{plain}, 0},
	} {
		n.apply(step.entry...)
		if got, err := n.CheckCaches(); err != nil || got.Appends != step.want {
			t.Fatalf("step %d: got %d appends, %v; want %d", i, got.Appends, err, step.want)
		}
	}
}

func TestRecentAppendsStayWithinTheirShareOfTheCache(t *testing.T) {
	const streams = 100
	n := openNode(t, vfs.NewMem(), fsm.Config{CachedStreams: streams})
	n.level = stream.FeatureLevel
	for round := range 5 { // The streams of each round replace those of the last one.
		for i := range streams {
			s := create(stream.Name(fmt.Sprint(round, "/", i)), "")
			s.Retention.Age = 1000
			n.must(s)
			for range 1 + i%32 {
				n.must(add(s.Name, "x"))
			}
		}
		if got, err := n.CheckCaches(); err != nil || got.Appends < streams || got.Appends > 9*streams {
			t.Fatalf("round %d: got %d appends, %v; want 1 to 9 for each stream", round, got.Appends, err)
		}
	}
}

// One replica remembers the appends, one has little room for them, and one forgets them after each entry.
func TestRecentAppendsChangeNoResult(t *testing.T) {
	for seed := range uint64(8) {
		random, recalled := rand.New(rand.NewPCG(seed, 0)), 0
		full, cold := newNode(t), newNode(t)
		replicas := []*node{full, openNode(t, vfs.NewMem(), fsm.Config{CachedStreams: 3})}
		for _, n := range append(replicas, cold) {
			n.level = stream.FeatureLevel - byte(seed%2)
			n.apply(stream.Touch{Name: "a"})
		}
		for now := epoch; cold.index < 400; {
			var logs []*raft.Log
			var want []any
			for range 1 + random.IntN(4) {
				commands := trimCommands(random, cold)
				if now += stream.Time(random.IntN(700)); random.IntN(50) == 0 {
					now, commands = now-30_000, []stream.Command{stream.RepairClock{}}
				}
				cold.index++
				e := entry(cold.index, now, commands...)
				stream.RaiseFeatureLevel(e.Data, cold.level)
				cold.restartMachine()
				logs, want = append(logs, e), append(want, cold.Apply(e))
			}
			for _, n := range replicas {
				got := n.ApplyBatch(logs)
				checked, err := n.CheckCaches()
				if recalled += checked.Appends; err != nil || !reflect.DeepEqual(got, want) || n.checksum() != cold.checksum() {
					t.Fatalf("seed %d, entry %d: the replicas differ (%v): got %+v, want %+v", seed, cold.index, err, got, want)
				}
			}
		}
		if rewind := full.engine.Globals().ClockRepairs; recalled < 500 || rewind.From == 0 {
			t.Errorf("seed %d: got %d appends in the memory and the rewind %+v, want more of both", seed, recalled, rewind)
		}
	}
}

func trimCommands(random *rand.Rand, n *node) (commands []stream.Command) {
	anyName := func() stream.Name { return stream.Name(rune('a' + random.IntN(3))) }
	retentions := []stream.Retention{{Age: 3}, {Age: 60}, {Bytes: 20}, {Bytes: 300, Age: 5}, {}}
	for range 1 + random.IntN(6) {
		name, retention := anyName(), retentions[random.IntN(len(retentions))]
		var c stream.Command = add(name, strings.Repeat("x", 1+random.IntN(9)))
		switch p := random.IntN(200); {
		case p < 8:
			s := create(name, "first")
			s.Retention = retention
			c = s
		case p < 12:
			s := forkOf(name, anyName(), nil, 0)
			if info, _, _ := n.Info(s.Fork.Source); random.IntN(2) == 0 {
				s = forkOf(name, s.Fork.Source, &info.Earliest, 1)
			}
			s.Retention = retention
			c = s
		case p < 14:
			c = stream.Delete{Name: name}
		case p < 15:
			c = stream.Erase{Name: name}
		case p < 18:
			c = stream.SetPolicy{Name: name, Parts: stream.PartRetentionAge | stream.PartRetentionBytes, Policy: stream.Policy{Retention: retention}}
		case p < 21:
			c = withPackedBodies([]stream.Command{c})[0]
		case p < 24:
			info, _, _ := n.Info(name)
			c = stream.Trim{Name: name, To: &info.Tail}
		case p < 80:
			c = stream.Trim{Name: name}
		}
		commands = append(commands, c)
	}
	return commands
}
