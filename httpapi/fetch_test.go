package httpapi_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/stream/subs"
)

func TestFetchSharesStreamsAndCountsMessages(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", `[0, "1,]" , {"n": [2, 2]}]`, `[[3],4]`)
		tail := g.write("b%20c", `0`)
		first := g.fetch("one", `"max_messages":2`)
		a := first.has(`a 0-2 [0,"1,]"]`)
		g.equal([]bool{first.More, a.UpToDate}, "[true false]")
		second := g.fetch("two").parse()
		g.equal(second.text(), fmt.Sprintf(`{"streams":[{"stream":"b%%20c","lease":%d,"index":0,"next_index":1,"attempt":1,`+
			`"key_prefix":"b%%20c:%d:","up_to_date":true,"times":[[0,%d]],"messages":[0]}],"revoked":[],"more":false,`+
			`"lease_ttl_ms":30000,"waited_ms":0,"max_retry_after_ms":2592000000}`,
			second.Streams[0].Lease, tail.Incarnation, time.Now().UnixMilli()))
		g.fetch("two", acks(second.Streams[0].done())).has()

		lost := g.fetch("one", acks(a.done()), `"max_messages":2`)
		retry := g.fetch("one", acks(a.done()), `"max_messages":2`)
		g.equal(retry.text(), lost.text())
		a = retry.has(`a 2-4 [{"n": [2, 2]},[3]]`)
		g.fetch("one", acks(a.keptAt(4))).has()
		g.fetch("one", acks(a.ack(0, "")), `"max_streams":0`).has() // A cursor never moves back.
		g.fetch("two").has("a 4-5 [4]")
		g.fetch("two", `"stop":true`).has()
		g.fetch("one").has("a 4-5 [4]")
	})
}

func TestFetchCanCompleteAnAppend(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		const whole = `"whole_appends":true`
		g.write("a", "[0,1]", "[2,3,4]", "5")
		g.fetch("w", whole, `"max_messages":2`).has("a 0-2 [0,1]")
		g.fetch("w", whole, `"max_messages":3`).has("a 0-5 [0,1,2,3,4]")
		g.withService().fetch("w", whole, `"max_messages":3`).has("a 0-5 offset")
		g.pass(30 * time.Second)
		g.fetch("next", whole).has("a 0-1 [0] attempt 2")
	})
}

func TestFetchRefusesBadInput(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0")
		a := g.fetch("w").has("a 0-1 [0]")
		before := g.commands()
		for _, body := range []string{"", "{", "[]", "null", "{}", `{"worker":"w"}{}`, `{"worker":"` + strings.Repeat("w", 257) + `"}`} {
			g.post("fetch", body).wantRejection(g.T, 400, "INVALID_REQUEST")
		}
		for member, cause := range map[string]string{
			`"max_streams":-1`: "max_streams", `"max_streams":1001`: "max_streams", `"wait_ms":-1`: "wait_ms",
			`"max_messages":0`: "max_messages", `"max_messages":100001`: "max_messages", `"seq":1.5`: "seq", `"limit":1`: "limit",
			acks(`{"stream":"a","lease":1}`):                   "next_index",
			acks(`{"stream":"a","next_index":1}`):              "lease",
			acks(`{"lease":1,"next_index":1}`):                 "stream",
			acks(a.ack(1, `,"kept":true`)):                     "kept",
			acks(a.ack(1, `,"keep":true,"error":"e"`)):         "both",
			acks(a.ack(0, `,"retry_after_ms":1`)):              "without error",
			acks(a.ack(0, `,"error":"e","retry_after_ms":-1`)): "retry_after_ms",
			acks(a.done(), a.done()):                           "same lease",
			acks(slices.Repeat([]string{a.done()}, 1001)...):   "more than 1000",
		} {
			if got := g.fetch("w", member).wantRejection(g.T, 400, "INVALID_REQUEST"); !strings.Contains(fmt.Sprint(got), cause) {
				g.Errorf("got %v, want %q in it", got, cause)
			}
		}
		g.post("fetch", strings.Repeat(" ", 4<<20+1)).want(g, 413)
		do(g.s, "GET", groupPath+"/fetch", "").want(g, 405)
		do(g.s, "POST", subscriptionsPath+"none/fetch", `{"worker":"w"}`).wantRejection(g.T, 404, "SUBSCRIPTION_NOT_FOUND")
		for _, config := range []string{`{"type":"fetch","streams":["a"]}`, `{"type":"fetch","pattern":"*","min_interval_ms":1000}`} {
			do(g.s, "PUT", subscriptionsPath+"new", config).wantRejection(g.T, 400, "INVALID_REQUEST")
		}
		g.equal(g.commands(), before)
		g.post("claim", `{"worker":"w"}`).wantRejection(g.T, 400, "INVALID_REQUEST")

		g.fetch("w", acks(a.ack(2, ""))).has()
		g.equal(g.stuck("index", "error"), "[0 next_index is beyond the end of the stream]")
	})
}

