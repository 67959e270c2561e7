package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const appendsPerEntry = 50

// orders generates the log of a node that receives 10,000 messages per second for many streams.
type orders struct {
	name       string
	streams    int
	life       int  // messages after which a new stream replaces one; 0 for never
	isPipeline bool // with message IDs, an age limit and a consumer

	random       *rand.Rand
	counts       []int
	appended     int
	subscription uint64
	acks         []subs.LeaseAck
	trimmed      storage.Due
}

func (o *orders) start(n *node) {
	n.level, o.random, o.counts = stream.FeatureLevel, rand.New(rand.NewPCG(1, 1)), make([]int, o.streams)
	if o.isPipeline {
		o.subscription = n.subscribe("billing", subs.Config{Kind: subs.FetchOnly, Pattern: "orders/**"})
	}
}

func (o *orders) nextEntry(n *node, messageBytes int) *raft.Log {
	n.index, n.now = n.index+1, n.now+appendsPerEntry/10
	var commands []stream.Command
	for range appendsPerEntry {
		i := o.random.IntN(o.streams)
		name := fmt.Sprintf("orders/%08x", uint32(i)*2654435761)
		if o.life > 0 {
			name += fmt.Sprint("-", o.counts[i]/o.life)
		}
		c := add(stream.Name(name), strings.Repeat("x", messageBytes))
		c.Create = &stream.Policy{}
		if o.isPipeline {
			c = withIDs(c, fmt.Sprint(o.appended, "=", messageBytes))
			c.Create.Retention.Age = 15
		}
		o.counts[i], o.appended, commands = o.counts[i]+1, o.appended+1, append(commands, c)
	}
	if o.isPipeline && n.index%50 == 0 {
		due, err := n.engine.Due(storage.TrimIndex, o.trimmed, n.now, 10_000)
		if err != nil {
			n.t.Fatal(err)
		}
		for _, o.trimmed = range due {
			commands = append(commands, stream.Trim{Name: o.trimmed.Name})
		}
	}
	if o.isPipeline && n.index%4 == 0 {
		commands = append(commands, subs.Wrap(subs.Fetch{
			Number: o.subscription, Worker: "w", Seq: n.index, Acks: o.acks, StreamsMax: 5 * appendsPerEntry, IsBinary: true,
		}))
	}
	return newestEntry(n.index, n.now, commands...)
}

// note checks the results of an entry, and prepares the acknowledgements of the next fetch.
func (o *orders) note(n *node, results any) {
	for _, r := range results.([]stream.Result) {
		if r.Rejection != nil {
			n.t.Fatal(r.Rejection)
		}
		if r.Outcome.SubscriptionResult == nil {
			continue
		}
		out, rej, err := subs.Unwrap(r)
		if rej != nil || err != nil || len(out.Grants) == 0 {
			n.t.Fatalf("got %d grants, %v, %v", len(out.Grants), rej, err)
		}
		o.acks = nil
		for _, g := range out.Grants {
			o.acks = append(o.acks, subs.LeaseAck{Lease: g.Lease, To: g.To})
		}
	}
}

// countingNode returns a node, and the number of its lookups, including those that find nothing.
func countingNode(t *testing.T, cfg fsm.Config) (*node, *atomic.Int64) {
	var reads atomic.Int64
	database := storage.Config{Dir: "copy", FS: vfs.NewMem(), CacheBytes: 1 << 20, MemTableBytes: 1 << 20}
	database.CountWork = func(w storage.Work) {
		if w.KeysWritten == 0 {
			reads.Add(1)
		}
	}
	return openNodeWith(t, database, cfg), &reads
}

func TestStreamsBeyondTheDecodedStatesNeedNoLookups(t *testing.T) {
	n, reads := countingNode(t, fsm.Config{CachedStreams: 64, PackedStateBytes: 1 << 20})
	load := orders{streams: 500}
	load.start(n)
	for load.appended < 5000 {
		load.note(n, n.Apply(load.nextEntry(n, 1)))
	}
	reads.Store(0)
	for range 20 {
		load.note(n, n.Apply(load.nextEntry(n, 1)))
	}
	if got := reads.Load(); got != 0 {
		t.Errorf("1,000 appends needed %d lookups", got)
	}
	if checked, err := n.CheckCaches(); err != nil || checked.States != load.streams {
		t.Errorf("got %+v, %v; want all states in the cache", checked, err)
	}
}

