package httpapi_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
)

// duringAndAfterAnUpgrade runs a test at the feature level of this version and of the previous release.
func duringAndAfterAnUpgrade(t *testing.T, test func(*testing.T, http.Handler, *testNode)) {
	t.Run("after", func(t *testing.T) {
		n := newNode(t)
		test(t, n.serve(withRules()), n)
	})
	t.Run("during", func(t *testing.T) {
		n := newNode(t)
		test(t, serveBelow(t, n, stream.OldestPeerFeatureLevel+1), n)
	})
}

// incarnation returns the value for Stream-Incarnation.
func (n *testNode) incarnation(path string) string {
	n.tb.Helper()
	info, ok, err := n.Info(stream.Name(strings.TrimPrefix(path, base)))
	if err != nil || !ok {
		n.tb.Fatalf("%s is missing: %v", path, err)
	}
	return strconv.FormatUint(info.Incarnation, 10)
}

func TestResponsesHaveTheIncarnation(t *testing.T) {
	duringAndAfterAnUpgrade(t, func(t *testing.T, s http.Handler, n *testNode) {
		created := do(s, "PUT", base+"a", "")
		want := n.incarnation(base + "a")
		created.want(t, 201, "Stream-Incarnation", want)
		do(s, "HEAD", base+"a", "").want(t, 200, "Stream-Incarnation", want)
	})
}

func TestAHeartbeatEvaluatesItsOffset(t *testing.T) {
	duringAndAfterAnUpgrade(t, func(t *testing.T, s http.Handler, n *testNode) {
		const path = base + "a"
		beat := func(seconds, offset string, headers ...string) *response {
			return do(s, "POST", path, "", append(headers, "Stream-Lease", seconds, "If-Match", `"`+offset+`"`)...)
		}
		foreign := do(s, "PUT", base+"other", "x").header.Get("Stream-Next-Offset")
		earlier := do(s, "PUT", path, "x", "Content-Type", "text/plain").header.Get("Stream-Next-Offset")
		tail := postText(s, path, "y").header.Get("Stream-Next-Offset")
		beat("5", earlier).wantReason(t, 412, "TAIL_MOVED")
		beat("5", earlier, "Stream-Incarnation", n.incarnation(path)).wantReason(t, 412, "TAIL_MOVED")
		do(s, "HEAD", path, "").want(t, 200, "Stream-Lease", "")
		beat("5", tail).want(t, 204)
		beat("5", earlier).want(t, 204)
		beat("5", foreign).wantReason(t, 412, "TAIL_MOVED")
		beat("9", earlier).wantReason(t, 412, "TAIL_MOVED")
		do(s, "HEAD", path, "").want(t, 200, "Stream-Lease", "5")
		do(s, "POST", path, "", "Stream-Closed", "true").want(t, 204)
		beat("5", foreign).want(t, 409)
	})
}

func (r *response) wantReason(t *testing.T, status int, reason string) {
	t.Helper()
	r.want(t, status)
	if !strings.Contains(r.text(), `"`+reason+`"`) {
		t.Fatalf("got %s, want %s", r.text(), reason)
	}
}

