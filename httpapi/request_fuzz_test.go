package httpapi_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"mainstem/httpapi"
)

// fuzzedHeaders are the request headers that the server parses.
var fuzzedHeaders = []string{
	"Content-Type", "Content-Encoding", "Authorization", "If-None-Match", "If-Match", "Origin",
	"Stream-Ttl", "Stream-Expires-At", "Stream-Seq", "Stream-Closed",
	"Stream-Forked-From", "Stream-Fork-Offset", "Stream-Fork-Sub-Offset", "Stream-Read-Consistency",
	"Stream-Retention-Bytes", "Stream-Retention-Age", "Stream-Expected-Offset",
	"Stream-TTL-After-Close", "Stream-Rules", "Stream-Labels",
	"Stream-Earliest-Offset", "Producer-Id", "Producer-Epoch", "Producer-Seq", "X-Forwarded-Proto", "Cookie",
	"Stream-Message-Id", "Stream-Message-Ids", "Stream-Lease", "Stream-Will", "Stream-Checkpoint", "Stream-Close-Reason",
	"Stream-Incarnation", "Stream-Ticket", "Stream-Compact", "Accept-Encoding", "Last-Event-Id", "Access-Control-Request-Headers",
}

// Any path, query, header and body must be accepted, or rejected with a reason, but never cause
// status 500.
func FuzzRequestsCauseNoServerError(f *testing.F) {
	methods := []string{"GET", "HEAD", "PUT", "POST", "PATCH", "DELETE", "OPTIONS"}
	for i, value := range []string{"text/plain", "gzip", "Bearer 1.1", `"1:2:3", W/"x"`,
		"0000000000000001_0000000000000001", "null", "1", "2030-01-01T00:00:00Z", "a", "true",
		"/v1/stream/s", "0000000000000001_0000000000000001", "1", "local", "10", "10",
		"0000000000000001_0000000000000001", "p", "0", "0", "https", "a=b"} {
		f.Add(uint8(i), "s", "offset=-1", uint8(i), value, "x")
	}
	f.Add(uint8(2), "__ds/subscriptions/a%20b", "", uint8(0), "application/json",
		`{"type":"webhook","pattern":"**","webhook":{"url":"https://h/"}}`)
	f.Add(uint8(3), "__ds/subscriptions/p/ack", "", uint8(2), "bearer 1.1", `{"acks":[{"stream":"s","offset":"0"}]}`)
	for action, body := range map[string]string{
		"fetch":  `{"worker":"w","wait_ms":0,"acks":[{"stream":"s","lease":1,"next_index":1,"error":"e"}]}`,
		"skip":   `{"stream":"s","offset":"index:1"}`,
		"rewind": `{"all":true,"offset":"time:2026-01-01T00:00:00Z"}`,
	} {
		f.Add(uint8(3), "__ds/subscriptions/g/"+action, "", uint8(0), "application/json", body)
	}
	n := newNode(f)
	at := time.Unix(1_900_000_000, 0)
	n.now = func() time.Time { return at }
	n.apply(true, create("s", text, "some"))
	s := n.serve(httpapi.Config{
		Subscriptions: n, Webhooks: &fakeWebhooks{},
		LongPollTimeout: time.Nanosecond, SSEReconnectInterval: time.Nanosecond, BodyBytesMax: 1 << 16,
	})
	do(s, "PUT", groupPath, fetchGroup).want(f, 201)
	f.Fuzz(func(t *testing.T, method uint8, path, query string, header uint8, value, body string) {
		r, err := http.NewRequest(methods[int(method)%len(methods)], "http://h/v1/stream/"+path+"?"+query, strings.NewReader(body))
		if err != nil || strings.Contains(query, "live=") { // Live reads never end, because the clock does not advance.
			t.Skip()
		}
		r.Header.Set("Content-Type", "text/plain")
		r.Header[http.CanonicalHeaderKey(fuzzedHeaders[int(header)%len(fuzzedHeaders)])] = []string{value}
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		switch {
		case w.Code >= 500:
			t.Fatalf("%s %s with %s %q: %d %s", r.Method, r.URL, fuzzedHeaders[int(header)%len(fuzzedHeaders)], value, w.Code, w.Body)
		case w.Code >= 400 && r.Method != http.MethodHead:
			var problem struct{ Code, Reason, Detail string }
			if err := json.Unmarshal(w.Body.Bytes(), &problem); err != nil || problem.Reason == "" ||
				(problem.Code == "") != (problem.Reason == "SEQUENCE_CONFLICT") ||
				problem.Detail == "" {
				t.Fatalf("%d with the body %s (%v)", w.Code, w.Body, err)
			}
		}
	})
}
