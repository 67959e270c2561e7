package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
)

func newestEntry(index uint64, at stream.Time, commands ...stream.Command) *raft.Log {
	l := entry(index, at, commands...)
	stream.RaiseFeatureLevel(l.Data, stream.FeatureLevel)
	return l
}

// answerLog returns entries that mostly append with producers to streams with a TTL. Other commands
// read what the appends before them have written, and some streams expire.
func answerLog(t *testing.T, g *rand.Rand) (logs []*raft.Log, names []stream.Name) {
	for i := range 12 {
		names = append(names, stream.Name(fmt.Sprint("s", i)))
	}
	now, seqs := epoch, map[string]uint64{}
	for index := range uint64(150) {
		var commands []stream.Command
		at := g.IntN(len(names))
		name := names[at]
		switch kind := g.IntN(16); {
		case index < 12 || kind == 0:
			at = int(index) % len(names)
			c := create(names[at], "x")
			c.Lifetime = ttl(t, []string{"2", "600", "3600"}[at%3])
			commands = append(commands, c)
		case kind == 1:
			commands = append(commands, stream.Touch{Name: name})
		case kind == 2:
			commands = append(commands, forkOf(stream.Name(fmt.Sprint("f", index)), name, nil, 0), stream.Expire{Name: name})
		case kind == 3 && index > 100:
			commands = append(commands, stream.Delete{Name: name})
		default:
			for range 20 {
				c, id := add(names[g.IntN(len(names))], "token"), fmt.Sprint(g.IntN(6))
				key := string(c.Name) + "/" + id
				if seqs[key] > 0 && g.IntN(8) == 0 {
					seqs[key]-- // a retry
				}
				c.Producer = &stream.Producer{ID: id, Seq: seqs[key]}
				seqs[key]++
				commands = append(commands, c)
			}
		}
		now += stream.Time(g.IntN(700))
		logs = append(logs, newestEntry(index+1, now, commands...))
	}
	return logs, names
}

// One replica has no cache and commits each entry at once. The others commit in the background.
func TestCachesAndBackgroundCommitsDoNotChangeTheDatabase(t *testing.T) {
	for seed := range uint64(3) {
		g := rand.New(rand.NewPCG(seed, 1))
		logs, names := answerLog(t, g)
		plain := newNode(t)
		var want []any
		for _, l := range logs {
			var err error
			if plain.Machine, err = fsm.New(plain.engine, fsm.Config{}); err != nil {
				t.Fatal(err)
			}
			want = append(want, plain.Apply(l))
		}
		for _, cfg := range []fsm.Config{
			{CachedStreams: 1}, {CachedStreams: 8}, {CachedStreams: 1000},
			{CachedStreams: 1, PackedStateBytes: 1 << 20}, {CachedStreams: 8, PackedStateBytes: 1 << 20},
		} {
			cfg.BackgroundCommits = true
			n := openNode(t, vfs.NewMem(), cfg)
			var got []any
			for rest := logs; len(rest) > 0; {
				count := min(1+g.IntN(3), len(rest))
				got, rest = append(got, n.ApplyBatch(rest[:count])...), rest[count:]
			}
			if err := n.WaitApplied(t.Context(), uint64(len(logs))); err != nil {
				t.Fatal(err)
			}
			if !reflect.DeepEqual(got, want) || n.checksum() != plain.checksum() {
				t.Fatalf("seed %d, %+v: the results or the databases differ", seed, cfg)
			}
			for _, name := range names {
				got, _, _ := n.Info(name)
				stored, err := n.engine.Stream(name)
				if err != nil || stored != nil && !reflect.DeepEqual(got, stored.Info()) {
					t.Fatalf("seed %d, %s: got %+v, stored %+v, %v", seed, name, got, stored, err)
				}
			}
			n.WaitCommitted()
		}
	}
}

// The results of appends do not wait for the database. The applied index does.
func TestAppliedIndexWaitsForABackgroundCommit(t *testing.T) {
	var blocked chan struct{}
	n := openNodeWith(t, storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: func(w storage.Work) {
		if w.KeysWritten > 0 && blocked != nil {
			<-blocked
		}
	}}, fsm.Config{BackgroundCommits: true})
	n.must(create("a", "x"))
	var commands []stream.Command
	for range 16 {
		commands = append(commands, add("a", "y"))
	}
	blocked = make(chan struct{})
	n.apply(commands...)
	early := n.AppliedIndex()
	close(blocked)
	if _, err := n.Snapshot(); err != nil || early != 1 || n.engine.Globals().Applied != 2 {
		t.Fatalf("applied %d before the write and %d at a snapshot, %v", early, n.engine.Globals().Applied, err)
	}
	if _, got := n.readAll("a", 100); len(got) != 17 {
		t.Fatalf("got %q", got)
	}
}

// A new leader writes an empty entry, and then relies on the database.
func TestOtherEntriesAreCommittedAtOnce(t *testing.T) {
	n := openNode(t, vfs.NewMem(), fsm.Config{BackgroundCommits: true})
	n.must(create("a", "x"))
	appends := slices.Repeat([]stream.Command{add("a", "y")}, 100)
	for _, other := range [][]stream.Command{nil, {create("b", "x")}} {
		n.index += 2
		n.ApplyBatch([]*raft.Log{entry(n.index-1, epoch, appends...), entry(n.index, epoch, other...)})
		if got := n.AppliedIndex(); got != n.index {
			t.Fatalf("%v: got the applied index %d, want %d", other, got, n.index)
		}
	}
}

func TestAnAppendWithProducerTTLAndLeaseWritesTwoKeysAndReadsNone(t *testing.T) {
	var work storage.Work
	n := openNodeWith(t, storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: func(w storage.Work) {
		work.KeysRead, work.KeysWritten = work.KeysRead+w.KeysRead, work.KeysWritten+w.KeysWritten
	}}, fsm.Config{})
	c := create("a", "x")
	c.Lifetime, c.Lease = ttl(t, "3600"), &stream.LeaseRequest{Seconds: 30}
	n.applyAt(stream.FeatureLevel, c)
	for seq := range uint64(3) { // The first two also change the note of the tail.
		a := add("a", "y")
		a.Producer, work, n.now = &stream.Producer{ID: "p", Seq: seq}, storage.Work{}, n.now+1000
		n.applyAt(stream.FeatureLevel, a)
	}
	if work.KeysRead != 0 || work.KeysWritten != 3 {
		t.Fatalf("got %+v, want the record, the producer and the globals", work)
	}
	if s, err := n.engine.Stream("a"); err != nil || s.Deadline != n.now+3_600_000 {
		t.Fatalf("got %+v, %v, want the deadline of the last append", s, err)
	}
}

// Readers rely on the margin, so no later command may remove it.
func TestAnAppendKeepsTheMarginOfARead(t *testing.T) {
	for level, margin := range map[byte]stream.Time{stream.BoundsFeatureLevel: 1000, stream.FeatureLevel: 225_000} {
		n, c := newNode(t), create("a", "x")
		c.Lifetime = ttl(t, "3600")
		n.applyAt(level, c, stream.Touch{Name: "a"})
		n.now += 1000
		n.applyAt(level, add("a", "y"))
		if s, err := n.engine.Stream("a"); err != nil || s.Deadline != epoch+3_600_000+margin {
			t.Fatalf("level %d: got %+v, %v", level, s, err)
		}
	}
}
