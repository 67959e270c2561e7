package httpapi_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/auth"
	"mainstem/httpapi"
	"mainstem/stream"
)

const (
	runPath    = "/v1/stream/runs/1"
	zeroOffset = "0000000000000000_0000000000000000"
)

func withRules() httpapi.Config {
	return httpapi.Config{Rules: []httpapi.StreamRule{
		{Pattern: "runs/kept"},
		{Pattern: "runs/**", TTL: time.Hour, TTLAfterClose: time.Minute, RetentionBytes: 1000,
			CreateOnAppend: true, WaitForCreation: true},
	}}
}

func postText(s http.Handler, path, body string, headers ...string) *response {
	return do(s, "POST", path, body, append(headers, "Content-Type", "text/plain")...)
}

func asProducer(seq string) []string {
	return []string{"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", seq}
}

func TestFirstMatchingRuleApplies(t *testing.T) {
	s := newNode(t).serve(withRules())
	for _, status := range []int{201, 200} {
		do(s, "PUT", runPath, "").want(t, status)
	}
	do(s, "HEAD", runPath, "").want(t, 200, "Stream-TTL", "3600", "Stream-TTL-After-Close", "60", "Stream-Retention-Bytes", "1000")
	do(s, "POST", runPath, "", "Stream-Closed", "true").want(t, 204)
	do(s, "HEAD", runPath, "").want(t, 200, "Stream-TTL", "60", "Stream-TTL-After-Close", "")
	for path, headers := range map[string][]string{"runs/kept": nil, "other": nil, "runs/copy": {"Stream-Rules", "none"}} {
		path = "/v1/stream/" + path
		postText(s, path, "x", headers...).want(t, 404)
		do(s, "GET", path+"?offset=-1&live=long-poll", "", headers...).want(t, 404)
		do(s, "PUT", path, "", headers...).want(t, 201)
		do(s, "HEAD", path, "").want(t, 200, "Stream-TTL", "", "Stream-Retention-Bytes", "")
	}
	do(s, "PUT", runPath, "", "Stream-Rules", "off").want(t, 400)
}

func TestPatchChangesThePolicy(t *testing.T) {
	s := newNode(t).serve(withRules())
	do(s, "PUT", runPath, "").want(t, 201)
	tag := do(s, "HEAD", runPath, "").header.Get("ETag")
	do(s, "PATCH", runPath, "", "Stream-Retention-Age", "5").want(t, 204)
	do(s, "HEAD", runPath, "").want(t, 200, "Stream-TTL", "3600", "Stream-TTL-After-Close", "60",
		"Stream-Retention-Bytes", "1000", "Stream-Retention-Age", "5")
	do(s, "PATCH", runPath, "", "Stream-TTL", "none", "Stream-Retention-Age", "None").want(t, 204)
	do(s, "HEAD", runPath, "", "If-None-Match", tag).want(t, 200, "Stream-TTL", "", "Stream-TTL-After-Close", "",
		"Stream-Retention-Bytes", "1000", "Stream-Retention-Age", "")
	do(s, "PUT", runPath, "").want(t, 200)
	for _, headers := range [][]string{
		{"Stream-TTL", ""}, {"Stream-TTL", "1h"}, {"Stream-TTL", "none", "Stream-TTL", "none"}, {"Stream-TTL-After-Close", "0"},
		{"Stream-Retention-Bytes", "0"}, {"Stream-TTL", "1", "Stream-Expires-At", "2100-01-01T00:00:00Z"},
		{"Stream-TTL", "1", "Stream-Erase", "true"}, {"Stream-TTL", "1", "Stream-Earliest-Offset", zeroOffset},
	} {
		do(s, "PATCH", runPath, "", headers...).want(t, 400)
	}
	do(s, "PATCH", "/v1/stream/other", "", "Stream-TTL", "1").want(t, 404)
}

