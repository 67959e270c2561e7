package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

func TestARepeatedCopyAddsWhatIsMissing(t *testing.T) {
	_, from := dev(t)
	long := strings.Repeat("0123456789", 250_000)
	streamRequest(t, "PUT", from+"/long", long)
	streamRequest(t, "PUT", from+"/orders", "[1,2,3]", "Content-Type", copyJSON, "Stream-Labels", "state=paid")
	streamRequest(t, "PUT", from+"/unclosed", "end", "Stream-Closed", "true")
	streamRequest(t, "PUT", from+"/whole", "all")
	commands := copyCommands(t, from)
	delete(commands, "migrate")
	for name, command := range commands {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t)
			command = slices.Concat(command, []string{"--url", to})
			streamRequest(t, "PUT", to+"/long", long[:1_200_003])
			streamRequest(t, "PUT", to+"/orders", "", "Content-Type", copyJSON)
			streamRequest(t, "PUT", to+"/unclosed", "end")
			for _, other := range [][]string{{"any"}, {"all and more"}, {"al", "Stream-Closed", "true"}, {"all", "Stream-Closed", "true"},
				{"", "Content-Type", "text/html"}} {
				streamRequest(t, "PUT", to+"/whole", other[0], other[1:]...)
				before := describeAll(t, to)
				if _, notes, code := tool(t, to, "", command...); code != 4 || !strings.Contains(notes, "whole already exists") ||
					!reflect.DeepEqual(describeAll(t, to), before) {
					t.Fatalf("%q: got exit %d and %s, want a conflict without a change", other, code, notes)
				}
				streamRequest(t, "DELETE", to+"/whole", "")
			}
			streamRequest(t, "PUT", to+"/whole", "all")
			for _, want := range []string{"skipped whole, which is already complete", "skipped long, which is already complete"} {
				works(t, to, "", want, command...)
				if !reflect.DeepEqual(describeAll(t, to), describeAll(t, from)) {
					t.Fatal("the copies differ from their originals")
				}
			}

			works(t, to, "", "", "subscription", "create", "mailer", "--pattern=orders", "--url", to)
			works(t, to, "", "skipped orders", command...) // Nothing is delivered again.
			skipping := slices.Concat(command, []string{"--on-replay=skip"})
			works(t, to, "", "", "subscription", "rewind", "mailer", "orders", "--url", to)
			wantFailure(t, to, "", skipping, "run `mainstem subscription skip --offset now mailer orders`")
			works(t, to, "", "", "subscription", "skip", "--offset", "now", "mailer", "orders", "--url", to)
			streamRequest(t, "DELETE", to+"/long", "")
			works(t, to, "", "skipped orders", skipping...)
			wantStreamData(t, to, "long", long)
		})
	}
}

func TestAFailedCopyKeepsTheAppendOfAnotherClient(t *testing.T) {
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "copy")
	for name, command := range copyCommands(t, from) {
		for _, refuses := range []bool{false, true} {
			t.Run(fmt.Sprint(name, refuses), func(t *testing.T) {
				_, to := dev(t)
				var other sync.Once
				via := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
					if r.Method == http.MethodPost {
						other.Do(func() { streamRequest(t, "POST", to+"/s", "live", "Content-Type", "application/octet-stream") })
					}
					if r.Method == http.MethodPost && refuses {
						w.WriteHeader(http.StatusForbidden)
						return
					}
					server.ServeHTTP(w, r)
				})
				if _, notes, code := tool(t, via, "", slices.Concat(command, []string{"--url", via})...); code == 0 {
					t.Errorf("got exit 0 and %s", notes)
				}
				wantStreamData(t, to, "s", "live")
			})
		}
	}
}

func TestACompleteStreamIsNoCopyOfAFailedOne(t *testing.T) {
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "half")
	streamRequest(t, "POST", from+"/s", "", "Stream-Closed", "true", "Stream-Close-Reason", "lease_expired")
	_, to := dev(t)
	streamRequest(t, "PUT", to+"/s", "half", "Stream-Closed", "true")
	for name, command := range copyCommands(t, from) {
		if _, notes, code := tool(t, to, "", append(command, "--url", to)...); code != 4 {
			t.Errorf("%s: got exit %d and %s, want a conflict", name, code, notes)
		}
	}
}

func TestALateAppendOfAKilledImportIsRefused(t *testing.T) {
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "data")
	file := works(t, from, "", "", "export")
	_, to := dev(t)
	var late atomic.Pointer[http.Header]
	killed := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodPost {
			late.Store(new(r.Header.Clone()))
		}
		if late.Load() != nil {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		server.ServeHTTP(w, r)
	})
	wantFailure(t, killed, file, []string{"import"}, "incomplete")
	works(t, to, file, "imported 1 stream", "import")
	r, _ := http.NewRequest(http.MethodPost, to+"/s", strings.NewReader("data"))
	r.Header = *late.Load()
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	wantStreamData(t, to, "s", "data")
}

