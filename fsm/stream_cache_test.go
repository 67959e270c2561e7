package fsm

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/test/tiers"
)

// Between a commit and its publication, the cache contains states whose data the database has
// already removed. A read at this moment returns the new state, not an error.
func TestReadBetweenCommitAndPublication(t *testing.T) {
	for name, after := range map[string]struct {
		commands []stream.Command
		code     stream.Code // 0 means that the read returns want
		want     string
	}{
		"deleted": {[]stream.Command{stream.Delete{Name: "s"}}, stream.NotFound, ""},
		"recreated": {[]stream.Command{stream.Delete{Name: "s"},
			stream.Create{Name: "s", ContentType: "text/plain", Body: stream.Payload{Data: []byte("new")}}}, 0, "new"},
		"soft-deleted": {[]stream.Command{stream.Create{Name: "f", Fork: &stream.Fork{Source: "s"}},
			stream.Delete{Name: "s"}}, 0, "hello"},
		"grown": {[]stream.Command{hello("s")}, 0, "hello"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t)
			r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"}, hello("s"))
			for _, c := range after.commands {
				if result := r.machine.txn.executeStream(c); result.Rejection != nil {
					t.Fatal(result.Rejection)
				}
			}
			r.machine.txn.finishEntry()
			r.machine.stage()
			staged := &r.machine.staged
			if err := r.engine.Commit(staged.batch, staged.globals); err != nil {
				t.Fatal(err)
			}
			chunk, err := r.machine.Read("s", stream.From{}, 100)
			var rej *stream.Rejection
			switch {
			case after.code != 0:
				if !errors.As(err, &rej) || rej.Code != after.code {
					t.Fatalf("%+v, %v; want code %d", chunk, err, after.code)
				}
			case err != nil || len(chunk.Body) != 1 || string(chunk.Body[0]) != after.want:
				t.Fatalf("%q, %v; want %q", chunk.Body, err, after.want)
			}
			r.machine.cache.publish(staged.changed, staged.records, 0)
		})
	}
}

// If data is missing that no command removed, a read returns an error and not an empty chunk.
func TestMissingDataIsAnError(t *testing.T) {
	r := newReplica(t)
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"}, hello("s"))
	b := r.engine.NewBatch()
	if err := b.DropIncarnation(1); err != nil {
		t.Fatal(err)
	}
	if err := r.engine.Commit(b, r.engine.Globals()); err != nil {
		t.Fatal(err)
	}
	chunk, err := r.machine.Read("s", stream.From{}, 100)
	var rej *stream.Rejection
	if err == nil || errors.As(err, &rej) {
		t.Fatalf("%q, %v; want an error", chunk.Body, err)
	}
}

func TestUnwatchedStreamsAreRemovedFromTheCache(t *testing.T) {
	r := newReplica(t)
	cache := r.machine.cache
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"})
	read, stop := r.machine.Watch("s")
	_, stop2 := r.machine.Watch("s")
	_, changed, err := read(stream.From{}, 100)
	if err != nil {
		t.Fatal(err)
	}
	stop2()
	select {
	case <-changed:
		t.Fatal("the end of one watcher notified the other")
	default:
	}
	for range 2 * unreadMax { // without a read
		r.propose(0, 0, 0, hello("s"))
	}
	<-changed
	if got := cache.blockCount("s"); got == 0 {
		t.Fatal("the data of a watched stream was removed")
	}
	stop()
	if cache.watched.Load() != 1 {
		t.Fatal("the stream was removed immediately after its last watcher")
	}
	for range unreadMax + 1 {
		r.propose(0, 0, 0, hello("s"))
	}
	if got := cache.watched.Load(); got != 0 || len(cache.shard("s").watched) != 0 || cache.shard("s").cost != 0 ||
		cache.shard("s").recent.Len() != 0 {
		t.Fatalf("%d streams without watchers remain: %+v", got, cache.shard("s"))
	}
}

func TestNewDataLeavesTheCacheAfterASecond(t *testing.T) {
	r := newReplica(t)
	cache := r.machine.cache
	neighbour := stream.Name("n")
	for cache.shard(neighbour) != cache.shard("s") {
		neighbour += "n"
	}
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"}, stream.Create{Name: neighbour, ContentType: "text/plain"})
	_, stop := r.machine.Watch("s")
	for token := range 100 {
		r.now = r.now.Add(blockLifetime / 20)
		r.propose(0, 0, 0, hello("s"))
		if got := cache.blockCount("s"); got < min(token+1, 10) || got > 21 {
			t.Fatalf("%d blocks after token %d, want those of the last half to whole second", got, token)
		}
	}
	stop()
	r.now = r.now.Add(2 * blockLifetime)
	r.propose(0, 0, 0, hello(neighbour))
	if s := cache.shard("s"); s.cost != 0 || len(s.watched) != 0 {
		t.Errorf("a finished stream keeps %d bytes", s.cost)
	}
	if chunk, err := r.machine.Read("s", stream.From{}, 1<<20); err != nil || chunk.Len() != int(r.tail("s")) {
		t.Errorf("got %d bytes, %v; want %d from the database", chunk.Len(), err, r.tail("s"))
	}
}

