package httpapi_test

import (
	"testing"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/stream/subs"
)

func TestFetchExpiresOnlyTheLeasesThatTheWorkerStillHas(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("recreated", "0")
		g.write("rewound", "0")
		g.fetch("dead", `"max_streams":2`).has("recreated 0-1 [0]", "rewound 0-1 [0]")
		g.pass(20 * time.Second)
		g.n.apply(true, stream.Delete{Name: "recreated"})
		g.write("recreated", "1")
		g.post("rewind", cursorAt("rewound", "-1")).want(g, 204)
		g.fetch("alive").has("recreated 0-1 [1]")
		g.pass(15 * time.Second)
		g.fetch("third").has()
	})
}

func TestFetchIgnoresAnAckForTheLeaseOfAnotherWorker(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "[0,1]")
		a := g.fetch("owner").has("a 0-2 [0,1]")
		g.fetch("other", acks(a.ack(1, ""))).has()
		g.equal(g.fetch("owner").has("a 0-2 [0,1]").Lease, a.Lease)
	})
}

func TestFetchIgnoresALateAckDuringAClaim(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		g.write("a", "0")
		a := g.fetch("frozen").has("a 0-1 [0]")
		g.pass(30 * time.Second)
		g.post("claim", `{"worker":"old"}`).want(g, 200)
		g.fetch("frozen", acks(a.done())).has()
		g.equal(g.status()["pending_streams"], 1)
	})
}

func TestFetchCountsNoCrashIfTheWorkerReturns(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0")
		g.fetch("dead").has("a 0-1 [0]")
		g.pass(30 * time.Second)
		a := g.fetch("cut off").has("a 0-1 [0] attempt 2")
		g.pass(30 * time.Second)
		link, _, _ := g.n.Link(g.subscription().Number, "a")
		g.equal(link.Work.Crashes, 2)
		for range 2 { // a retry
			g.fetch("cut off", acks(a.failedAt(0)), `"max_streams":0`).has()
		}
		g.equal(g.fetch("cut off").has("a 0-1 [0] attempt 3").Crashes, 1)
	})
}

func TestFetchKeepsACloseThatADelayedResponseLacks(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0")
		delayed := g.fetch("w").has("a 0-1 [0]")
		g.n.apply(true, stream.Append{Name: "a", Close: true})
		g.fetch("w").want(g, 200) // This response is lost.
		g.fetch("w", acks(delayed.done())).has("a 1-1 [] closed")
	})
}

func TestFetchAtANodeThatStillHasAnEarlierStream(t *testing.T) {
	g := (&testGroup{T: t, n: newLaggingNode(t)}).through(httpapi.Config{})
	g.n.now = func() time.Time { return time.Unix(1_900_000_000, 0) }
	g.n.apply(true, subs.Wrap(subs.Create{ID: "g", Config: subs.Config{Kind: subs.FetchOnly, Pattern: "*", LeaseTTL: time.Minute}}))
	g.write("a", "0")
	number := sequenceOf(t, g.n, "g")
	g.n.apply(false, stream.Delete{Name: "a"}, create("a", jsonType, "[5,6]"), subs.Wrap(subs.Fetch{Number: number, Worker: "w", StreamsMax: 1}))
	w, _ := g.n.log.Worker(number, "w")
	g.fetch("w", acks(fetchedBatch{Stream: "a", Lease: w.Leases[0].Token}.ack(1, ""))).has("a 1-2 [6]")
}

func TestFetchTellsARewindFromASkip(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "[0,1]")
		g.write("b", "[0,1]")
		both := g.fetch("w", `"max_streams":2`).parse().Streams
		g.post("rewind", cursorAt("a", "-1")).want(g, 204)
		g.post("skip", `{"stream":"b"}`).want(g, 200)
		f := g.fetch("w", acks(both[0].keptAt(0), both[1].keptAt(0))).parse()
		g.equal([]any{len(f.Revoked), f.Rewound}, []any{2, []uint64{both[0].Lease}})
	})
}
