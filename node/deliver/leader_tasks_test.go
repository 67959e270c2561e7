package deliver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/stream"
	"mainstem/stream/subs"
	"mainstem/test/tiers"
)

// receiver implements sender without a network, for tests with virtual time.
type receiver struct {
	mu      sync.Mutex
	sent    []sending
	now     map[string]int // requests in flight, by domain
	max     map[string]int
	all     int
	allMax  int
	respond func(ctx context.Context, s sending) (result, error)
}

type sending struct {
	wakeBody
	at  time.Time
	url string
}

func newReceiver(respond func(context.Context, sending) (result, error)) *receiver {
	return &receiver{now: map[string]int{}, max: map[string]int{}, respond: respond}
}

func (r *receiver) closeIdle() {}

func (r *receiver) send(ctx context.Context, target string, body []byte, _ string, _ func(netip.Addr)) (result, error) {
	s := sending{at: time.Now(), url: target}
	if err := json.Unmarshal(body, &s.wakeBody); err != nil {
		return resultBroken, err
	}
	origin := domainOf(hostOf(target))
	r.mu.Lock()
	r.sent = append(r.sent, s)
	r.now[origin]++
	r.all++
	r.max[origin], r.allMax = max(r.max[origin], r.now[origin]), max(r.allMax, r.all)
	respond := r.respond
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.now[origin]--
		r.all--
	}()
	return respond(ctx, s)
}

func (r *receiver) got() []sending {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]sending(nil), r.sent...)
}

func finish(context.Context, sending) (result, error) { return resultDone, nil }
func accept(context.Context, sending) (result, error) { return resultAccepted, nil }
func respond500(context.Context, sending) (result, error) {
	return resultStatus, errors.New("the receiver returned status 500")
}

// respondAfter responds after d, unless the request is cancelled.
func respondAfter(d time.Duration, how result) func(context.Context, sending) (result, error) {
	return func(ctx context.Context, _ sending) (result, error) {
		select {
		case <-time.After(d):
			return how, nil
		case <-ctx.Done():
			return resultTimeout, ctx.Err()
		}
	}
}

// lead runs a Deliverer as the leader until the returned function is called.
func lead(t *testing.T, b *fakeLog, r *receiver, cfg Config) (end func()) {
	t.Helper()
	if cfg.Random == nil {
		cfg.Random = counting()
	}
	if cfg.Jitter == nil {
		cfg.Jitter = func(max int) int { return max / 2 } // no jitter
	}
	d, err := New(cfg, b, b)
	if err != nil {
		t.Fatal(err)
	}
	d.sender = r
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.Run(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

// settle advances the time by d and waits until all goroutines are blocked.
func settle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

const hook = "https://worker.example.com/hooks"

func TestEachWakeIsDeliveredAndAcked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(finish)
		number := b.webhook(t, "a b/ü", hook, 30*time.Second, "events/1", "events/2")
		defer lead(t, b, r, Config{})()
		settle(time.Minute)
		if n := len(r.got()); n != 0 {
			t.Fatalf("%d deliveries with nothing pending", n)
		}
		b.append("events/1")
		settle(time.Second)
		b.append("events/2")
		settle(time.Second)
		sent := r.got()
		if len(sent) != 2 || b.pending(number) != 0 {
			t.Fatalf("%d deliveries and %d streams pending, want 2 and none", len(sent), b.pending(number))
		}
		for i, s := range sent {
			if s.Generation != uint64(i+1) || s.SubscriptionID != "a b/ü" || s.CallbackToken == "" || len(s.Streams) != 2 {
				t.Errorf("delivery %d: %+v", i, s)
			}
			if want := "https://server.example/v1/stream/__ds/subscriptions/a%20b%2F%C3%BC/callback"; s.CallbackURL != want {
				t.Errorf("callback_url %s, want %s", s.CallbackURL, want)
			}
		}
		if sent[0].WakeID == sent[1].WakeID {
			t.Error("two wakes have the same ID")
		}
		one := sent[0].Streams[0]
		if one.Path != "events/1" || one.LinkType != "explicit" || !one.HasPending || one.AckedOffset >= one.TailOffset {
			t.Errorf("stream of the first delivery: %+v", one)
		}
		if b.get(number).Phase != subs.Idle {
			t.Errorf("phase %d after done, want idle", b.get(number).Phase)
		}
	})
}

