package main

import (
	"cmp"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"mainstem/httpapi/fastpath"
	"mainstem/test/harness"
)

// wantStatus sends a request with headers, which can include Host, and returns the body of the response.
func wantStatus(t *testing.T, want int, method, url string, headers ...string) string {
	t.Helper()
	body := ""
	if method == http.MethodPost {
		body = "x"
	}
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header = harness.Headers(append(headers, "Content-Type", "text/plain")...)
	r.Host = cmp.Or(r.Header.Get("Host"), r.Host)
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	if res.StatusCode != want {
		t.Fatalf("%s %s with %q: got %s: %s, want %d", method, url, headers, res.Status, text, want)
	}
	return string(text)
}

func TestALocalNodeRefusesWhatAProxyForwardsForOthers(t *testing.T) {
	admin := harness.FreeAddr(t)
	_, base := devWith(t, nil, "--storage-mode=memory", "--admin-addr", admin)
	root, stream := strings.TrimSuffix(base, "/v1/stream"), base+"/orders"
	stranger := []string{"X-Forwarded-For", "203.0.113.7"}
	wantStatus(t, http.StatusCreated, "PUT", stream)
	const appends = fastpath.TakeOverAfter + 2 // The next request arrives on a connection of the fast path.
	for range appends {
		wantStatus(t, http.StatusNoContent, "POST", stream, "X-Forwarded-For", "::1", "X-Forwarded-Host", "localhost:3000")
	}
	for _, request := range []string{"POST " + stream, "GET " + stream, "DELETE " + stream, "GET " + root + "/v1/streams",
		"POST " + root + "/v1/appends", "GET " + root + "/ui/", "GET http://" + admin + "/v1/cluster/status", "GET http://" + admin + "/metrics"} {
		method, url, _ := strings.Cut(request, " ")
		text := wantStatus(t, http.StatusForbidden, method, url, stranger...)
		if !strings.Contains(text, "NOT_LOCAL") || !strings.Contains(text, "DS_AUTH__API_KEY") {
			t.Errorf("%s: got %s, want the reason and the remedy", request, text)
		}
	}
	if text := wantStatus(t, http.StatusForbidden, "GET", stream, "Host", "tunnel.example"); !strings.Contains(text, "DS_AUTH__API_KEY") {
		t.Errorf("got %s, want the API key as the remedy behind a tunnel", text)
	}
	wantStatus(t, http.StatusOK, "GET", root+"/readyz", stranger...)
	if got := wantStatus(t, http.StatusOK, "GET", stream); len(got) != appends {
		t.Errorf("got %d appends, want only the developer's %d", len(got), appends)
	}

	_, base = devWith(t, []string{keyVariable + oneKey}, "--storage-mode=memory")
	wantStatus(t, http.StatusCreated, "PUT", base+"/a", append(stranger, "Host", "tunnel.example", "Authorization", "Bearer "+oneKey)...)
	_, base = devWith(t, nil, "--storage-mode=memory", "--allow-anonymous")
	wantStatus(t, http.StatusCreated, "PUT", base+"/a", stranger...)
}

func TestDevPrintsEachRefusedOriginOnceWithARemedy(t *testing.T) {
	const page, local = "http://app.test:5173", "http://127.0.0.1:8000"
	p, base := devWith(t, nil, "--storage-mode=memory")
	wantStatus(t, http.StatusCreated, "PUT", base+"/a", "Origin", local)
	for _, origin := range []string{"null", "null", "http://a.test,*", page, page, "https://last.test"} {
		wantStatus(t, http.StatusForbidden, "GET", base+"/a", "Origin", origin)
	}
	eventually(t, "the last origin", func() bool { return strings.Contains(p.stdout.String(), "last.test") })
	out := p.stdout.String()
	if strings.Count(out, "Refused a web page") != 3 || !strings.Contains(out, "python3 -m http.server") {
		t.Fatalf("got %s, want three refusals", out)
	}
	list := regexp.MustCompile(`--cors-origins '?([^'\s]+)`).FindStringSubmatch(out)[1]
	_, base = devWith(t, nil, "--storage-mode=memory", "--cors-origins", list)
	wantStatus(t, http.StatusCreated, "PUT", base+"/a", "Origin", page)
	wantStatus(t, http.StatusOK, "GET", base+"/a", "Origin", local)
	wantStatus(t, http.StatusForbidden, "GET", base+"/a", "Origin", "null")
}
