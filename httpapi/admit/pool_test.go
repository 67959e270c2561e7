package admit

import (
	"context"
	"errors"
	"slices"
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
		for _, p := range append(l.work[:], l.windows, l.requestMemory.pool, l.responseMemory.pool) {
			if p.used != 0 || len(p.shares) != 0 || len(p.queue) != 0 {
				t.Errorf("a pool still has %d units in %d shares", p.used, len(p.shares))
			}
		}
		if p := l.requestMemory; len(p.growing) != 0 || len(p.blocked) != 0 {
			t.Errorf("%d bodies still grow, and %d wait", len(p.growing), len(p.blocked))
		}
		for _, set := range l.places.kinds {
			if set.taken != 0 || len(set.holders) != 0 || len(set.ranking) != 0 {
				t.Errorf("%d places remain", set.taken)
			}
		}
	})
	return l
}

// upload is a request that claims all its memory at once, on its own goroutine. body_test.go has those that grow.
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
		if u.err = l.Admit(ctx, &u.Permit, who, Cost{Requests: 1}, nil); u.err == nil && bytes > 0 {
			u.err = u.RequestMemory.await(ctx, bytes, nil)
		}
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
				t.Fatalf("request %d has not got its slot", next)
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

func TestAStoppedTransferIsAbortedBesideOthersOfItsClientThatMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 4 * mib})
		all, links := startUploads(t, l, bob, 4, mib), new([3]transfer)
		for i := range links {
			all[i].RequestMemory.BeginTransfer(&links[i])
		}
		for range (pauseMax + time.Second) / waitTick {
			time.Sleep(waitTick)
			all[0].RequestMemory.Transferred(movementBytes)
			all[2].RequestMemory.Transferred(progressBytes)
		}
		if !all[3].runs() || links[0].aborted.Load() || !links[1].aborted.Load() || links[2].aborted.Load() {
			t.Fatalf("the next request runs: %v; aborted: %v, %v, %v, want only the second", all[3].runs(),
				links[0].aborted.Load(), links[1].aborted.Load(), links[2].aborted.Load())
		}
	})
}

func TestAReadPassesOnlyMuchLargerOnesOfItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{OutgoingBytesMax: 64 * mib})
		read := func(bytes int) bool { // A read that does not fit begins to wait.
			m := &startUpload(t, l, bob, 0).ResponseMemory
			fits := m.Reserve(bytes)
			if !fits {
				go m.AwaitWanted(t.Context(), problem.ResponseMemory)
			}
			synctest.Wait()
			return fits
		}
		var got []bool
		for _, size := range []int{10, 10, 10, 10, 10, 1, 6, 4} {
			got = append(got, read(size*mib))
		}
		if want := []bool{true, true, true, true, false, true, false, false}; !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

// The comment of tokenBytesMax states these shares.
func TestTheShareOfAClientWithRequestsOfAllSizes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimits(t, Config{InFlightBytesMax: 64 * mib})
		for _, step := range []struct{ bytes, want int64 }{{mib, 48 * mib}, {256 << 10, 60 * mib}, {32 << 10, 63 * mib}} {
			for range 100 {
				p := &startUpload(t, l, bob, 0).Permit
				go p.ClaimBody(t.Context(), step.bytes) //nolint:errcheck // The pool shows the result.
				synctest.Wait()
			}
			if got := l.requestMemory.inUse(); got != step.want {
				t.Fatalf("got %d KiB with requests of %d KiB, want %d", got>>10, step.bytes>>10, step.want>>10)
			}
		}
		if !startUpload(t, l, ann, mib).runs() {
			t.Fatal("another client does not get the rest")
		}
	})
}

func TestTheClientWithLeastGetsTheNextSlot(t *testing.T) {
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
		// The first slot that a returns goes to c. After the second, a has none, and has waited longer than d.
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
