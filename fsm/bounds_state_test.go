package fsm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const (
	many        = 3000      // exceeds the bound of each command that can meet so many keys of one kind
	recordBytes = 300 << 10 // exceeds the largest record of a largeState
)

// largeState is a node with many keys of each kind, and with counters for the work of its database.
//
//	s/N       streams that the subscriptions "all" and "deleted" have linked
//	job/N     pending streams of the subscription "group"
//	long/N    streams with many records and producers; long/0 is archived in many extents
//	wide      one record with a large append and many small ones; the subscription "hook" has linked it
//	popular   a stream with many subscriptions
//	forked    a deleted stream with many forks, which have copied its data
//	chain     the end of a long chain of deleted forks
//	s         a compacted stream
//	held      a stream with temporary producers of an older feature level
type largeState struct {
	*node
	*rand.Rand
	serial   int
	wideEnds []stream.Offset

	mu   sync.Mutex // guards work
	work storage.Work
}

func newLargeState(t *testing.T, seed uint64) *largeState {
	w := &largeState{Rand: rand.New(rand.NewPCG(seed, 5))}
	database := storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: w.count}
	w.node = openNodeWith(t, database, fsm.Config{CachedStreams: 1})
	w.subscribe("hook", subs.Config{Kind: subs.Webhook, URL: "https://h/", Streams: []stream.Name{"wide", "hooked"}})
	w.addStreams()
	w.addSubscriptions()
	w.apply(tierOf(stream.ClaimStore{Owner: "c", Token: "t"}))
	for i := 0; i < many; i += 1000 {
		w.must(tierOf(w.object(1000, func(k int) (stream.Name, uint64) { return "long/0", uint64(i + k) })))
	}
	for !w.engine.Globals().Census.IsComplete() {
		w.applyCounted(stream.Probe{})
	}
	for w.level = stream.FeatureLevel; !w.engine.Globals().Numbering.IsComplete; {
		w.takeWork()
		w.apply(stream.ContinueNumbering{})
		if got := w.takeWork(); got.KeysRead > 4*1024 || got.KeysWritten > 1024 {
			t.Fatalf("a step of the numbering did %+v", got)
		}
	}
	w.dropOldValues()
	return w
}

// dropOldValues keeps overwritten keys from counting as the work of later commands.
func (w *largeState) dropOldValues() {
	if err := w.engine.Flush(); err != nil {
		w.t.Fatal(err)
	}
}

func (w *largeState) count(more storage.Work) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.work = storage.Work{
		KeysRead: w.work.KeysRead + more.KeysRead, BytesRead: w.work.BytesRead + more.BytesRead,
		KeysWritten: w.work.KeysWritten + more.KeysWritten, BytesWritten: w.work.BytesWritten + more.BytesWritten,
	}
}

// takeWork returns the work since the last call.
func (w *largeState) takeWork() (work storage.Work) {
	w.mu.Lock()
	defer w.mu.Unlock()
	work, w.work = w.work, storage.Work{}
	return work
}

func numbered(prefix string, i int) stream.Name { return stream.Name(fmt.Sprint(prefix, i)) }

func (w *largeState) addStreams() {
	commands := []stream.Command{create("long/0", ""), create("long/1", ""), create("long/2", ""), create("popular", ""),
		create("forked", "x"), createJSON("wakes", "[]"), createCompacted, create("chain/0", ""), create("held", "")}
	for i := range heldProducers {
		commands = append(commands, temporary(add("held", "x"), i, 0))
	}
	for i := range many {
		commands = append(commands, create(crowdName(i), "x"), forkOf(numbered("fork/", i), "forked", &stream.Offset{}, 1))
	}
	for i := range many / 2 { // Only an older feature level permits this chain.
		commands = append(commands, forkOf(numbered("chain/", i+1), numbered("chain/", i), nil, 0), stream.Delete{Name: numbered("chain/", i)})
	}
	last := numbered("chain/", many/2)
	w.apply(append(commands, forkOf("chain", last, nil, 0), stream.Delete{Name: last}, stream.Delete{Name: "forked"})...)

	commands = []stream.Command{create("wide", strings.Repeat("x", recordBytes/2))}
	for range subs.StreamsMax - 1 {
		commands = append(commands, add("wide", strings.Repeat("x", 100)))
	}
	for _, r := range w.apply(commands...) {
		w.wideEnds = append(w.wideEnds, r.Outcome.Next)
	}

	var logs []*raft.Log
	for i := range many {
		id := fmt.Sprint(i)
		w.index++
		logs = append(logs, entry(w.index, w.now, add("long/0", "x"), producedBy("long/1", id), producedBy("long/2", id)))
	}
	w.ApplyBatch(logs)
	for range 15 {
		commands = nil
		for range 1000 {
			commands = append(commands, appendChanges(setRow(w.IntN(5*many), w.IntN(4))))
		}
		w.apply(commands...)
	}
}

func (w *largeState) addSubscriptions() {
	w.subscribe("all", subs.Config{Kind: subs.PullWake, Pattern: "s/*", WakeStream: "wakes"})
	w.subscribe("deleted", subs.Config{Kind: subs.PullWake, Pattern: "s/*", WakeStream: "wakes"})
	w.subscribe("group", subs.Config{Kind: subs.PullWake, Pattern: "job/*", WakeStream: "wakes"})
	commands := []stream.Command{subs.Wrap(subs.Delete{ID: "deleted"}), create("hooked", "x")}
	for i := range many {
		commands = append(commands, subscriptionTo(i, "popular"), create(numbered("job/", i), "x"))
	}
	w.apply(commands...)
}