func TestEachMethodEvaluatesConditions(t *testing.T) {
	duringAndAfterAnUpgrade(t, func(t *testing.T, s http.Handler, n *testNode) {
		for name, c := range map[string]struct {
			method, body string
			headers      []string
			status       int
		}{
			"read":   {"GET", "", nil, 200},
			"head":   {"HEAD", "", nil, 200},
			"create": {"PUT", "", []string{"Content-Type", "text/plain"}, 200},
			"append": {"POST", "z", []string{"Content-Type", "text/plain"}, 204},
			"lease":  {"POST", "", []string{"Stream-Lease", "5"}, 204},
			"trim":   {"PATCH", "", []string{"Stream-Earliest-Offset", zeroOffset}, 204},
			"ttl":    {"PATCH", "", []string{"Stream-TTL", "100"}, 204},
			"delete": {"DELETE", "", nil, 204},
		} {
			for _, header := range []string{"Stream-Next-Offset", "ETag", "Stream-Incarnation"} {
				path := base + name + "/" + header
				send := func(condition ...string) *response {
					return do(s, c.method, path, c.body, append(condition, c.headers...)...)
				}
				condition := func() []string { // for the current state
					value := do(s, "HEAD", path, "").header.Get(header)
					return map[string][]string{"Stream-Next-Offset": {"If-Match", `"` + value + `"`},
						"ETag": {"If-Match", value}, "Stream-Incarnation": {header, n.incarnation(path)}}[header]
				}
				do(s, "PUT", path, "x", "Content-Type", "text/plain").want(t, 201)
				stale := condition()
				if header == "Stream-Incarnation" {
					do(s, "DELETE", path, "").want(t, 204)
					do(s, "PUT", path, "x", "Content-Type", "text/plain").want(t, 201)
				}
				tail := postText(s, path, "y").header.Get("Stream-Next-Offset")
				tag := do(s, "HEAD", path, "").header.Get("ETag")
				send(stale...).want(t, 412)
				send("If-Match", `"unknown"`).want(t, 412)
				send("If-Match", `unknown`).want(t, 400)
				send("Stream-Incarnation", "0").want(t, 400)
				send("Stream-Expected-Offset", "-1").want(t, 409, "Stream-Next-Offset", tail)
				if c.method != "GET" && c.method != "HEAD" {
					send("If-None-Match", "*").wantReason(t, 412, "CONDITION_FAILED")
					send("If-None-Match", tag).wantReason(t, 412, "CONDITION_FAILED")
					send("If-None-Match", `"a,b", "-1", W/"`+tail+`"`).wantReason(t, 412, "CONDITION_FAILED")
				}
				do(s, "HEAD", path, "").want(t, 200, "ETag", tag)
				send(condition()...).want(t, c.status)
			}
		}
	})
}

func TestTrueConditionsOfAllFormsPass(t *testing.T) {
	duringAndAfterAnUpgrade(t, func(t *testing.T, s http.Handler, _ *testNode) {
		for i, headers := range [][]string{
			{"If-Unmodified-Since", "Thu, 01 Jan 1970 00:00:00 GMT"},
			{"If-Unmodified-Since", "no date"},
			{"If-None-Match", `"5d41402a"`},
			{"If-None-Match", `W/"a,b",, {old}, "-1"`},
			{"If-None-Match", ""},
			{"If-Match", `"5d41402a", {tag}`},
			{"If-Match", `{old} , "-1","{tail}", "a,b"`},
			{"If-Match", `{old}`, "If-Match", `{tag}`},
			{"If-Match", `{old}, {tag}`, "If-None-Match", `"-1", {old}`},
			{"If-Match", `{old}, {tag}`, "Stream-Expected-Offset", "{tail}"},
		} {
			for method, status := range map[string]int{"GET": 200, "HEAD": 200, "PUT": 200, "POST": 204, "DELETE": 204} {
				path := base + method + strconv.Itoa(i)
				do(s, "PUT", path, "x", "Content-Type", "text/plain").want(t, 201)
				old := do(s, "HEAD", path, "").header.Get("ETag")
				tail := postText(s, path, "y").header.Get("Stream-Next-Offset")
				values := strings.NewReplacer("{old}", old, "{tail}", tail, "{tag}", do(s, "HEAD", path, "").header.Get("ETag"))
				sent := []string{"Content-Type", "text/plain"}
				for _, text := range headers {
					sent = append(sent, values.Replace(text))
				}
				body := map[string]string{"POST": "z"}[method]
				do(s, method, path, body, "Content-Type", "text/plain", "If-Match", old+`, "-1", "x"`).want(t, 412)
				if got := do(s, method, path, body, sent...); got.status != status {
					t.Fatalf("%s with %q: got %d %s, want %d", method, sent, got.status, got.text(), status)
				}
			}
		}
		do(s, "PUT", base+"new", "", "If-Match", `"x"`).want(t, 412)
		do(s, "PUT", base+"new", "", "If-None-Match", `"x", "-1", "1:0:0"`).want(t, 201)
	})
}

