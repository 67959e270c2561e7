package admit

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi/problem"
	"mainstem/test/tiers"
)

const (
	kib = 1 << 10
	// The defaults of InFlightBytesMax, and that in a container of 256 MiB.
	usualMemory, smallMemory = 64 * mib, 21 * mib
	phoneRate, fastRate      = 40 * kib, 100 * mib
)

// sender sends bodies at a rate in bytes per second. Its blocks are those of package body. During a wait, the
// network stores up to 192 KiB, which then arrive at once.
type sender struct {
	who         Client
	bytes, rate int64
	isChunked   bool
}

// send returns how long the body has waited. It keeps the memory for the time of a write to the log.
func (s sender) send(ctx context.Context, l *Limits) (waited time.Duration, err error) {
	return s.sendWithLag(ctx, l, 0)
}

// sendWithLag pauses before each step. Senders with different lags act at different times, so the scheduler does not decide their order.
func (s sender) sendWithLag(ctx context.Context, l *Limits, lag time.Duration) (waited time.Duration, err error) {
	time.Sleep(lag)
	var p Permit
	defer p.Release()
	link, stored := new(transfer), int64(0)
	if err := l.Admit(ctx, &p, s.who, Cost{Memory: WriteMemoryMin}, nil); err != nil {
		return 0, err
	}
	p.RequestMemory.BeginTransfer(link)
	p.BeginBody(0)
	for received := int64(0); received < s.bytes; {
		block := min(max(received, 16*kib), BlockBytes, s.bytes-received)
		received += block
		rest := s.bytes - received
		if s.isChunked {
			rest = UnknownRest
		}
		begin := time.Now()
		if err := p.GrowBody(ctx, block, rest); err != nil {
			return 0, err
		}
		waited += time.Since(begin)
		time.Sleep(lag)
		stored = min(stored+time.Since(begin).Milliseconds()*s.rate/1000, 192*kib)
		block, stored = max(0, block-stored), max(0, stored-block)
		for ; block > 0 && ctx.Err() == nil; block -= progressBytes {
			time.Sleep(time.Duration(min(block, progressBytes)) * time.Second / time.Duration(s.rate))
			p.RequestMemory.Transferred(progressBytes)
		}
	}
	if !p.RequestMemory.EndTransfer() {
		return 0, problem.StalledBody
	}
	p.EndBody(0)
	time.Sleep(10 * time.Millisecond)
	return waited, nil
}

// sendAll sends count bodies at once, from this many clients. The first client is that of s. The channel is closed at their end.
func (s sender) sendAll(t *testing.T, l *Limits, count, clients int) <-chan struct{} {
	t.Helper()
	var running sync.WaitGroup
	begin := time.Now()
	for i := range count {
		own := s
		if i%clients > 0 {
			own.who = Client{Credential: fmt.Sprint(i % clients)}
		}
		running.Go(func() {
			if _, err := own.sendWithLag(t.Context(), l, time.Duration(1009*i*i+i+1)); err != nil {
				t.Errorf("%d of %+v: %v after %v", i, own, err, time.Since(begin))
			}
		})
	}
	done := make(chan struct{})
	go func() {
		running.Wait()
		close(done)
	}()
	return done
}

// The fast bodies come each few seconds, so they also meet the slow ones when these are nearly complete.
func TestSlowBodiesKeepNoFastOneWaiting(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for name, c := range map[string]struct {
		memory, bytes, rate int64
		count               int
	}{
		"few large":                  {usualMemory, 9 * mib, phoneRate, 7},
		"more large ones than fit":   {usualMemory, 9 * mib, phoneRate, 10},
		"many":                       {usualMemory, mib, phoneRate, 100},
		"large in a small container": {smallMemory, 9 * mib, phoneRate, 3},
		"many in a small container":  {smallMemory, mib, phoneRate, 40},
		"many on better links":       {smallMemory, mib, 128 * kib, 60},
	} {
		for _, clients := range []int{1, c.count} {
			for _, isChunked := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%d clients/chunked=%v", name, clients, isChunked), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						l := newLimits(t, Config{InFlightBytesMax: c.memory, BodyBytesMax: 10 * mib})
						slow := sender{bob, c.bytes, c.rate, isChunked}.sendAll(t, l, c.count, clients)
						for begin := time.Now(); !isClosed(slow) && !t.Failed(); time.Sleep(3 * time.Second) {
							for _, fast := range []sender{{ann, 2 * mib, fastRate, false}, {bob, c.memory / 32, fastRate, false},
								{ann, 2 * mib, fastRate, true}, {bob, 100 * kib, fastRate, true}} {
								if waited, err := fast.send(t.Context(), l); err != nil || waited > time.Second {
									t.Errorf("after %v, %+v has waited %v: %v", time.Since(begin), fast, waited, err)
								}
							}
						}
						<-slow
					})
				})
			}
		}
	}
}

