package httpapi_test

import (
	"strings"
	"testing"

	"mainstem/httpapi"
)

// TestSequenceConflictSuitsAllClients checks the exception that package problem makes for the PHP and Go clients.
func TestSequenceConflictSuitsAllClients(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	do(s, "PUT", base+"a", "", "Content-Type", "text/plain").want(t, 201)
	do(s, "POST", base+"a", "x", "Content-Type", "text/plain", "Stream-Seq", "2").want(t, 204)
	res := do(s, "POST", base+"a", "x", "Content-Type", "text/plain", "Stream-Seq", "1")
	res.want(t, 409, "Stream-Closed", "")
	if body := res.text(); strings.Contains(body, `"code"`) ||
		!strings.Contains(body, `"reason":"SEQUENCE_CONFLICT","detail":"sequence conflict`) {
		t.Fatalf("got %s", body)
	}
}

func TestOffsetOfAnotherServerReturns410(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	do(s, "PUT", base+"a", "data", "Content-Type", "text/plain").want(t, 201)
	for server, offset := range map[string]string{
		"Node":              "0000000000000000_0000000000000004",
		"Rust":              "000000000000000a_00000000000001f4",
		"Rust, only digits": "0000000000000012_0000000000000400",
	} {
		for _, live := range []string{"", "&live=long-poll", "&live=sse"} {
			res := do(s, "GET", base+"a?offset="+offset+live, "")
			res.want(t, 410)
			if body := res.text(); !strings.Contains(body, "FOREIGN_OFFSET") ||
				!strings.Contains(body, "start again from -1") || strings.Contains(body, "deleted") {
				t.Fatalf("%s%s: got %s", server, live, body)
			}
		}
	}
}
