package fsm_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/stream"
)

const sweepEvery = 100 * time.Millisecond

// leader applies the commands that Sweep submits.
type leader struct {
	*node
	mu    sync.Mutex
	asked []stream.Name
	fail  error
}

func (l *leader) submit(_ context.Context, c stream.Command) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch c := c.(type) {
	case stream.Expire:
		l.asked = append(l.asked, c.Name)
	case stream.Trim:
		l.asked = append(l.asked, c.Name)
	case stream.ContinueNumbering, stream.AgeProducers, stream.DropProducers:
	default:
		return fmt.Errorf("sweep submits %T", c)
	}
	if l.fail != nil {
		return l.fail
	}
	l.now = stream.TimeOf(time.Now())
	l.apply(c)
	return nil
}

func (l *leader) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.asked)
}

// put applies a command at the current time of the synctest bubble.
func (l *leader) put(c stream.Command) stream.Result {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now = stream.TimeOf(time.Now())
	return l.apply(c)[0]
}

func sweeping(t *testing.T, test func(t *testing.T, l *leader)) {
	t.Helper()
	sweepingEvery(t, sweepEvery, test)
}

func sweepingEvery(t *testing.T, interval time.Duration, test func(t *testing.T, l *leader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &leader{node: openNode(t, vfs.NewMem(), fsm.Config{Log: slog.New(slog.DiscardHandler)})}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			l.Sweep(ctx, interval, time.Now, fsm.OneByOne(l.submit))
		}()
		test(t, l)
		cancel()
		<-done
	})
}

// A leader with a fast clock can advance the log time. Streams that are expired by the log time are
// removed without a delay.
func TestSweepUsesTheLogTime(t *testing.T) {
	sweeping(t, func(t *testing.T, l *leader) {
		l.put(withTTL(t, "s", "60"))
		l.mu.Lock()
		l.now = stream.TimeOf(time.Now().Add(time.Hour))
		l.apply(create("other", "x"))
		l.mu.Unlock()
		time.Sleep(2 * sweepEvery)
		if l.count() == 0 {
			t.Fatal("a stream that has expired by the log time was not removed")
		}
	})
}

func withTTL(t *testing.T, name stream.Name, seconds string) stream.Create {
	c := create(name, "x")
	c.Lifetime = ttl(t, seconds)
	return c
}

func (l *leader) alive(name stream.Name) bool {
	l.t.Helper()
	_, ok, err := l.Info(name)
	if err != nil {
		l.t.Fatal(err)
	}
	return ok
}