func TestOnlyTheCreatingAppendCarriesTheRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(withRules())
		postText(s, runPath, "a", asProducer("0")...).want(t, 200)
		postText(s, runPath, "b").want(t, 204)
		if c := n.submitted; len(c) != 2 || c[0].(stream.Append).Create == nil || c[1].(stream.Append).Create != nil {
			t.Fatalf("got %+v, want two appends, of which the first creates", c)
		}
		time.Sleep(time.Hour)
		postText(s, runPath, "late", asProducer("1")...).want(t, 404)
		postText(s, runPath, "late", "If-Match", "*").want(t, 404)
		do(s, "HEAD", runPath, "").want(t, 404)
		postText(s, runPath, "a").want(t, 204)
		time.Sleep(time.Hour) // The replica still has the stream.
		postText(s, runPath, "new").want(t, 204)
		if got := do(s, "GET", runPath, "").text(); got != "new" {
			t.Fatalf("got %q, want a new stream", got)
		}
	})
}

func TestAppendThatOvertakesTheFirstOneWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, second := newNode(t).serve(withRules()), make(chan *response)
		go func() { second <- postText(s, runPath, "b", asProducer("1")...) }()
		synctest.Wait()
		postText(s, runPath, "a", asProducer("0")...).want(t, 200)
		(<-second).want(t, 200, "Producer-Seq", "1")
	})
}

func TestAppendOfABoundWriterDoesNotWaitForItsDeletedStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, result := newNode(t).serve(withRules()), make(chan *response, 1)
		postText(s, runPath, "a", asProducer("0")...).want(t, 200)
		bound := do(s, "HEAD", runPath, "").Header().Get("Stream-Incarnation")
		do(s, "DELETE", runPath, "").want(t, 204)
		go func() { result <- postText(s, runPath, "b", append(asProducer("1"), "Stream-Incarnation", bound)...) }()
		synctest.Wait()
		if len(result) == 0 {
			t.Error("the append waits for the stream")
		}
		(<-result).want(t, 404)
	})
}

func TestCreatingAppendNeedsThePermissionsAndLimitsOfPut(t *testing.T) {
	n, cfg := newLaggingNode(t), withRules()
	authenticator, key := authenticatorWith(t, []string{"append"}, "**")
	cfg.Authenticator = authenticator
	s := n.serve(cfg)
	postText(s, runPath, "x", "Authorization", key).want(t, 403)
	do(s, "GET", runPath+"?offset=-1&live=sse", "", "Authorization", key).want(t, 403)
	n.apply(false, create("runs/1", text, ""))
	postText(s, runPath, "x", "Authorization", key).want(t, 204)

	cfg.Authenticator, key = authenticatorWith(t, []string{"append", "create"}, "**")
	cfg.NameSegmentsMax = 2
	s = n.serve(cfg)
	postText(s, "/v1/stream/runs/2", "x", "Authorization", key).want(t, 204)
	postText(s, "/v1/stream/runs/2/3", "x", "Authorization", key).want(t, 414)
}

// refusingPut is an authorisation service that refuses to create runs/2.
type refusingPut struct{ fakeAuthService }

func (a *refusingPut) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := a.fakeAuthService.RoundTrip(r)
	if a.requests[len(a.requests)-1] == "PUT /v1/stream/runs/2" {
		res.StatusCode = http.StatusForbidden
	}
	return res, err
}

func TestAuthorisationServiceDecidesAboutTheCreation(t *testing.T) {
	service, cfg := &refusingPut{}, withRules()
	forward, err := auth.NewForwardAuth(auth.ForwardAuthConfig{URL: "http://auth.example", Transport: service})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Authenticator = &auth.Authenticator{ForwardAuth: forward}
	s := newNode(t).serve(cfg)
	for range 2 {
		postText(s, runPath, "x", "Cookie", "session=alice").want(t, 204)
	}
	if want := []string{"POST " + runPath, "PUT " + runPath, "POST " + runPath}; !slices.Equal(service.requests, want) {
		t.Fatalf("got %q, want %q", service.requests, want)
	}
	postText(s, "/v1/stream/runs/2", "x", "Cookie", "session=alice").want(t, 403)
}

