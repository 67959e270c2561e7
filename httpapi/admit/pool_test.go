package admit

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/httpapi/problem"
)

const mib = 1 << 20

var ann, bob = Client{Credential: "subject ann", IsUser: true}, Client{Credential: "key backend"}

// newLimits fails the test if the limits hold anything at its end.
func newLimits(t *testing.T, cfg Config) *Limits {
	t.Helper()
	cfg.Metrics = prometheus.NewRegistry()
	l := New(cfg)
	t.Cleanup(func() {
		synctest.Wait()
		for _, p := range append(l.work[:], l.growingBodies, l.multiplexedWaiters, l.requestMemory.pool, l.responseMemory.pool) {
			if p.used != 0 || p.waitersHold != 0 || len(p.shares) != 0 || len(p.queue) != 0 {
				t.Errorf("a pool still has %d units in %d shares", p.used, len(p.shares))
			}
		}
		for _, set := range l.places.kinds {
			if set.taken != 0 || len(set.holders) != 0 || len(set.ranking) != 0 {
				t.Errorf("%d places remain", set.taken)
			}
		}
	})
	return l
}

// upload is a request that claims memory on its own goroutine.
type upload struct {
	Permit
	err    error
	ended  atomic.Bool
	cancel func()
}

// startUpload returns when the request has its memory, has failed or waits. It lasts until the end of the test.
func startUpload(t *testing.T, l *Limits, who Client, bytes int64) *upload {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	u := &upload{cancel: cancel}
	go func() {
		u.err = l.Admit(ctx, &u.Permit, who, Cost{Requests: 1, Memory: bytes}, nil)
		u.ended.Store(true)
	}()
	synctest.Wait()
	t.Cleanup(func() {
		synctest.Wait()
		u.Release()
	})
	return u
}

func (u *upload) runs() bool { return u.ended.Load() && u.err == nil }

func startUploads(t *testing.T, l *Limits, who Client, count int, bytes int64) (all []*upload) {
	t.Helper()
	for range count {
		all = append(all, startUpload(t, l, who, bytes))
	}
	return all
}

func countRunning(all []*upload) (n int) {
	synctest.Wait()
	for _, u := range all {
		if u.runs() && u.RequestMemory.HasClaimed() {
			n++
		}
	}
	return n
}

func TestEachKindOfClientHasTheSameShare(t *testing.T) {
	for name, who := range map[string]Client{
		"user": ann, "backend": bob, "address": ClientOf(nil, "192.0.2.1:1"), "token": {token: 7},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLimits(t, Config{InFlightBytesMax: 28 * mib})
				first := startUploads(t, l, who, 60, mib)
				if got := countRunning(first); got != 21 {
					t.Fatalf("got %d MiB alone, want three quarters of 28", got)
				}
				second := startUploads(t, l, Client{Credential: "other"}, 60, mib)
				if got := countRunning(second); got != 5 {
					t.Fatalf("a newcomer has got %d MiB, want three times the 2 that remain", got)
				}
				for _, u := range first[:21] {
					u.Release()
				}
				if a, b := countRunning(first), countRunning(second); a != 12 || b != 12 {
					t.Fatalf("got %d and %d MiB, want three sevenths each", a, b)
				}
			})
		})
	}
}

func TestTheRequestsOfAClientKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 16 * mib})
		running := startUploads(t, l, bob, 12, mib)
		large, later := startUpload(t, l, bob, 10*mib), startUpload(t, l, bob, mib)
		for _, u := range running[:9] {
			u.Release()
		}
		if synctest.Wait(); later.ended.Load() || large.ended.Load() {
			t.Fatal("a smaller body has passed, so the large one could wait for ever")
		}
		running[9].Release()
		if synctest.Wait(); !large.runs() || later.ended.Load() {
			t.Fatal("the large body is not the next one")
		}
	})
}

func TestTokensAndMessagesDoNotWaitBehindTheFilesOfTheirClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 20 * mib})
		startUploads(t, l, ann, 30, mib)
		if messages := startUploads(t, l, ann, 30, 400<<10); countRunning(messages) == 0 {
			t.Fatal("a message waits")
		}
		if !startUpload(t, l, ann, WriteMemoryMin).runs() || !startUpload(t, l, bob, 200<<10).runs() {
			t.Fatal("a token or another client waits")
		}
	})
}