func TestFetchWritesNothingWhileIdleAndWakesOneWaiter(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		before := g.commands()
		var waiting [5]<-chan *fetched
		for round := range 10 {
			for i := range waiting {
				if round > 0 {
					(<-waiting[i]).has()
				}
				waiting[i] = g.await(fmt.Sprint(i))
			}
		}
		g.equal(g.commands()-before, len(waiting)) // the registrations
		time.Sleep(time.Second)
		g.write("a", "0")
		synctest.Wait()
		g.equal(g.commands()-before, len(waiting)+1)
		var got []any
		for _, w := range waiting {
			if f := (<-w).parse(); len(f.Streams) > 0 {
				got = append(got, f.Streams, f.Waited)
			}
		}
		g.equal(got, "[[a 0-1 [0]] 1000]")
	})
}

// countingNode counts the looks at a subscription, and the searches for acknowledged messages.
type countingNode struct {
	*testNode
	looks, searches atomic.Int64
}

func (n *countingNode) Subscription(id subs.ID) (*subs.Subscription, bool) {
	n.looks.Add(1)
	return n.testNode.Subscription(id)
}

func (n *countingNode) FindMessage(name stream.Name, index uint64) (stream.Offset, uint64, error) {
	n.searches.Add(1)
	return n.testNode.FindMessage(name, index)
}

func (g *testGroup) count(inlinesMessages bool) *countingNode {
	n := &countingNode{testNode: g.n}
	cfg := httpapi.Config{Subscriptions: n, Webhooks: &fakeWebhooks{}}
	if !inlinesMessages {
		authenticator, key := authenticatorWith(g.T, []string{"subscribe"}, "*")
		cfg.Authenticator, g.headers = authenticator, []string{"Authorization", key}
	}
	g.s = g.n.serve(cfg)
	return n
}

func TestFetchWakesTheIdleWorkersOneAfterTheOther(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		const workers = 100
		n, full := g.count(true), g.await("full", `"max_streams":0`) // It must not hold up the others.
		var waiting []<-chan *fetched
		for i := range workers {
			waiting = append(waiting, g.await(fmt.Sprint(i)))
		}
		n.looks.Store(0)
		g.write("a", "0")
		g.ended(waiting[0]).has("a 0-1 [0]")
		if looks := n.looks.Load(); looks > workers/4 {
			t.Errorf("one message has caused %d looks at the subscription", looks)
		}

		g.post("pause", "{}")
		g.write("b", "0")
		g.write("c", "0")
		g.post("resume", "{}")
		synctest.Wait()
		g.write("d", "0")
		var got []string
		for synctest.Wait(); len(got) < 3; {
			i := slices.IndexFunc(waiting, func(w <-chan *fetched) bool { return len(w) > 0 })
			g.equal(i >= 0, true)
			got, waiting = append(got, (<-waiting[i]).parse().Streams[0].Stream), slices.Delete(waiting, i, i+1)
		}
		g.equal(slices.Sorted(slices.Values(got)), "[b c d]")

		do(g.s, "DELETE", groupPath, "").want(t, 204)
		for _, w := range append(waiting[1:], full) {
			g.ended(w).want(t, 404)
		}
	})
}

