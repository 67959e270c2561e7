package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/stream/subs"
)

func TestFetchOfLargeAppends(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		large := `"` + strings.Repeat("x", subs.FetchBytesMax*5/8) + `"`
		g.write("a", large)
		g.write("b", "[0,"+large+"]")
		g.write("c", "0")
		f := g.fetch("w", `"max_streams":3`)
		f.has("a 0-1 ["+large+"]", "b 0-2 offset", "c 0-1 [0]")
		poor := g.through(httpapi.Config{OutgoingBytesMax: 1 << 20, BodyBytesMax: 1 << 10})
		b := poor.fetch("w", acks(f.Streams[0].done(), f.Streams[1].ack(1, ""), f.Streams[2].done())).has("b 1-2 offset")
		do(g.s, "GET", base+"b?offset="+b.Offset, "").want(g, 200, "Stream-Index", "0", "Stream-Next-Index", "2")
	})
}

func TestFetchKeysFollowForksAndRestores(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		inherited := g.write("source/a", "[0,1]")
		do(g.s, "PUT", base+"a", "", "Stream-Forked-From", base+"source/a").want(g, 201)
		own := g.write("a", "2")
		g.post("rewind", cursorAt("a", "-1")).want(g, 204)
		a := g.fetch("w").has("a 0-2 [0,1]")
		g.n.apply(true, stream.Branch{Skip: 9}) // The acknowledgement of this lease no longer counts.
		restored := g.write("a", "3")
		g.n.apply(true, stream.Append{Name: "a", Close: true})
		for i, end := range []stream.Offset{inherited, own, restored} {
			a = g.fetch("w", acks(a.done())).has([]string{"a 0-2 [0,1]", "a 2-3 [2]", "a 3-4 [3] closed"}[i])
			g.equal(a.KeyPrefix, fmt.Sprintf("a:%d:", end.Incarnation))
		}
		g.fetch("w", acks(a.done())).has()
	})
}

func TestFetchReportsTrimsAndCloses(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.post("streams", `{"streams":["a"]}`).want(g, 204)
		g.n.apply(true, stream.Trim{Name: "a", To: new(g.write("a", "[0,1]"))})
		a := g.fetch("w").has("a 2-2 [] trimmed")
		g.write("a", "2")
		a = g.fetch("w", acks(a.done())).has("a 2-3 [2]")
		g.n.apply(true, stream.Append{Name: "a", Close: true})
		a = g.fetch("w", acks(a.done())).has("a 3-3 [] closed")

		g.n.apply(true, stream.Delete{Name: "a"})
		g.equal(g.fetch("w", acks(a.keptAt(3))).parse().Revoked, "[]")
		g.n.apply(true, create("a", jsonType, "[]"), stream.Append{Name: "a", Close: true})
		a = g.fetch("w", acks(a.done())).has("a 0-0 [] closed")
		g.fetch("w", acks(a.done())).has()
	})
}

func TestFetchDoesNotWaitForTheTier(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		store := &textTier{data: "0,1,2,"}
		store.archive(g.n, g.write("s", "0", "[1,2]"))
		g = g.through(httpapi.Config{Tier: store})
		s := g.fetch("w").has("s 0-3 offset")
		s = g.fetch("w", acks(s.ack(2, ""))).has("s 2-3 offset")
		g.equal(store.loads.Load(), 0)
		g.equal(do(g.s, "GET", base+"s?offset="+s.Offset, "").text(), "[1,2]")
	})
}

func TestFetchRenewsTheTTLOrLeavesThisToARead(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		defer run(g.s.(*httpapi.Server))()
		g.n.apply(true, withTTL(create("expired", jsonType, "0"), 50), withTTL(create("late", jsonType, "0"), 100),
			withTTL(create("long", jsonType, "0"), 200))
		time.Sleep(90 * time.Second)
		g.n.apply(true, withTTL(create("short", jsonType, "0"), 5))
		g.fetch("w", `"max_streams":9`).has("expired 0-1 offset", "late 0-1 offset", "long 0-1 [0]", "short 0-1 offset")
		time.Sleep(150 * time.Second)
		do(g.s, "HEAD", base+"long", "").want(g, 200)
	})
}

func TestFetchOfTextAndCompactedStreams(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.n.apply(true, create("text", text, "a,b"), appendTo("text", text, "c"))
		b := g.fetch("w").has("text 0-2 offset")
		do(g.s, "PUT", base+"state", "", "Content-Type", "application/json", "Stream-Compact", "state").want(g, 201)
		g.write("state", `{"type":"t","key":"k","value":1,"headers":{"operation":"insert"}}`)
		b = g.fetch("w", acks(b.done())).has("state 0-0 []")
		g.equal(strings.Contains(b.Error, "compacted"), true)
		g.fetch("w", acks(b.done())).has()
		g.equal(g.stuck("stream", "attempts", "error"), []any{"state", 1, b.Error})
		g.equal(g.post("skip", `{"stream":"state"}`).parseJSON(g.T)["skipped"], nil)
		g.equal(g.status()["pending_streams"], nil)
	})
}

func TestFetchAddsStateOffsetsLikeARead(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g = g.through(httpapi.Config{StateOffsets: true})
		g.write("a", `{"type":"t","key":"k","value":1,"headers":{"operation":"insert"}}`)
		g.fetch("w").has("a 0-1 " + do(g.s, "GET", base+"a", "").text())
	})
}
