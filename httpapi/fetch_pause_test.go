package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/stream/subs"
)

func TestFetchWaitsDuringAPause(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		g.write("a", "[0,1]")
		a := g.fetch("w").has("a 0-2 [0,1]")
		busy, since := g.await("w", acks(a.keptAt(0))), nowInJSON()
		g.withKey("read append", "**").post("pause", "").want(g, 403)
		g.post("pause", "").want(g, 204)
		f := g.ended(busy).parse()
		g.equal([]any{f.Paused, f.More, f.Revoked}, "[true false []]")
		g.fetch("w", acks(a.ack(1, ""))).has()
		time.Sleep(time.Minute)
		g.post("pause", "").want(g, 204)
		do(g.s, "PUT", groupPath, wakeGroup).want(g, 200)
		g.post("claim", `{"worker":"old"}`).wantRejection(g.T, 409, "NO_PENDING_WORK")
		g.equal(g.health("status", "paused_at", "unattended_since", "absent_workers"), []any{"active", since, nil, 1}) // It has sent no request.
		idle := g.await("w")
		g.post("resume", "").want(g, 204)
		f = g.ended(idle)
		f.has("a 1-2 [1]")
		g.equal(f.Paused, false)
	})
}

func TestPauseAndResumeRefuseFields(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		for _, action := range []string{"pause", "resume"} {
			before := g.commands()
			for _, body := range []string{`{"stream":"a"}`, "[]", "null", "{", "{}{}"} {
				g.post(action, body).wantRejection(g.T, 400, "INVALID_REQUEST")
			}
			g.equal(g.commands(), before)
			g.post(action, "{ }\n").want(g, 204)
			g.equal(g.status()["paused_at"] != nil, action == "pause")
		}
	})
}

func TestAPauseHoldsBackWakes(t *testing.T) {
	for _, config := range []string{wakeGroup, `{"type":"webhook","pattern":"*","webhook":{"url":"https://h.example/"}}`} {
		withGroup(t, config, func(g *testGroup) {
			number := sequenceOf(g.T, g.n, "g")
			nextTask := func() subs.Task {
				s, _ := g.n.Subscription("g")
				task, _ := s.NextTask()
				return task
			}
			g.write("wakes/g")
			g.write("a", "0")
			g.n.apply(true, subs.Wrap(subs.StartWake{Number: number, WakeID: "w"}))
			g.post("pause", "").want(g, 204)
			g.n.apply(true, subs.Wrap(subs.DeliveryFailed{Number: number, Generation: 1, WakeID: "w"}))
			time.Sleep(2 * time.Second)
			g.n.apply(true, subs.Wrap(subs.RetryDelivery{Number: number, Generation: 1, WakeID: "w"}))
			g.equal(nextTask(), subs.NoTask)
			g.post("resume", "").want(g, 204)
			g.equal(nextTask(), subs.TaskWake)
		})
	}
}

func TestFetchAfterAChangeOfTheLeasePeriod(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		for _, body := range []string{"", "{}", `{"lease_ttl_ms":999}`, `{"lease_ttl_ms":600001}`, `{"lease_ttl_ms":"5s"}`} {
			g.post("lease", body).wantRejection(g.T, 400, "INVALID_REQUEST")
		}
		g.write("a", "0")
		a := g.fetch("early").has("a 0-1 [0]")
		waiting := g.await("early", acks(a.keptAt(0)))
		g.post("lease", `{"lease_ttl_ms":2000}`).want(g, 204)
		g.equal((<-waiting).parse().Lease, 30000)
		for _, ms := range []string{"30000", "2000", "5000"} {
			do(g.s, "PUT", groupPath, strings.Replace(wakeGroup, "{", `{"lease_ttl_ms":`+ms+",", 1)).want(g, 200)
		}
		do(g.s, "PUT", groupPath, strings.Replace(wakeGroup, `"*"`, `"a/*"`, 1)).want(g, 409)
		g.equal(g.fetch("early", acks(a.keptAt(0))).parse().Lease, 2000) // This response is lost.
		g.write("b", "0")
		g.fetch("late").has("b 0-1 [0]")
		g.pass(2 * time.Second)
		b := g.fetch("next", `"max_streams":9`).has("b 0-1 [0] attempt 2")

		g.post("lease", `{"lease_ttl_ms":5000}`).want(g, 204)
		g.pass(4 * time.Second)
		g.fetch("last").has()
		g.fetch("next", acks(b.done())).has()
		g.pass(14 * time.Second)
		g.fetch("last").has("a 0-1 [0] attempt 2")
	})
}