// With this many bodies, each one tries less often for its next block. None may be forgotten.
func TestHundredsOfBodiesWithoutALengthAllArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: usualMemory, BodyBytesMax: 10 * mib})
		flood := sender{bob, mib, fastRate, true}.sendAll(t, l, 400, 1)
		for !isClosed(flood) && !t.Failed() {
			for _, other := range []sender{{ann, 2 * mib, fastRate, false}, {ann, 2 * mib, fastRate, true}} {
				if waited, err := other.send(t.Context(), l); err != nil || waited > time.Second {
					t.Errorf("%+v has waited %v: %v", other, waited, err)
				}
			}
		}
		<-flood
		// The count is about 3.8 million, and twice that without the bounds.
		if got := l.requestMemory.comparisons; got > 5_000_000 {
			t.Errorf("the pool compared %d pairs of bodies under its lock", got)
		}
	})
}

// The slow bodies have announced nearly all memory, but the other one ends before they need it.
func TestABodyPassesThoseThatEndLater(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for _, c := range []struct{ slowRate, bytes, rate int64 }{
		{300 * kib, 3 * mib, mib}, {phoneRate, 3 * mib, 120 * kib}, {phoneRate, 9 * mib, 150 * kib},
		{phoneRate, 5 * mib, phoneRate}, {phoneRate, 200 * kib, 20 * kib},
	} {
		for _, clients := range []int{1, 7} {
			for _, isChunked := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					l := newLimits(t, Config{InFlightBytesMax: usualMemory, BodyBytesMax: 10 * mib})
					slow := sender{bob, 9 * mib, c.slowRate, false}.sendAll(t, l, 7, clients)
					time.Sleep(3 * time.Second)
					var others sync.WaitGroup
					for _, s := range []sender{{ann, c.bytes, c.rate, isChunked}, {bob, c.bytes / 2, c.rate, isChunked}} {
						others.Go(func() {
							if waited, err := s.send(t.Context(), l); err != nil || waited > time.Second {
								t.Errorf("%d clients at %d: %+v has waited %v: %v", clients, c.slowRate, s, waited, err)
							}
						})
					}
					others.Wait()
					<-slow
				})
			}
		}
	}
}

// The large bodies have really delivered the share of their client, and three quarters of the memory.
func TestSmallBodiesPassLargeOnesThatHoldTheMemory(t *testing.T) {
	for _, s := range []sender{{ann, 3 * mib, mib, false}, {ann, 200 * kib, 60 * kib, true}, {bob, 2 * mib, fastRate, false},
		{bob, 800 * kib, phoneRate, false}} {
		synctest.Test(t, func(t *testing.T) {
			l := newLimits(t, Config{InFlightBytesMax: usualMemory, BodyBytesMax: 10 * mib})
			large := sender{bob, 8*mib - 64*kib, 20 * kib, false}.sendAll(t, l, 6, 1)
			for l.requestMemory.inUse() < 46*mib && !isClosed(large) {
				time.Sleep(waitTick)
			}
			if isClosed(large) {
				t.Fatal("the large bodies have not used the share of their client")
			}
			if waited, err := s.send(t.Context(), l); err != nil || waited > 0 {
				t.Errorf("%+v has waited %v: %v", s, waited, err)
			}
			<-large
		})
	}
}

// Each upload looks fast at first, so the earlier ones do not count for it. Then it nearly stops.
func TestUploadsWithABurstLeaveRoomForOtherClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: usualMemory, BodyBytesMax: 10 * mib})
		for range 9 {
			u := startUpload(t, l, bob, WriteMemoryMin)
			u.BeginBody(0)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			err := u.GrowBody(ctx, 7*mib-64*kib, 64*kib)
			if cancel(); err != nil {
				u.Release()
			}
			time.Sleep(2 * time.Second)
		}
		if held := l.requestMemory.inUse(); held <= usualMemory*3/4 || held > usualMemory*7/8 {
			t.Fatalf("the client holds %d MiB, want more than 48 and at most 56", held>>20)
		}
	})
}

