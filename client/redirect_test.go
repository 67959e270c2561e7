package client

import (
	"net/http"
	"testing"
)

// redirector redirects the first request, and records the credential of the second one.
type redirector struct {
	to       string
	requests int
	got      string
}

func (r *redirector) RoundTrip(req *http.Request) (*http.Response, error) {
	if r.requests++; r.requests == 1 {
		return &http.Response{StatusCode: http.StatusTemporaryRedirect, Header: http.Header{"Location": {r.to}},
			Body: http.NoBody}, nil
	}
	r.got = req.Header.Get("Authorization")
	return &http.Response{StatusCode: http.StatusNoContent, Header: http.Header{}, Body: http.NoBody}, nil
}

func TestWhichRedirectsKeepTheCredential(t *testing.T) {
	for name, c := range map[string]struct {
		from, to string
		keeps    bool
	}{
		"same server":   {"http://a.test", "http://a.test/x", true},
		"to https":      {"http://a.test", "https://a.test/x", true},
		"other port":    {"http://a.test", "http://a.test:4437/x", false},
		"subdomain":     {"https://a.test", "https://n1.a.test/x", false},
		"other domain":  {"https://a.test", "https://b.test/x", false},
		"https to http": {"https://a.test", "http://a.test/x", false},
	} {
		for kind, own := range map[string]*http.Client{"default": nil, "own": {}} {
			client, err := New(Config{URL: c.from + "/v1/stream", Authorization: "Bearer key", HTTPClient: own})
			if err != nil {
				t.Fatal(err)
			}
			server := &redirector{to: c.to}
			client.http.Transport = server
			if err := client.Delete(t.Context(), "s"); err != nil || server.requests != 2 || (server.got != "") != c.keeps {
				t.Errorf("%s, %s client: got %+v and %v, want a credential: %v", name, kind, server, err, c.keeps)
			}
			if own != nil && own.CheckRedirect != nil {
				t.Error("New has changed the caller's HTTP client")
			}
		}
	}
}

func TestAnOwnRedirectPolicyApplies(t *testing.T) {
	server := &redirector{to: "http://a.test:4437/x"}
	own := &http.Client{Transport: server, CheckRedirect: func(*http.Request, []*http.Request) error { return nil }}
	client, err := New(Config{URL: "http://a.test/v1/stream", Authorization: "Bearer key", HTTPClient: own})
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Delete(t.Context(), "s"); err != nil || server.got != "Bearer key" {
		t.Errorf("got %+v and %v, want the credential", server, err)
	}
}
