package cors_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"mainstem/internal/cors"
)

func TestEntriesMatchTheOriginsThatBrowsersSend(t *testing.T) {
	for entry, c := range map[string]struct{ matches, others string }{
		"https://app.example.com":     {"https://app.example.com", "http://app.example.com https://app.example.com:8443 null"},
		"https://app.example.com:443": {"https://app.example.com", "http://app.example.com"},
		"http://localhost:80":         {"http://localhost", "http://localhost:8080"},
		"http://localhost:443":        {"http://localhost:443", "http://localhost"},
		"HTTPS://App.Example.com/":    {"https://app.example.com", ""},
		"https://bücher.example":      {"https://xn--bcher-kva.example", ""},
		"http://[0:0::1]:3000":        {"http://[::1]:3000", "http://[::1]"},
		"capacitor://localhost":       {"capacitor://localhost", "http://localhost"},
		"safari-web-extension://3F2A": {"safari-web-extension://3F2A safari-web-extension://3f2a", "https://3f2a"},
		"http://*.localhost:3000":     {"http://a.localhost:3000", "http://a.localhost http://localhost:3000"},
		"https://*.example.com:443": {"https://a.example.com https://a.b.example.com",
			"https://example.com https://.example.com https://badexample.com https://a.example.com.other.org " +
				"http://a.example.com https://a.example.com:8443 https://other.org/.example.com"},
	} {
		var o cors.Origins
		if err := o.Add(entry); err != nil || cors.Warning(entry) != "" {
			t.Fatal(err, cors.Warning(entry))
		}
		for want, origins := range map[bool]string{true: c.matches, false: c.others} {
			for _, origin := range strings.Fields(origins) {
				if got := o.Lists(&http.Request{Header: http.Header{"Origin": {origin}}}); got != want {
					t.Errorf("%s matches %s: got %v, want %v", entry, origin, got, want)
				}
			}
		}
	}
}

func TestEntriesOfAnotherFormAreRejected(t *testing.T) {
	for _, entry := range []string{"", "null", "example.com", "*.example.com", "https://", "http://localhost:*",
		"https://a.example/path", "https://a.example?x", "https://user@a.example"} {
		if err := new(cors.Origins).Add(entry); err == nil {
			t.Errorf("%q was accepted", entry)
		}
	}
}

func TestUnusableEntriesOfReleasesMatchNothing(t *testing.T) {
	for entry, origin := range map[string]string{
		"https://*": "https://a", "https://*.com": "https://a.com", "https://*.com.": "https://a.com.",
		"https://app-*.example.com": "https://app-1.example.com", "https://a.*.example.com": "https://a.b.example.com",
		"https://*example.com": "https://badexample.com", "chrome-extension://*": "chrome-extension://abc",
		"https://*.*.example.com": "https://a.b.example.com", "https://:80": "https://:80",
		"https://a.example:99999": "https://a.example:99999",
	} {
		var o cors.Origins
		if err := o.Add(entry); err != nil || !strings.Contains(cors.Warning(entry), entry) {
			t.Errorf("%s: got %v and the warning %q", entry, err, cors.Warning(entry))
		}
		if o.Allow(http.Header{}, &http.Request{Header: http.Header{"Origin": {origin}}}) {
			t.Errorf("%s matches %s", entry, origin)
		}
	}
}

func TestOnlyListedOriginsMayUseCookies(t *testing.T) {
	for list, want := range map[string]string{ // origin, credentials and Vary
		"*":                   "*,,",
		"https://a.example":   "https://a.example,true,Origin",
		"* https://a.example": "https://a.example,true,Origin",
		"* https://b.example": "*,,Origin",
		"https://b.example":   ",,Origin",
	} {
		h := http.Header{}
		cors.New(strings.Fields(list), "").Allow(h, &http.Request{Header: http.Header{"Origin": {"https://a.example"}}})
		got := h.Get("Access-Control-Allow-Origin") + "," + h.Get("Access-Control-Allow-Credentials") + "," + h.Get("Vary")
		if got != want {
			t.Errorf("%s: got %q, want %q", list, got, want)
		}
	}
}