func TestFetchNeedsNoSearchForTheEndOfABatch(t *testing.T) {
	for _, isInline := range []bool{true, false} {
		withGroup(t, fetchGroup, func(g *testGroup) {
			n := g.count(isInline)
			g.write("a", "0", "[1,2]")
			a := g.fetch("w").parse().Streams[0]
			g.write("a", "[3,4]")
			g.fetch("w", acks(a.keptAt(0))).has()
			a = g.fetch("w", acks(a.done())).parse().Streams[0]
			g.equal([]any{a.Index, a.NextIndex, n.searches.Load()}, "[3 5 0]")
			a = g.fetch("w", acks(a.ack(4, ""))).parse().Streams[0]
			g.equal([]any{a.Index, a.NextIndex, n.searches.Load()}, "[4 5 1]")
		})
	}
}

func TestFetchEndsItsWait(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "[0,1]")
		a := g.fetch("w", `"seq":1`).has("a 0-2 [0,1]")
		for range 4 { // The renewals outlast the first lease period.
			waiting := g.await("w", `"seq":2`, acks(a.keptAt(0)))
			time.Sleep(10 * time.Second)
			g.equal(g.ended(waiting).parse().Revoked, "[]")
		}
		older := g.await("w", `"seq":3`, acks(a.keptAt(1)))
		newer := g.await("w", `"seq":4`, acks(a.done()))
		g.ended(older).has()
		g.fetch("w", `"seq":3`).wantRejection(g.T, 409, "FENCED")
		g.fetch("w", `"seq":3`, acks(a.keptAt(1))).wantRejection(g.T, 409, "FENCED")
		g.ended(g.await("w", `"seq":5`, `"stop":true`)).has()
		g.ended(newer).has()

		waiting := g.await("other")
		do(g.s, "DELETE", groupPath, "").want(g, 204)
		g.ended(waiting).wantRejection(g.T, 404, "SUBSCRIPTION_NOT_FOUND")
	})
}

func TestFetchOfAnExclusiveWorker(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0")
		g.write("b", "0")
		g.write("c", "0")
		a := g.fetch("one", `"exclusive":true`).has("a 0-1 [0]")
		g.equal(g.fetch("two").parse().More, false)
		waiting := g.await("two")
		g.equal(len(waiting), 0)
		g.fetch("one", `"exclusive":true,"stop":true`, acks(a.keptAt(0))).has()
		g.ended(waiting).has("b 0-1 [0]")
		g.fetch("three", `"exclusive":true`).has()
	})
}

// pass lets time go by, and then runs the timers as the leader does.
func (g *testGroup) pass(d time.Duration) {
	time.Sleep(d)
	g.n.apply(true, subs.Wrap(subs.RunDeadlines{Number: sequenceOf(g.T, g.n, "g")}))
}

func TestFetchBacksOffAcrossWorkers(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "[0,1,2]")
		a := g.fetch("0").has("a 0-3 [0,1,2]")
		for i, seconds := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
			for range 2 { // A retry counts once.
				g.fetch(fmt.Sprint(i), acks(a.failedAt(1))).has()
			}
			g.pass(seconds * 790 * time.Millisecond)
			g.fetch(fmt.Sprint(i + 1)).has()
			g.pass(seconds * 420 * time.Millisecond)
			a = g.fetch(fmt.Sprint(i + 1)).has(fmt.Sprint("a 1-3 [1,2] attempt ", i+2))
		}
		g.fetch("8", acks(a.ack(2, ""))).has("a 2-3 [2]")
	})
}