func TestTheLargeBodyOfANewcomerGetsTheNextFreeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 20 * mib})
		flood := startUploads(t, l, bob, 100, mib)
		startUploads(t, l, Client{Credential: "second flood"}, 100, mib)
		large := startUpload(t, l, ann, 10*mib)
		if !startUpload(t, l, Client{Credential: "third"}, WriteMemoryMin).runs() {
			t.Fatal("a token waits behind the large body")
		}
		for _, u := range flood[:10] {
			u.Release()
		}
		if synctest.Wait(); !large.runs() {
			t.Fatal("the flood has taken the memory again")
		}
	})
}

func TestEachWaitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 4 * mib})
		if u := startUpload(t, l, bob, 5*mib); !u.ended.Load() || u.err != problem.RequestMemory {
			t.Fatalf("got %v for a body that can never fit", u.err)
		}
		all := startUploads(t, l, bob, 100, 3*mib)
		all[99].cancel()
		if synctest.Wait(); !errors.Is(all[99].err, context.Canceled) {
			t.Fatalf("got %v after the client has left", all[99].err)
		}
		next := 0
		for begin := time.Now(); time.Since(begin)+standstillMax < waitMax; next++ { // The queue moves slowly.
			time.Sleep(standstillMax - time.Second)
			if !all[next].runs() {
				t.Fatalf("request %d has not got its turn", next)
			}
			all[next].Release()
		}
		if synctest.Wait(); all[98].ended.Load() {
			t.Fatalf("got %v in a queue that moves", all[98].err)
		}
		time.Sleep(standstillMax - time.Second)
		if synctest.Wait(); all[98].err != problem.RequestMemory {
			t.Fatalf("got %v after %v", all[98].err, waitMax)
		}
		last := startUpload(t, l, bob, 3*mib)
		time.Sleep(standstillMax + waitTick)
		if synctest.Wait(); last.err != problem.RequestMemory {
			t.Fatalf("got %v in a queue that stands still", last.err)
		}
	})
}

type transfer struct{ aborted atomic.Bool }

func (t *transfer) Abort() { t.aborted.Store(true) }

func TestARequestWaitsForASlowBodyButNotForAStalledOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 4 * mib})
		slow, link := startUpload(t, l, bob, 3*mib), new(transfer)
		slow.RequestMemory.BeginTransfer(link)
		next := startUpload(t, l, bob, 3*mib)
		for range 120 {
			time.Sleep(stalledMin / 2)
			slow.RequestMemory.Transferred(progressBytes)
		}
		if next.ended.Load() || link.aborted.Load() {
			t.Fatalf("got %v beside a body that arrives", next.err)
		}
		time.Sleep(stalledMin + waitTick)
		if synctest.Wait(); !next.runs() || !link.aborted.Load() {
			t.Fatalf("got %v beside a body that has stalled", next.err)
		}
	})
}

func TestWaitingUploadsAbortNoneOfASlowLinkThatMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, link := newLimits(t, Config{InFlightBytesMax: 16 * mib}), new(transfer)
		all := startUploads(t, l, bob, 20, mib)
		for _, u := range all[:12] {
			u.RequestMemory.BeginTransfer(link)
		}
		for i := range 100 { // Each of them makes progress only each six seconds.
			time.Sleep(stalledMin / 2)
			all[i%12].RequestMemory.Transferred(progressBytes)
		}
		if link.aborted.Load() || all[12].ended.Load() {
			t.Fatalf("aborted: %v; the first waiting upload got %v", link.aborted.Load(), all[12].err)
		}
	})
}

// The bodies arrive side by side, so all of them hold a part when they need the next one.
func TestBodiesWithoutALengthNeverWaitForEachOtherInACircle(t *testing.T) {
	for _, clients := range []int{1, 3, 60} {
		for _, size := range []int64{300 << 10, 3 * mib, 10 * mib} {
			synctest.Test(t, func(t *testing.T) {
				l := newLimits(t, Config{InFlightBytesMax: 21 * mib, BodyBytesMax: 10 * mib})
				var running sync.WaitGroup
				for i := range 60 {
					running.Go(func() {
						var p Permit
						defer p.Release()
						err := l.Admit(t.Context(), &p, Client{Credential: fmt.Sprint(i % clients)}, Cost{Memory: WriteMemoryMin}, nil)
						for has := int64(0); err == nil && has < size; time.Sleep(10 * time.Millisecond) {
							step := min(max(has, 16<<10), size-has)
							err, has = p.GrowBody(t.Context(), step), has+step
						}
						if err != nil {
							t.Errorf("%d clients, %d bytes: %v", clients, size, err)
						}
					})
				}
				running.Wait()
			})
		}
	}
}