func TestPreflightPermitsTheRequestedHeaders(t *testing.T) {
	h, r := http.Header{}, &http.Request{Header: http.Header{cors.RequestHeaders: {"baggage,sentry-trace, *,a b,,x-api-key"}}}
	cors.Preflight(h, r, "GET", "Authorization")
	if got, want := h.Get("Access-Control-Allow-Headers"), "Authorization, baggage, sentry-trace, x-api-key"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestOnlyPermittedPagesAreAdmitted(t *testing.T) {
	origins := cors.New([]string{cors.Local, "https://app.example"}, "https://public.example")
	// Each key has the method and headers.
	for request, want := range map[string]bool{
		"POST":                               true,
		"POST Origin=http://streams.example": true,
		"POST Origin=https://proxy.example Sec-Fetch-Site=same-origin": true,
		"POST Origin=https://public.example":                           true,
		"POST Origin=https://app.example Sec-Fetch-Site=cross-site":    true,
		"POST Origin=http://localhost:5173 Sec-Fetch-Site=cross-site":  true,
		"POST Origin=https://app.localhost":                            true,
		"POST Origin=tauri://localhost":                                true,
		"POST Origin=http://127.0.0.2:1":                               true,
		"POST Origin=http://[::1]:1":                                   true,
		"GET Sec-Fetch-Site=none":                                      true,
		"GET Sec-Fetch-Site=cross-site Sec-Fetch-Mode=navigate":        true,
		"GET Sec-Fetch-Site=cross-site Referer=http://localhost:1/a":   true,

		"POST Origin=https://site.example":                              false,
		"POST Origin=https://streams.example Sec-Fetch-Site=cross-site": false,
		"POST Origin=null": false,
		"POST Origin=":     false,
		"POST Origin=http://localhost.site.example":                  false,
		"POST Origin=http://notlocalhost":                            false,
		"POST Origin=http://127.0.0.1.site.example":                  false,
		"POST Origin=http://site.example@localhost":                  false,
		"POST Origin=http://192.168.0.1":                             false,
		"POST Origin=http://localhost Origin=https://site.example":   false,
		"POST Sec-Fetch-Site=cross-site Sec-Fetch-Mode=navigate":     false,
		"GET Origin=https://site.example Referer=http://localhost/":  false,
		"GET Sec-Fetch-Site=cross-site Sec-Fetch-Mode=no-cors":       false,
		"GET Sec-Fetch-Site=same-site Referer=https://site.example/": false,
	} {
		words := strings.Fields(request)
		r := &http.Request{Method: words[0], Host: "streams.example", Header: http.Header{}}
		for _, word := range words[1:] {
			name, value, _ := strings.Cut(word, "=")
			r.Header.Add(name, value)
		}
		if got := origins.Admits(r); got != want || !cors.New([]string{"*"}, "").Admits(r) {
			t.Errorf("%s: got %v, want %v, and admission with *", request, got, want)
		}
	}
}

func TestLocalPagesCanReadWithoutCookies(t *testing.T) {
	h, r := http.Header{}, &http.Request{Header: http.Header{"Origin": {"http://localhost:5173"}}}
	if !cors.New([]string{cors.Local}, "").Allow(h, r) || h.Get("Access-Control-Allow-Origin") != "http://localhost:5173" ||
		h.Get("Vary") != "Origin" || h.Get("Access-Control-Allow-Credentials") != "" {
		t.Fatalf("got %v", h)
	}
}

func FuzzOnlyAListedOriginIsTrusted(f *testing.F) {
	for _, origin := range []string{"https://a.example.com", "https://example.com", "https://a@b/.example.com", "http://[::1]:1", "https://世.example"} {
		f.Add(origin)
	}
	origins := cors.New([]string{"https://*.example.com"}, "")
	f.Fuzz(func(t *testing.T, origin string) {
		if len(origin) < 300 { // the limit of its callers for an origin of a request
			cors.Warning(origin)
		}
		if !origins.Lists(&http.Request{Header: http.Header{"Origin": {origin}}}) {
			return
		}
		if u, err := url.Parse(origin); err == nil && (u.Scheme != "https" || !strings.HasSuffix(u.Host, ".example.com")) {
			t.Fatalf("%q is trusted", origin)
		}
	})
}