func TestConditionsOfMissingAndDeletedStreams(t *testing.T) {
	duringAndAfterAnUpgrade(t, func(t *testing.T, s http.Handler, _ *testNode) {
		do(s, "PUT", base+"a", "x", "If-Match", "*").wantReason(t, 412, "CONDITION_FAILED")
		do(s, "DELETE", base+"a", "", "If-Match", "*").want(t, 404)
		created := do(s, "PUT", base+"a", "x", "If-None-Match", "*")
		created.want(t, 201)
		do(s, "PUT", base+"fork", "", "Stream-Forked-From", base+"a").want(t, 201)
		do(s, "DELETE", base+"a", "", "If-Match", "*").want(t, 204)
		do(s, "PATCH", base+"a", "", "Stream-Erase", "true", "If-Match", `"-1"`).wantReason(t, 412, "TAIL_MOVED")
		do(s, "PATCH", base+"a", "", "Stream-Erase", "true", "If-Match", `"`+created.header.Get("Stream-Next-Offset")+`"`).want(t, 204)
		postText(s, runPath, "first", "If-None-Match", "*").want(t, 204)
		postText(s, runPath, "second", "If-None-Match", "*").want(t, 412)
	})
}

func TestABoundWriterChangesNoOtherStream(t *testing.T) {
	duringAndAfterAnUpgrade(t, func(t *testing.T, s http.Handler, n *testNode) {
		do(s, "PUT", runPath, "", "Content-Type", "text/plain").want(t, 201)
		first := append(asProducer("0"), "Stream-Incarnation", n.incarnation(runPath))
		postText(s, runPath, "secret", first...).want(t, 200)
		postText(s, runPath, "secret", first...).want(t, 204)
		do(s, "DELETE", runPath, "").want(t, 204)
		postText(s, runPath, "secret", first...).want(t, 404) // The rule does not create the stream again.
		do(s, "PUT", runPath, "secret", first...).wantReason(t, 412, "STREAM_REPLACED")
		postText(s, runPath, "new").want(t, 204)
		postText(s, runPath, "secret", first...).wantReason(t, 412, "STREAM_REPLACED")
		postText(s, runPath, "", append(first, "Stream-Lease", "5", "Stream-Will", "!")...).wantReason(t, 412, "STREAM_REPLACED")
		postText(s, runPath, "", append(first, "Stream-Closed", "true")...).wantReason(t, 412, "STREAM_REPLACED")
		do(s, "HEAD", runPath, "").want(t, 200, "Stream-Lease", "", "Stream-Closed", "")
		if got := do(s, "GET", runPath, "").text(); got != "new" {
			t.Fatalf("the stream has %q", got)
		}
	})
}

func TestAReadMatchesTheETagOfItsChunk(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{ChunkBytes: 1})
	do(s, "PUT", base+"a", "x", "Content-Type", "text/plain").want(t, 201)
	postText(s, base+"a", "y").want(t, 204)
	tag := do(s, "GET", base+"a?offset=-1", "").header.Get("ETag")
	do(s, "GET", base+"a?offset=-1", "", "If-Match", tag).want(t, 200)
	do(s, "GET", base+"a?before=now&view=appends", "", "If-Match", tag).want(t, 412)
	do(s, "DELETE", base+"a", "", "If-Match", tag).want(t, 412)
}

func TestOtherRoutesRefuseConditions(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	do(s, "PUT", base+"a/b", "").want(t, 201)
	for header, value := range map[string]string{"If-Match": `"x"`, "If-None-Match": "*", "Stream-Incarnation": "1"} {
		do(s, "DELETE", "/v1/streams?prefix=a/", "", header, value).wantReason(t, 400, "MALFORMED")
		do(s, "DELETE", base+"__ds/subscriptions/s", "", header, value).wantReason(t, 400, "MALFORMED")
	}
	do(s, "PUT", base+"__ds/subscriptions/s", "", "If-Match", "*").wantReason(t, 400, "MALFORMED")
	do(s, "HEAD", base+"a/b", "").want(t, 200)
	do(s, "DELETE", "/v1/streams?prefix=a/", "", "If-Match", "*", "If-None-Match", `"x"`,
		"If-Unmodified-Since", "Thu, 01 Jan 1970 00:00:00 GMT").want(t, 200)
	do(s, "HEAD", base+"a/b", "").want(t, 404)
}

