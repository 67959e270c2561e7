package httpapi_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
)

type part = map[string]any

// firstAppend sends the first append of the producer p to a text stream, and asks for a ticket.
func firstAppend(s http.Handler, name string, headers ...string) *response {
	return do(s, "POST", base+name, "a", append(headers, "Content-Type", "text/plain", "Stream-Ticket", "new",
		"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0")...)
}

// nextPart returns the part that follows firstAppend.
func nextPart(t *testing.T, s http.Handler, name string, headers ...string) part {
	t.Helper()
	r := firstAppend(s, name, headers...)
	if r.header.Get("Stream-Ticket") == "" {
		t.Fatalf("got no ticket: %d %s", r.status, r.text())
	}
	return part{"stream": name, "ticket": r.header.Get("Stream-Ticket"), "producer_id": "p", "producer_epoch": 0,
		"producer_seq": 1, "content_type": "text/plain", "body": "b"}
}

func partWith(p part, field string, value any) part {
	changed := maps.Clone(p)
	changed[field] = value
	return changed
}

// share returns the status of each part, with the reason of an error.
func share(t *testing.T, s http.Handler, parts []part, headers ...string) (results []string) {
	t.Helper()
	body, err := json.Marshal(parts)
	if err != nil {
		t.Fatal(err)
	}
	r := do(s, "POST", "/v1/appends", string(body), headers...)
	r.want(t, 200)
	var got struct {
		Results []struct {
			Status  int
			Problem struct{ Reason string }
		}
	}
	if err := json.Unmarshal([]byte(r.text()), &got); err != nil {
		t.Fatal(err)
	}
	for _, result := range got.Results {
		results = append(results, strings.TrimSpace(fmt.Sprint(result.Status, " ", result.Problem.Reason)))
	}
	return results
}