// An append during a delivery is not part of its body. The response done does not acknowledge it,
// so another wake follows.
func TestDoneAcknowledgesOnlyTheDeliveredOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(respondAfter(10*time.Second, resultDone))
		number := b.webhook(t, "s", hook, 30*time.Second, "events/1")
		defer lead(t, b, r, Config{})()
		b.append("events/1")
		settle(5 * time.Second)
		b.append("events/1")
		settle(6 * time.Second)
		sent := r.got()
		if len(sent) != 2 || sent[1].Generation != 2 || sent[1].WakeID == sent[0].WakeID {
			t.Fatalf("%d deliveries, want a second wake: %+v", len(sent), sent)
		}
		if sent[1].Streams[0].AckedOffset != sent[0].Streams[0].TailOffset {
			t.Errorf("acked %s, want the tail %s of the first delivery", sent[1].Streams[0].AckedOffset, sent[0].Streams[0].TailOffset)
		}
		settle(time.Minute)
		if n := len(r.got()); n != 2 || b.pending(number) != 0 {
			t.Fatalf("%d deliveries and %d pending, want 2 and none", n, b.pending(number))
		}
	})
}

// §7.1: The delay starts at 1 s, doubles up to 60 s, and has a jitter of 20 %.
func TestRetriesBackOffAndKeepTheWakeID(t *testing.T) {
	for name, c := range map[string]struct {
		draw  func(int) int
		share float64
	}{
		"no jitter": {func(max int) int { return max / 2 }, 1},
		"minimum":   {func(int) int { return 0 }, 0.8},
		"maximum":   {func(max int) int { return max - 1 }, 1.2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, r := newFakeLog(), newReceiver(respond500)
				number := b.webhook(t, "s", hook, 30*time.Second, "events/1")
				defer lead(t, b, r, Config{Jitter: c.draw})()
				b.append("events/1")
				settle(10 * time.Minute)
				sent := r.got()
				for i, pause := range []float64{1, 2, 4, 8, 16, 32, 60, 60} {
					want := time.Duration(pause * c.share * float64(time.Second))
					if got := sent[i+1].at.Sub(sent[i].at); got < want || got > want+50*time.Millisecond {
						t.Errorf("pause %d: %v, want %v", i, got, want)
					}
					if sent[i+1].WakeID != sent[0].WakeID || sent[i+1].Generation != 1 {
						t.Fatalf("attempt %d is of wake %s, generation %d", i+1, sent[i+1].WakeID, sent[i+1].Generation)
					}
				}
				if !b.get(number).Failed {
					t.Error("the status is active")
				}
				b.append("events/1") // The next retry includes it.
				r.mu.Lock()
				r.respond = finish
				r.mu.Unlock()
				settle(2 * time.Minute)
				if s := b.get(number); s.Failed || s.Retries != 0 || s.Pending != 0 || s.Generation != 1 {
					t.Errorf("after success: %+v", s)
				}
			})
		})
	}
}

// The schedule is part of the replicated state, so the next leader continues it.
func TestTheNextLeaderKeepsTheRetrySchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(respond500)
		b.webhook(t, "s", hook, 30*time.Second, "events/1")
		end := lead(t, b, r, Config{})
		b.append("events/1")
		settle(16 * time.Second) // attempts at 0, 1, 3, 7 and 15 s
		end()
		if n := len(r.got()); n != 5 {
			t.Fatalf("%d attempts, want 5", n)
		}
		settle(5 * time.Second)
		defer lead(t, b, r, Config{})()
		settle(9 * time.Second)
		if n := len(r.got()); n != 5 {
			t.Fatalf("got %d attempts: the new leader did not wait", n)
		}
		settle(2 * time.Second)
		sent := r.got()
		if len(sent) != 6 || sent[5].WakeID != sent[0].WakeID {
			t.Fatalf("%d attempts, want the sixth, of the same wake", len(sent))
		}
		if pause := sent[5].at.Sub(sent[4].at); pause < 16*time.Second || pause > 16*time.Second+100*time.Millisecond {
			t.Errorf("pause %v, want 16 s", pause)
		}
	})
}

func TestAFormerLeaderSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(respondAfter(10*time.Second, resultDone))
		for i := range 20 {
			b.webhook(t, subs.ID(fmt.Sprint(i)), hook, 30*time.Second, "events/1")
		}
		registry := prometheus.NewRegistry()
		end := lead(t, b, r, Config{Metrics: registry})
		b.append("events/1")
		settle(time.Second)
		before := time.Now()
		end()
		if took := time.Since(before); took != 0 {
			t.Errorf("Run returned after %v: it did not cancel the deliveries", took)
		}
		sent, commandCount := len(r.got()), b.commandCount()
		settle(time.Minute)
		if len(r.got()) != sent || b.commandCount() != commandCount {
			t.Fatalf("%d deliveries and %d commands after the end", len(r.got())-sent, b.commandCount()-commandCount)
		}
		if sent != 8 {
			t.Fatalf("%d deliveries were in flight, want 8", sent)
		}
		if n := deliveries(t, registry); n != 0 {
			t.Fatalf("%v cancelled deliveries are counted as completed", n)
		}
	})
}

// deliveries returns the number of completed deliveries with any result.
func deliveries(t *testing.T, r *prometheus.Registry) (n float64) {
	t.Helper()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "mainstem_webhook_deliveries_total" {
			for _, m := range f.Metric {
				n += m.Counter.GetValue()
			}
		}
	}
	return n
}

// A former leader may still run for some time. It sends no request without an attempt that the
// state machine has accepted, and the state machine rejects its late results.
func TestTwoLeadersSendOnlyAcceptedAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeLog()
		calls := 0
		r := newReceiver(nil)
		r.respond = func(ctx context.Context, s sending) (result, error) {
			r.mu.Lock()
			calls++
			turn := calls % 5
			r.mu.Unlock()
			switch turn {
			case 0:
				return resultStatus, errors.New("the receiver returned status 500")
			case 1:
				return respondAfter(3*time.Second, resultDone)(ctx, s)
			case 2:
				return respondAfter(time.Hour, resultDone)(ctx, s)
			case 3:
				return resultAccepted, nil
			}
			return resultDone, nil
		}
		var numbers []uint64
		for i := range 20 {
			url := fmt.Sprintf("https://h%d.example.com/", i)
			numbers = append(numbers, b.webhook(t, subs.ID(fmt.Sprint(i)), url, 5*time.Second, "events/1", "events/2"))
		}
		endOld := lead(t, b, r, Config{})
		other := counting()
		endNew := lead(t, b, r, Config{Random: func(p []byte) { other(p); p[0] ^= 0x80 }})
		defer endNew()
		for range 200 {
			b.append("events/1")
			b.append("events/2")
			settle(150 * time.Millisecond)
		}
		endOld()
		settle(10 * time.Minute)
		for _, number := range numbers {
			if b.pending(number) != 0 {
				t.Errorf("subscription %d has pending data ten minutes after the last append", number)
			}
		}
		sent, wakes := r.got(), map[string]string{}
		for _, s := range sent {
			key := fmt.Sprint(s.SubscriptionID, "/", s.Generation)
			if before, ok := wakes[key]; ok && before != s.WakeID {
				t.Errorf("%s was sent as %s and as %s", key, before, s.WakeID)
			}
			wakes[key] = s.WakeID
		}
		accepted := b.read(func() int { return b.accepted })
		if len(sent) > accepted || len(sent) < 100 {
			t.Errorf("%d requests for %d accepted attempts", len(sent), accepted)
		}
		t.Logf("%d requests, %d accepted attempts, %d generations", len(sent), accepted, len(wakes))
	})
}

// Two terms of the same leader must not overlap.
func TestRunWaitsForItsTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(func(context.Context, sending) (result, error) {
			time.Sleep(10 * time.Second) // ignores its context
			return resultDone, nil
		})
		number := b.webhook(t, "s", hook, time.Minute, "events/1")
		end := lead(t, b, r, Config{})
		b.append("events/1")
		settle(time.Second)
		before := time.Now()
		end()
		if took := time.Since(before); took < 8*time.Second {
			t.Fatalf("Run returned after %v, with a delivery in flight", took)
		}
		if b.pending(number) == 0 {
			t.Fatal("a former leader recorded the result of a delivery")
		}
	})
}