func TestFollowersAndWatchersShareAStream(t *testing.T) {
	r := newReplica(t)
	var calls [2]int
	stopFirst := r.machine.Follow("s", func() { calls[0]++ })
	stopSecond := r.machine.Follow("s", func() { calls[1]++ })
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"})
	read, stopWatch := r.machine.Watch("s")
	for range 2 {
		_, changed, _ := read(stream.From{}, 100)
		r.propose(0, 0, 0, hello("s"))
		<-changed
	}
	stopWatch()
	stopFirst()
	r.propose(0, 0, 0, hello("s"), stream.Create{Name: "other", ContentType: "text/plain"})
	if got := r.machine.cache.blockCount("s"); got != 3 {
		t.Errorf("got %d blocks, want 3", got)
	}
	r.machine.DropCaches() // as after a snapshot, which can have changed the stream
	r.propose(0, 0, 0, stream.Delete{Name: "s"})
	stopSecond()
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"})
	if calls != [2]int{3, 6} || r.machine.HasWatchers() {
		t.Errorf("got %v calls, want 3 and 6; watchers remain: %v", calls, r.machine.HasWatchers())
	}
}

// blockCount returns the number of cached blocks of a stream.
func (cache *streamCache) blockCount(name stream.Name) int {
	v, _ := cache.lookup(name)
	return len(v.blocks)
}

// If such a batch stopped the node, all replicas would stop at this entry.
func TestBatchCanEndItsOwnSession(t *testing.T) {
	r := newReplica(t)
	session := r.openSession()
	r.now += 2 * 3_600_000
	results := r.propose(session, 1, 1, stream.OpenSession{}, stream.Create{Name: "s", ContentType: "text/plain"})
	if len(results) != 2 || results[1].Rejection != nil {
		t.Fatalf("%+v", results)
	}
	if rej := r.propose(session, 1, 1, hello("s"))[0].Rejection; rej == nil || rej.Code != stream.OutcomeUnknown {
		t.Fatalf("a batch of the old session: %v, want outcome unknown", rej)
	}
	if _, known := r.machine.txn.sessions.byID[results[0].Outcome.Session]; !known {
		t.Fatal("the new session does not exist")
	}
	if got, want := len(r.machine.txn.sessions.results), len(r.machine.txn.sessions.byID); got != want {
		t.Fatalf("results of %d sessions, want %d", got, want)
	}
	r.reopen()
}

