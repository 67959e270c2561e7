package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
)

func (g *testGroup) status() map[string]any {
	g.Helper()
	r := do(g.s, "GET", groupPath, "", g.headers...)
	r.want(g, 200)
	return r.parseJSON(g.T)
}

// stuck returns some members of each stuck stream.
func (g *testGroup) stuck(members ...string) []any { return membersOf(g.status()["stuck"], members...) }

func membersOf(list any, members ...string) (values []any) {
	objects, _ := list.([]any)
	for _, object := range objects {
		for _, member := range members {
			values = append(values, object.(map[string]any)[member])
		}
	}
	return values
}

func TestFetchLosesOnlyTheSkippedMessage(t *testing.T) {
	withGroup(t, wakeGroup, func(g *testGroup) {
		skip := func(offset string) any { return g.post("skip", cursorAt("a", offset)).parseJSON(g.T)["skipped"] }
		g.write("a", "[0,1,2,3,4,5,6,7]")
		g.write("b", "0")
		both := g.fetch("w", `"max_streams":2`).parse().Streams
		a, b := both[0], both[1]
		waiting := g.await("w", acks(a.keptAt(1), b.keptAt(0)))
		g.equal(skip(""), 1)
		g.equal(g.ended(waiting).parse().Revoked, []uint64{a.Lease})
		g.fetch("other").has() // The handler still runs.
		a = g.fetch("w", acks(a.failedAt(5), b.done())).has("a 2-8 [2,3,4,5,6,7]")

		g.fetch("w", acks(a.failedAt(3))).has()
		g.equal([]any{skip(""), skip("index:6"), skip("index:6"), skip("index:1")}, "[1 2 0 0]")
		g.post("skip", cursorAt("a", "index:9")).wantRejection(g.T, 409, "INVALID_OFFSET")
		g.fetch("w").has("a 6-8 [6,7]")
		g.equal(skip("now"), 2)
	})
}

func TestARepeatedSkipDropsNoValidMessage(t *testing.T) {
	for _, hasFailed := range []bool{true, false} {
		withGroup(t, fetchGroup, func(g *testGroup) {
			g.write("a", "[0,1,2]")
			g.post("skip", `{"stream":"a"}`).wantRejection(g.T, 409, "INVALID_OFFSET")
			if a := g.fetch("w").has("a 0-3 [0,1,2]"); hasFailed {
				g.fetch("w", acks(a.failedAt(0))).has()
			}
			g.equal(g.post("skip", `{"stream":"a"}`).parseJSON(g.T)["skipped"], 1)
			again := g.post("skip", `{"stream":"a"}`)
			again.wantRejection(g.T, 409, "INVALID_OFFSET")
			g.equal(strings.Contains(again.text(), "use the offset index:2"), true)
			g.equal(g.post("skip", cursorAt("a", "index:2")).parseJSON(g.T)["skipped"], 1)
		})
	}
}

func TestFetchSkipsNothingIfATrimRemovedTheStuckMessage(t *testing.T) {
	for _, c := range []struct {
		level  byte
		isHung bool
		stuck  []any
	}{
		{level: stream.FetchFeatureLevel, stuck: []any{"a", nil, 1}},
		{level: stream.FeatureLevel},
		{level: stream.FeatureLevel, isHung: true},
	} {
		withGroup(t, fetchGroup, func(g *testGroup) {
			g.n.log.level = c.level
			end := g.write("a", "0")
			a := g.fetch("w").has("a 0-1 [0]")
			if !c.isHung {
				g.fetch("w", acks(a.failedAt(0))).has()
			}
			g.write("a", "[1,2]")
			g.n.apply(true, stream.Trim{Name: "a", To: &end})
			g.equal(g.stuck("stream", "index", "attempts"), c.stuck)
			g.equal(g.post("skip", `{"stream":"a"}`).parseJSON(g.T)["skipped"], 0)
			g.fetch("w", acks(a.failedAt(0))).has("a 1-3 [1,2]")
		})
	}
}

