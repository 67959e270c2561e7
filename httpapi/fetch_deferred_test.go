package httpapi_test

import (
	"fmt"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/stream"
)

// deferWith makes the next ready stream wait for an hour.
func (g *testGroup) deferWith(text string) {
	b := g.fetch("w").parse().Streams[0]
	g.fetch("w", `"max_streams":0`, acks(b.ack(b.Index, fmt.Sprintf(`,"error":%q,"retry_after_ms":3600000`, text)))).has()
}

func (g *testGroup) deferred(members ...string) []any {
	return membersOf(g.status()["deferred"], members...)
}

func (g *testGroup) storedReasons() (texts []string) {
	g.equal(g.n.EachWaitReason(g.subscription().Number, "", func(_ stream.Name, text string) bool {
		texts = append(texts, text)
		return true
	}), nil)
	return texts
}

func TestAWaitKeepsOnlyItsCause(t *testing.T) {
	for text, want := range map[string][]string{
		"":                                       nil,
		"The handler asked for a retry in 0.5 s": nil,
		(&client.RetryAfterError{Delay: time.Hour}).Error():                               nil,
		(&client.RetryAfterError{Delay: time.Hour, Err: fmt.Errorf("busy: 503")}).Error(): {"busy: 503"},
		"The handler asked for a retry in 600 s: Busy.":                                   {"Busy."},
		"send: the handler asked for a retry in 1s":                                       {"send: the handler asked for a retry in 1s"},
	} {
		withGroup(t, fetchGroup, func(g *testGroup) {
			g.write("a", "[0,1]")
			g.deferWith(text)
			g.equal([]any{g.deferred("error"), g.storedReasons(), g.subscription().Group.DeferredLinks}, []any{want, want, len(want)})
			g.equal([]any{g.health("waiting_streams", "failing_streams"), g.stuck("stream")}, "[[1 <nil>] []]")
		})
	}
}

func TestTheReasonEndsWithItsWait(t *testing.T) {
	for name, end := range map[string]func(*testGroup, stream.Offset){
		"due":    func(g *testGroup, _ stream.Offset) { g.pass(time.Hour) },
		"skip":   func(g *testGroup, _ stream.Offset) { g.post("skip", `{"stream":"a"}`).want(g, 200) },
		"trim":   func(g *testGroup, to stream.Offset) { g.n.apply(true, stream.Trim{Name: "a", To: &to}) },
		"delete": func(g *testGroup, _ stream.Offset) { g.n.apply(true, stream.Delete{Name: "a"}) },
	} {
		for _, config := range []string{fetchGroup, `{"type":"fetch","pattern":"*","streams":["a"]}`} {
			withGroup(t, config, func(g *testGroup) {
				first := g.write("a", "0")
				g.write("a", "1")
				g.deferWith("secret")
				g.equal(g.deferred("stream", "index", "lag", "error", "retry_at"), []any{"a", 0, 2, "secret", nowInJSON() + 3600_000})
				g.equal(g.health("deferred_streams"), "[1]")
				end(g, first)
				g.equal([]any{name, g.storedReasons(), g.health("deferred_streams")}, []any{name, "[]", "[<nil>]"})
			})
		}
	}
}

func TestAReasonIsShownOnlyToReaders(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "0")
		g.deferWith("secret")
		g.equal(g.withKey("subscribe", "**").deferred("stream", "error"), "[a <nil>]")
		g.equal(g.withKey("subscribe read", "**").deferred("stream", "error"), "[a secret]")
	})
}

func TestAReasonNeverQuotesAnInheritedMessage(t *testing.T) {
	withGroup(t, `{"type":"fetch","pattern":"fork"}`, func(g *testGroup) {
		g.write("source", "0")
		do(g.s, "PUT", base+"fork", "", "Stream-Forked-From", base+"source").want(g, 201)
		g.write("fork", "1")
		g.post("rewind", `{"stream":"fork","offset":"-1"}`).want(g, 204)
		g.deferWith("secret")
		g.equal(g.storedReasons(), "[the reason is not stored, because the stream has inherited this message]")
		g.post("skip", `{"stream":"fork"}`).want(g, 200)
		g.deferWith("its own")
		g.equal(g.storedReasons(), "[its own]")
	})
}

func TestADescriptionListsOnlyTheRequestedStreams(t *testing.T) {
	withGroup(t, `{"type":"fetch","pattern":"**"}`, func(g *testGroup) {
		for _, name := range []stream.Name{"a/1", "b/1", "b/2", "bb/1", "c/1"} {
			g.write(name, "0")
		}
		g.deferWith("first")
		g.deferWith("second")
		g.fetch("w", `"max_streams":0`, acks(g.fetch("w").has("b/2 0-1 [0]").failedAt(0))).has()
		for query, want := range map[string]string{
			"":                        "[[a/1 b/1 b/2 bb/1 c/1] <nil> [a/1 b/1] [b/2]]",
			"max_streams=5":           "[[a/1 b/1 b/2 bb/1 c/1] <nil> [a/1 b/1] [b/2]]",
			"max_streams=4":           "[[bb/1 c/1] true [a/1 b/1] [b/2]]",
			"max_streams=0":           "[[] true [a/1 b/1] [b/2]]",
			"prefix=a/":               "[[a/1] <nil> [a/1] []]",
			"prefix=b/":               "[[b/1 b/2] <nil> [b/1] [b/2]]",
			"prefix=b/&max_streams=1": "[[b/1] true [b/1] [b/2]]",
			"prefix=none/":            "[[] <nil> [] []]",
		} {
			d := do(g.s, "GET", groupPath+"?"+query, "").parseJSON(g.T)
			g.equal([]any{membersOf(d["streams"], "path"), d["streams_omitted"], membersOf(d["deferred"], "stream"), membersOf(d["stuck"], "stream")}, want)
		}
		for _, query := range []string{"max_streams=-1", "max_streams=10001", "max_streams=", "prefix=b", "prefix="} {
			do(g.s, "GET", groupPath+"?"+query, "").want(g, 400)
			do(g.s, "PUT", subscriptionsPath+"new?"+query, fetchGroup).want(g, 400)
		}
		do(g.s, "GET", subscriptionsPath+"new", "").want(g, 404)
	})
}
