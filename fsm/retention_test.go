package fsm_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// A scattered stream has one append in each flush.
const scatteredAppends, scatteredBytes = 10, 1000

// openScattered returns a node with empty caches and the scattered stream s. blocks counts the data blocks loaded since.
func openScattered(t *testing.T, retention stream.Retention) (n *node, blocks func() int) {
	var read atomic.Int64
	database := storage.Config{Dir: "db", FS: vfs.NewMem(), CountWork: func(w storage.Work) { read.Add(int64(w.BlockBytes)) }}
	n, s := openNodeWith(t, database, fsm.Config{}), create("s", "")
	n.level, s.Retention = stream.FeatureLevel, retention
	n.apply(create("before", ""), s, create("after", ""))
	for seed := range byte(scatteredAppends) {
		n.apply(add("before", "x"), add("s", strings.Repeat(fmt.Sprint(seed), scatteredBytes)), add("after", incompressible(seed)))
		if err := n.engine.Flush(); err != nil {
			t.Fatal(err)
		}
		n.now += 1000
	}
	n.engine.ReleaseCache()
	n = n.restart(database)
	read.Store(0)
	return n, func() int { return int(read.Load()) / incompressibleBytes }
}

func TestTrimsAndIdleStreamsReadOnlyTheirRecords(t *testing.T) {
	for name, c := range map[string]struct {
		retention stream.Retention
		command   stream.Command
		records   int // with the last one, which has the tail
		earliest  uint64
	}{
		"append":     {stream.Retention{}, add("s", "x"), 1, 0},
		"size limit": {stream.Retention{Bytes: (scatteredAppends-2)*scatteredBytes - 1}, stream.Trim{Name: "s"}, 4, 2 * scatteredBytes},
		"age limit":  {stream.Retention{Age: scatteredAppends - 1}, stream.Trim{Name: "s"}, 4, 2 * scatteredBytes},
	} {
		t.Run(name, func(t *testing.T) {
			n, blocks := openScattered(t, c.retention)
			earliest := n.must(c.command).Earliest.Pos
			if got := blocks(); got > c.records || earliest != c.earliest {
				t.Fatalf("got %d data blocks and the earliest position %d, want at most %d and %d", got, earliest, c.records, c.earliest)
			}
		})
	}
}

func TestAShortReadLoadsOnlyItsRecords(t *testing.T) {
	for _, records := range []int{1, 3, 8, scatteredAppends} {
		n, blocks := openScattered(t, stream.Retention{})
		info, _, _ := n.Info("s")
		from, want := info.Tail, ""
		from.Pos -= uint64(records) * scatteredBytes
		for i := scatteredAppends - records; i < scatteredAppends; i++ {
			want += strings.Repeat(fmt.Sprint(i), scatteredBytes)
		}
		if got, _ := n.read("s", stream.FromOffset(from), 1<<20); got != want || blocks() > records {
			t.Errorf("got %d bytes from %d data blocks, want the last %d appends and as many blocks", len(got), blocks(), records)
		}
	}
}

func TestAnAckInsideAStreamMakesNoRangeSeek(t *testing.T) {
	n, blocks := openScattered(t, stream.Retention{})
	submit := func(c subs.Command) subs.Outcome {
		t.Helper()
		out, rej, err := subs.Unwrap(n.apply(subs.Wrap(c))[0])
		if rej != nil || err != nil {
			t.Fatal(rej, err)
		}
		return out
	}
	number := submit(subs.Create{ID: "g", Config: subs.Config{Kind: subs.FetchOnly, Pattern: "s", LeaseTTL: time.Minute}}).Number
	submit(subs.Continue{Number: number})
	n.must(add("s", "1"))
	g := submit(subs.Fetch{Number: number, Worker: "w", StreamsMax: 1}).Grants[0]
	n.apply(add("s", "22"), add("s", "3"))
	before := blocks()
	// The first position is the start of a record. The next ones are inside of its first append, and at the end of it.
	for ahead, want := range []uint64{0, 0, 2} {
		to := g.To
		to.Pos += uint64(ahead)
		submit(subs.Fetch{Number: number, Worker: "w", Acks: []subs.LeaseAck{{Lease: g.Lease, To: to, Keep: true}}})
		if ahead == 0 && blocks() > before {
			t.Errorf("the ack has loaded %d data blocks", blocks()-before)
		}
		if l, _, _ := n.Link(number, "s"); l.Acked.Pos != g.To.Pos+want {
			t.Errorf("got the cursor %d after an ack of %d, want %d", l.Acked.Pos, to.Pos, g.To.Pos+want)
		}
	}
}