func TestARevocationOutlastsALongerLeasePeriod(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "[0,1]")
		a := g.fetch("frozen").has("a 0-2 [0,1]")
		g.post("skip", `{"stream":"a"}`).want(g, 200)
		g.post("lease", `{"lease_ttl_ms":60000}`).want(g, 204)
		g.pass(45 * time.Second)
		g.fetch("other").has()
		g.equal(g.fetch("frozen", acks(a.keptAt(0))).parse().Revoked, []uint64{a.Lease})
		g.pass(15 * time.Second)
		g.fetch("other").has("a 1-2 [1]")
	})
}

func TestARawWakeKeepsItsLongerLeasePeriod(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		g.write("a", "0")
		var claim map[string]any
		ack := func(members string) *response {
			return do(g.s, "POST", groupPath+"/ack", fmt.Sprintf(`{"wake_id":%q,"generation":%v%s}`, claim["wake_id"], claim["generation"], members),
				"Authorization", fmt.Sprint("Bearer ", claim["token"]))
		}
		claim = g.post("claim", `{"worker":"w"}`).parseJSON(g.T)
		g.post("lease", `{"lease_ttl_ms":10000}`).want(g, 204)
		g.post("lease", `{"lease_ttl_ms":2000}`).want(g, 204)
		for range 3 {
			time.Sleep(25 * time.Second)
			ack("").want(g, 200)
		}
		ack(`,"done":true`).want(g, 200)
		claim = g.post("claim", `{"worker":"w"}`).parseJSON(g.T)
		time.Sleep(2 * time.Second)
		ack("").wantRejection(g.T, 409, "FENCED")
	})
}

func TestFetchWaitsForAChosenDelay(t *testing.T) {
	for ms, want := range map[uint64]time.Duration{0: subs.RetryAfterMin, 90_000: 90 * time.Second, 1 << 63: subs.RetryAfterMax} {
		withGroup(t, fetchGroup, func(g *testGroup) {
			g.write("a", "0")
			g.fetch("w", acks(g.fetch("w").has("a 0-1 [0]").ack(0, fmt.Sprint(`,"error":"e","retry_after_ms":`, ms)))).has()
			g.pass(want - time.Millisecond)
			g.fetch("w").has()
			g.pass(time.Millisecond)
			g.equal(g.fetch("w").has("a 0-1 [0] attempt 2").Crashes, 0)
		})
	}
}

func TestChosenDelaysDoNotLengthenTheBackoff(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0")
		for range 7 {
			g.fetch("w", acks(g.fetch("w").parse().Streams[0].ack(0, `,"error":"e","retry_after_ms":100`))).has()
			g.pass(time.Second)
		}
		a := g.fetch("w").has("a 0-1 [0] attempt 8")
		for i, backoff := range []time.Duration{time.Second, 2 * time.Second} {
			g.fetch("w", acks(a.failedAt(0))).has()
			g.pass(backoff - time.Millisecond)
			g.fetch("w").has()
			g.pass(time.Millisecond)
			a = g.fetch("w").has(fmt.Sprint("a 0-1 [0] attempt ", 9+i))
		}
	})
}

func TestATrimOfTheFailedMessageEndsItsDelay(t *testing.T) {
	const failure, wait = `,"error":"e"`, `,"error":"e","retry_after_ms":600000`
	for i := range 4 {
		isRetention, later, counter := i%2 == 1, []string{failure, wait}[i/2], []string{"failing_streams", "waiting_streams"}[i/2]
		withGroup(t, fetchGroup, func(g *testGroup) {
			c := create("a", jsonType, "[0]")
			if isRetention {
				c.Retention.Bytes = 2 // one message
			}
			trimTo := func(to stream.Offset) {
				if isRetention {
					g.n.apply(true, stream.Trim{Name: "a"})
				} else {
					g.n.apply(true, stream.Trim{Name: "a", To: &to})
				}
			}
			first, second := g.n.apply(true, c), g.write("a", "1")
			g.fetch("w", acks(g.fetch("w").has("a 0-2 [0,1]").ack(1, later))).has()
			trimTo(first) // The failed message stays.
			g.fetch("w").has()
			g.equal(g.health(counter), "[1]")

			third, waiting := g.write("a", "2"), g.await("w")
			trimTo(second)
			g.equal(g.status()[counter], nil)
			a := g.ended(waiting).has("a 2-3 [2] trimmed")

			g.write("a", "3")
			trimTo(third) // during the call
			g.fetch("w", acks(a.ack(2, later))).has("a 3-4 [3] trimmed")
		})
	}
}
