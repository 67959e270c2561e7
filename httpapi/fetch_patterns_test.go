package httpapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// drain handles all messages, and returns the batches in the order of their names.
func (g *testGroup) drain() (batches []string) {
	g.Helper()
	for done := []string{}; ; {
		got := g.fetch("drain", `"max_streams":1000`, acks(done...)).parse().Streams
		if len(got) == 0 {
			return slices.Sorted(slices.Values(batches))
		}
		done = nil
		for _, b := range got {
			batches, done = append(batches, b.String()), append(done, b.done())
		}
	}
}

func (g *testGroup) wantText(r *response, status int, part string) {
	g.Helper()
	if r.want(g, status); !strings.Contains(fmt.Sprint(r.parseJSON(g.T)), part) {
		g.Fatalf("got %s, want a text with %s", r.text(), part)
	}
}

func TestASubscriptionHasPatternsAndExclusions(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		for _, name := range []stream.Name{"a/1", "a/x/1", "b/1", "z/1"} {
			g.write(name, "0")
		}
		do(g.s, "DELETE", groupPath, "").want(g, 204)
		do(g.s, "PUT", groupPath, `{"type":"fetch","patterns":["z/*","a/**","a/*"],"exclude":["a/x/*"],"from":"start"}`).want(g, 201)
		do(g.s, "PUT", groupPath, `{"type":"fetch","patterns":["a/*","a/**","/z/*","a/*"],"exclude":["a/x/*"]}`).want(g, 200)
		for _, name := range []stream.Name{"a/2", "a/x/2", "b/2", "z/2"} {
			g.write(name, "1")
		}
		g.equal(g.drain(), "[a/1 0-1 [0] a/2 0-1 [1] z/1 0-1 [0] z/2 0-1 [1]]")
		g.equal(g.health("pattern", "patterns", "exclude"), "[a/* [a/* a/** z/*] [a/x/*]]")
		g.withKey("subscribe read", "a/**").fetch("w").want(g, 403)
	})
}

func TestMistakenPatternsAreRefusedWithTheRightForm(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		for members, remedy := range map[string]string{
			`"patterns":["orders/"]`:                             `"orders/*"`,
			`"patterns":["orders/>"]`:                            `"orders/**"`,
			`"patterns":["orders.%3E"]`:                          `"orders/**"`,
			`"patterns":["shops/+/orders/#"]`:                    `"shops/*/orders/**"`,
			`"patterns":["a/*","!a/b"]`:                          `"a/b" as an exclusion`,
			`"patterns":["**"],"exclude":["test/"]`:              `"test/**"`,
			`"patterns":["a/*","b/*"],"exclude":["a/**"]`:        `covers all streams of the pattern "a/*"`,
			`"exclude":["a"]`:                                    "patterns",
			`"patterns":[` + strings.Repeat(`"a",`, 64) + `"a"]`: "more than 64",
		} {
			g.wantText(do(g.s, "PUT", subscriptionsPath+"new", `{"type":"fetch",`+members+"}"), 400, remedy)
			g.wantText(g.post("patterns", `{"from":"now",`+members+"}"), 400, remedy)
		}
		g.wantText(g.post("patterns", `{"patterns":["a/*"]}`), 400, "from is missing")
	})
}

