package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"mainstem/cmd/mainstem/cli"
	"mainstem/test/tiers"
)

func TestAppendWithAnIDIsStoredOnce(t *testing.T) {
	tiers.Require(t, tiers.CI)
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
	tiers.Require(t, tiers.CI)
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
			wantFailure(t, to, "", with(), "again: payouts")
			wantFailure(t, to, "", []string{"stream", "show", "accounts/ada"}, "404")
			works(t, to, "", "", with("--on-replay", "skip")...)
			must(t, to, "", "[1,2]", "read", "accounts/ada")
			works(t, to, "", "", with("--on-replay", "skip", "--on-conflict", "skip")...)
			wantPending("0")

			subscribe("audit", "--streams", "accounts/ada")
			must(t, to, "", "", "delete", "accounts/ada")
			wantFailure(t, to, "", with("--on-conflict", "skip"), "audit")
			works(t, to, "", "", with("--on-conflict", "skip", "--on-replay", "deliver")...)
			wantPending("1")
		})
	}
}

func TestARefusedReplayNamesAllSubscriptionsAndCopiesNothing(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	for _, name := range []string{"a/free", "b/1", "c/1", "d/kept"} {
		streamRequest(t, "PUT", from+"/"+name, "data")
	}
	commands := copyCommands(t, from)
	delete(commands, "migrate") // It reports each stream on its own.
	for name, command := range commands {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t)
			streamRequest(t, "PUT", to+"/d/kept", "old")
			for _, id := range []string{"b", "c", "d"} {
				works(t, to, "", "", "subscription", "create", id, "--pattern", id+"/*", "--url", to)
			}
			wantFailure(t, to, "", slices.Concat(command, []string{"--url", to, "--on-replay=fail", "--on-conflict=skip"}),
				"deliver b/1 and 1 more stream again: b, c;")
			wantFailure(t, to, "", []string{"stream", "show", "a/free"}, "404")
		})
	}
}

func TestARollbackSkipsItsSubscriptions(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/accounts/ada", "new")
	for name, command := range copyCommands(t, from) {
		for _, cause := range []string{"rejection", "interrupt"} {
			t.Run(name+"/"+cause, func(t *testing.T) {
				_, to := dev(t)
				streamRequest(t, "PUT", to+"/accounts/ada", "old")
				works(t, to, "", "", "subscription", "create", "payouts", "--pattern", "accounts/*", "--wake-stream", "wakes", "--url", to)
				ctx, interrupt := context.WithCancel(t.Context())
				defer interrupt()
				var hasFailed atomic.Bool
				via := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
					if r.Header.Get("Producer-Id") == "" || hasFailed.Swap(true) {
						server.ServeHTTP(w, r)
						return
					}
					if cause == "interrupt" {
						interrupt()
					}
					w.WriteHeader(http.StatusForbidden)
				})
				var out, notes strings.Builder
				args := slices.Concat(command, []string{"--url", via, "--on-conflict=replace", "--on-replay=skip"})
				if code := run(ctx, cli.Invocation{Args: args, Stdout: &out, Stderr: &notes}); code == 0 || !hasFailed.Load() {
					t.Fatalf("got exit %d, %s; want a failed copy", code, &notes)
				}
				wantStreamData(t, to, "accounts/ada", "old")
				if got := works(t, to, "", "", "subscription", "list", "--json", "--url", to); !strings.Contains(got, `"pending_streams":0`) {
					t.Fatalf("got %s, want no pending stream", got)
				}
			})
		}
	}
}
