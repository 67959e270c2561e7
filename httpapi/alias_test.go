package httpapi_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"mainstem/httpapi"
)

func TestAliasesServeTheSameStreams(t *testing.T) {
	bases := []string{"/v1/stream", "/streams", "/v1/streams"}
	for _, mount := range []string{"", "/outer", "/v1", "/streams"} {
		for _, base := range bases {
			n := newNode(t)
			s := http.StripPrefix(mount, n.serve(httpapi.Config{Subscriptions: n, Webhooks: &fakeWebhooks{}}))
			for i, name := range []string{"a/b", "a%2Fb", "a%252Fb", "a%20b", "a%3Fb", "/a", "*", "streams/a/b"} {
				path := mount + base + "/" + name
				doRequest(s, httptest.NewRequest("PUT", path, strings.NewReader(name))).
					want(t, 201, "Location", "http://example.com"+path)
				for j, other := range bases {
					fork := fmt.Sprintf("%s%s/fork-%d-%d", mount, other, i, j)
					do(s, "PUT", fork, "", "Stream-Forked-From", path).want(t, 201)
					for _, target := range []string{mount + other + "/" + name, fork} {
						if got := do(s, "GET", target+"?offset=-1", "").text(); got != name {
							t.Fatalf("%s: got %q, want %q", target, got, name)
						}
					}
				}
			}
			do(s, "PUT", mount+base+"/__ds/subscriptions/s", webhookConfig).want(t, 201)
			do(s, "PUT", mount+"/v1/stream/__ds/subscriptions/s", webhookConfig).want(t, 200)
			if sub, _ := n.Subscription("s"); sub.BaseURL != "http://example.com"+mount+base {
				t.Fatalf("got the base URL %q, want the path %s", sub.BaseURL, mount+base)
			}
		}
	}
}

func TestAliasesMatchLiterally(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	for path, want := range map[string]int{
		"/streams": 404, "/streamsx/a": 404, "/streams%2Fa": 404, "/streams%2Fa{": 404, "/%73treams/a": 404,
		"//streams/a": 404, "/streams/%5F%5Fds/x": 404, "/streams/": 400, "/v1/streams": 405,
		"/v1/streams/../cluster/join": 400, "/streams/%2e%2e/a": 400, "/streams/" + strings.Repeat("x", 1025): 414,
	} {
		if got := do(s, "PUT", path, "").status; got != want {
			t.Fatalf("%s: got %d, want %d", path, got, want)
		}
	}
}

func TestUnusedAliasesReturn404WithTheBasePath(t *testing.T) {
	for path, cfg := range map[string]httpapi.Config{
		"/streams/off":      {BasePath: "/base", Aliases: []string{}},
		"/streams/replaced": {BasePath: "/base", Aliases: []string{"/other"}},
		"/streams/above":    {BasePath: "/streams/v2"},
		"/v1/streams/above": {BasePath: "/v1/streams/v2"},
		"/v1/stream/equal":  {BasePath: "/streams"},
	} {
		s := newNode(t).serve(cfg)
		do(s, "PUT", cfg.BasePath+"/a", "").want(t, 201)
		do(s, "PUT", cfg.BasePath+"/b", "", "Stream-Forked-From", path).want(t, 400)
		if a := do(s, "PUT", path, ""); a.status != 404 || !strings.Contains(a.text(), cfg.BasePath+"/my-stream") {
			t.Fatalf("%s: got %d %s, want 404 with the base path", path, a.status, a.text())
		}
	}
}

func TestInvalidAliasesAreRejected(t *testing.T) {
	var many []string
	for i := range 17 {
		many = append(many, fmt.Sprint("/a", i))
	}
	for _, list := range []string{
		"", "/", "a", "/a/", "/a/../b", "/a%2Fb", "/a?b", "/*", "/v1", "/v1/cluster", "/v1/cluster/backup", "/debug",
		"/metrics", "/startupz", "/a,/a", "/a/b,/a", "/" + strings.Repeat("a", 256), strings.Join(many, ","),
	} {
		if err := (httpapi.Config{Aliases: strings.Split(list, ",")}).Validate(); err == nil {
			t.Fatalf("%q was accepted", list)
		}
	}
}

func TestAliasesDoNotBypassTheAuthorisationService(t *testing.T) {
	for _, alias := range []string{"/streams", "/v1/streams"} {
		service := &fakeAuthService{}
		s := newNode(t).serve(httpapi.Config{Authenticator: service.authenticator(t, "")})
		do(s, "GET", alias+"/bob/a%2Fb?offset=-1", "", "Cookie", "session=alice").want(t, 401)
		do(s, "GET", alias+"/alice/a", "").want(t, 401)
		do(s, "PUT", "/v1/stream/f", "", "Cookie", "session=alice", "Stream-Forked-From", alias+"/bob/a").want(t, 403)
		want := []string{
			"GET /v1/stream/bob/a%2Fb?offset=-1", "GET /v1/stream/alice/a", "PUT /v1/stream/f", "GET /v1/stream/bob/a",
		}
		if !slices.Equal(service.requests, want) {
			t.Fatalf("the service received %q, want %q", service.requests, want)
		}
		if want := []string{"/v1/stream/bob/a"}; !slices.Equal(service.forkSources, want) {
			t.Fatalf("the service received Stream-Forked-From %q, want %q", service.forkSources, want)
		}
	}
}

func TestCanonicalRequestsAreNotCopied(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	for _, r := range []*http.Request{
		request("POST", "/v1/stream/a%20b", ""),
		request("PUT", "/v1/stream/a", "", "Stream-Forked-From", "/v1/stream/b"),
	} {
		if got := testing.AllocsPerRun(100, func() { s.CanonicalRequest(r) }); got != 0 {
			t.Fatalf("%s: got %v allocations, want 0", r.URL, got)
		}
	}
}

func TestAllSpellingsOfAPathNameOneStream(t *testing.T) {
	for sent, name := range map[string]string{
		"d%2Fb|c": "d%2Fb%7Cc", "d%2fb^c": "d%2Fb%5Ec", "d%2Fä": "d%2F%C3%A4", "a%21": "a!", "a[": "a%5B",
		strings.Repeat("%61", 1000) + "%2F|": strings.Repeat("a", 1000) + "%2F%7C",
	} {
		for _, base := range []string{"/outer/v1/stream/", "/outer/streams/"} {
			n, service := newNode(t), &fakeAuthService{}
			s := http.StripPrefix("/outer", n.serve(httpapi.Config{}))
			do(s, "PUT", base+sent, "").want(t, 201)
			do(s, "PUT", base+sent+"2", "", "Stream-Forked-From", base+sent).want(t, 201)
			do(s, "HEAD", base+name+"2", "").want(t, 200)
			do(s, "PUT", base+strings.Repeat("%2F", 400)+sent, "").want(t, 414)

			s = http.StripPrefix("/outer", n.serve(httpapi.Config{Authenticator: service.authenticator(t, "")}))
			do(s, "PUT", base+sent, "", "Stream-Forked-From", base+sent)
			if want := "/v1/stream/" + name; service.requests[0] != "PUT "+want || service.forkSources[0] != want {
				t.Fatalf("the service received %q and %q, want %s", service.requests, service.forkSources, want)
			}
		}
	}
}