func TestSweepRemovesUnusedStreams(t *testing.T) {
	sweeping(t, func(t *testing.T, l *leader) {
		l.put(withTTL(t, "short", "1"))
		l.put(withTTL(t, "long", "5"))
		l.put(create("for-ever", "x"))
		time.Sleep(time.Second - time.Millisecond)
		synctest.Wait()
		if !l.alive("short") || l.count() != 0 {
			t.Fatalf("the stream was removed too early; commands for %v", l.asked)
		}
		time.Sleep(sweepEvery + 2*time.Millisecond)
		synctest.Wait()
		if l.alive("short") || !l.alive("long") {
			t.Fatalf("after one second: short exists %v, long exists %v", l.alive("short"), l.alive("long"))
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if l.alive("long") || !l.alive("for-ever") || l.count() != 2 {
			t.Fatalf("commands for %v", l.asked)
		}
	})
}

// A renewed stream causes one command when its old deadline passes.
func TestSweepKeepsUsedStreams(t *testing.T) {
	sweeping(t, func(t *testing.T, l *leader) {
		l.put(withTTL(t, "a", "1"))
		for range 50 {
			time.Sleep(300 * time.Millisecond)
			l.put(stream.Touch{Name: "a"})
		}
		synctest.Wait()
		if !l.alive("a") {
			t.Fatal("a used stream was removed")
		}
		if n := l.count(); n < 5 || n > 25 {
			t.Fatalf("%d commands in 15 s for a TTL of 1 s", n)
		}
		time.Sleep(1200 * time.Millisecond)
		synctest.Wait()
		if l.alive("a") {
			t.Fatal("the stream was not removed after its last use")
		}
	})
}

func TestSweepRemovesManyStreams(t *testing.T) {
	sweeping(t, func(t *testing.T, l *leader) {
		for i := range 700 {
			l.put(withTTL(t, stream.Name(fmt.Sprint("s", i)), "1"))
		}
		time.Sleep(time.Second + 4*sweepEvery)
		synctest.Wait()
		for i := range 700 {
			if l.alive(stream.Name(fmt.Sprint("s", i))) {
				t.Fatalf("s%d exists after %d commands", i, l.count())
			}
		}
	})
}

func TestOneSweepRemovesAllStreamsThatAreDue(t *testing.T) {
	l := &leader{node: newNode(t)}
	const streams = 600
	for i := range streams {
		l.must(withTTL(t, stream.Name(fmt.Sprint(i)), "1"))
	}
	// Commands without effect leave all streams due, which must not prolong the sweep.
	var ignored atomic.Int64
	err := l.SweepOnce(t.Context(), epoch+1000, func(_ context.Context, c stream.Command) error {
		if _, ok := c.(stream.Expire); ok {
			ignored.Add(1)
		}
		return nil
	})
	if err != nil || ignored.Load() != streams {
		t.Fatalf("got %d commands, %v, want %d", ignored.Load(), err, streams)
	}
	if err := l.SweepOnce(t.Context(), epoch+1000, l.submit); err != nil || l.count() != streams || l.alive("99") {
		t.Fatalf("got %d commands, %v, want %d", l.count(), err, streams)
	}
}

func TestOneSweepTrimsAllStreamsThatAreDue(t *testing.T) {
	l := &leader{node: newNode(t)}
	const streams = 600
	for i := range streams {
		c := create(stream.Name(fmt.Sprint(i)), "x")
		c.Retention.Age = 1
		l.must(c)
	}
	if err := l.SweepOnce(t.Context(), epoch+60_000, l.submit); err != nil || l.count() != streams {
		t.Fatalf("got %d commands, %v, want %d", l.count(), err, streams)
	}
	for i := range streams {
		if info, _, err := l.Info(stream.Name(fmt.Sprint(i))); err != nil || !info.Trimmed {
			t.Fatalf("stream %d: got %+v, %v, want it trimmed", i, info, err)
		}
	}
}

func TestSweepRemovesChainsOfForks(t *testing.T) {
	sweeping(t, func(t *testing.T, l *leader) {
		l.put(withTTL(t, "src", "1"))
		f := forkOf("f", "src", nil, 0)
		f.Lifetime = ttl(t, "3")
		l.put(f)
		time.Sleep(1500 * time.Millisecond)
		synctest.Wait()
		if code := l.rejectionOf("src", stream.From{}); code != stream.Gone {
			t.Fatalf("an expired source with a fork returns code %d", code)
		}
		if _, all := l.readAll("f", 10); all != "x" {
			t.Fatalf("the fork reads %q", all)
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if l.alive("f") || l.alive("src") {
			t.Fatal("the chain was not removed")
		}
	})
}

func TestSweepPausesAfterAnError(t *testing.T) {
	sweeping(t, func(t *testing.T, l *leader) {
		l.put(withTTL(t, "a", "1"))
		l.mu.Lock()
		l.fail = errors.New("no leader")
		l.mu.Unlock()
		time.Sleep(6 * time.Second)
		synctest.Wait()
		if n := l.count(); n < 3 || n > 8 {
			t.Fatalf("%d commands in 5 s without a leader", n)
		}
		l.mu.Lock()
		l.fail = nil
		l.mu.Unlock()
		time.Sleep(1500 * time.Millisecond)
		synctest.Wait()
		if l.alive("a") {
			t.Fatal("the sweep did not continue after an error")
		}
	})
}

func TestAnIdleLeaderNumbersOldStreams(t *testing.T) {
	sweeping(t, func(t *testing.T, l *leader) {
		l.put(create("old", "a"))
		for range 3000 {
			l.put(add("old", "b"))
		}
		time.Sleep(2 * sweepEvery)
		if info, _, err := l.Info("old"); err != nil || info.TailIndex != stream.IndexOf(3001) {
			t.Fatalf("got the next index %q, %v; want 3001", info.TailIndex, err)
		}
	})
}
