package fsm_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

func offsetAt(incarnation, pos uint64) *stream.Offset {
	return &stream.Offset{Incarnation: incarnation, Pos: pos}
}

// trimmed reads at a trimmed offset and returns the earliest retained offset from the rejection.
func (n *node) trimmed(name stream.Name, o stream.Offset) stream.Offset {
	n.t.Helper()
	_, err := n.Read(name, stream.FromOffset(o), 1<<20)
	var rej *stream.Rejection
	if !errors.As(err, &rej) || rej.Code != stream.Trimmed {
		n.t.Fatalf("read %q at %v: %v, want it to be rejected as trimmed", name, o, err)
	}
	return rej.Next
}

func TestTrimmedDataIsRemovedEverywhere(t *testing.T) {
	n := newNode(t)
	n.must(create("s", ""))
	read, stop := n.Watch("s") // also keeps the newest data in memory
	defer stop()
	for range 200 {
		n.must(add("s", strings.Repeat("x", 100)))
	}
	before := n.checksum()
	out := n.must(stream.Trim{Name: "s", To: offsetAt(1, 15_000)})
	if out.Earliest != (stream.Offset{Incarnation: 1, Pos: 15_000}) || out.Next.Pos != 20_000 {
		t.Fatalf("the outcome is %+v", out)
	}
	after := n.checksum()
	if freed := before.Bytes - after.Bytes; freed < 15_000 || before.Keys-after.Keys != 150 {
		t.Errorf("%d bytes and %d keys were removed, want 150 appends of 100 bytes", freed, before.Keys-after.Keys)
	}
	for _, pos := range []uint64{0, 100, 14_900} {
		if h := n.trimmed("s", stream.Offset{Incarnation: 1, Pos: pos}); h.Pos != 15_000 {
			t.Errorf("at %d the earliest offset is %v", pos, h)
		}
	}
	text, chunk := n.read("s", stream.From{}, 1<<20)
	if len(text) != 5000 || chunk.From.Pos != 15_000 || !chunk.Trimmed || chunk.Earliest.Pos != 15_000 {
		t.Errorf("from the start: %d bytes from %v, %+v", len(text), chunk.From, chunk.Info)
	}
	if text, _ := n.read("s", stream.FromOffset(chunk.From), 1<<20); len(text) != 5000 {
		t.Errorf("from the earliest offset: %d bytes", len(text))
	}
	if _, _, err := read(stream.FromOffset(*offsetAt(1, 14_900)), 1); err == nil {
		t.Error("trimmed data was read from the cache")
	}
	if n.must(stream.Trim{Name: "s", To: offsetAt(1, 100)}).Earliest.Pos != 15_000 {
		t.Error("the earliest offset decreased")
	}
	n.must(stream.Trim{Name: "s", To: offsetAt(1, 20_000)})
	if text, chunk := n.read("s", stream.From{}, 1<<20); text != "" || !chunk.UpToDate() {
		t.Errorf("everything was trimmed, but the stream has %q", text)
	}
	n.must(add("s", "more"))
	if text, _ := n.read("s", stream.From{}, 1<<20); text != "more" {
		t.Errorf("after the next append the stream has %q", text)
	}
}

// Inherited data remains when its source is trimmed. It is removed when the last fork that can read
// it is deleted.
func TestTrimKeepsInheritedData(t *testing.T) {
	n := newNode(t)
	n.must(create("s", ""))
	for range 100 {
		n.must(add("s", strings.Repeat("x", 100)))
	}
	n.must(stream.Trim{Name: "s", To: offsetAt(1, 1000)})
	n.must(forkOf("f", "s", offsetAt(1, 5000), 0))
	n.must(forkOf("g", "f", offsetAt(1, 3000), 0))
	if r := n.apply(forkOf("h", "s", offsetAt(1, 500), 0))[0]; r.Rejection == nil || r.Rejection.Code != stream.Trimmed {
		t.Fatalf("a fork from trimmed data: %+v", r)
	}
	n.must(stream.Trim{Name: "s", To: offsetAt(1, 9000)})
	n.must(stream.Trim{Name: "f", To: offsetAt(1, 4000)}) // a trim of inherited data changes only the fork
	for name, want := range map[stream.Name]int{"s": 1000, "f": 1000, "g": 2000} {
		if _, all := n.readAll(name, 777); len(all) != want {
			t.Errorf("%s has %d bytes, want %d", name, len(all), want)
		}
	}
	bytes := n.checksum().Bytes
	n.must(stream.Delete{Name: "f"})
	if _, all := n.readAll("g", 1<<20); len(all) != 2000 {
		t.Errorf("after its source was deleted g has %d bytes", len(all))
	}
	n.must(stream.Delete{Name: "g"})
	due, err := n.engine.Due(storage.TrimIndex, storage.Due{}, n.now, 10)
	if err != nil || len(due) != 1 || due[0].Name != "s" {
		t.Fatalf("due trims: %v, %v", due, err)
	}
	n.must(stream.Trim{Name: "s"})
	if freed := bytes - n.checksum().Bytes; freed < 4000 {
		t.Errorf("%d bytes were removed with the last fork, want at least 4000", freed)
	}
	if due, err := n.engine.Due(storage.TrimIndex, storage.Due{}, 1<<50, 10); err != nil || len(due) != 0 {
		t.Errorf("the trim index still has %v, %v", due, err)
	}
}