func wantResults(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

// openParts creates text streams, and returns a part for each one. The clock of the node stands still.
func openParts(t *testing.T, names ...string) (n *testNode, parts []part) {
	t.Helper()
	n, now := newNode(t), time.Now()
	n.now = func() time.Time { return now }
	s := serveSharing(n, httpapi.Config{})
	for _, name := range names {
		do(s, "PUT", base+name, "", "Content-Type", "text/plain").want(t, 201)
		parts = append(parts, nextPart(t, s, name))
	}
	return n, parts
}

// serveSharing returns one of several servers that accept each other's tickets.
func serveSharing(n *testNode, cfg httpapi.Config) *httpapi.Server {
	cfg.ListingSecret = func() string { return "shared" }
	return n.serve(cfg)
}

func TestEachPartHasItsOwnResult(t *testing.T) {
	n, p := openParts(t, "a%2Fb", "repeated", "closed", "deleted", "replaced", "gap", "typed", "empty")
	s := serveSharing(n, httpapi.Config{Rules: []httpapi.StreamRule{{Pattern: "**", CreateOnAppend: true}}})
	do(s, "POST", base+"closed", "", "Stream-Closed", "true").want(t, 204)
	do(s, "DELETE", base+"deleted", "").want(t, 204)
	got := share(t, s, []part{partWith(p[0], "body", "\"ä\n"), partWith(p[1], "producer_seq", 0), p[2],
		partWith(p[3], "producer_seq", 0), partWith(p[4], "incarnation", "999"), partWith(p[5], "producer_seq", 5),
		partWith(p[6], "content_type", "text/html"), partWith(p[7], "body", "")})
	wantResults(t, got, "200", "204", "409 STREAM_CLOSED", "404 STREAM_NOT_FOUND", "412 STREAM_REPLACED", "409 PRODUCER_GAP",
		"409 CONTENT_TYPE_MISMATCH", "400 EMPTY_BODY")
	for name, want := range map[string]string{"a%2Fb": "a\"ä\n", "repeated": "a", "replaced": "a"} {
		if got := do(s, "GET", base+name, "").text(); got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
	for _, labels := range []string{`code="200",operation="shared"`, `code="200",operation="append"`} {
		if got := metricOf(t, s, "mainstem_http_requests_total{"+labels+"}"); got != 1 {
			t.Errorf("%s: got %d requests, want 1", labels, got)
		}
	}
}

func TestATicketIsOnlyForItsStreamProducerClusterAndTime(t *testing.T) {
	n, p := openParts(t, "a", "b")
	s, a, submitted := serveSharing(n, httpapi.Config{}), p[0], len(n.submitted)
	_, signature, _ := strings.Cut(fmt.Sprint(a["ticket"]), ".")
	for _, wrong := range []part{partWith(a, "stream", "b"), partWith(a, "producer_id", "q"), partWith(a, "ticket", ""),
		partWith(a, "ticket", "zzzzzzzzz."+signature)} {
		wantResults(t, share(t, s, []part{wrong}), "403 TICKET_INVALID")
	}
	wantResults(t, share(t, s, []part{partWith(a, "stream", "%zz"), partWith(a, "stream", "__ds/x")}), "404 NO_ROUTE", "404 RESERVED")
	wantResults(t, share(t, serveSharing(newNode(t), httpapi.Config{}), p[:1]), "403 TICKET_INVALID")
	later := serveSharing(n, httpapi.Config{Now: func() time.Time { return n.now().Add(11 * time.Second) }})
	wantResults(t, share(t, later, p[:1]), "403 TICKET_EXPIRED")
	if len(n.submitted) != submitted {
		t.Fatalf("got the commands %v", n.submitted[submitted:])
	}
	wantResults(t, share(t, s, p), "200", "200")

	firstAppend(s, "missing").want(t, 404, "Stream-Ticket", "")
	do(s, "POST", base+"a", "x", "Content-Type", "text/plain", "Stream-Ticket", "new").want(t, 204, "Stream-Ticket", "")
	do(s, "POST", base+"a", "", "Stream-Ticket", "new", "Stream-Lease", "9", // A proxy may permit only heartbeats.
		"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "2").want(t, 204, "Stream-Ticket", "")
}

func TestATicketGivesNoPermission(t *testing.T) {
	n, p := openParts(t, "own/a", "other/a")
	authenticator, key := authenticatorWith(t, []string{"append"}, "own/*")
	s := serveSharing(n, httpapi.Config{Authenticator: authenticator})
	wantResults(t, share(t, s, p, "Authorization", key), "200", "403 NOT_ALLOWED")
}

func TestOnlyClientsOfAServiceCannotShare(t *testing.T) {
	n, _ := openParts(t, "users/ann/a")
	s := serveSharing(n, httpapi.Config{Authenticator: new(fakeAuthService).authenticator(t, "")})
	firstAppend(s, "users/ann/a", "Cookie", "session=alice").want(t, 204, "Stream-Ticket", "")
	do(s, "POST", "/v1/appends", "[{}]", "Cookie", "session=alice").want(t, 403)

	provider, login := loginProvider(t)
	s = serveSharing(n, httpapi.Config{Authenticator: provider, UserRequestsMax: 1})
	ann := []string{"Authorization", login("ann")}
	wantResults(t, share(t, s, []part{nextPart(t, s, "users/ann/a", ann...)}, ann...), "200")
}

func TestPartsCountForRatesLikeSingleAppends(t *testing.T) {
	for reason, cfg := range map[string]httpapi.Config{
		"429 REQUEST_RATE": {ClientRequestsPerSecond: 4},
		"429 BYTE_RATE":    {ClientBytesPerSecond: 3000, BodyBytesMax: 3000},
	} {
		n, p := openParts(t, "a", "b", "c")
		for i := range p {
			p[i]["body"] = strings.Repeat("x", 700)
		}
		s := serveSharing(n, cfg)
		wantResults(t, share(t, s, p), "200", "200", "200")
		wantResults(t, slices.Sorted(slices.Values(share(t, s, p))), "204", reason, reason)
	}
}

func TestPaddingCountsForTheByteRate(t *testing.T) {
	n, now := newNode(t), time.Now()
	n.now = func() time.Time { return now }
	s := n.serve(httpapi.Config{ClientBytesPerSecond: 5000})
	for _, status := range []int{200, 200, 429} {
		do(s, "POST", "/v1/appends", "[{}"+strings.Repeat(" ", 4000)+"]").want(t, status)
	}
}

func TestRejectedPartsAndBodiesCountForRates(t *testing.T) {
	n, _ := openParts(t)
	got := share(t, n.serve(httpapi.Config{ClientRequestsPerSecond: 2}), slices.Repeat([]part{{"stream": "a"}}, 3))
	wantResults(t, slices.Sorted(slices.Values(got)), "403 TICKET_INVALID", "403 TICKET_INVALID", "429 REQUEST_RATE")

	now := time.Now()
	n.now = func() time.Time { return now }
	cfg, large := httpapi.Config{ClientBytesPerSecond: 5000}, strings.Repeat("x", 4000)
	s := n.serve(cfg)
	for _, want := range []string{"403 TICKET_INVALID", "429 BYTE_RATE"} {
		wantResults(t, share(t, s, []part{{"stream": "a", "body": large}}), want)
	}
	do(s, "POST", "/v1/appends", "[{}]").want(t, 429)
	s = n.serve(cfg)
	for _, status := range []int{400, 400, 429} {
		do(s, "POST", "/v1/appends", large, "Content-Encoding", "gzip").want(t, status)
	}
}

func TestABatchedRequestClaimsTheMemoryOfItsPartsFirst(t *testing.T) {
	n, p := openParts(t, "a")
	s := serveSharing(n, httpapi.Config{InFlightBytesMax: 1 << 20})
	do(s, "POST", "/v1/appends", "[{}"+strings.Repeat(",{}", 255)+"]").want(t, 503)
	got := share(t, s, slices.Repeat(p, 80))
	wantResults(t, slices.Compact(slices.Sorted(slices.Values(got))), "200", "204")
}

func TestOnlyAPartWithATicketRenewsALeaseAfterALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := openParts(t)
		s := serveSharing(n, httpapi.Config{})
		do(s, "PUT", base+"a", "", "Content-Type", "text/plain", "Stream-Lease", "60").want(t, 201)
		p := nextPart(t, s, "a")
		for renewals, second := range []part{partWith(p, "ticket", ""), p} {
			submitted := len(n.submitted)
			limited := serveSharing(n, httpapi.Config{ClientRequestsPerSecond: 1})
			defer run(limited)()
			wantResults(t, share(t, limited, []part{{"stream": "b"}, second}), "403 TICKET_INVALID", "429 REQUEST_RATE")
			time.Sleep(time.Second)
			synctest.Wait()
			if got := n.submitted[submitted:]; len(got) != renewals {
				t.Errorf("got the commands %v, want %d renewals", got, renewals)
			}
		}
	})
}

