package main

import (
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/httpapi/adminapi/wire"
)

// clientSecret stands for a credential of a client. Nothing may record it.
const clientSecret = "swordfishOfAClient"

// secretRequests have clientSecret in every place where a client can put a credential. Each entry is
// a method, a path with a query, and pairs of headers.
var secretRequests = [][]string{
	{"GET", "/v1/stream/s?offset=-1", "Authorization", "Bearer " + clientSecret},
	{"GET", "/v1/stream/s?offset=-1", "Authorization", "Basic " + clientSecret},
	{"GET", "/v1/stream/s?offset=-1", "Authorization", clientSecret},
	{"GET", "/v1/stream/s?offset=-1", "Cookie", "session=" + clientSecret + "; " + clientSecret},
	{"GET", "/v1/stream/s?offset=-1&token=" + clientSecret},
	{"GET", "/v1/stream/s?offset=-1&live=sse&api_key=" + clientSecret + "&" + clientSecret},
	{"GET", "/v1/stream/s?offset=" + clientSecret},
	{"GET", "/v1/stream/s?offset=-1&live=" + clientSecret},
	{"GET", "/v1/stream/s?offset=-1&cursor=" + clientSecret},
	{"GET", "/v1/stream/s?offset=-1;token=" + clientSecret},
	{"GET", "/v1/stream/s?offset=-1&token=%zz" + clientSecret},
	{"GET", "/v1/streams?prefix=" + clientSecret + "&after=" + clientSecret + "&limit=" + clientSecret},
	{"GET", "/v1/cluster/log?lines=" + clientSecret},
	{"GET", "/v1/nothing?" + clientSecret, "Referer", "https://app.example/?token=" + clientSecret},
	{"PUT", "/v1/stream/f", "Stream-Forked-From", "/v1/stream/s?token=" + clientSecret},
	{"PUT", "/v1/stream/f", "Stream-Forked-From", clientSecret},
	{"PUT", "/v1/stream/f", "Stream-Forked-From", "/v1/stream/s", "Stream-Fork-Offset", clientSecret,
		"Stream-Fork-Sub-Offset", clientSecret},
	{"PUT", "/v1/stream/f", "Stream-TTL", clientSecret},
	{"PUT", "/v1/stream/f", "Stream-Expires-At", clientSecret},
	{"PUT", "/v1/stream/f", "Stream-Retention-Bytes", clientSecret},
	{"PUT", "/v1/stream/f", "Stream-Closed", clientSecret, "Stream-Token", clientSecret},
	{"PATCH", "/v1/stream/s", "Stream-Earliest-Offset", clientSecret},
	{"POST", "/v1/stream/s", "Stream-Seq", clientSecret, "Content-Type", "text/plain"},
	{"POST", "/v1/stream/s", "Stream-Seq", "a", "Content-Type", "text/plain"}, // rejected: the last one was higher
	{"POST", "/v1/stream/s", "Producer-Id", clientSecret, "Producer-Epoch", clientSecret, "Producer-Seq", clientSecret},
	{"POST", "/v1/stream/s", "Content-Type", "text/plain; token=" + clientSecret},
	{"GET", "/v1/stream/s?offset=-1", "Stream-Read-Consistency", clientSecret},
	{"PUT", "/v1/stream/__ds/subscriptions/x?token=" + clientSecret, "Authorization", "Bearer " + clientSecret},
	{"POST", "/v1/stream/__ds/subscriptions/x/ack", "Authorization", "Bearer " + clientSecret},
}

func TestCredentialsOfClientsAreNotRecorded(t *testing.T) {
	unreachable := "http://" + freeAddresses(t, 1)[0] + "/check"
	for name, args := range map[string][]string{
		"without access control": nil,
		"unreachable service": {"--auth-forward", unreachable, "--auth-jwks-url", unreachable,
			"--auth-jwt-issuer", "i", "--auth-jwt-audience", "a", "--auth-jwt-cookie", "session"},
	} {
		t.Run(name, func(t *testing.T) {
			spans := newReceiver(t)
			token := []string{wire.TokenVariable + "=admin-token-of-this-test"}
			p, base := devWith(t, token, append(args, "--log-level", "debug", "--otlp-endpoint", spans.URL,
				"--long-poll-timeout", "10ms", "--sse-reconnect-interval", "10ms")...)
			root := strings.TrimSuffix(base, "/v1/stream")
			if len(args) == 0 {
				mustDo(t, http.MethodPut, base+"/s", "text/plain", "x", http.StatusCreated)
			}
			for _, r := range secretRequests {
				sendSecret(t, root, r)
			}
			path := filepath.Join(t.TempDir(), "bundle.tar.gz")
			if _, notes, code := runWith(t, token, "debug", "bundle", "--url", root, "-o", path,
				"--profile", "0s"); code != 0 {
				t.Fatal(notes)
			}
			recorded := map[string]string{}
			for name, content := range unpack(t, path) {
				recorded["the bundle's "+name] = string(content)
			}
			_, recorded[wire.LogPath] = getWith(t, root+wire.LogPath, "admin-token-of-this-test")
			p.signal()
			p.exit()
			recorded["the log"] = p.stdout.String() + p.stderr.String()
			spans.mu.Lock()
			recorded["the traces"] = spans.raw.String()
			spans.mu.Unlock()
			for where, text := range recorded {
				if len(text) == 0 {
					t.Errorf("%s is empty", where)
				}
				for line := range strings.Lines(text) {
					if strings.Contains(line, clientSecret) {
						t.Errorf("%s has the credential: %.300q", where, line)
					}
				}
			}
		})
	}
}

// sendSecret sends one of secretRequests. The response must not repeat the credential, because clients
// log errors.
func sendSecret(t *testing.T, root string, r []string) {
	t.Helper()
	req, err := http.NewRequest(r[0], root, nil)
	if err != nil {
		t.Fatal(err)
	}
	path, query, _ := strings.Cut(r[1], "?")
	req.URL = &url.URL{Scheme: "http", Host: req.URL.Host, Path: path, RawQuery: query}
	if r[0] == http.MethodPost {
		req.Body = io.NopCloser(strings.NewReader("x"))
	}
	for i := 2; i < len(r); i += 2 {
		req.Header.Add(r[i], r[i+1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(body), clientSecret) {
		t.Errorf("%q: the response has the credential: %s", r, body)
	}
}