func TestFetchOfAFailingWorkerYields(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		for _, name := range []stream.Name{"a", "b", "c"} {
			g.write(name, "0")
			g.fetch("broken", acks(g.fetch("broken").has(string(name)+" 0-1 [0]").failedAt(0))).has()
		}
		g.fetch("healthy").has()
		broken := g.await("broken", `"max_streams":9`)
		g.write("d", "0")
		time.Sleep(400 * time.Millisecond)
		g.fetch("healthy").has("d 0-1 [0]")
		synctest.Wait()
		g.write("e", "0")
		g.write("f", "0")
		f := <-broken
		e := f.has("e 0-1 [0]")
		g.equal([]any{f.Waited, f.More}, "[900 false]")
		g.pass(time.Second)
		probes := (<-g.await("broken", acks(e.keptAt(0)), `"max_streams":9`)).parse().Streams
		g.equal(len(probes), 2)
		g.equal(len(g.fetch("broken", acks(e.done(), probes[0].keptAt(0), probes[1].keptAt(0)), `"max_streams":9`).parse().Streams), 2)
	})
}

func TestFetchOfAFailingWorkerIsNotLimitedByADeadOne(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.fetch("dead").has()
		for _, name := range []stream.Name{"a", "b", "c"} {
			g.write(name, "0")
			g.fetch("alive", acks(g.fetch("alive").has(string(name)+" 0-1 [0]").failedAt(0))).has()
		}
		g.write("d", "0")
		g.write("e", "0")
		(<-g.await("alive", `"max_streams":9`)).has("d 0-1 [0]", "e 0-1 [0]")
	})
}

func TestFetchOfAnExclusiveWorkerGoesOnBesideASlowCall(t *testing.T) {
	const exclusive = `"exclusive":true`
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.fetch("standby", exclusive).has()
		g.write("slow", "0")
		slow := g.fetch("active", exclusive).has("slow 0-1 [0]").keptAt(0)
		for _, name := range []stream.Name{"a", "b", "c", "d", "e"} {
			g.write(name, "0")
			batch := g.fetch("active", exclusive, acks(slow)).has(string(name) + " 0-1 [0]")
			g.fetch("active", exclusive, acks(slow, batch.failedAt(0))).has()
		}
	})
}

func TestFetchLeavesAShareToIdleWorkers(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		workers := []string{"first", "second", "third"}
		for _, worker := range workers {
			g.fetch(worker).has()
		}
		for n := range 12 {
			g.write(stream.Name(fmt.Sprint("s", n)), "0")
		}
		for _, worker := range workers {
			g.equal(len(g.fetch(worker, `"max_streams":16`).parse().Streams), 4)
		}
	})
}

func TestFetchGivesIdleWorkersAHeadStart(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0")
		g.write("b", "[0,1]")
		held := g.fetch("busy", `"max_streams":2`).parse().Streams
		g.fetch("idle").has()
		waiting := g.await("busy", acks(held[0].keptAt(0), held[1].ack(1, "")))
		g.fetch("idle").has("b 1-2 [1]")

		g.fetch("dead").has()
		g.write("c", "0")
		time.Sleep(20 * time.Millisecond)
		g.ended(waiting).has("c 0-1 [0]")
	})
}

// vanishingWorker is a node on which a worker is removed after some more reads of its record.
type vanishingWorker struct {
	*testNode
	reads atomic.Int64
}

func (n *vanishingWorker) WatchGroup(number uint64, worker string) (<-chan struct{}, func() bool, func(subs.Demand), func()) {
	changed, _, enqueue, stop := n.testNode.WatchGroup(number, worker)
	return changed, func() bool { return true }, enqueue, stop
}

func (n *vanishingWorker) Worker(number uint64, name string) (*subs.Worker, error) {
	if n.reads.Add(-1) < 0 {
		return nil, nil
	}
	return n.testNode.Worker(number, name)
}