func TestFetchAfterARewindToATime(t *testing.T) {
	for _, targets := range [][]string{{`"all":true`}, {`"stream":"a"`, `"stream":"old"`, `"stream":"behind"`}} {
		withGroup(t, fetchGroup, func(g *testGroup) {
			g.write("a", "0")
			g.write("old", "0")
			g.write("behind", "0")
			time.Sleep(time.Second)
			at := time.Now().UTC().Format(time.RFC3339)
			g.write("a", "1", "2")
			g.write("behind", "1")
			both := g.fetch("w", `"max_streams":2`).parse().Streams
			g.fetch("w", `"max_streams":0`, acks(both[0].done(), both[1].done())).has()
			for _, target := range targets {
				g.equal(g.post("rewind", `{`+target+`,"offset":"time:yesterday"}`).status/100, 4)
				g.post("rewind", fmt.Sprintf(`{%s,"offset":"time:%s"}`, target, at)).want(g, 204)
			}
			g.fetch("w", `"max_streams":9`).has("behind 0-2 [0,1]", "a 1-3 [1,2]")
		})
	}
}

func TestFetchShowsWorkersAndStuckStreams(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("fails", "[0,1]")
		g.write("hangs", "[0,1]")
		g.write("moves", "[0,1]")
		began := float64(time.Now().UnixMilli())
		all := g.fetch("busy", `"max_streams":3`).parse().Streams
		g.fetch("idle").has()
		g.fetch("gone", `"seq":1,"stop":true`).has()
		time.Sleep(6 * time.Second)
		long := "x" + strings.Repeat("é", 200)
		g.fetch("busy", `"stop":true`, acks(all[0].ack(1, `,"error":"`+long+`"`), all[1].keptAt(0), all[2].keptAt(1))).has()

		g.equal(g.stuck("stream", "index", "attempts", "error", "worker", "running_since"),
			[]any{"fails", 1, 1, long[:255], nil, nil, "hangs", 0, 0, nil, "busy", began})
		g.equal(g.stuck("retry_at")[0].(float64) > began+6000, true)
		status := g.status()
		g.equal(membersOf(status["workers"], "worker", "streams", "stopping", "active_at"), []any{"busy", 2, true, began + 6000, "idle", 0, nil, began})
		g.equal([]any{status["status"], status["pending_streams"], status["failing_streams"]}, "[active 3 1]")
		list := do(g.s, "GET", base+"__ds/subscriptions", "").parseJSON(g.T)["subscriptions"]
		g.equal(membersOf(list, "worker_count", "leased_streams", "failing_streams"), "[1 2 1]")

		time.Sleep(2 * time.Minute)
		g.fetch("new", `"max_streams":0`).has()
		g.equal(membersOf(g.status()["workers"], "worker"), "[new]")
		g.equal(g.stuck("stream"), "[fails]") // The expired leases are no failures.
	})
}

func TestAWrongJSONTypeNamesTheFieldAndTheExpectedType(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		for _, c := range [][3]string{
			{"lease", `[]`, "request: expected an object"},
			{"lease", `{"lease_ttl_ms":"5s"}`, "lease_ttl_ms has an invalid value; expected a whole number"},
			{"fetch", `{"whole_appends":1}`, "whole_appends has an invalid value; expected true or false"},
			{"fetch", `{"acks":{}}`, "acks has an invalid value; expected an array"},
			{"fetch", `{"acks":[{"retry_after_ms":-1}]}`, "acks.retry_after_ms has an invalid value; expected a non-negative whole number"},
			{"skip", `{"stream":7}`, "stream has an invalid value; expected a string"},
		} {
			got := fmt.Sprint(g.post(c[0], c[1]).wantRejection(g.T, 400, "INVALID_REQUEST"))
			if !strings.Contains(strings.Replace(got, "acks.0.", "acks.", 1), c[2]) { // Go 1.27 adds the index.
				g.Errorf("got %v, want %q in it", got, c[2])
			}
		}
	})
}
