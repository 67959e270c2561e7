package consensus

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/stream"
)

const noGap = -1

// writers is a group of clients. Each one pauses for a random time after a result, and then appends to its next stream.
type writers struct {
	count    int
	streams  int // of each writer
	pauseMin time.Duration
	pauseMax time.Duration

	leavesAfter time.Duration // 0 if the group stays until the end
}

var pacedWriters = writers{count: 100, streams: 1, pauseMin: 25 * time.Millisecond, pauseMax: 75 * time.Millisecond}

func waitingWriters(count, streams int) writers {
	return writers{count: count, streams: streams, pauseMin: 1, pauseMax: 300 * time.Microsecond}
}

// runWriters runs the groups for half a second of virtual time. It returns the number of appends of the first group, and
// the number of batches. The gap 0 selects the default.
func runWriters(t *testing.T, gap time.Duration, groups ...writers) (appends, batches int) {
	return runWritersAfter(t, 0, gap, groups...)
}

// runWritersAfter is like runWriters, but lets the groups run for a time before it counts.
func runWritersAfter(t *testing.T, warmUp, gap time.Duration, groups ...writers) (appends, batches int) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowSender{took: 400 * time.Microsecond, max: 1}
		b := newBatching(1<<20, s)
		b.delay.gap = Config{BatchGap: gap}.WithDefaults().BatchGap
		end := time.Now().Add(warmUp + 500*time.Millisecond)
		counts := make([]atomic.Int64, len(groups))
		var running sync.WaitGroup
		for g, group := range groups {
			for w := range group.count {
				random := rand.New(rand.NewPCG(uint64(g), uint64(w)))
				end := end
				if group.leavesAfter > 0 {
					end = time.Now().Add(group.leavesAfter)
				}
				running.Go(func() {
					for i := 0; time.Now().Before(end); i++ {
						time.Sleep(group.pauseMin + time.Duration(random.Int64N(int64(group.pauseMax-group.pauseMin))))
						name := stream.Name(fmt.Sprint(g, "/", w, "/", i%group.streams))
						if err := b.do(t, appendTo(name)); err != nil {
							t.Error(err)
						}
						counts[g].Add(1)
					}
				})
			}
		}
		time.Sleep(warmUp)
		counts[0].Store(0)
		s.mu.Lock()
		s.batches = nil
		s.mu.Unlock()
		running.Wait()
		b.loops.Wait()
		appends, batches = int(counts[0].Load()), len(s.batches)
	})
	return appends, batches
}

func appendTo(name stream.Name) string {
	return string(stream.AppendToEnvelope(stream.NewEnvelope(nil), stream.Append{Name: name}))
}

func TestWritersWithTheirOwnPaceShareBatches(t *testing.T) {
	for gap, shares := range map[time.Duration]bool{0: true, noGap: false} {
		appends, batches := runWriters(t, gap, pacedWriters)
		if (appends >= 5*batches) != shares {
			t.Errorf("gap %v: %d appends in %d batches", gap, appends, batches)
		}
	}
}

func TestTheGapDoesNotSlowWritersThatWait(t *testing.T) {
	for name, groups := range map[string][]writers{
		"one":                       {waitingWriters(1, 1)},
		"four":                      {waitingWriters(4, 1)},
		"sixteen":                   {waitingWriters(16, 1)},
		"one with many streams":     {waitingWriters(1, 1000)},
		"four with many streams":    {waitingWriters(4, 1000)},
		"sixteen with many streams": {waitingWriters(16, 1000)},
		"one beside paced writers":  {waitingWriters(1, 1), pacedWriters},
		"four beside paced writers": {waitingWriters(4, 1), pacedWriters},
	} {
		with, _ := runWriters(t, 0, groups...)
		without, _ := runWriters(t, noGap, groups...)
		if 100*with < 95*without {
			t.Errorf("%s: %d appends, and %d without the gap", name, with, without)
		}
	}
}

// With the gap, such a writer would reach a fifth of its rate.
func TestTheGapDoesNotSlowAWriterThatChangesItsStream(t *testing.T) {
	without, _ := runWriters(t, noGap, waitingWriters(1, 1), pacedWriters)
	for streams, warmUp := range map[int]time.Duration{
		2: 0, 12: 500 * time.Millisecond, 100: 3 * time.Second, 1000: 0, 100_000: 0,
	} {
		if with, _ := runWritersAfter(t, warmUp, 0, waitingWriters(1, streams), pacedWriters); 100*with < 85*without {
			t.Errorf("%d streams: %d appends, and %d without the gap", streams, with, without)
		}
	}
}

// On a slow machine, a batch of the gap has so many responses that the writer needs more than a millisecond for its next
// append. With the gap, it would reach half of its rate.
func TestTheGapDoesNotSlowASlowWriterThatChangesItsStream(t *testing.T) {
	slow := writers{count: 1, streams: 1, pauseMin: 900 * time.Microsecond, pauseMax: 1800 * time.Microsecond}
	without, _ := runWriters(t, noGap, slow, pacedWriters)
	for streams, warmUp := range map[int]time.Duration{2: 0, 12: 500 * time.Millisecond, 300: 0, 100_000: 0} {
		slow.streams = streams
		if with, _ := runWritersAfter(t, warmUp, 0, slow, pacedWriters); 100*with < 85*without {
			t.Errorf("%d streams: %d appends, and %d without the gap", streams, with, without)
		}
	}
}

func TestPacedWritersShareBatchesAgainAfterAWriterThatWaits(t *testing.T) {
	visitor := waitingWriters(1, 50)
	visitor.leavesAfter = time.Second
	many := pacedWriters
	many.count = 300
	if appends, batches := runWritersAfter(t, 1200*time.Millisecond, 0, many, visitor); appends < 15*batches {
		t.Errorf("%d appends in %d batches", appends, batches)
	}
}

func TestOnlyPacedAppendsWaitForTheGap(t *testing.T) {
	const gap = 10 * time.Millisecond
	create := string(stream.AppendToEnvelope(stream.NewEnvelope(nil), stream.Create{Name: "new"}))
	for name, c := range map[string]struct {
		pause     time.Duration // after the previous batch
		envelopes []string      // arrive at intervals of 1 ms
		want      time.Duration
	}{
		"paced appends":            {2 * time.Millisecond, []string{appendTo("a"), appendTo("b")}, 8 * time.Millisecond},
		"the gap has passed":       {gap, []string{appendTo("a")}, 0},
		"a waiting writer arrives": {0, []string{appendTo("a"), appendTo("previous")}, time.Millisecond},
		"another command arrives":  {0, []string{appendTo("a"), create}, time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBatching(1<<20, &slowSender{max: 1})
				b.delay.gap = gap
				do := func(envelope string) {
					if err := b.do(t, envelope); err != nil {
						t.Error(err)
					}
				}
				do(appendTo("previous"))
				synctest.Wait()
				b.delay.paced = 12
				time.Sleep(c.pause)
				start := time.Now()
				var callers sync.WaitGroup
				for i, envelope := range c.envelopes {
					callers.Go(func() {
						time.Sleep(time.Duration(i) * time.Millisecond)
						do(envelope)
					})
				}
				callers.Wait()
				if took := time.Since(start); took != c.want {
					t.Fatalf("delayed for %v, want %v", took, c.want)
				}
			})
		})
	}
}
