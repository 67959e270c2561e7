package httpapi_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"mainstem/auth"
	"mainstem/httpapi"
)

// rejectingGate answers all requests with one rejection.
type rejectingGate auth.Rejection

func (g *rejectingGate) Admit(*http.Request) *auth.Rejection { return (*auth.Rejection)(g) }
func (g *rejectingGate) IsClosed() bool                      { return false }

const sseTarget = "/v1/stream/s?offset=-1&live=sse"

var eventSource = []string{"Accept", "text/event-stream", "Cache-Control", "no-cache"}

func TestOnlyAnEventSourceGets200ForATemporaryError(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{CORSOrigins: anyOrigin, Gate: &rejectingGate{Status: 503, Reason: "STARTING"}})
	for _, headers := range [][]string{eventSource, {"Accept", "text/event-stream", "Last-Event-ID", "-1"}} {
		a := do(s, "GET", sseTarget, "", headers...)
		a.want(t, 200, "Content-Type", "text/event-stream", "Cache-Control", "no-store", "Access-Control-Allow-Origin", "*")
		if got := a.text(); got != "retry: 1000\n" {
			t.Fatalf("got %q, want only a retry line", got)
		}
	}
	wantMetric(t, s, `mainstem_http_requests_total{code="503",operation="read"} 2`)
	do(s, "GET", sseTarget, "").want(t, 503)
	do(s, "GET", sseTarget, "", "Accept", "text/event-stream").want(t, 503) // the libraries for Go, Python and Java
	do(s, "GET", "/v1/stream/s?offset=-1&live=long-poll", "", eventSource...).want(t, 503)
	do(s, "POST", sseTarget, "x", eventSource...).want(t, 503)
}

func TestAnEventSourceStopsOnlyForPermanentErrors(t *testing.T) {
	do(newNode(t).serve(httpapi.Config{}), "GET", sseTarget, "", eventSource...).want(t, 404)
	for status, want := range map[int]int{401: 401, 403: 403, 429: 200, 500: 200, 502: 200} {
		service := &auth.Response{Header: http.Header{"Retry-After": {"7"}}, Body: []byte("no")}
		s := newNode(t).serve(httpapi.Config{Gate: &rejectingGate{Status: status, Response: service}})
		a := do(s, "GET", sseTarget, "", eventSource...)
		if a.want(t, want); want == 200 && a.text() != "retry: 7000\n" {
			t.Fatalf("%d: got %q, want the time of Retry-After", status, a.text())
		}
	}
}

func (r *response) wantCause(t *testing.T, cause, setting string) {
	t.Helper()
	var got struct{ Cause, Setting string }
	if err := json.Unmarshal([]byte(r.text()), &got); err != nil || got.Cause != cause || got.Setting != setting {
		t.Errorf("got %s, want the cause %q and the setting %q", r.text(), cause, setting)
	}
}

func TestARefusalNamesTheLimitThatHasCausedIt(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{BodyBytesMax: 300, NameBytesMax: 20, NameSegmentsMax: 2,
		Quotas: []httpapi.FolderQuota{{Folders: "one/", StreamsMax: 1}, {Folders: "small/", BytesMax: 200}}})
	put := func(name string, bytes int, headers ...string) *response {
		return do(s, "PUT", base+name, strings.Repeat("x", bytes), append(headers, "Content-Type", "text/plain")...)
	}
	put("s", 301).wantCause(t, "BODY", "limits.max_body_bytes")
	put("s", 0, "Stream-Lease", "5", "Stream-Will", strings.Repeat("x", 301)).wantCause(t, "WILL", "limits.max_body_bytes")
	put(strings.Repeat("n", 21), 0).wantCause(t, "BYTES", "limits.max_stream_name_bytes")
	put(strings.Repeat("n", 1025), 0).wantCause(t, "FORMAT", "")
	put("a/b/c", 0).wantCause(t, "SEGMENTS", "limits.max_stream_name_segments")
	put("one/a", 0).want(t, 201)
	put("one/b", 0).wantCause(t, "STREAMS", "streams.quotas")
	put("small/a", 250).wantCause(t, "BYTES", "streams.quotas")
	do(s, "GET", base+"missing", "").wantCause(t, "", "")
}

func TestAClosedStreamIsTheCauseOfItsMismatch(t *testing.T) {
	n := newLaggingNode(t)
	s := n.serve(httpapi.Config{})
	do(s, "PUT", base+"closed", "", "Stream-Closed", "true").want(t, 201)
	a := do(s, "PUT", base+"closed", "")
	a.want(t, 409, "Stream-Closed", "") // With this header, the official client would report a failed append.
	a.wantCause(t, "CLOSED", "")
	do(s, "PUT", base+"closed", "", "Stream-Closed", "true", "Stream-TTL", "5").wantCause(t, "SETTINGS", "")
	do(s, "PUT", base+"open", "").want(t, 201)
	do(s, "PUT", base+"open", "", "Stream-Closed", "true").wantCause(t, "SETTINGS", "")
	do(s, "PUT", base+"open", "", "Stream-TTL", "5").wantCause(t, "SETTINGS", "")
}
