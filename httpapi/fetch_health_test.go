package httpapi_test

import (
	"fmt"
	"testing"
	"time"

	"mainstem/stream"
)

// health returns members of the subscription, which the listing must have too.
func (g *testGroup) health(members ...string) []any {
	g.Helper()
	listed := do(g.s, "GET", subscriptionsPath[:len(subscriptionsPath)-1], "").parseJSON(g.T)["subscriptions"]
	g.equal(membersOf([]any{g.status()}, members...), membersOf(listed, members...))
	return membersOf(listed, members...)
}

func nowInJSON() float64 { return float64(time.Now().UnixMilli()) }

func TestFetchStatusShowsABacklogWithoutWorkers(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.fetch("dead").has()
		time.Sleep(time.Minute)
		g.write("a", "0")
		g.write("b", "0")
		since := nowInJSON()
		time.Sleep(29 * time.Second)
		g.equal(g.health("unattended_since", "absent_workers"), "[<nil> <nil>]")
		time.Sleep(time.Second)
		g.equal(g.health("unattended_since", "absent_workers"), []any{since, 1})
		g.fetch("new").has("a 0-1 [0]")
		g.equal(g.health("unattended_since", "absent_workers"), "[<nil> 1]")
		g.equal(membersOf(g.status()["workers"], "worker", "absent"), "[dead true new <nil>]")
	})
}

func TestFetchStatusCountsStandbysAndFullWorkers(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.fetch("standby", `"exclusive":true`).has()
		g.write("a", "0")
		g.write("b", "0")
		a, since := g.fetch("w", `"exclusive":true`).has("a 0-1 [0]"), nowInJSON()
		for range 4 {
			(<-g.await("w", `"exclusive":true,"max_streams":0`, acks(a.keptAt(0)))).has()
		}
		g.equal(g.health("unattended_since", "absent_workers", "running_since"), []any{nil, nil, since})
		g.fetch("w", `"max_streams":0`, acks(a.done())).has()
		g.equal(g.health("absent_workers", "running_since"), "[<nil> <nil>]") // The standby has had no time yet.
		g.fetch("standby", `"stop":true`).has()
		for range 9 { // An abandoned call has the only slot.
			(<-g.await("w", `"max_streams":0`)).has()
			g.equal(g.health("unattended_since", "absent_workers"), "[<nil> <nil>]")
		}
	})
}

func TestSubscriptionStatusShowsAnUnclaimedBacklog(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		g.write("a", "0")
		since := nowInJSON()
		time.Sleep(time.Minute)
		g.equal(g.health("unattended_since"), []any{since})
		g.post("claim", `{"worker":"old"}`).want(g, 200)
		g.equal(g.health("unattended_since"), "[<nil>]")
	})
}

func TestFetchStatusCountsStuckStreamsWithoutChosenDelays(t *testing.T) {
	for delay, want := range map[string]any{"": 1, `,"retry_after_ms":1000`: nil} {
		withGroup(t, fetchGroup, func(g *testGroup) {
			g.write("a", "0")
			for range 5 {
				g.equal(g.health("stuck_streams"), "[<nil>]")
				g.fetch("w", acks(g.fetch("w").parse().Streams[0].ack(0, `,"error":"e"`+delay))).has()
				g.pass(time.Minute)
			}
			g.equal(g.health("stuck_streams"), []any{want})
		})
	}
}

func TestFetchStatusHasTheLagInMessages(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0", "[1,2,3,4]")
		g.write("b", "0")
		both := g.fetch("w", `"max_streams":2`).parse().Streams
		g.fetch("w", acks(both[0].failedAt(3), both[1].done())).has()
		streams := do(g.s, "GET", groupPath+"?view=lag", "").parseJSON(g.T)["streams"]
		g.equal(membersOf(streams, "index", "lag", "pending"), "[3 2 true 1 0 <nil>]")
		g.equal(g.stuck("index", "lag"), "[3 2]")
	})
}

func TestSubscriptionStatusCountsLostData(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		lost := func() []any { return g.health("lost_streams", "lost_bytes") }
		for _, name := range []string{"handled", "expired", "deleted"} { // Each message has two bytes.
			do(g.s, "PUT", base+name, "[0,1]", "Content-Type", "application/json", "Stream-TTL", "60").want(g, 201)
		}
		g.fetch("w", `"stop":true`, acks(g.fetch("w").has("handled 0-2 [0,1]").done())).has()
		g.n.apply(true, stream.Delete{Name: "deleted"}, stream.Trim{Name: "trimmed", To: new(g.write("trimmed", "0"))})
		g.equal(lost(), "[<nil> <nil>]")
		time.Sleep(time.Hour)
		do(g.s, "GET", base+"handled", "").want(g, 404)
		do(g.s, "GET", base+"expired", "").want(g, 404)
		g.equal(lost(), "[1 4]")

		limited := create("limited", jsonType, "[0]")
		limited.Retention.Bytes = 2
		g.n.apply(true, limited)
		for i := range 3 {
			g.write("limited", "0")
			g.n.apply(true, stream.Trim{Name: "limited"})
			g.equal(lost(), fmt.Sprintf("[2 %d]", 6+2*i))
		}
		g.equal(g.health("lost_at"), []any{nowInJSON()})
	})
}
