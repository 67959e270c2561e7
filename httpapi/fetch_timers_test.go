package httpapi_test

import (
	"fmt"
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/stream/subs"
)

func (b fetchedBatch) waitsAt(next uint64, delay time.Duration) string {
	return b.ack(next, fmt.Sprint(`,"error":"later","retry_after_ms":`, delay.Milliseconds()))
}

func (g *testGroup) subscription() *subs.Subscription {
	sub, _ := g.n.Subscription("g")
	return sub
}

func TestAWaitIsNeitherABacklogNorAFailure(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "[0,1]")
		g.fetch("w", acks(g.fetch("w").has("a 0-2 [0,1]").failedAt(1))).has()
		g.pass(time.Second)
		g.fetch("w", acks(g.fetch("w").has("a 1-2 [1] attempt 2").waitsAt(1, 48*time.Hour))).has()
		due := nowInJSON() + 48*3600_000
		g.write("a", "2")
		g.pass(47 * time.Hour)
		g.equal(g.health("waiting_streams", "failing_streams", "unattended_since"), "[1 <nil> <nil>]")
		g.equal([]any{g.stuck("stream"), g.subscription().Pending, g.subscription().LagsSince()}, "[[] 0 0]")
		streams := do(g.s, "GET", groupPath+"?view=lag", "").parseJSON(g.T)["streams"]
		g.equal(membersOf(streams, "lag", "pending", "retry_at"), []any{2, nil, due})

		g.pass(time.Hour)
		g.equal(float64(g.subscription().LagsSince()), due)
		g.equal(g.health("waiting_streams", "failing_streams"), "[<nil> <nil>]")
		g.fetch("w", acks(g.fetch("w").has("a 1-3 [1,2] attempt 3").failedAt(1))).has()
		g.equal(g.health("failing_streams"), "[1]")
	})
}

func TestADeleteASkipOrARewindEndsAWait(t *testing.T) {
	for config, want := range map[string]string{
		fetchGroup: "by pattern", `{"type":"fetch","pattern":"*","streams":["a"]}`: "by name",
	} {
		withGroup(t, config, func(g *testGroup) {
			wait := func(batch string) {
				b := g.fetch("w").has(batch)
				g.fetch("w", acks(b.waitsAt(b.Index, time.Hour))).has()
				g.equal(g.health("waiting_streams"), "[1]")
			}
			g.write("a", "0", "1")
			wait("a 0-2 [0,1]")
			g.post("skip", `{"stream":"a"}`).want(g, 200)
			wait("a 1-2 [1]")
			g.post("rewind", `{"stream":"a","offset":"-1"}`).want(g, 204)
			wait("a 0-2 [0,1]")
			g.n.apply(true, stream.Delete{Name: "a"})
			g.equal(g.health("waiting_streams", "lost_bytes"), "[<nil> <nil>]")
			g.write("a", fmt.Sprintf("%q", want))
			g.fetch("w").has(fmt.Sprintf("a 0-1 [%q]", want))
		})
	}
}

func TestAWaitingMessageThatExpiresIsLostData(t *testing.T) {
	withGroup(t, `{"type":"fetch","pattern":"*","streams":["a"]}`, func(g *testGroup) {
		create := func(body string) {
			do(g.s, "PUT", base+"a", body, "Content-Type", "application/json", "Stream-TTL", "600").want(g, 201)
		}
		create("[0]")
		g.fetch("w", acks(g.fetch("w").has("a 0-1 [0]").waitsAt(0, 2*time.Hour))).has()
		time.Sleep(time.Hour)
		create("[1]") // This ends the old stream too.
		g.equal(g.health("waiting_streams", "lost_streams", "lost_bytes"), "[<nil> 1 2]")
		g.fetch("w").has("a 0-1 [1]")
	})
}

func TestFetchReturnsAppendTimes(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		start := time.Now().UnixMilli()
		for i := range 40 { // Two appends share each time.
			g.write("a", "[0,0]")
			time.Sleep(time.Duration(i%2) * time.Second)
		}
		g.post("skip", `{"stream":"a","offset":"index:3"}`).want(g, 200)
		want := [][2]int64{{3, start}}
		for i := int64(1); i < 19; i++ {
			want = append(want, [2]int64{4 * i, start + 1000*i})
		}
		for _, client := range []*testGroup{g, g.withKey("subscribe", "*")} { // with and without the messages
			g.equal(client.fetch("w", `"max_messages":70`).parse().Streams[0].Times, want)
		}
		g.n.apply(true, stream.Create{Name: "fork", Fork: &stream.Fork{Source: "a"}})
		g.write("fork", "1")
		g.post("rewind", `{"stream":"fork","offset":"index:75"}`).want(g, 204)
		g.equal(g.fetch("other").has("fork 75-80 [0,0,0,0,0]").Times, [][2]int64{{75, start + 18_000}, {76, start + 19_000}})
	})
}

func TestAKilledWorkerIsNoFailingHandler(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0")
		for _, batch := range []string{"a 0-1 [0]", "a 0-1 [0] attempt 2"} {
			g.fetch("killed").has(batch)
			since := nowInJSON()
			g.pass(30 * time.Second)
			g.equal(g.health("failing_streams", "unattended_since"), []any{nil, since})
			g.equal(g.stuck("stream"), "[]")
			g.post("skip", `{"stream":"a"}`).want(g, 409)
		}
		g.fetch("killed").has("a 0-1 [0] attempt 3")
		g.pass(30 * time.Second)
		g.equal(g.stuck("crashes", "error"), "[3 the lease of worker killed has expired]")
	})
}

func TestAPauseShowsWhichWorkersAreAlive(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.fetch("dead").has()
		g.post("pause", "").want(g, 204)
		g.write("a", "0")
		for start := time.Now(); time.Since(start) < 70*time.Second; {
			(<-g.await("alive")).has()
		}
		g.equal(membersOf(g.status()["workers"], "worker", "absent"), "[alive <nil> dead true]")
		g.post("resume", "").want(g, 204)
		g.equal(g.health("unattended_since"), "[<nil>]")

		g.post("pause", "").want(g, 204)
		time.Sleep(30 * time.Second)
		g.equal(g.health("absent_workers", "unattended_since"), "[2 <nil>]")
		g.post("resume", "").want(g, 204)
		g.equal(g.health("unattended_since")[0] != nil, true)
	})
}
