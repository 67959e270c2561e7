package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"mainstem/httpapi"
	"mainstem/stream"
)

func plusOne(o stream.Offset) string {
	o.Pos++
	return o.String()
}

func TestAllReadsAcceptAnOffsetPlusOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(httpapi.Config{})
		snapshot := n.apply(true, create("s", text, "snapshot"))
		from, before := base+"s?offset="+plusOne(snapshot), base+"s?before="+plusOne(snapshot)
		wantText := func(r *response, want string) {
			t.Helper()
			if r.want(t, 200, "Cache-Control", "no-store"); r.text() != want {
				t.Fatalf("got %q, want %q", r.text(), want)
			}
		}
		idle := do(s, http.MethodGet, from, "")
		idle.want(t, 200, "Stream-Next-Offset", snapshot.String(), "Stream-Up-To-Date", "true")
		wantText(idle, "")
		wantText(do(s, http.MethodGet, before, ""), "snapshot")

		poll, leavePoll := start(s, http.MethodGet, from+"&live=long-poll")
		defer leavePoll()
		events, leave := start(s, http.MethodGet, from+"&live=sse")
		defer leave()
		shared := streamPart(t, s, "s")
		shared["offset"] = plusOne(snapshot)
		parts := startSharedRead(t, s, []part{shared})
		synctest.Wait()
		n.apply(true, appendTo("s", text, "edit"))
		synctest.Wait()
		wantText(poll, "edit")
		if data, _ := parseSSE(t, events.text()); strings.Join(data, "") != "edit" {
			t.Fatalf("got the events %q, want edit", data)
		}
		wantResults(t, parts.results(), "edit")
		wantText(do(s, http.MethodGet, from, ""), "edit")
		wantText(do(s, http.MethodGet, from, "", local...), "edit")
		wantText(do(s, http.MethodGet, before, ""), "snapshot")
	})
}

func TestAReplicaThatIsBehindDoesNotRepeatAnAppendOfOneByte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLaggingNode(t)
		n.apply(true, create("s", text, "one"))
		tail := n.apply(false, appendTo("s", text, "x"))
		s, target := n.serve(httpapi.Config{}), base+"s?offset="+tail.String()
		do(s, http.MethodGet, target, "", local...).want(t, 400)
		do(s, http.MethodGet, target, "").want(t, 200, "Stream-Next-Offset", tail.String(), "Content-Length", "0")
	})
}