func (w *largeState) newName() stream.Name {
	w.serial++
	return numbered("s/new", w.serial)
}

// anyName returns a stream of any kind. It may not exist any more.
func (w *largeState) anyName() stream.Name {
	names := []stream.Name{crowdName(w.IntN(many)), numbered("fork/", w.IntN(many)), "long/2", "wide", "popular", "s"}
	return names[w.IntN(len(names))]
}

// someNames returns up to subs.StreamsMax different streams.
func (w *largeState) someNames() (names []stream.Name) {
	for _, i := range w.Perm(many)[:1+w.IntN(subs.StreamsMax)] {
		names = append(names, crowdName(i))
	}
	return names
}

// firstExisting returns the first of some streams that is not deleted, or else a small stream.
func (w *largeState) firstExisting(names ...stream.Name) stream.Name {
	for _, name := range names {
		if s := w.state(name); s != nil && !s.SoftDeleted {
			return name
		}
	}
	return numbered("fork/", w.IntN(many))
}

func (w *largeState) state(name stream.Name) *stream.State {
	s, err := w.engine.Stream(name)
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

// cachedLinks returns the number of links that the machine reads when it first uses one link of each stream.
func (w *largeState) cachedLinks(streams firstStreams) (total int) {
	var names []stream.Name
	err := w.engine.EachName(streams.prefix, "", func(name stream.Name) bool {
		names = append(names, name)
		return len(names) <= streams.count
	})
	for _, name := range names[:streams.count] {
		n := 0
		err = errors.Join(err, w.engine.LinksOf(name, 0, func(uint64, []byte) (bool, error) {
			n++
			return n < subs.ImmediateUpdatesMax+2, nil
		}))
		total += n
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return total
}

// leased returns a new stream with a writer lease and a lifetime.
func (w *largeState) leased() stream.Name {
	c := create(w.newName(), "x")
	c.Lease, c.Lifetime = &stream.LeaseRequest{Seconds: 1, Will: strings.Repeat("x", stream.WillBytesMax)}, ttl(w.t, "1")
	w.must(c)
	return c.Name
}

// idle returns a subscription with a pending link and without a wake.
func (w *largeState) idle(id subs.ID) *subs.Subscription {
	w.now = w.now.Add(2 * time.Minute) // ends leases and delays
	s, _ := w.Subscription(id)
	w.decide(subs.ExpireLease{Number: s.Number, Generation: s.Generation})
	if s, _ = w.Subscription(id); s.WakeID != "" {
		w.decide(subs.Ack{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID, Done: true, WebhookResponse: true})
	}
	w.now = w.now.Add(2 * time.Minute)
	// The link that became pending last is removed, so that a wake must search for another one.
	last := w.newName()
	w.apply(add("hooked", "x"), create("s/zzz", ""), add("s/zzz", "x"), create(last, "x"), stream.Delete{Name: last})
	s, _ = w.Subscription(id)
	return s
}

// awake returns a subscription with a wake in flight.
func (w *largeState) awake(id subs.ID) *subs.Subscription {
	w.decide(subs.StartWake{Number: w.idle(id).Number, WakeID: "w"})
	s, _ := w.Subscription(id)
	return s
}

// busyWorker leases streams to a worker, and returns the command that fails them and asks for as many others.
func (w *largeState) busyWorker() subs.Fetch {
	s, _ := w.Subscription("group")
	c := subs.Fetch{Number: s.Number, Worker: "worker", StreamsMax: 1 + w.IntN(subs.StreamsMax)}
	out, _ := w.decide(c)
	for step := (subs.Outcome{More: true}); step.More; { // The first command begins to fill the queue.
		step, _ = w.decide(subs.Continue{Number: s.Number})
	}
	for _, g := range out.Grants {
		c.Acks = append(c.Acks, subs.LeaseAck{Lease: g.Lease, Error: "failed"})
	}
	return c
}

func (w *largeState) tierState() stream.TierState {
	s, err := w.engine.Tier().State()
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

// object turns the tier on, and returns an object with up to n extents. Each has the byte at a position of a
// stream.
func (w *largeState) object(n int, at func(i int) (stream.Name, uint64)) stream.RecordObject {
	w.apply(tierOf(stream.SetTierMode{Mode: stream.TierOn}), tierOf(stream.ClaimStore{Owner: "c", Token: "t"}))
	c := stream.RecordObject{ID: w.tierState().Last, Bytes: uint64(n)}
	c.ID.Sequence++
	for i := range n {
		if name, pos := at(i); w.state(name) != nil {
			span := stream.Span{Incarnation: w.state(name).Incarnation, From: pos, To: pos + 1}
			c.Extents = append(c.Extents, stream.UploadedExtent{Name: name, Span: span, Checksum: stream.ExtentChecksum(0, []byte("x"))})
		}
	}
	return c
}

// archived returns a new stream that is the only extent of its object.
func (w *largeState) archived() stream.RecordObject {
	name := w.newName()
	w.must(create(name, "x"))
	c := w.object(1, func(int) (stream.Name, uint64) { return name, 0 })
	w.must(tierOf(c))
	return c
}

func (w *largeState) hold() string {
	id := string(w.newName())
	w.must(tierOf(stream.HoldObjects{ID: id}))
	return id
}