// The next leader repeats a cancelled delivery at once and does not wait for its lease.
func TestTheNextLeaderRepeatsCancelledDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(respondAfter(time.Hour, resultDone))
		number := b.webhook(t, "s", hook, 10*time.Minute, "events/1")
		end := lead(t, b, r, Config{})
		b.append("events/1")
		settle(time.Second)
		end()
		r.mu.Lock()
		r.respond = finish
		r.mu.Unlock()
		defer lead(t, b, r, Config{})()
		settle(time.Second)
		sent := r.got()
		if len(sent) != 2 || sent[1].WakeID != sent[0].WakeID || sent[1].Generation != 1 {
			t.Fatalf("deliveries: %+v; want the same wake twice", sent)
		}
		if b.pending(number) != 0 {
			t.Error("not acked")
		}
	})
}

// A lost result of a command delays a delivery by a moment, and not by a lease.
func TestLostResultsOfCommandsAreRecovered(t *testing.T) {
	for name, lost := range map[string]func(subs.Command) bool{
		"wake":    func(c subs.Command) bool { _, ok := c.(subs.StartWake); return ok },
		"attempt": func(c subs.Command) bool { _, ok := c.(subs.RetryDelivery); return ok },
		"ack":     func(c subs.Command) bool { _, ok := c.(subs.Ack); return ok },
		"failure": func(c subs.Command) bool { _, ok := c.(subs.DeliveryFailed); return ok },
	} {
		for form, carriedOut := range map[string]bool{"after": true, "before": false} {
			t.Run(name+" "+form, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b, r := newFakeLog(), newReceiver(finish)
					failed := false
					r.respond = func(context.Context, sending) (result, error) {
						if !failed { // so that the test includes DeliveryFailed and Attempt
							failed = true
							return resultStatus, errors.New("not yet")
						}
						return resultDone, nil
					}
					number := b.webhook(t, "s", hook, 10*time.Minute, "events/1")
					once := 0
					fault := func(c subs.Command) error {
						if lost(c) && once == 0 {
							once++
							return errOutcomeUnknown
						}
						return nil
					}
					if carriedOut {
						b.loseResult = fault
					} else {
						b.loseCommand = fault
					}
					defer lead(t, b, r, Config{})()
					b.append("events/1")
					settle(3 * time.Second)
					if once != 1 {
						t.Fatal("nothing was lost")
					}
					if s := b.get(number); s.Pending != 0 || s.WakeID != "" || s.Generation != 1 {
						t.Fatalf("after three seconds: %+v", s)
					}
				})
			})
		}
	}
}

func TestAMissingCallbackEndsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(accept)
		b.webhook(t, "s", hook, 30*time.Second, "events/1")
		defer lead(t, b, r, Config{})()
		b.append("events/1")
		settle(29 * time.Second)
		if n := len(r.got()); n != 1 {
			t.Fatalf("%d deliveries within the lease, want 1", n)
		}
		settle(2 * time.Second)
		sent := r.got()
		if len(sent) != 2 || sent[1].Generation != 2 || sent[1].WakeID == sent[0].WakeID {
			t.Fatalf("%d deliveries, want a second wake after the lease", len(sent))
		}
	})
}

// The request times out before the lease ends, so the retry has the same wake ID.
func TestRequestsTimeOutWithinTheirLease(t *testing.T) {
	for lease, max := range map[time.Duration]time.Duration{time.Second: time.Second, 10 * time.Minute: 31 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			b, r := newFakeLog(), newReceiver(respondAfter(time.Hour, resultDone))
			b.webhook(t, "s", hook, lease, "events/1")
			defer lead(t, b, r, Config{})()
			b.append("events/1")
			settle(max + 2*time.Second)
			sent := r.got()
			if len(sent) < 2 || sent[1].WakeID != sent[0].WakeID || sent[1].Generation != 1 {
				t.Fatalf("lease %v: deliveries %+v, want the same wake again", lease, sent)
			}
		})
	}
}

