package httpapi_test

import (
	"log/slog"
	"strings"
	"testing"

	"mainstem/httpapi"
	"mainstem/stream"
)

func TestABatchedAppendToABlockedFolderIsNotProposed(t *testing.T) {
	n := newNode(t)
	s := n.serve(httpapi.Config{})
	do(s, "PUT", base+"u/a", "", "Content-Type", "text/plain").want(t, 201)
	first := do(s, "POST", base+"u/a", "x", "Content-Type", "text/plain", "Stream-Ticket", "new",
		"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0")
	do(s, "DELETE", "/v1/streams?prefix=u/&block=60&erase=true", "").want(t, 200)
	n.submitted = nil
	batch := `[{"stream":"u/a","ticket":"` + first.Header().Get("Stream-Ticket") +
		`","content_type":"text/plain","body":"late","producer_id":"p","producer_epoch":0,"producer_seq":1}]`
	wantStatusWith(t, do(s, "POST", "/v1/appends", batch, "Content-Type", "application/json"), 200, `"status":404`)
	if len(n.submitted) > 0 {
		t.Fatalf("the request has submitted %v", n.submitted)
	}
}

func TestLatePartsShareOneWaitForACurrentReplica(t *testing.T) {
	n, p := openParts(t, "u/a", "u/b", "v/a", "u/c")
	s := serveSharing(n, httpapi.Config{})
	do(s, "DELETE", "/v1/streams?prefix=u/&block=60&erase=true", "").want(t, 200)
	n.submitted, n.waits = nil, 0
	wantResults(t, share(t, s, p), "404 STREAM_NOT_FOUND", "404 STREAM_NOT_FOUND", "200", "404 STREAM_NOT_FOUND")
	if len(n.submitted) != 1 || n.waits != 1 {
		t.Fatalf("got the commands %v and %d waits, want one of each", n.submitted, n.waits)
	}
}

func TestAReplicaThatHasMissedTheEndOfABlockRefusesNothing(t *testing.T) {
	for _, method := range []string{"PUT", "POST"} {
		n := newLaggingNode(t)
		n.apply(true, stream.BlockFolder{Folder: stream.DigestOf("u/"), Seconds: 3600, BlocksMax: 1})
		n.apply(false, stream.UnblockFolder{Folder: stream.DigestOf("u/")}, stream.Create{Name: "u/POST", ContentType: "text/plain"})
		do(n.serve(httpapi.Config{}), method, base+"u/"+method, "x", "Content-Type", "text/plain").
			want(t, map[string]int{"PUT": 201, "POST": 204}[method])
	}
}

func TestTheLogNamesNoHash(t *testing.T) {
	var log strings.Builder
	s := newNode(t).serve(httpapi.Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
	user, hash := strings.Repeat("c", 32), strings.Repeat("0a", 32)
	for _, folder := range []string{user + "/files/", user + "%2Ffiles%2F"} {
		do(s, "PUT", base+folder+hash, "").want(t, 201)
		do(s, "PATCH", base+folder+hash, "", "Stream-TTL", "60").want(t, 204)
		do(s, "DELETE", base+folder+hash, "").want(t, 204)
		if got := strings.Count(log.String(), folder+"HASH "); got != 2 {
			t.Errorf("want two lines for %s, got %s", folder, &log)
		}
	}
	do(s, "DELETE", "/v1/streams?erase=true&prefix="+user+"/"+hash+"/", "").want(t, 200)
	if got := log.String(); strings.Contains(got, hash[:8]) || !strings.Contains(got, "prefix="+user+"/HASH/") {
		t.Errorf("got %s", got)
	}
}