// Another transfer moves, and the share has room again at once. So the paused one delays nothing.
func TestAPausedTransferSurvivesAShortLackOfMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, link := newLimits(t, Config{InFlightBytesMax: smallMemory, BodyBytesMax: 10 * mib}), new(transfer)
		paused := startUpload(t, l, bob, WriteMemoryMin)
		paused.RequestMemory.BeginTransfer(link)
		paused.BeginBody(0)
		if err := paused.GrowBody(t.Context(), mib, mib); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * pauseMax)
		<-sender{bob, 8 * mib, 16 * mib, false}.sendAll(t, l, 3, 1)
		if link.aborted.Load() {
			t.Fatal("the paused transfer was aborted")
		}
	})
}

// If each of them got a part of the memory, they could only finish one after the other.
func TestSlowBodiesThatDoNotFitTogetherArriveInGroups(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for _, clients := range []int{1, 100} {
		synctest.Test(t, func(t *testing.T) {
			l, begin := newLimits(t, Config{InFlightBytesMax: smallMemory, BodyBytesMax: 10 * mib}), time.Now()
			<-sender{bob, mib, phoneRate, false}.sendAll(t, l, 100, clients)
			atOnce := 100 * mib / phoneRate / time.Since(begin).Seconds()
			if atOnce < 10 {
				t.Fatalf("%d clients: %.1f bodies have arrived at a time", clients, atOnce)
			}
		})
	}
}

// The bodies arrive side by side, so all of them hold a part when they need the next one.
func TestBodiesNeverWaitForEachOtherInACircle(t *testing.T) {
	for _, clients := range []int{1, 3, 60} {
		for _, size := range []int64{300 * kib, 3 * mib, 10 * mib} {
			for _, isChunked := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					l := newLimits(t, Config{InFlightBytesMax: 20 * mib, BodyBytesMax: 10 * mib})
					<-sender{bob, size, 10 * mib, isChunked}.sendAll(t, l, 60, clients)
				})
			}
		}
	}
}

func TestAFloodKeepsNoLargeBodyWaiting(t *testing.T) {
	for _, who := range []Client{ann, bob} {
		for _, isChunked := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				l := newLimits(t, Config{InFlightBytesMax: smallMemory, BodyBytesMax: 10 * mib})
				ctx, stop := context.WithTimeout(t.Context(), 5*time.Second)
				var flood sync.WaitGroup
				defer flood.Wait()
				defer stop()
				for range 50 {
					flood.Go(func() {
						for ctx.Err() == nil {
							_, _ = sender{bob, mib, 10 * mib, false}.send(ctx, l) // It fails at the end.
						}
					})
				}
				time.Sleep(time.Second / 2)
				if waited, err := (sender{who, 10 * mib, fastRate, isChunked}).send(ctx, l); err != nil {
					t.Fatalf("%v, chunked=%v: got %v after %v", who, isChunked, err, waited)
				}
			})
		}
	}
}

func TestABodyThatHasWaitedGetsTimeToResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, link := newLimits(t, Config{InFlightBytesMax: 4 * mib}), new(transfer)
		first, paused := startUpload(t, l, bob, 3*mib), startUpload(t, l, bob, WriteMemoryMin)
		paused.RequestMemory.BeginTransfer(link)
		go paused.GrowBody(t.Context(), 2*mib, mib) //nolint:errcheck // It is aborted only if it has got its memory.
		synctest.Wait()
		first.Release()
		startUpload(t, l, ann, 3*mib)
		time.Sleep(pauseMax - waitTick)
		wasAborted := link.aborted.Load()
		if time.Sleep(3 * waitTick); wasAborted || !link.aborted.Load() {
			t.Fatalf("aborted before the end of its pause: %v; afterwards: %v", wasAborted, link.aborted.Load())
		}
	})
}

// arrive returns the context of the request with a number, after a delay. Each fifth client leaves when its patience ends.
func arrive(t *testing.T, number uint64, delayMs int, patience time.Duration) (context.Context, context.CancelFunc) {
	time.Sleep(time.Duration(delayMs) * time.Millisecond)
	if number%5 != 0 {
		patience = time.Hour
	}
	return context.WithTimeout(t.Context(), patience)
}