func TestShortStreamsAreCopiedConcurrently(t *testing.T) {
	const streams = 8
	_, from := dev(t)
	for i := range streams {
		streamRequest(t, "PUT", fmt.Sprint(from, "/s", i), fmt.Sprint(i))
	}
	for name, command := range copyCommands(t, from) {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t)
			var creations sync.WaitGroup
			creations.Add(streams)
			via := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
				if r.Method == http.MethodPut { // None is answered before all have arrived.
					creations.Done()
					creations.Wait()
				}
				server.ServeHTTP(w, r)
			})
			works(t, via, "", "", slices.Concat(command, []string{"--url", via})...)
			if got, want := describeAll(t, to), describeAll(t, from); !reflect.DeepEqual(got, want) {
				t.Fatalf("got %v, want %v", got, want)
			}
		})
	}
}

func TestACopyWaitsForARateLimit(t *testing.T) {
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "data")
	_, to := dev(t)
	var isLimited atomic.Bool
	via := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if !strings.HasSuffix(r.URL.Path, "/s") || !isLimited.Swap(r.Method == http.MethodHead) { // refuses the request after a HEAD
			server.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(http.StatusTooManyRequests)
	})
	works(t, via, works(t, from, "", "", "export"), "imported 1 stream", "import")
	wantStreamData(t, to, "s", "data")
}

func TestAKeyWithoutAdminFindsTheReplaysOfItsOwnStreams(t *testing.T) {
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/a/1", "paid")
	file := works(t, from, "", "", "export")
	keys := filepath.Join(t.TempDir(), "keys.toml")
	if err := os.WriteFile(keys, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	const writing = "--scopes=read,append,create,delete"
	admin, writer := addKey(t, keys, "--name=root", "--scopes=admin"), addKey(t, keys, "--name=w", writing, "--streams=a/**")
	team := addKey(t, keys, "--name=team", writing+",subscribe", "--streams=a/**")
	_, to := dev(t, "--auth-keys", keys)
	as := func(key string, args ...string) []string { return append(args, "--url", to, "--token", key) }

	works(t, to, "", "", as(admin, "subscription", "create", "others", "--pattern=b/*")...)
	works(t, to, file, "imported 1 stream", as(writer, "import")...)
	works(t, to, "", "", as(writer, "stream", "delete", "a/1")...)
	works(t, to, "", "", as(team, "subscription", "create", "payouts", "--pattern=a/*")...)
	wantFailure(t, to, file, as(writer, "import"), "some that need a token with the scope subscribe")
	wantFailure(t, to, file, as(writer, "import", "--on-replay=skip"), "some that need a token with the scope subscribe")
	wantFailure(t, to, file, as(team, "import"), "again: payouts")
	works(t, to, file, "imported 1 stream", as(team, "import", "--on-replay=skip")...)
	if out := works(t, to, "", "", as(team, "subscription", "show", "payouts")...); !strings.Contains(out, "0 streams") {
		t.Fatalf("got %s, want no backlog", out)
	}
}

func TestACopyChecksEachPatternAndExclusionOfASubscription(t *testing.T) {
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/returns/1", "refunded")
	file := works(t, from, "", "", "export")
	_, to := dev(t)
	works(t, to, "", "", "subscription", "create", "audit", "--pattern=**", "--exclude=returns/*", "--url", to)
	works(t, to, "", "", "subscription", "create", "payouts", "--pattern=orders/*", "--pattern=returns/*", "--url", to)
	wantFailure(t, to, file, []string{"import"}, "again: payouts;")
	works(t, to, file, "imported 1 stream", "import", "--on-replay=skip")
	if out := works(t, to, "", "", "subscription", "show", "payouts", "--url", to); !strings.Contains(out, "0 streams") {
		t.Fatalf("got %s, want no backlog", out)
	}
}

func TestAnExpiryInThePastIsRefused(t *testing.T) {
	_, base := dev(t)
	streamRequest(t, "PUT", base+"/s", "data")
	wantFailure(t, base, "", []string{"stream", "update", "s", "--expires-at=2020-01-31T12:00:00Z"}, "has passed")
	wantStreamData(t, base, "s", "data")
}

func TestAFailedMigrationKeepsAnAppendThatItHasRead(t *testing.T) {
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "copy")
	_, to := dev(t)
	via := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodPost {
			streamRequest(t, "POST", to+"/s", "live", "Content-Type", "application/octet-stream")
			streamRequest(t, "DELETE", from+"/s", "")
		}
		server.ServeHTTP(w, r)
	})
	tool(t, via, "", "import", "--from", from, "--url", via)
	wantStreamData(t, to, "s", "live")
}

func TestAnAppendDuringAReplacementIsKept(t *testing.T) {
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "new")
	_, to := dev(t)
	streamRequest(t, "PUT", to+"/s", "old")
	via := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodDelete {
			streamRequest(t, "POST", to+"/s", " live", "Content-Type", "application/octet-stream")
		}
		server.ServeHTTP(w, r)
	})
	wantFailure(t, via, works(t, from, "", "", "export"), []string{"import", "--on-conflict=replace"}, "s was not replaced")
	wantStreamData(t, to, "s", "old live")
}