func TestRejectedPartsAreNotProposed(t *testing.T) {
	n, p := openParts(t, "a", "b")
	got := share(t, serveSharing(n, httpapi.Config{}), []part{p[0], partWith(p[1], "ticket", ""), partWith(p[1], "body", "")})
	wantResults(t, got, "200", "403 TICKET_INVALID", "400 EMPTY_BODY")
	if !slices.Equal(n.rounds, []int{1}) {
		t.Fatalf("got rounds of %v commands, want one of 1", n.rounds)
	}
}

func TestPartsAreProposedTogetherAndInOrder(t *testing.T) {
	for name, c := range map[string]struct {
		room   int64
		rounds int
	}{"far below the quota": {1 << 20, 1}, "at the quota": {5500, 2}} {
		t.Run(name, func(t *testing.T) {
			n, p := openParts(t, "f/a", "g/a")
			used, err := n.FolderUsage("f")
			if err != nil {
				t.Fatal(err)
			}
			s := serveSharing(n, httpapi.Config{Quotas: []httpapi.FolderQuota{{Folders: "f/", BytesMax: int64(used.Bytes) + c.room}}})
			// The small last part fits by the estimate, but must not overtake the large one, which fits only by the exact usage.
			var parts []part
			for i, size := range []int{2500, 2950, 1} {
				parts = append(parts, partWith(partWith(p[0], "producer_seq", i+1), "body", strings.Repeat("x", size)),
					partWith(p[1], "producer_seq", i+1))
			}
			wantResults(t, share(t, s, parts), slices.Repeat([]string{"200"}, 6)...)
			if len(n.rounds) < c.rounds || c.rounds == 1 && len(n.rounds) > 1 {
				t.Fatalf("got rounds of %v commands, want %d rounds", n.rounds, c.rounds)
			}
		})
	}
}