// Clients send bodies of all sizes at all speeds, and some leave. None is refused, and the limit always holds.
func TestRandomBodiesStayWithinThePool(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			l := newLimits(t, Config{InFlightBytesMax: smallMemory, BodyBytesMax: 10 * mib})
			var running sync.WaitGroup
			for i := range uint64(80) {
				random := rand.New(rand.NewPCG(seed, i))
				running.Go(func() {
					ctx, cancel := arrive(t, i, random.IntN(3000), 300*time.Millisecond)
					defer cancel()
					s := sender{Client{Credential: fmt.Sprint(random.IntN(4))}, 10 * kib << random.IntN(11),
						mib << random.IntN(7), random.IntN(2) == 0}
					if _, err := s.send(ctx, l); err != nil && ctx.Err() == nil || l.requestMemory.inUse() > smallMemory {
						t.Errorf("seed %d: %+v got %v; %d bytes are in use", seed, s, err, l.requestMemory.inUse())
					}
				})
			}
			running.Wait()
		})
	}
}

func TestWaitingBodiesLeaveAPartOfTheWindowOfHTTP2(t *testing.T) {
	for window, want := range map[int64]int32{ConnectionWindowBytes: 108, windowBytesMin: 64, mib: 64} {
		synctest.Test(t, func(t *testing.T) {
			l := newLimits(t, Config{InFlightBytesMax: 4 * mib})
			startUpload(t, l, bob, 3*mib)
			var waiting atomic.Int32
			for _, u := range startUploads(t, l, bob, 150, 0) {
				u.BeginBody(window)
				go func() {
					waiting.Add(1)
					if u.GrowBody(t.Context(), BlockBytes, mib) == problem.RequestMemory {
						waiting.Add(-1)
					}
				}()
				synctest.Wait()
			}
			if waiting.Load() != want {
				t.Fatalf("%d bodies wait in a window of %d MiB, want %d", waiting.Load(), window>>20, want)
			}
		})
	}
}

// A fork and a shared append hold their bodies while they wait for more.
func TestBodiesThatWaitForEachOtherLoseOnlyOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 7 * mib})
		var all []*upload
		for i := range 3 {
			all = append(all, startUpload(t, l, Client{Credential: fmt.Sprint(i)}, 2*mib))
		}
		var refused atomic.Int32
		var growing sync.WaitGroup
		begin := time.Now()
		for _, u := range all {
			u.body.size = 2 * mib
			growing.Go(func() {
				defer u.Release()
				if u.ClaimBody(t.Context(), 2*mib) != nil {
					refused.Add(1)
				}
			})
		}
		growing.Wait()
		if refused.Load() != 1 || !time.Now().Equal(begin) {
			t.Fatalf("got %d refusals after %v, want one at once", refused.Load(), time.Since(begin))
		}
	})
}

// Clients send bodies of all sizes, and some leave. Bodies with a length are never refused, and the limit always holds.
func TestRandomRequestsStayWithinThePool(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			const size = 24 * mib
			l := newLimits(t, Config{InFlightBytesMax: size})
			var held atomic.Int64
			var running sync.WaitGroup
			for i := range uint64(150) {
				random := rand.New(rand.NewPCG(seed, i))
				running.Go(func() {
					ctx, cancel := arrive(t, i, random.IntN(500), 30*time.Millisecond)
					defer cancel()
					var p Permit
					defer p.Release()
					bytes := int64(WriteMemoryMin) << random.IntN(11)
					err := l.Admit(ctx, &p, Client{Credential: fmt.Sprint(random.IntN(4))}, Cost{Memory: bytes}, nil)
					if err == nil && seed%2 == 1 && i%3 == 0 {
						err, bytes = p.ClaimBody(ctx, bytes), 2*bytes
					}
					if err != nil {
						if ctx.Err() == nil && !p.RequestMemory.isHolding() {
							t.Errorf("seed %d: %d bytes were refused: %v", seed, bytes, err)
						}
						return
					}
					if held.Add(bytes) > size {
						t.Errorf("seed %d: the requests hold more than the pool has", seed)
					}
					time.Sleep(time.Duration(random.IntN(50)) * time.Millisecond)
					held.Add(-bytes)
				})
			}
			running.Wait()
		})
	}
}

func (m *Memory) isHolding() bool { return m.claimed > 0 }