func TestLiveReadsEndOnANodeWithoutALeader(t *testing.T) {
	withAllEventWriters(t, func(t *testing.T, newNode newNodeFunc) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			s := n.serve(httpapi.Config{})
			defer run(s)()
			do(s, "PUT", base+"a/b", "", "Content-Type", "text/plain").want(t, 201)
			var current, local []*response
			for _, target := range []string{base + "a/b?offset=-1&live=long-poll", base + "a/b?offset=-1&live=sse", "/v1/streams?prefix=a/&live=sse"} {
				a, cancelA := start(s, "GET", target)
				b, cancelB := start(s, "GET", target, "Stream-Read-Consistency", "local")
				defer cancelA()
				defer cancelB()
				current, local = append(current, a), append(local, b)
			}
			wantEnded := func(readers []*response, want bool) {
				t.Helper()
				synctest.Wait()
				for i, a := range readers {
					if a.ended() != want {
						t.Fatalf("reader %d: ended is %v, want %v: %s", i, !want, want, a.text())
					}
				}
			}
			time.Sleep(time.Second)
			for range 3 { // elections
				n.loseLeader(0)
				time.Sleep(4 * time.Second)
				wantEnded(current, false)
			}
			time.Sleep(2500 * time.Millisecond)
			wantEnded(current, true)
			wantEnded(local, false)
			current[0].wantReason(t, 503, "NO_LEADER")
		})
	})
}

func TestAChangeOfThePolicyReplacesTheETag(t *testing.T) {
	duringAndAfterAnUpgrade(t, func(t *testing.T, s http.Handler, _ *testNode) {
		for _, method := range []string{"HEAD", "GET"} {
			path := base + method
			do(s, "PUT", path, "x").want(t, 201)
			for _, change := range [][]string{{"Stream-TTL", "5000"}, {"Stream-TTL", "6000"}, {"Stream-TTL-After-Close", "9"}} {
				tag := do(s, method, path, "").header.Get("ETag")
				do(s, "PATCH", path, "", append(change, "If-Match", tag)...).want(t, 204)
				do(s, "PATCH", path, "", "Stream-TTL", "60", "If-Match", tag).wantReason(t, 412, "TAIL_MOVED")
				do(s, "DELETE", path, "", "If-Match", tag).want(t, 412)
				do(s, method, path, "", "If-Match", tag).want(t, 412)
				do(s, method, path, "", "If-None-Match", tag).want(t, 200)
			}
			do(s, "DELETE", path, "", "If-Match", do(s, method, path, "").header.Get("ETag")).want(t, 204)
		}
	})
}

func TestTheETagOfACompressedReadIsACondition(t *testing.T) {
	s, path := newNode(t).serve(httpapi.Config{ChunkBytes: 20_000}), base+"a"
	read := func(offset string, headers ...string) *response {
		return do(s, "GET", path+"?offset="+offset, "", append(headers, "Accept-Encoding", "gzip")...)
	}
	do(s, "PUT", path, strings.Repeat("x", 15_000), "Content-Type", "text/plain").want(t, 201)
	do(s, "PATCH", path, "", "Stream-TTL", "5000").want(t, 204)
	first := read("-1")
	first.want(t, 200, "Content-Encoding", "gzip")
	postText(s, path, strings.Repeat("y", 15_000), "If-Match", first.header.Get("ETag")).want(t, 204)
	do(s, "DELETE", path, "", "If-Match", first.header.Get("ETag")).want(t, 412)
	read("-1", "If-Match", read("-1").header.Get("ETag")).want(t, 200)
	do(s, "DELETE", path, "", "If-Match", read(first.header.Get("Stream-Next-Offset")).header.Get("ETag")).want(t, 204)
}

func TestListingsRefuseConditions(t *testing.T) {
	n := newNode(t)
	s := n.serve(httpapi.Config{Subscriptions: n, Webhooks: &fakeWebhooks{}})
	do(s, "PUT", base+"a", "").want(t, 201)
	for _, target := range []string{"/v1/streams", "/v1/streams?name=a", "/v1/streams?usage=true", base + "__ds/subscriptions"} {
		for header, value := range map[string]string{"If-Match": `"-1"`, "Stream-Incarnation": "1", "Stream-Expected-Offset": "-1"} {
			do(s, "GET", target, "", header, value).wantReason(t, 400, "MALFORMED")
		}
		do(s, "GET", target, "", "If-Match", "*", "If-None-Match", `"x"`).want(t, 200)
	}
}

func TestABoundWriterIsNotToldToCreateItsStream(t *testing.T) {
	got := postText(newNode(t).serve(httpapi.Config{}), base+"a", "x", "Stream-Incarnation", "1")
	if got.wantReason(t, 404, "STREAM_NOT_FOUND"); !strings.Contains(got.text(), "stop using it") {
		t.Fatalf("got %s", got.text())
	}
}