func TestAPartNamesItsStreamLikeAPath(t *testing.T) {
	n, p := openParts(t, "a%2Fb|c", "%73x", "q'(1)")
	wantResults(t, share(t, serveSharing(n, httpapi.Config{}), p), "200", "200", "200")
}

func TestPartsFillAQuotaExactly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := openParts(t, "f/a", "f/b", "f/c", "f/d", "g/a")
		used, err := n.FolderUsage("f")
		if err != nil {
			t.Fatal(err)
		}
		for i := range p {
			p[i]["body"] = strings.Repeat("x", 1000)
		}
		s := serveSharing(n, httpapi.Config{Quotas: []httpapi.FolderQuota{{Folders: "f/", BytesMax: int64(used.Bytes) + 2500}}})
		got := share(t, s, p)
		slices.Sort(got[:4])
		wantResults(t, got, "200", "200", "413 QUOTA_EXCEEDED", "413 QUOTA_EXCEEDED", "200")
	})
}

func TestAPartReportsAnUnknownOutcome(t *testing.T) {
	n, p := openParts(t, "a")
	n.failWrites(stream.ErrOutcomeUnknown)
	wantResults(t, share(t, serveSharing(n, httpapi.Config{}), p), "503 OUTCOME_UNKNOWN")
}

func TestAnInvalidBatchedRequestWritesNothing(t *testing.T) {
	n, p := openParts(t, "a")
	s, submitted := serveSharing(n, httpapi.Config{}), len(n.submitted)
	valid := `{"stream":"a","producer_id":"p","producer_epoch":0,"producer_seq":1,"content_type":"text/plain","body":"b",` +
		`"ticket":` + strconv.Quote(fmt.Sprint(p[0]["ticket"])) + "}"
	for _, body := range []string{"", "[]", valid, "[" + valid, "[" + valid + ",]", "[" + valid + "]]", "[" + valid + ",1]",
		"[" + valid + `,{"closed":true}]`, "[" + valid + `,{"body":[1]}]`, "[" + valid + ",{\"body\":\"\xff\"}]",
		"[" + valid + strings.Repeat(",{}", 256) + "]"} {
		do(s, "POST", "/v1/appends", body).want(t, 400)
	}
	do(s, "POST", "/v1/appends", "["+valid+"]", "If-Match", "*").want(t, 400)
	do(s, "POST", "/v1/appends", "["+valid+strings.Repeat(" ", 1<<20)+"]").want(t, 413)
	if len(n.submitted) != submitted {
		t.Fatalf("got the commands %v", n.submitted[submitted:])
	}
	do(s, "POST", "/v1/appends", " [ "+valid+strings.Repeat(",{}", 255)+" ]\n").want(t, 200)
	if got := metricOf(t, s, "mainstem_in_flight_bytes"); got != 0 || len(n.submitted) != submitted+1 {
		t.Fatalf("got %d bytes in flight and %d commands, want 0 and 1", got, len(n.submitted)-submitted)
	}
}