// Readers remove and reload the state while the writer checks that its last commit is visible.
func TestCacheNeverReturnsReplacedStates(t *testing.T) {
	r := newReplica(t)
	r.propose(0, 0, 0, stream.Create{Name: "s", ContentType: "text/plain"})
	cache := r.machine.cache
	var stop atomic.Bool
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			for !stop.Load() {
				s := cache.shard("s")
				s.mu.Lock()
				clear(s.states)
				s.mu.Unlock()
				if _, err := cache.state("s"); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 8000 {
		want := r.propose(0, 0, 0, hello("s"))[0].Outcome.Next.Pos
		for range 4 {
			if got := r.tail("s"); got < want {
				stop.Store(true)
				wg.Wait()
				t.Fatalf("tail %d is visible after a commit of %d", got, want)
			}
		}
	}
	stop.Store(true)
	wg.Wait()
}

// Data that does not fit into the cache can still be read.
func TestStreamCacheIsLimited(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const bytes = cacheShards * 20_000
	r := newReplica(t)
	r.machine.cache = newStreamCache(r.engine, 100, 0, bytes)
	cache := r.machine.cache
	names := make([]stream.Name, 300)
	for i := range names {
		names[i] = stream.Name(fmt.Sprint("s", i))
		r.propose(0, 0, 0, stream.Create{Name: names[i], ContentType: "text/plain"})
		_, stop := r.machine.Watch(names[i])
		defer stop()
	}
	most := int64(0)
	for round := range 40 {
		for i, name := range names {
			data := make([]byte, 1+(i*37+round*211)%6000)
			r.propose(0, 0, 0, stream.Append{Name: name, ContentType: "text/plain", Body: stream.Payload{Data: data}})
		}
		total := int64(0)
		for i := range cache.shards {
			s, cost := &cache.shards[i], int64(0)
			for _, w := range s.watched {
				sum := int64(0)
				for _, b := range w.blocks {
					sum += b.cost()
				}
				if sum != w.cost || (w.element != nil) != (len(w.blocks) > 0) {
					t.Fatalf("cost is %d, want %d for %d blocks", w.cost, sum, len(w.blocks))
				}
				cost += sum
			}
			if cost != s.cost || cost > s.costMax {
				t.Fatalf("shard %d has %d bytes, cost is %d, limit %d", i, cost, s.cost, s.costMax)
			}
			total += cost
		}
		most = max(most, total)
	}
	if most < bytes/4 {
		t.Fatalf("the cache had at most %d of %d bytes; the test needs more", most, bytes)
	}
	for _, name := range names {
		if chunk, err := r.machine.Read(name, stream.From{}, 1<<20); err != nil || chunk.Len() != int(r.tail(name)) {
			t.Fatalf("%s: %d bytes, %v; want %d", name, chunk.Len(), err, r.tail(name))
		}
	}
}

// The cached blocks of a stream belong to its current incarnation and to the current database.
func TestCachedDataBelongsToOneIncarnation(t *testing.T) {
	r := newReplica(t)
	cache := r.machine.cache
	create := stream.Create{Name: "s", ContentType: "text/plain", Body: stream.Payload{Data: []byte("start")}}
	_, stop := r.machine.Watch("s")
	defer stop()
	check := func(what string, want int) {
		t.Helper()
		v, err := cache.lookup("s")
		if err != nil || len(v.blocks) != want {
			t.Fatalf("%s: %d blocks, want %d; %v", what, len(v.blocks), want, err)
		}
		for _, b := range v.blocks {
			if b.incarnation != v.state.Incarnation {
				t.Fatalf("%s: a block of incarnation %d, want %d", what, b.incarnation, v.state.Incarnation)
			}
		}
	}
	r.propose(0, 0, 0, create)
	r.propose(0, 0, 0, hello("s"))
	check("two commits", 2)
	r.propose(0, 0, 0, stream.Delete{Name: "s"}, create)
	check("created again in one commit", 1)
	r.propose(0, 0, 0, stream.Delete{Name: "s"})
	check("deleted", 0)
	r.propose(0, 0, 0, create)
	check("created again", 1)
	cache.reset()
	check("after a reset", 0)
}

// Like TestNoNotificationIsLost, but without the rest of the machine, so that more changes happen
// between the read of the state and the wait. The reader is alone, or another reader starts and
// stops at the same time.
func TestWatchMissesNoChange(t *testing.T) {
	t.Run("alone", func(t *testing.T) { testWatchMissesNoChange(t, 200_000, false) })
	t.Run("beside another", func(t *testing.T) { testWatchMissesNoChange(t, 20_000, true) })
}

func testWatchMissesNoChange(t *testing.T, rounds uint64, beside bool) {
	const enough = 10 * time.Second
	r := newReplica(t)
	cache := r.machine.cache
	cache.publish([]committedStream{{name: "s", state: &stream.State{Incarnation: 1}}}, nil, 0)
	var seen atomic.Uint64
	var wg sync.WaitGroup
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	await := func(at uint64) (uint64, bool) {
		cache.watch("s")
		defer cache.unwatch("s")
		for {
			v, err := cache.lookup("s")
			if err != nil || v.state.End > at {
				return v.state.End, err == nil
			}
			select {
			case <-v.changed:
			case <-ctx.Done():
				return at, false
			}
		}
	}
	wg.Go(func() {
		defer cancel()
		for at, ok := uint64(0), true; at < rounds; seen.Store(at) {
			if at, ok = await(at); !ok {
				t.Errorf("no notification after %d", at)
				return
			}
		}
	})
	if beside {
		wg.Go(func() {
			for at, ok := uint64(0), true; ok; {
				at, ok = await(at)
			}
		})
	}
	begin := time.Now()
	for round := uint64(1); round <= rounds && ctx.Err() == nil; round++ {
		if time.Since(begin) > enough { // ends the test early on a slow machine
			round = rounds
		}
		cache.publish([]committedStream{{name: "s", state: &stream.State{Incarnation: 1, End: round}}}, nil, 0)
		for n := 0; seen.Load() < round && ctx.Err() == nil; n++ {
			if n > 1000 {
				runtime.Gosched()
			}
		}
		for range round % 64 { // varies the time of the next change
			_ = seen.Load()
		}
	}
	wg.Wait()
}

// All woken watchers need the lock at once.
func TestWatchersAreNotifiedWithoutTheLock(t *testing.T) {
	r := newReplica(t)
	cache := r.machine.cache
	s := cache.shard("s")
	const waiters = 400
	var held atomic.Int64
	for round := range uint64(100) {
		var waiting, woken sync.WaitGroup
		for range waiters {
			cache.watch("s")
			v, err := cache.lookup("s")
			if err != nil {
				t.Fatal(err)
			}
			waiting.Add(1)
			woken.Go(func() {
				waiting.Done()
				<-v.changed
				if s.mu.TryRLock() {
					s.mu.RUnlock()
				} else {
					held.Add(1)
				}
			})
		}
		waiting.Wait()
		cache.publish([]committedStream{{name: "s", state: &stream.State{Incarnation: 1, End: round}}}, nil, 0)
		woken.Wait()
		for range waiters {
			cache.unwatch("s")
		}
	}
	if n := held.Load(); n > 0 {
		t.Fatalf("%d watchers were notified while the lock was held", n)
	}
	if n := cache.watched.Load(); n != 0 {
		t.Fatalf("%d streams remain after the last watcher", n)
	}
}