func TestSweepAppliesRetention(t *testing.T) {
	tiers.Require(t, tiers.CI)
	sweeping(t, func(t *testing.T, l *leader) {
		byAge, bySize := create("age", ""), create("size", "")
		byAge.Retention, bySize.Retention = stream.Retention{Age: 10}, stream.Retention{Bytes: 25}
		l.put(byAge)
		l.put(bySize)
		for i := range 20 {
			for _, name := range []stream.Name{"age", "size"} {
				l.put(add(name, fmt.Sprintf("%010d", i)))
			}
			time.Sleep(time.Second)
		}
		time.Sleep(2 * sweepEvery)
		synctest.Wait()
		if _, all := l.readAll("size", 1<<20); all != "000000001700000000180000000019" { // at least 25 bytes
			t.Errorf("by size: %q", all)
		}
		if _, all := l.readAll("age", 1<<20); len(all) < 90 || len(all) > 100 || !strings.HasSuffix(all, "0000000019") {
			t.Errorf("by age: %q", all)
		}
		time.Sleep(11 * time.Second)
		synctest.Wait()
		if _, all := l.readAll("age", 1<<20); all != "" {
			t.Errorf("after its age: %q", all)
		}
		asked := l.count()
		time.Sleep(time.Hour)
		synctest.Wait()
		if l.count() != asked {
			t.Errorf("%d unnecessary commands", l.count()-asked)
		}
	})
}

// One large append remains complete and does not cause repeated commands.
func TestRetentionRemovesCompleteAppends(t *testing.T) {
	tiers.Require(t, tiers.CI)
	sweeping(t, func(t *testing.T, l *leader) {
		c := create("s", strings.Repeat("a", 1000))
		c.Retention.Bytes = 10
		l.put(c)
		time.Sleep(time.Hour)
		synctest.Wait()
		if _, all := l.readAll("s", 1<<20); len(all) != 1000 || l.count() != 1 {
			t.Fatalf("the stream has %d bytes after %d commands", len(all), l.count())
		}
		l.put(add("s", strings.Repeat("b", 9)))
		time.Sleep(time.Second)
		synctest.Wait()
		if _, all := l.readAll("s", 1<<20); len(all) != 1009 {
			t.Fatalf("with 9 bytes after the first append, the stream has %d bytes", len(all))
		}
		l.put(add("s", "c"))
		time.Sleep(time.Second)
		synctest.Wait()
		if _, all := l.readAll("s", 1<<20); all != "bbbbbbbbbc" {
			t.Fatalf("the stream has %.20q", all)
		}
	})
}

func TestRetentionSurvivesARestart(t *testing.T) {
	fs := vfs.NewMem()
	t.Run("before", func(t *testing.T) {
		n := openNode(t, fs, fsm.Config{})
		c := create("s", "old")
		c.Retention.Age = 10
		n.must(c)
		if err := n.engine.Flush(); err != nil {
			t.Fatal(err)
		}
	})
	n := openNode(t, fs, fsm.Config{})
	if due, _ := n.engine.Due(storage.TrimIndex, storage.Due{}, epoch+9_999, 10); len(due) != 0 {
		t.Fatalf("due too early: %v", due)
	}
	if due, _ := n.engine.Due(storage.TrimIndex, storage.Due{}, epoch+10_000, 10); len(due) != 1 {
		t.Fatalf("due: %v", due)
	}
	n.now += 10_000
	n.must(stream.Trim{Name: "s"})
	if due, _ := n.engine.Due(storage.TrimIndex, storage.Due{}, 1<<50, 10); len(due) != 0 {
		t.Fatalf("still due: %v", due)
	}
	if _, all := n.readAll("s", 10); all != "" {
		t.Fatalf("the stream has %q", all)
	}
}

// Readers of trimmed data receive a rejection. The machine must not report missing data as damage.
func TestTrimDuringReadsReportsNoDamage(t *testing.T) {
	n := openNode(t, vfs.NewMem(),
		fsm.Config{Observer: observer{onDamage: func(err error) { t.Errorf("damage: %v", err) }}, StreamCacheBytes: -1,
			ChunkCacheBytes: -1})
	n.must(create("s", ""))
	const appends, size = 4000, 16
	for range appends {
		n.must(add("s", strings.Repeat("x", size)))
	}
	var readers sync.WaitGroup
	done := make(chan struct{})
	for reader := range 3 {
		readers.Go(func() {
			from := stream.From{}
			for {
				select {
				case <-done:
					return
				default:
				}
				runtime.Gosched() // With fewer processors than readers, each step of the writer would wait for a preemption.
				chunk, err := n.Read("s", from, 40*size)
				var rej *stream.Rejection
				switch {
				case errors.As(err, &rej) && rej.Code == stream.Trimmed:
					from = stream.FromOffset(rej.Next)
				case err != nil:
					t.Errorf("read: %v", err)
					return
				case chunk.UpToDate() || reader > 0: // Only a read of the first chunk can meet the next trim.
					from = stream.From{}
				default:
					from = stream.FromOffset(chunk.Next)
				}
			}
		})
	}
	for i := uint64(1); i <= appends; i++ {
		n.must(stream.Trim{Name: "s", To: offsetAt(1, i*size)})
		n.must(add("s", strings.Repeat("y", size)))
	}
	close(done)
	readers.Wait()
}
