package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestAppendWithAnIDIsStoredOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	_, base := dev(t)
	works(t, base, "", "appended to a", "stream", "append", "a", "[1,2]", "--id", "é 1%", "--create", "--content-type", "json")
	works(t, base, "3", "duplicate", "stream", "append", "a", "--id", "é 1%", "--if-match", "-1")
	must(t, base, "", `"duplicate":true`, "append", "a", "4", "--id", "é 1%", "--json")
	wantFailure(t, base, "", []string{"stream", "append", "a", "5", "--id", ""}, "1 to 1024 bytes")
	wantFailure(t, base, "", []string{"stream", "append", "a", "6", "--id", "b", "--lines"}, "lines")
	must(t, base, "", "[1,2]", "read", "a")

	node, _ := url.Parse(base)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: node.Scheme, Host: node.Host})
	stripping := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Stream-Message-Id")
		proxy.ServeHTTP(w, r)
	}))
	defer stripping.Close()
	wantFailure(t, stripping.URL+node.Path, "", []string{"stream", "append", "a", "7", "--id", "c"}, "not confirmed its ID")
}

func TestCopiesNameOrSkipTheirSubscriptions(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	_, base := dev(t)
	must(t, base, "", "", "create", "accounts/ada", "--content-type", "json", "[1,2]")
	must(t, base, "", "", "create", "accounts/closed", "--content-type", "json", "[3]")
	must(t, base, "", "", "close", "accounts/closed")
	must(t, base, "", "", "create", "accounts/empty")
	for name, command := range copyCommands(t, base) {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t)
			with := func(flags ...string) []string { return slices.Concat(command, flags, []string{"--url", to}) }
			subscribe := func(args ...string) {
				works(t, to, "", "", append([]string{"subscription", "create", "--wake-stream", "wakes", "--url", to}, args...)...)
			}
			wantPending := func(count string) {
				t.Helper()
				if got := works(t, to, "", "", "subscription", "list", "--json", "--url", to); !strings.Contains(got, `"pending_streams":`+count) {
					t.Fatalf("got %s, want %s pending streams", got, count)
				}
			}
			subscribe("payouts", "--pattern", "accounts/*", "--wake-on", "append,close")
			wantFailure(t, to, "", with("--on-replay", "fail"), "again: payouts")
			wantFailure(t, to, "", []string{"stream", "show", "accounts/ada"}, "404")
			works(t, to, "", "", with("--on-replay", "skip")...)
			must(t, to, "", "[1,2]", "read", "accounts/ada")
			works(t, to, "", "", with("--on-replay", "skip", "--on-conflict", "skip")...)
			wantPending("0")

			subscribe("audit", "--streams", "accounts/ada")
			must(t, to, "", "", "delete", "accounts/ada")
			works(t, to, "", "audit will deliver accounts/ada again", with("--on-conflict", "skip")...)
			wantPending("1")
		})
	}
}