func TestFetchSurvivesTheRemovalOfItsWorker(t *testing.T) {
	for reads := range int64(6) {
		withGroup(t, fetchGroup, func(g *testGroup) {
			n := &vanishingWorker{testNode: g.n}
			n.reads.Store(100)
			g.s = g.n.serve(httpapi.Config{Subscriptions: n, Webhooks: &fakeWebhooks{}})
			g.write("a", "0")
			a := g.fetch("busy").has("a 0-1 [0]")
			g.fetch("dead").has()
			waiting := g.await("busy", acks(a.keptAt(0)))
			n.reads.Store(reads)
			g.write("b", "0")
			(<-waiting).parse()
		})
	}
}

// Our clients release a stream in one request, and wait in the next.
func TestFetchGivesAHeadStartAfterASeparateRelease(t *testing.T) {
	for _, isIdleAlive := range []bool{true, false} {
		withGroup(t, fetchGroup, func(g *testGroup) {
			g.write("a", "0")
			g.write("b", "[0,1]")
			held := g.fetch("busy", `"max_streams":2`).parse().Streams
			g.fetch("idle").has()
			g.fetch("busy", acks(held[0].keptAt(0), held[1].ack(1, ""))).has()
			waiting := g.await("busy", acks(held[0].keptAt(0)))
			if isIdleAlive {
				g.fetch("idle").has("b 1-2 [1]")
				(<-waiting).has()
				return
			}
			time.Sleep(20 * time.Millisecond)
			g.ended(waiting).has("b 1-2 [1]")
		})
	}
}

// With a real clock, such a wait could end before its head start, and again in each retry.
func TestFetchWithAShortWaitGivesNoHeadStart(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0")
		a := g.fetch("busy").has("a 0-1 [0]")
		g.fetch("dead").has()
		g.write("b", "0")
		began := time.Now()
		g.fetch("busy", acks(a.keptAt(0)), `"wait_ms":1`).has("b 0-1 [0]")
		g.equal(time.Since(began), time.Duration(0))
	})
}

func TestFetchAfterAnExpiry(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "[0,1,2,3]")
		a := g.fetch("frozen").has("a 0-4 [0,1,2,3]")
		g.pass(30 * time.Second)
		g.equal(g.fetch("frozen", acks(a.keptAt(2))).parse().Revoked, []uint64{a.Lease})
		a = g.fetch("frozen", acks(a.ack(1, "")), `"max_streams":2`).has("a 1-2 [1]")
		g.pass(30 * time.Second)
		g.fetch("other").has("a 1-2 [1] attempt 2")
		g.fetch("frozen", acks(a.done())).has()
		g.fetch("other").has("a 1-2 [1] attempt 2")
	})
}

func TestFetchSearchesFurtherAfterARepeatedExpiry(t *testing.T) {
	for expiries, want := range map[int]int{1: 100, 2: 1000} {
		withGroup(t, fetchGroup, func(g *testGroup) {
			g.write("a", "["+strings.Repeat("0,", 1100)+"0]")
			for i := range expiries {
				g.fetch(fmt.Sprint("dead", i)).want(g, 200)
				g.pass(30 * time.Second)
			}
			singles := 0
			for b := g.fetch("w").parse().Streams[0]; b.NextIndex == b.Index+1; singles++ {
				b = g.fetch("w", acks(b.done())).parse().Streams[0]
			}
			g.equal(singles, want)
		})
	}
}

func TestFetchCountsTheMessageThatKillsItsWorker(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", `[0,1,2,3,4]`)
		g.write("b", `[0,1,"kill",3]`)
		g.write("c", `[0,1,2,3,4]`)
		var deadLetters, finished []string
		worker := 0
		for range 100 {
			batches := g.fetch(fmt.Sprint(worker), `"max_streams":9`, acks(finished...)).parse().Streams
			finished = nil
			for _, b := range batches {
				if finished = append(finished, b.done()); b.Attempt > 4 {
					deadLetters = append(deadLetters, b.String())
				} else if strings.Contains(string(b.Messages), "kill") {
					worker, finished = worker+1, nil
					break
				}
			}
			g.pass(5 * time.Second)
		}
		g.equal(deadLetters, `[b 2-3 ["kill"] attempt 5]`)
		g.equal(g.status()["pending_streams"], nil)
	})
}