func TestANewcomerWaitsForTheSlowBodiesOfOthersAndDelaysNoSmallerOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 20 * mib})
		slow := startUpload(t, l, Client{Credential: "first"}, 9*mib)
		startUpload(t, l, Client{Credential: "second"}, 9*mib)
		slow.RequestMemory.BeginTransfer(new(transfer))
		large := startUpload(t, l, bob, 4*mib)
		if !startUpload(t, l, ann, mib).runs() {
			t.Fatal("a body that fits waits behind a larger one")
		}
		for range 120 {
			time.Sleep(stalledMin / 2)
			slow.RequestMemory.Transferred(progressBytes)
		}
		slow.Release()
		if synctest.Wait(); !large.runs() {
			t.Fatalf("got %v while the bodies before it were arriving", large.err)
		}
	})
}

func TestWaitingBodiesLeaveAPartOfTheWindowOfHTTP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 4 * mib})
		startUpload(t, l, bob, 3*mib)
		var refused atomic.Int32
		for _, u := range startUploads(t, l, bob, 100, 0) {
			u.BeginBody(true)
			go func() {
				if u.ClaimBody(t.Context(), mib) == problem.RequestMemory {
					refused.Add(1)
				}
			}()
			synctest.Wait()
		}
		if refused.Load() != 40 {
			t.Fatalf("%d bodies wait, want 60", 100-refused.Load())
		}
	})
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
					time.Sleep(time.Duration(random.IntN(500)) * time.Millisecond)
					ctx, cancel := context.WithTimeout(t.Context(), []time.Duration{30 * time.Millisecond, time.Hour}[min(i%5, 1)])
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

func TestTheClientWithLeastGetsTheNextTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, finish := newLimits(t, Config{}), make(chan struct{})
		var order []string // The test waits after each step.
		for _, name := range []string{"a", "a", "a", "a", "b", "b", "c", "d"} {
			var p Permit
			_ = l.Admit(t.Context(), &p, Client{Credential: name}, Cost{}, nil)
			go func() {
				_, _ = Do(t.Context(), &p, Scan, func() (any, error) {
					order = append(order, name)
					<-finish
					return nil, nil
				})
			}()
			synctest.Wait()
		}
		for range 2 {
			finish <- struct{}{}
			synctest.Wait()
		}
		got := slices.Clone(order)
		for range 6 {
			finish <- struct{}{}
			synctest.Wait()
		}
		// The first turn that a returns goes to c. After the second, a has none, and has waited longer than d.
		if want := []string{"a", "a", "b", "c", "a"}; !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

type countingKeeper struct {
	calls       atomic.Int32
	leavesAfter int32
}

func (k *countingKeeper) HasLeft() bool { return k.calls.Load() == k.leavesAfter }

func (k *countingKeeper) KeepAlive() { k.calls.Add(1) }

func TestAWaitingWriteKeepsItsLeaseUntilItsClientLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 4 * mib})
		startUpload(t, l, bob, 3*mib)
		var p Permit
		var keeper countingKeeper
		_ = l.Admit(t.Context(), &p, bob, Cost{Memory: 3 * mib}, &keeper)
		if got, want := keeper.calls.Load(), int32(standstillMax/waitTick); got != want {
			t.Fatalf("got %d renewals, want %d", got, want)
		}
		leaving := countingKeeper{leavesAfter: 3}
		if err := l.Admit(t.Context(), new(Permit), bob, Cost{Memory: 3 * mib}, &leaving); err != problem.Cancelled || leaving.calls.Load() != 3 {
			t.Fatalf("got %v after %d renewals for a client that has left", err, leaving.calls.Load())
		}
	})
}

func TestACommandCountsUntilItsEndAlsoIfItsClientLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{})
		ctx, leave := context.WithCancel(t.Context())
		_, err := Submit(ctx, &startUpload(t, l, bob, 0).Permit, mib, func(ctx context.Context) (any, error) {
			leave()
			return nil, ctx.Err()
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