func TestDeliveriesAreLimitedPerDomainAndInTotal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow, quick, each = 40, 20, 30
		b := newFakeLog()
		r := newReceiver(func(ctx context.Context, s sending) (result, error) {
			if domainOf(hostOf(s.url)) == "slow.example" {
				return respondAfter(20*time.Second, resultDone)(ctx, s)
			}
			return respondAfter(100*time.Millisecond, resultDone)(ctx, s)
		})
		for i := range slow * each { // more than scanMin
			b.webhook(t, subs.ID(fmt.Sprint("slow", i)), fmt.Sprintf("https://h%d.slow.example/hooks", i), 10*time.Minute, "events/1")
		}
		for i := range quick * each {
			b.webhook(t, subs.ID(fmt.Sprint("quick", i)), fmt.Sprintf("https://h%d.example/", i%quick), 10*time.Minute, "events/1")
		}
		defer lead(t, b, r, Config{})()
		b.append("events/1")
		settle(5 * time.Second)
		quickly := 0
		for _, s := range r.got() {
			if domainOf(hostOf(s.url)) != "slow.example" {
				quickly++
			}
		}
		if quickly != quick*each {
			t.Errorf("%d of %d deliveries to quick domains within 5 s: a slow one delays them", quickly, quick*each)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		for target, n := range r.max {
			if n > 8 {
				t.Errorf("%d concurrent deliveries to %s, want at most 8", n, target)
			}
		}
		if r.allMax > 64 || r.allMax < 32 {
			t.Errorf("%d concurrent deliveries, want at most 64", r.allMax)
		}
		if n := r.max["slow.example"]; n != 8 {
			t.Errorf("%d concurrent deliveries to the slow domain, want 8", n)
		}
	})
}

// More than scanMin subscriptions wait for one busy domain, and appends to other streams cause
// scans all the time. Another domain must still get its deliveries.
func TestABusyDomainDoesNotDelayOthersIfScansAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeLog()
		b.scanTime = 3 * time.Millisecond
		r := newReceiver(func(ctx context.Context, s sending) (result, error) {
			if domainOf(hostOf(s.url)) == "busy.example" {
				return respondAfter(time.Minute, resultDone)(ctx, s)
			}
			return resultDone, nil
		})
		for i := range 2 * scanMin {
			b.webhook(t, subs.ID(fmt.Sprint("busy", i)), "https://busy.example/", 10*time.Minute, "events/1")
		}
		quick := b.webhook(t, "quick", "https://quick.example/", 10*time.Minute, "events/2")
		defer lead(t, b, r, Config{})()
		appendFor := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); settle(5 * time.Millisecond) {
				b.append("other")
			}
		}
		b.append("events/1")
		appendFor(5 * time.Second)
		b.append("events/2")
		appendFor(time.Second)
		if n := b.pending(quick); n != 0 {
			t.Fatalf("%d streams pending after a second, want 0: the busy domain delays the delivery", n)
		}
	})
}

// One append causes a delivery for each of the 1,000 subscriptions of its stream.
func TestAllSubscriptionsOfAStreamAreDelivered(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		const all = 1000
		b, r := newFakeLog(), newReceiver(finish)
		for i := range all {
			b.webhook(t, subs.ID(fmt.Sprint(i)), fmt.Sprintf("https://h%d.example/", i), 10*time.Minute, "events/1")
		}
		defer lead(t, b, r, Config{})()
		for want := all; want <= 3*all; want += all {
			b.append("events/1")
			settle(time.Minute)
			if got := len(r.got()); got != want {
				t.Fatalf("%d deliveries, want %d", got, want)
			}
		}
		if n := count[subs.UpdateSubscriptions](b); n < 3*all/256 || n > 3*(all/256+2) {
			t.Fatalf("%d commands updated the subscriptions", n)
		}
	})
}

func TestPullWakeWritesOneEventPerGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(finish)
		b.append("wake/pool")
		number := b.create(t, "p", subs.Config{
			Kind: subs.PullWake, WakeStream: "wake/pool", LeaseTTL: 10 * time.Second, Streams: []stream.Name{"events/1"},
		})
		defer lead(t, b, r, Config{})()
		b.append("events/1")
		settle(time.Hour)
		if b.eventCount() != 1 || b.get(number).Generation != 1 {
			t.Fatalf("%d events in generation %d before a claim, want 1 and 1", b.eventCount(), b.get(number).Generation)
		}
		if _, err := propose(t.Context(), b, subs.Claim{ID: "p", Worker: "w1", WakeID: "w_x"}); err != nil {
			t.Fatal(err)
		}
		settle(9 * time.Second)
		if b.eventCount() != 1 {
			t.Fatalf("%d events while a worker holds the lease, want 1", b.eventCount())
		}
		settle(2 * time.Second)
		if b.eventCount() != 2 || b.get(number).Generation != 2 || b.get(number).Holder != "" {
			t.Fatalf("%d events after the lease, want a second: %+v", b.eventCount(), b.get(number))
		}
		if n := len(r.got()); n != 0 {
			t.Fatalf("%d requests for a pull-wake", n)
		}
	})
}

func TestLinkingStepsNeedNoPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeLog()
		for i := range 5000 {
			b.streams[stream.Name(fmt.Sprintf("events/%04d", i))] = &stream.State{Incarnation: uint64(i + 1), End: 10,
				ContentType: "application/json"}
		}
		b.lastNumber = 5000
		number := b.create(t, "p", subs.Config{Kind: subs.Webhook, URL: hook, Pattern: "events/*"})
		defer lead(t, b, newReceiver(finish), Config{})()
		settle(time.Second)
		if n := b.linkCount(number); n != 5000 || b.get(number).Linking {
			t.Fatalf("%d streams linked within a second by %d steps, want 5000", n, count[subs.Continue](b))
		}
	})
}

// Without due tasks, the scan loop must not use the CPU.
func TestTheScanLoopSleepsWithoutWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeLog()
		b.webhook(t, "s", hook, 30*time.Second, "events/1")
		defer lead(t, b, newReceiver(finish), Config{})()
		b.append("events/1")
		settle(time.Minute)
		scans := b.scanCount()
		settle(time.Hour)
		if n := b.scanCount() - scans; n > 61 {
			t.Fatalf("got %d scans in an hour without tasks", n)
		}
	})
}

// A task can be due by the clock of this node, but not yet by the time in the log. The commands
// then have no effect and must be repeated with a pause.
func TestAFastClockCausesFewCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(accept)
		b.webhook(t, "s", hook, 30*time.Second, "events/1")
		defer lead(t, b, r, Config{Now: func() time.Time { return time.Now().Add(5 * time.Second) }})()
		b.append("events/1")
		settle(32 * time.Second)
		if n := count[subs.ExpireLease](b); n == 0 || n > 30 {
			t.Fatalf("%d commands to end one lease, want some 25", n)
		}
		if n := len(r.got()); n != 2 {
			t.Fatalf("%d deliveries, want 2", n)
		}
	})
}

func TestWebhooksWaitForTheKeyEncryptionKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(finish)
		kek := make([]byte, 32)
		sealed, err := New(Config{KeyEncryptionKey: kek, Random: counting()}, b, b)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := sealed.ActiveKeyID(t.Context()); err != nil {
			t.Fatal(err)
		}
		number := b.webhook(t, "s", hook, 30*time.Second, "events/1")
		end := lead(t, b, r, Config{})
		b.append("events/1")
		settle(10 * time.Minute)
		if n := count[subs.StartWake](b); n != 0 || len(r.got()) != 0 {
			t.Fatalf("%d wakes and %d deliveries without a key", n, len(r.got()))
		}
		end()
		defer lead(t, b, r, Config{KeyEncryptionKey: kek})()
		settle(time.Second)
		if n := len(r.got()); n != 1 || b.pending(number) != 0 {
			t.Fatalf("%d deliveries with the key, want 1", n)
		}
	})
}

func TestDeletedSubscriptionsGetNoDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := newFakeLog(), newReceiver(respond500)
		b.webhook(t, "s", hook, 30*time.Second, "events/1")
		defer lead(t, b, r, Config{})()
		b.append("events/1")
		settle(500 * time.Millisecond)
		if _, err := propose(t.Context(), b, subs.Delete{ID: "s"}); err != nil {
			t.Fatal(err)
		}
		settle(time.Hour)
		if n := len(r.got()); n != 1 {
			t.Fatalf("%d deliveries, want the one before the deletion", n)
		}
		if b.subscriptionCount() != 0 {
			t.Error("the tombstone was not removed")
		}
	})
}

func TestTimersWithTheSameTimeFireWithoutAPause(t *testing.T) {
	b := newFakeLog()
	tasks := &leaderTasks{Deliverer: &Deliverer{store: b}}
	holding := func(timers int) *subs.Subscription {
		return &subs.Subscription{Number: 1, Group: subs.Group{Due: 5, Held: timers}}
	}
	for left, want := range map[int]bool{1000: true, 900: false} {
		b.subs[1] = holding(left)
		if got := tasks.isUnchanged(holding(1000), subs.TaskRunDeadlines); got != want {
			t.Errorf("with %d of 1000 timers left: got %t, want %t", left, got, want)
		}
	}
}