func TestFetchAndClaimsExcludeEachOther(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		start := g.write("a", "0")
		g.write("a", "[1,2,3]")
		g.write("b", "0")
		both := g.fetch("new", `"max_streams":2`).parse().Streams
		g.post("claim", `{"worker":"old"}`).wantRejection(g.T, 409, "ALREADY_CLAIMED")
		g.fetch("new", `"max_streams":0`, acks(both[0].ack(2, ""), both[1].failedAt(0))).has()
		old := queueWorker{t: g.T}
		old.read(g.post("claim", `{"worker":"old"}`))
		g.equal([]any{old.stream("a").AckedOffset, old.stream("a").HasPending, old.stream("b").HasPending}, []any{start, true, false})
		g.fetch("new").has()
		g.equal(g.post("skip", `{"stream":"a"}`).parseJSON(g.T)["skipped"], 2) // the rest of the append
	})
}

func TestFetchLeasesOnlyDuringAWake(t *testing.T) {
	for _, config := range []string{
		`{"type":"webhook","pattern":"*","webhook":{"url":"https://h.example/"}}`,
		`{"type":"pull-wake","pattern":"*","wake_stream":"wakes/g","min_interval_ms":5000}`,
	} {
		withGroup(t, config, func(g *testGroup) {
			number := sequenceOf(g.T, g.n, "g")
			token := fmt.Sprintf(`"token":"%d.1"`, number)
			g.write("a", "0")
			g.fetch("w", token).has()
			g.n.apply(true, subs.Wrap(subs.StartWake{Number: number, WakeID: "w"}))
			if strings.Contains(config, "webhook") {
				g.fetch("w").wantRejection(g.T, 401, "TOKEN_INVALID")
			}
			a := g.fetch("w", token).has("a 0-1 [0]")
			g.fetch("w", token, `"stop":true`, acks(a.keptAt(0))).has()
			g.write("b", "0")
			g.fetch("w", token, acks(a.done())).has()
			g.equal(g.status()["pending_streams"], 1)
		})
	}
}

func TestFetchAtALaggingNode(t *testing.T) {
	for _, hasLease := range []bool{false, true} {
		g := (&testGroup{T: t, n: newLaggingNode(t)}).through(httpapi.Config{})
		g.n.now = func() time.Time { return time.Unix(1_900_000_000, 0) }
		g.n.apply(true, subs.Wrap(subs.Create{ID: "g", Config: subs.Config{Kind: subs.FetchOnly, Pattern: "*", LeaseTTL: time.Minute}}))
		g.write("a", "0")
		number := sequenceOf(t, g.n, "g")
		g.n.apply(hasLease, subs.Wrap(subs.Fetch{Number: number, Worker: "w", StreamsMax: 1}))
		g.n.apply(false, appendTo("a", jsonType, "[1,2]"))
		w, _ := g.n.log.Worker(number, "w")
		behind := g.n.behind
		g.fetch("w").has("a 0-3 [0,1,2]")
		g.n.behind = behind
		a := fetchedBatch{Stream: "a", Lease: w.Leases[0].Token}
		g.fetch("w", acks(a.ack(2, ""))).has("a 2-3 [2]")
		g.n.behind = behind
		g.fetch("w", acks(a.ack(1, ""))).has("a 2-3 [2]") // Only the response needs newer data.
	}
}

func TestASkipDropsTheAppendOfAClaimedWake(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		g.write("a", "[0,1]", "2")
		g.post("skip", `{"stream":"a"}`).wantRejection(g.T, 409, "INVALID_OFFSET")
		g.post("claim", `{"worker":"w"}`).want(g, 200)
		g.equal(g.post("skip", `{"stream":"a"}`).parseJSON(g.T)["skipped"], 2)
	})
}