func TestChangeOfThePolicyNeedsTheRightToCreate(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("runs/1", text, ""), create("runs/2", text, ""))
	for scopes, want := range map[string]int{"delete": 403, "create": 403, "create delete": 204} {
		authenticator, key := authenticatorWith(t, strings.Fields(scopes), "**")
		do(n.serve(httpapi.Config{Authenticator: authenticator}), "PATCH", base+"runs/1", "",
			"Stream-TTL", "none", "Authorization", key).want(t, want)
	}
	forward, err := auth.NewForwardAuth(auth.ForwardAuthConfig{URL: "http://auth.example", Transport: &refusingPut{}})
	if err != nil {
		t.Fatal(err)
	}
	s := n.serve(httpapi.Config{Authenticator: &auth.Authenticator{ForwardAuth: forward}})
	for name, want := range map[string]int{"runs/1": 204, "runs/2": 403} {
		do(s, "PATCH", base+name, "", "Stream-TTL", "none", "Cookie", "session=alice").want(t, want)
	}
}

func TestReadersWaitForTheCreation(t *testing.T) {
	for _, query := range []string{"-1", "now", "-1&live=long-poll", "now&live=long-poll", "now&live=sse", zeroOffset + "&live=sse"} {
		for _, async := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				if async {
					n = newAsyncNode(t, 1<<20)
				}
				s := n.serve(withRules())
				defer run(s)()
				r, cancel := start(s, "GET", runPath+"?offset="+query)
				defer cancel()
				time.Sleep(5 * time.Second)
				do(s, "POST", runPath, `{"a":1}`, "Content-Type", "application/json", "Stream-Closed", "true").want(t, 204)
				synctest.Wait()
				if r.want(t, 200); !r.ended() || !strings.Contains(r.text(), `[{"a":1}]`) {
					t.Fatalf("%s: got %q, want the first message and the end", query, r.text())
				}
			})
		}
	}
}

func TestWaitForTheCreationIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := withRules()
		cfg.LiveReadersMax = 1
		s := newNode(t).serve(cfg)
		defer run(s)()
		do(s, "GET", runPath+"?offset=now&live=long-poll", "").want(t, 204, "Stream-Next-Offset", zeroOffset, "Cache-Control", "no-store")
		do(s, "GET", runPath+"?offset=-1", "").want(t, 404)
		if got := do(s, "GET", runPath+"?offset=-1&live=sse", "").text(); !strings.Contains(got, `"streamNextOffset":"`+zeroOffset) {
			t.Fatalf("got %q, want a control event with the start", got)
		}
		events, cancel := start(s, "GET", runPath+"?offset=-1&live=sse", "Last-Event-ID", zeroOffset)
		defer cancel()
		synctest.Wait()
		do(s, "GET", runPath+"?offset=-1&live=long-poll", "").want(t, 429)
		do(s, "GET", runPath, "").want(t, 404)
		do(s, "GET", runPath+"?live=long-poll&offset=0000000000000001_0000000000000000", "").want(t, 404)
		do(s, "PUT", runPath, "bytes").want(t, 201) // The header of the response has not announced base64.
		if synctest.Wait(); !events.ended() || strings.Contains(events.text(), "event: data") {
			t.Fatalf("got %q, want the end without data", events.text())
		}
	})
}

func TestLiveReaderRenewsATTLThatBeginsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newNode(t).serve(withRules())
		defer run(s)()
		_, cancel := start(s, "GET", runPath+"?offset=-1&live=sse")
		defer cancel()
		synctest.Wait()
		postText(s, runPath, "x").want(t, 204)
		do(s, "PATCH", runPath, "", "Stream-TTL", "5").want(t, 204)
		time.Sleep(20 * time.Second)
		do(s, "HEAD", runPath, "").want(t, 200)
	})
}