func TestAStateThatOutgrowsThePackedCacheLeavesNoOldVersion(t *testing.T) {
	n := openNode(t, vfs.NewMem(), fsm.Config{CachedStreams: 1, PackedStateBytes: 512 << 10})
	n.level = stream.FeatureLevel
	n.must(create("a", "x"))
	large := add("a", "y")
	large.Seq = strings.Repeat("9", 600)
	n.must(large)
	n.must(create("b", "x"))
	if checked, err := n.CheckCaches(); err != nil || checked.States != 1 {
		t.Errorf("got %+v, %v; want only the state of b in the cache", checked, err)
	}
}

func TestANewStreamNeedsAlmostNoLookups(t *testing.T) {
	n, reads := countingNode(t, fsm.Config{})
	load := orders{streams: 100, life: 5, isPipeline: true}
	load.start(n)
	var counted, lookups int64
	for load.appended < 2000 {
		l, before := load.nextEntry(n, 1), reads.Load()
		load.note(n, n.Apply(l))
		if load.appended > 500 && n.index%4 != 0 { // The filter of names is complete, and the entry has no fetch.
			counted, lookups = counted+appendsPerEntry, lookups+reads.Load()-before
		}
	}
	if lookups > counted/100 {
		t.Errorf("%d appends needed %d lookups", counted, lookups)
	}
	if checked, err := n.CheckCaches(); err != nil || checked.IDs != load.appended {
		t.Errorf("got %+v, %v; want all IDs in the filter", checked, err)
	}
}

func TestAppendsWithAConsumerAreCommittedInTheBackground(t *testing.T) {
	var blocked chan struct{}
	background := openNodeWith(t, storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: func(w storage.Work) {
		if w.KeysWritten > 0 && blocked != nil {
			<-blocked
		}
	}}, fsm.Config{BackgroundCommits: true})
	plain := openNode(t, vfs.NewMem(), fsm.Config{CachedStreams: 1})
	load := orders{streams: 100, life: 5, isPipeline: true}
	load.start(background)
	load.start(plain)
	apply := func() {
		l := load.nextEntry(plain, 1)
		want := plain.Apply(l)
		if load.note(plain, want); !reflect.DeepEqual(background.Apply(l), want) {
			t.Fatalf("the results of entry %d differ", l.Index)
		}
	}
	for plain.index < 40 {
		apply()
	}
	background.WaitCommitted()
	before, _ := background.Subscription("billing")
	blocked = make(chan struct{})
	apply()
	if early, _ := background.Subscription("billing"); early != before || background.AppliedIndex() != 40 {
		t.Errorf("entry %d was published before its commit", background.AppliedIndex())
	}
	close(blocked)
	if err := background.WaitApplied(t.Context(), plain.index); err != nil {
		t.Fatal(err)
	}
	got, _ := background.Subscription("billing")
	want, _ := plain.Subscription("billing")
	if got.Pending == before.Pending || !reflect.DeepEqual(got, want) || background.checksum() != plain.checksum() {
		t.Errorf("got %+v, want %+v and equal databases", got, want)
	}
	background.WaitCommitted()
}

func TestThePackedCacheKeepsItsStatesWhenItGrows(t *testing.T) {
	const streams = 8000 // 512 KiB hold about 5,000.
	n := openNode(t, vfs.NewMem(), fsm.Config{CachedStreams: 1024, PackedStateBytes: 4 << 20})
	for i := 0; i < streams; i += 500 {
		var commands []stream.Command
		for j := range 500 {
			commands = append(commands, create(stream.Name(fmt.Sprintf("devices/%032d", i+j)), ""))
		}
		n.mustAt(stream.FeatureLevel, commands...)
	}
	if checked, err := n.CheckCaches(); err != nil || checked.States < streams-10 {
		t.Errorf("got %+v, %v; want all states but the few that have filled the first cache", checked, err)
	}
}
