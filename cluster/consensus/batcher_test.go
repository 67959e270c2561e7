package consensus

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/tasks"
	"mainstem/stream"
)

// slowSender processes each batch in a fixed time. The result of an envelope is its content.
type slowSender struct {
	took time.Duration
	err  error
	max  int // batches in flight

	mu       sync.Mutex // guards the fields below
	batches  [][]string // envelopes of each batch
	inFlight int
	most     int // highest value of inFlight
}

func (s *slowSender) inFlightMax() int  { return s.max }
func (s *slowSender) expectsMore() bool { return true }

func (s *slowSender) send(b *batch) {
	var names []string
	for _, envelope := range b.envelopes {
		names = append(names, string(envelope))
	}
	s.mu.Lock()
	s.batches = append(s.batches, names)
	s.inFlight++
	s.most = max(s.most, s.inFlight)
	s.mu.Unlock()
	time.Sleep(s.took)
	s.mu.Lock()
	s.inFlight--
	s.mu.Unlock()
	if s.err != nil {
		b.fail(s.err)
		return
	}
	b.finish(echo(names))
}

// echo returns the content of each envelope as its result.
type echo []string

func (e echo) result(i int) ([]stream.Result, error) {
	return []stream.Result{{Outcome: stream.Outcome{ContentType: stream.ContentType(e[i])}}}, nil
}

func (s *slowSender) sent() (batches, inFlight int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.batches), s.inFlight
}

// batching is a batcher with a slowSender.
type batching struct {
	*batcher
	sender *slowSender
	loops  tasks.Group
}

func newBatching(bytesMax int, s *slowSender) *batching {
	b := &batching{sender: s}
	b.batcher = newBatcher(batchLimits{bytes: bytesMax, commands: math.MaxInt, envelopes: math.MaxInt}, s, &b.loops)
	return b
}

// do adds an envelope with one command and waits for its result.
func (b *batching) do(t *testing.T, name string) error {
	in, i, err := b.add(t.Context(), []byte(name), 1)
	if err != nil {
		return err
	}
	results, err := in.wait(i)
	if err == nil && string(results[0].Outcome.ContentType) != name {
		return fmt.Errorf("%s got the result of %s", name, results[0].Outcome.ContentType)
	}
	return err
}

func TestWaitingEnvelopesShareABatch(t *testing.T) {
	for name, test := range map[string]struct {
		inFlight, bytesMax int
		batchesMax         int
	}{
		"one in flight":            {inFlight: 1, bytesMax: 1 << 20, batchesMax: 2},
		"two in flight":            {inFlight: 2, bytesMax: 1 << 20, batchesMax: 3},
		"limited by bytes":         {inFlight: 1, bytesMax: 4 * len("w00"), batchesMax: 14},
		"each exceeds the maximum": {inFlight: 1, bytesMax: 1, batchesMax: 50},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &slowSender{took: time.Second, max: test.inFlight}
				b := newBatching(test.bytesMax, s)
				var callers sync.WaitGroup
				call := func(name string) {
					callers.Go(func() {
						if err := b.do(t, name); err != nil {
							t.Error(err)
						}
					})
				}
				call("w00") // the others arrive while it is in flight
				synctest.Wait()
				for i := 1; i < 50; i++ {
					call(fmt.Sprintf("w%02d", i))
				}
				callers.Wait()
				if len(s.batches) > test.batchesMax || s.most != test.inFlight {
					t.Fatalf("%d batches, %d in flight; want at most %d and %d: %v", len(s.batches), s.most,
						test.batchesMax, test.inFlight, s.batches)
				}
				for _, names := range s.batches {
					if n := len(names) * len("w00"); len(names) > 1 && n > test.bytesMax {
						t.Fatalf("a batch has %d bytes", n)
					}
				}
				<-b.close()
				b.loops.Wait()
				if b.inFlightBytes != 0 || b.inFlightCommands != 0 || b.inFlight != 0 || len(b.queue) != 0 {
					t.Fatalf("after the test: %d bytes, %d commands and %d batches in flight, %d in the queue",
						b.inFlightBytes, b.inFlightCommands, b.inFlight, len(b.queue))
				}
			})
		})
	}
}

// Otherwise the batches would become smaller and smaller.
func TestASmallBatchWaitsForALargeOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowSender{took: time.Second, max: 2}
		b := newBatching(1<<20, s)
		var callers sync.WaitGroup
		do := func(name string) { callers.Go(func() { b.do(t, name) }) }
		do("large")
		synctest.Wait()
		do("abc")
		synctest.Wait()
		if batches, _ := s.sent(); batches != 1 {
			t.Fatalf("%d batches after a small envelope, want 1", batches)
		}
		do("def")
		synctest.Wait()
		if batches, inFlight := s.sent(); batches != 2 || inFlight != 2 {
			t.Fatalf("%d batches, %d in flight, want 2 and 2", batches, inFlight)
		}
		callers.Wait()
	})
}

func TestAllEnvelopesOfABatchGetItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := errors.New("lost")
		b := newBatching(1<<20, &slowSender{took: time.Second, err: lost, max: 1})
		var callers sync.WaitGroup
		for i := range 10 {
			callers.Go(func() {
				if err := b.do(t, fmt.Sprint(i)); !errors.Is(err, lost) {
					t.Errorf("%d: %v", i, err)
				}
			})
		}
		callers.Wait()
	})
}

// Without the commit delay, the clients would split into groups, and each group would need its own
// batch.
func TestClientsThatReturnSoonShareBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, rounds = 16, 50
		s := &slowSender{took: 2 * time.Millisecond, max: 2}
		b := newBatching(1<<20, s)
		var running sync.WaitGroup
		for c := range clients {
			random := rand.New(rand.NewPCG(1, uint64(c)))
			running.Go(func() {
				for i := range rounds {
					// Nanoseconds prevent equal times, at which the scheduler would decide the order.
					time.Sleep(time.Duration(50_000 + random.IntN(250_000)))
					if err := b.do(t, fmt.Sprintf("%02d-%02d", c, i)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		running.Wait()
		if got := len(s.batches); got > rounds+rounds/5 {
			t.Fatalf("%d batches for %d commands of each of %d clients", got, rounds, clients)
		}
	})
}

func TestSingleCommandsAreRarelyDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const took = 2 * time.Millisecond
		b := newBatching(1<<20, &slowSender{took: took, max: 2})
		var clients sync.WaitGroup
		for i := range 32 { // these clients send one command each
			clients.Go(func() { b.do(t, fmt.Sprint(i)) })
		}
		clients.Wait()
		var total, longest time.Duration
		for i := range 200 {
			start := time.Now()
			b.do(t, fmt.Sprint("one", i))
			delay := time.Since(start) - took
			total, longest = total+delay, max(longest, delay)
		}
		if longest > delayMax || total > 3*delayMax {
			t.Fatalf("the total delay is %v, the longest %v", total, longest)
		}
	})
}

func TestABatchIsDelayedOnlyForEnvelopesThatFit(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*batcher)
		want   time.Duration
	}{
		"commands are missing":      {func(*batcher) {}, delayMax},
		"the batcher is closed":     {func(q *batcher) { q.closed = true }, 0},
		"another batch waits":       {func(q *batcher) { q.queue = append(q.queue, &batch{}) }, 0},
		"the batch is full":         {func(q *batcher) { q.queue[0].bytes = q.limits.bytes }, 0},
		"all commands have arrived": {func(q *batcher) { q.queue[0].commands = 12 }, 0},
		"enough commands for one entry": {func(q *batcher) {
			q.delay.expected, q.queue[0].commands = 500, delayCommandsMax
		}, 0},
		"commands are in flight":         {func(q *batcher) { q.inFlightCommands = 1 }, 0},
		"only a few commands are likely": {func(q *batcher) { q.delay.expected = delayCommandsMin - 1 }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newBatching(1<<20, &slowSender{}).batcher
				q.queue = []*batch{{commands: 1, bytes: 100}}
				q.delay.expected = 12
				c.change(q)
				q.mu.Lock()
				start := time.Now()
				q.delay.wait(&q.mu, q.queue[0], q.fill, q.inFlightCommands)
				q.mu.Unlock()
				if took := time.Since(start); took != c.want {
					t.Fatalf("delayed for %v, want %v", took, c.want)
				}
			})
		})
	}
}

func TestOnlyACallerThatCannotBeCancelledSendsItsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBatching(100, &slowSender{took: time.Second, max: 1})
		defer b.loops.Wait()
		for ctx, want := range map[context.Context]time.Duration{context.Background(): time.Second, t.Context(): 0} {
			start := time.Now()
			in, i, err := b.add(ctx, []byte("a"), 1)
			if err != nil || time.Since(start) != want {
				t.Fatalf("add returned %v after %v, want %v", err, time.Since(start), want)
			}
			in.wait(i)
			synctest.Wait()
		}
	})
}

func TestEnvelopesThatArriveTogetherShareABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowSender{took: time.Millisecond, max: 1}
		b := newBatching(2, s) // The limit does not separate them.
		in, first, err := b.addBefore(t.Context(), time.Time{}, 3, []byte("a"), []byte("b"), []byte("c"))
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []stream.ContentType{"a", "b", "c"} {
			if results, err := in.wait(first + i); err != nil || results[0].Outcome.ContentType != want {
				t.Fatalf("got %v and %v, want the result of %s", results, err, want)
			}
		}
		b.loops.Wait()
		if len(s.batches) != 1 {
			t.Fatalf("got the batches %v, want one", s.batches)
		}
	})
}