// incompressibleBytes nearly fills a block, and is more than all other reads of a command.
const incompressibleBytes = 30_000

func incompressible(seed byte) string {
	b := make([]byte, incompressibleBytes)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b) // never fails
	return string(b)
}

// slowTrims is a leader on which each trim takes trimCost of the apply loop's virtual time.
type slowTrims struct {
	*node
	turn        chan struct{} // a lock, whose waiters let the virtual time advance
	isTrimming  atomic.Bool
	withAppends bool // An append arrives with each trim.
	trimmed     atomic.Int64
}

const (
	trimCost    = 100 * time.Microsecond
	trimBacklog = 8 * 256
)

// startSlowTrims returns when Sweep begins to trim trimBacklog streams.
func startSlowTrims(t *testing.T, withAppends bool, overdue time.Duration) *slowTrims {
	l := &slowTrims{turn: make(chan struct{}, 1), withAppends: withAppends}
	l.node = openNode(t, vfs.NewMem(), fsm.Config{Stopwatch: func() time.Time {
		now := time.Now()
		if l.isTrimming.Swap(false) {
			time.Sleep(trimCost)
		}
		return now
	}})
	l.level, l.now = stream.FeatureLevel, stream.TimeOf(time.Now())
	commands := []stream.Command{create("busy", ""), withTTL(t, "expiring", "1")}
	for i := range trimBacklog {
		c := create(stream.Name(fmt.Sprint(i)), "old")
		c.Retention.Bytes = 1
		commands = append(commands, c, add(c.Name, "x"))
	}
	l.apply(commands...)
	time.Sleep(overdue)
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.Sweep(t.Context(), sweepEvery, time.Now, fsm.OneByOne(l.submit))
	}()
	t.Cleanup(func() { <-done })
	time.Sleep(sweepEvery)
	return l
}

func (l *slowTrims) submit(_ context.Context, c stream.Command) error {
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	commands := []stream.Command{c}
	if _, ok := c.(stream.Trim); ok {
		l.isTrimming.Store(true)
		l.trimmed.Add(1)
	}
	if l.withAppends {
		commands = append(commands, add("busy", "x"))
	}
	l.now = stream.TimeOf(time.Now())
	l.apply(commands...)
	return nil
}

func TestTrimsRunAtFullSpeedWithoutAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startSlowTrims(t, false, 0)
		time.Sleep((trimBacklog + 1) * trimCost)
		if got, lag := l.trimmed.Load(), l.TrimLag(time.Now()); got != trimBacklog || lag != 0 {
			t.Fatalf("got %d trims and a lag of %v, want %d and none", got, lag, trimBacklog)
		}
	})
}

func TestTrimsGetAShareOfTheTimeUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waited = 1200 * time.Millisecond
		l := startSlowTrims(t, true, 0)
		time.Sleep(waited)
		if share := float64(l.trimmed.Load()) * trimCost.Seconds() / waited.Seconds(); share < 0.1 || share > 0.15 {
			t.Fatalf("got a share of %.2f, want an eighth", share)
		}
		if got := l.TrimLag(time.Now()); got != sweepEvery+waited {
			t.Fatalf("got a lag of %v, want %v", got, sweepEvery+waited)
		}
		if _, exists, err := l.Info("expiring"); exists || err != nil {
			t.Fatalf("an expiry waits for the trims: %v", err)
		}
		time.Sleep(time.Second)
		if got, lag := l.trimmed.Load(), l.TrimLag(time.Now()); got != trimBacklog || lag != 0 {
			t.Fatalf("got %d trims and a lag of %v, want %d and none", got, lag, trimBacklog)
		}
	})
}

func TestOverdueTrimsGetHalfOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startSlowTrims(t, true, time.Minute)
		time.Sleep((trimBacklog - 1) * trimCost)
		if got := l.trimmed.Load(); got != trimBacklog/2 {
			t.Fatalf("got %d trims, want %d", got, trimBacklog/2)
		}
	})
}