func TestAChangeOfPatternsKeepsTheCursors(t *testing.T) {
	const old, next = `{"type":"fetch","pattern":"a/*"}`, `{"type":"fetch","patterns":["a/*","b/*"],"exclude":["a/3"],"from":"start"}`
	for from, want := range map[string]string{"start": "b/1 0-2 [0,1]", "now": "b/1 1-2 [1]"} {
		withGroup(t, old, func(g *testGroup) {
			for _, name := range []stream.Name{"a/1", "a/3", "b/1"} {
				g.write(name, "0")
			}
			g.drain()
			g.write("a/1", "1")
			g.write("a/3", "1")
			g.wantText(do(g.s, "PUT", groupPath, next), 409,
				"`mainstem subscription set-patterns --pattern 'a/*' --pattern 'b/*' --exclude a/3 --from start g`")
			g.wantText(g.post("patterns", `{"patterns":["a/*","b/*"],"exclude":["a/3"],"from":"now"}`), 409,
				`leave out 1 stream, such as "a/3", so the subscription would drop their cursors, 1 unhandled message and 0 timers`)
			change := fmt.Sprintf(`{"patterns":["a/*","b/*"],"exclude":["a/3"],"from":%q,"drop_cursors":true}`, from)
			g.withKey("subscribe", "a/*").post("patterns", change).want(g, 403)
			g.withKey("subscribe", "b/*").post("patterns", `{"patterns":["b/*"],"from":"now"}`).want(g, 403)
			for range 2 {
				g.withKey("subscribe", "*/*").post("patterns", change).want(g, 204)
			}
			for _, config := range []string{old, next, `{"type":"pull-wake","pattern":"a/*","wake_stream":"w","lease_ttl_ms":5000}`} {
				do(g.s, "PUT", groupPath, config).want(g, 200)
			}
			do(g.s, "PUT", groupPath, `{"type":"fetch","pattern":"a/*","wake_on":["close"]}`).want(g, 409)
			g.write("a/3", "2")
			g.write("b/1", "1")
			g.equal(g.drain(), []string{"a/1 1-2 [1]", want})
			g.equal(membersOf(g.status()["streams"], "path"), "[a/1 b/1]")
		})
	}
}

func TestAMisspeltFieldIsRefused(t *testing.T) {
	withGroup(t, `{"type":"fetch","pattern":"a/*"}`, func(g *testGroup) {
		g.write("a/1", "0")
		g.wantText(do(g.s, "PUT", subscriptionsPath+"new", `{"type":"fetch","pattern":"a/*","excludes":["a/1"]}`),
			400, `unknown field "excludes"`)
		for action, members := range map[string]string{
			"patterns": `"patterns":["**"],"from":"now","excludes":["b"]`,
			"rewind":   `"all":true,"ofset":"time:2026-12-26T10:00:00Z"`,
			"skip":     `"stream":"a/1","offset":"now","dry_run":true`,
			"lease":    `"lease_ttl_ms":5000,"worker":"w"`,
			"streams":  `"streams":["b"],"from":"start"`,
			"webhook":  `"url":"https://example.com/","secret":"s"`,
		} {
			g.wantText(g.post(action, "{"+members+"}"), 400, "unknown field")
		}
		g.equal(g.drain(), "[a/1 0-1 [0]]")
	})
}

func TestOnlyAChangeThatDropsCursorsNeedsConfirmation(t *testing.T) {
	for list, want := range map[string]int{
		`["**"]`:                      204,
		`["a/1","b/*"]`:               204, // The list is narrower, but leaves out no stream.
		`["a/*"],"exclude":["a/2"]`:   204,
		`["b/*"]`:                     409, // Without its cursor, a/1 would skip or repeat messages if it matched again.
		`["**"],"exclude":["a/1"]`:    409,
		`["b/*"],"drop_cursors":true`: 204,
	} {
		withGroup(t, `{"type":"fetch","pattern":"a/*","streams":["named"]}`, func(g *testGroup) {
			g.write("a/1", "0")
			g.write("named", "0")
			g.drain()
			g.post("patterns", `{"from":"now","patterns":`+list+"}").want(g, want)
		})
	}
}

// An append to a stream with many subscriptions links it only later, in a pass.
func TestAChangeOfPatternsLosesNothingBesideAPass(t *testing.T) {
	for _, isPassFirst := range []bool{false, true} {
		withGroup(t, `{"type":"fetch","patterns":["a/*","c/*"]}`, func(g *testGroup) {
			g.write("b/1", "0")
			g.write("c/1", "0")
			for i := range subs.ImmediateUpdatesMax + 1 {
				do(g.s, "PUT", fmt.Sprint(subscriptionsPath, i), `{"type":"fetch","pattern":"*/1"}`).want(g, 201)
			}
			g.write("a/1", "0")
			g.n.apply(true, subs.Wrap(subs.SetPatterns{ID: "g", Patterns: subs.Patterns{Include: []string{"a/*", "b/*"}}}))
			g.write("b/1", "1")
			g.fetch("w").has() // c/1 is still linked.
			walk := subs.Wrap(subs.Continue{Number: g.subscription().Number})
			steps := []stream.Command{walk, subs.Wrap(subs.UpdateSubscriptions{Stream: "a/1"}), subs.Wrap(subs.UpdateSubscriptions{Stream: "b/1"}), walk}
			if isPassFirst {
				steps = append(steps[1:], walk)
			}
			g.n.apply(true, steps...)
			g.equal(g.drain(), "[a/1 0-1 [0] b/1 1-2 [1]]")
		})
	}
}

func TestRewindAndSkipOfAFolder(t *testing.T) {
	withGroup(t, `{"type":"fetch","pattern":"**"}`, func(g *testGroup) {
		write := func(message string) {
			for _, name := range []stream.Name{"t/4", "t/4/", "t/4/a", "t/42/a"} {
				g.write(name, message)
			}
		}
		write("0")
		time.Sleep(time.Minute)
		between := "time:" + time.Now().UTC().Format(time.RFC3339)
		write("1")
		g.post("skip", fmt.Sprintf(`{"prefix":"t/4/","offset":%q}`, between)).want(g, 204)
		g.equal(g.drain(), "[t/4 0-2 [0,1] t/4/ 1-2 [1] t/4/a 1-2 [1] t/42/a 0-2 [0,1]]")
		g.post("rewind", `{"prefix":"t/4/"}`).want(g, 204)
		g.equal(g.drain(), "[t/4/ 0-2 [0,1] t/4/a 0-2 [0,1]]")
		write("2")
		g.post("skip", `{"prefix":"t/4/","offset":"now"}`).want(g, 204)
		g.equal(g.drain(), "[t/4 2-3 [2] t/42/a 2-3 [2]]")

		g.wantText(g.post("skip", `{"prefix":"t/4/"}`), 400, "needs an offset")
		g.wantText(g.post("skip", `{"prefix":"","offset":"now"}`), 400, "end with a slash")
		g.wantText(g.post("rewind", `{"prefix":"t/4"}`), 400, "end with a slash")
		g.wantText(g.post("rewind", `{"prefix":"t/5/"}`), 409, "no streams in this folder")
	})
}

func TestLongWalksStayInTheirStreams(t *testing.T) {
	withGroup(t, `{"type":"fetch","pattern":"b/*"}`, func(g *testGroup) {
		var creations []stream.Command
		for i := range 900 {
			creations = append(creations, create(stream.Name(fmt.Sprintf("%c/%d", 'a'+i%3, i)), jsonType, "[0]"))
		}
		g.n.apply(true, creations...)
		g.post("patterns", `{"patterns":["a/*","c/*"],"from":"start","drop_cursors":true}`).want(g, 204)
		g.equal(g.subscription().Pending, 600)
		g.post("skip", `{"prefix":"a/","offset":"now"}`).want(g, 204)
		left := g.drain()
		g.equal([]any{len(left), left[0][:2]}, "[300 c/]")
	})
}

func TestRewindToAnIndex(t *testing.T) {
	withGroup(t, fetchGroup, func(g *testGroup) {
		g.write("a", "[0,1,2,3]")
		g.drain()
		g.post("rewind", `{"stream":"a","offset":"index:2"}`).want(g, 204)
		g.wantText(g.post("rewind", `{"stream":"a","offset":"index:3"}`), 409, "after the cursor")
		g.wantText(g.post("rewind", `{"stream":"a","offset":"index:5"}`), 409, "beyond the end")
		g.equal(g.drain(), "[a 2-4 [2,3]]")
	})
}
