package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"mainstem/client"
	"mainstem/cmd/mainstem/cli"
	"mainstem/test/tiers"
)

// Each test follows the advice of an error in the situation that prints it.

func TestSkipCompletesTheCopiesOfAKilledCommand(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	long := strings.Repeat("0123456789", 150_000)
	for name, data := range map[string]string{"used": "ab", "empty": "ab", "half": long, "absent": "ab", "foreign": long} {
		streamRequest(t, "PUT", from+"/"+name, data)
	}
	streamRequest(t, "PUT", from+"/unclosed", "ab", "Stream-Closed", "true")
	commands, file := copyCommands(t, from), works(t, from, "", "", "export")
	commands["pipe"] = []string{"import"}
	for name, command := range commands {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t)
			if name == "pipe" { // Without a temporary file, the import has no check.
				t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
			}
			for name, data := range map[string]string{"used": "ab+", "empty": "", "half": long[:1<<20], "unclosed": "ab", "foreign": "mine"} {
				streamRequest(t, "PUT", to+"/"+name, data)
			}
			command = slices.Concat(command, []string{"--url", to, "--quiet"})
			wantFailure(t, to, file, command, "--on-conflict skip")
			_, notes, code := tool(t, to, file, append(command, "--on-conflict=skip")...)
			if code != 0 || !regexp.MustCompile(`foreign.* can lack messages`).MatchString(notes) {
				t.Fatalf("got exit %d and %q, want a warning about the stream foreign", code, notes)
			}
			want := describeAll(t, from)
			want["used"], want["foreign"] = want["used"]+"+", strings.TrimSuffix(want["foreign"], long)+"mine"
			wantStreams(t, to, want)
		})
	}
}

func TestARefusalNamesTheStreamsThatWouldLackMessagesFirst(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	_, to := dev(t)
	for i := range 12 {
		streamRequest(t, "PUT", fmt.Sprint(from, "/a", i), "ab")
		streamRequest(t, "PUT", fmt.Sprint(to, "/a", i), "ab+")
	}
	streamRequest(t, "PUT", from+"/z", "ab")
	streamRequest(t, "PUT", to+"/z", "+")
	file := works(t, from, "", "", "export")
	for _, says := range []string{"z already exists with other data; a0 already", "13 streams conflict in all, and 1 of them can lack",
		"loses the messages that only the target has"} {
		wantFailure(t, to, file, []string{"import"}, says)
	}
	works(t, to, file, "imported 13 streams", "import", "--on-conflict=replace")
	wantStreams(t, to, describeAll(t, from))
}

func TestTheRemediesThatDeleteAStreamSayWhatIsLost(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	_, to := dev(t)
	first := streamRequest(t, "PUT", from+"/s", "old")
	works(t, to, "", "", "import", "--from", from)
	streamRequest(t, "POST", from+"/s", "new", "Content-Type", "application/octet-stream")
	streamRequest(t, "PATCH", from+"/s", "", "Stream-Earliest-Offset", first)
	importFails(t, to, 1, "loses the messages that the source no longer has", "--from", from)
	streamRequest(t, "DELETE", to+"/s", "")
	works(t, to, "", "", "import", "--from", from, "--resume", filepath.Join(t.TempDir(), "positions"))
	wantStreamData(t, to, "s", "new")

	streamRequest(t, "PUT", to+"/fork", "own", "Stream-Forked-From", "/v1/stream/s")
	file, replace := works(t, from, "", "", "export"), []string{"import", "--on-conflict=replace"}
	wantFailure(t, to, file, replace, "delete the forks, which loses their messages")
	streamRequest(t, "DELETE", to+"/fork", "")
	works(t, to, file, "imported 1 stream", replace...)
}

func subscribeAll(t *testing.T, base string, count int, config string) {
	t.Helper()
	var all sync.WaitGroup
	for first := range 16 {
		all.Go(func() {
			for i := first; i < count; i += 16 {
				streamRequest(t, "PUT", fmt.Sprint(base, "/__ds/subscriptions/team", i), config, "Content-Type", copyJSON)
			}
		})
	}
	all.Wait()
}

func wantNoBacklog(t *testing.T, base string) {
	t.Helper()
	got := works(t, base, "", "", "subscription", "list", "--json", "--url", base)
	if behind := regexp.MustCompile(`"pending_streams":[1-9]`).FindAllString(got, -1); len(behind) > 0 || !strings.Contains(got, "pending_streams") {
		t.Fatalf("%d subscriptions have a backlog: %.300s", len(behind), got)
	}
}

// An append updates 16 subscriptions itself, and a response lists 1,000.
func TestTheReplayGuardHoldsBesideManySubscriptions(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/orders/open", "1")
	streamRequest(t, "PUT", from+"/orders/closed", "1", "Stream-Closed", "true")
	streamRequest(t, "PUT", from+"/orders/empty", "")
	commands := copyCommands(t, from)
	for _, c := range []struct {
		command       string
		subscriptions int
	}{{"restore", 17}, {"migrate", 17}, {"import", 1001}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			_, to := dev(t, "--storage-mode=memory")
			subscribeAll(t, to, c.subscriptions, `{"type":"fetch","pattern":"orders/*","wake_on":["append","close"]}`)
			command := slices.Concat(commands[c.command], []string{"--url", to})
			wantFailure(t, to, "", command, "--on-replay skip, which also drops")
			works(t, to, "", "", append(command, "--on-replay=skip")...)
			wantStreams(t, to, describeAll(t, from))
			wantNoBacklog(t, to)
		})
	}
}

// The details of a subscription show at most 10,000 of its streams.
func TestTheReplayGuardFindsAnyStreamOfALargeSubscription(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/z", "1")
	file := works(t, from, "", "", "export")
	_, to := dev(t, "--storage-mode=memory")
	subscribeAll(t, to, 1, `{"type":"fetch","pattern":"other/*","streams":["z"]}`)
	for batch := range 11 {
		var names []string
		for i := range 1000 {
			names = append(names, fmt.Sprintf(`"a/%d/%d"`, batch, i))
		}
		streamRequest(t, "POST", to+"/__ds/subscriptions/team0/streams", `{"streams":[`+strings.Join(names, ",")+"]}", "Content-Type", copyJSON)
	}
	wantFailure(t, to, file, []string{"import"}, "again: team0")
}

func TestTheRemediesForACopyThatWasNotSkipped(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "1")
	file, skipping := works(t, from, "", "", "export"), []string{"import", "--on-replay=skip"}
	for _, repeats := range []bool{false, true} {
		_, to := dev(t)
		subscribeAll(t, to, 2, `{"type":"fetch","pattern":"s"}`)
		var requests atomic.Int64
		via := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			switch {
			case strings.Contains(r.URL.Path, "__ds") && requests.Add(1)%2 == 1: // The guard outlasts a rate limit.
				w.WriteHeader(http.StatusTooManyRequests)
			case strings.HasSuffix(r.URL.Path, "/team1/skip"):
				w.WriteHeader(http.StatusForbidden)
			default:
				server.ServeHTTP(w, r)
			}
		})
		_, notes, code := tool(t, via, file, skipping...)
		if repeats {
			_, notes, code = tool(t, to, file, skipping...)
		}
		remedy := regexp.MustCompile("drop the.* run `mainstem (subscription skip [^;`]* team1 s)`").FindStringSubmatch(notes)
		if code == 0 || remedy == nil {
			t.Fatalf("got exit %d and %s, want one command that skips", code, notes)
		}
		works(t, to, "", "", append(strings.Fields(remedy[1]), "--url", to)...)
		works(t, to, file, "already complete", skipping...)
		wantNoBacklog(t, to)
	}
}

func TestSkippingKeepsTheBacklogOfAStreamThatNeedsNoCopy(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/kept", "1")
	streamRequest(t, "PUT", from+"/lost", "1")
	for name, command := range copyCommands(t, from) {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t)
			subscribeAll(t, to, 1, `{"type":"fetch","pattern":"*"}`)
			streamRequest(t, "PUT", to+"/kept", "1")
			command = slices.Concat(command, []string{"--url", to, "--on-replay=skip"})
			const remedy = "subscription skip --offset now team0 kept"
			wantFailure(t, to, "", command, "run `mainstem "+remedy+"`")
			if got := works(t, to, "", "", "subscription", "list", "--json", "--url", to); !strings.Contains(got, `"pending_streams":1`) {
				t.Fatalf("got %s, want the backlog of the stream kept", got)
			}
			works(t, to, "", "", append(strings.Fields(remedy), "--url", to)...)
			works(t, to, "", "", command...)
			wantStreams(t, to, describeAll(t, from))
			wantNoBacklog(t, to)
		})
	}
}

func TestAnInterruptedCopySaysHowToContinue(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	for i := range 40 { // more than are copied at a time
		streamRequest(t, "PUT", fmt.Sprint(from, "/s", i), "1")
	}
	for name, command := range copyCommands(t, from) {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t)
			subscribeAll(t, to, 1, `{"type":"fetch","pattern":"*"}`)
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			via := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
				if r.Method == http.MethodPost { // The append is stored, although the signal arrives before its response.
					interrupt()
					r = r.WithContext(context.WithoutCancel(r.Context()))
				}
				server.ServeHTTP(w, r)
			})
			command = slices.Concat(command, []string{"--on-replay=skip", "--quiet", "--url"})
			var notes strings.Builder
			code := run(ctx, cli.Invocation{Args: append(command, via), Stdin: strings.NewReader(""), Stdout: &notes, Stderr: &notes})
			if code != 1 || !strings.Contains(notes.String(), "repeat it, and keep the workers stopped") {
				t.Fatalf("got exit %d and %s", code, &notes)
			}
			works(t, to, "", "", append(command, to)...)
			wantStreams(t, to, describeAll(t, from))
			wantNoBacklog(t, to)
		})
	}
}

func TestTheRemedyForADamagedNewestBackupSaysWhatIsLost(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	backups := t.TempDir()
	streamRequest(t, "PUT", from+"/s", "old")
	works(t, from, "", "", "backup", "create", backups, "--url", from)
	streamRequest(t, "POST", from+"/s", "new", "Content-Type", "application/octet-stream")
	eventually(t, "a backup with a later ID", func() bool {
		_, _, code := tool(t, from, "", "backup", "create", backups, "--url", from)
		return code == 0
	})
	manifests, err := filepath.Glob(filepath.Join(backups, "*", "manifest.json"))
	if err != nil || len(manifests) != 2 {
		t.Fatalf("got %v and %v, want two backups", manifests, err)
	}
	if err := os.WriteFile(manifests[1], []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	restore := []string{"backup", "restore", backups, "--streams", "s", "--prefix", "restored/", "--url", from}
	_, notes, code := tool(t, from, "", restore...)
	remedy := regexp.MustCompile(`--backup (\S+) selects an older one, which lacks the later writes`).FindStringSubmatch(notes)
	if code == 0 || remedy == nil {
		t.Fatalf("got exit %d and %s", code, notes)
	}
	works(t, from, "", "", append(restore, "--backup", remedy[1])...)
	wantStreamData(t, from, "restored/s", "old")
}

func TestTheRemediesForANameThatOccursTwice(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const entry = `{"name":"s","config":{"content_type":"application/octet-stream"},"messages":[{"data_base64":%q}],"closed":false}`
	file := fmt.Sprintf(`{"format_version":1,"streams":[`+entry+","+entry+"]}", "MQ==", "Mg==")
	for flag, want := range map[string]string{"--on-conflict=skip": "1", "--on-conflict=replace": "2"} {
		_, to := dev(t, "--storage-mode=memory")
		wantFailure(t, to, file, []string{"import"}, "skip copies only the first stream", "replace only the last one")
		works(t, to, file, "", "import", flag)
		wantStreamData(t, to, "s", want)
	}
}

func TestTheRemedyForAFailedReplayCheckDeliversTheCopy(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--storage-mode=memory")
	streamRequest(t, "PUT", base+"/orders/1", `["a"]`, "Content-Type", copyJSON)
	file := works(t, base, "", "", "export")
	consumer := startWorker(t, base, false, client.ConsumeOptions{})
	consumer.await(t, "a")
	streamRequest(t, "DELETE", base+"/orders/1", "")
	via := intercepted(t, base, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if strings.Contains(r.URL.Path, "__ds") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		server.ServeHTTP(w, r)
	})
	wantFailure(t, via, file, []string{"import"}, "--on-replay deliver omits this check, so workers can repeat messages")
	works(t, via, file, "imported 1 stream", "import", "--on-replay=deliver")
	consumer.await(t, "a a")
}

func TestTheRemedyForAnInterruptedCopyIsToRepeatIt(t *testing.T) {
	_, from := dev(t)
	_, to := dev(t)
	streamRequest(t, "PUT", from+"/s", "1")
	file := works(t, from, "", "", "export")
	for _, c := range []struct{ command, server, interruptedAt string }{
		{"export", from, "offset="}, {"import", to, "delivering="},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		via := intercepted(t, c.server, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			if !strings.Contains(r.URL.RawQuery, c.interruptedAt) {
				server.ServeHTTP(w, r)
				return
			}
			interrupt()
			<-r.Context().Done()
		})
		var notes strings.Builder
		code := run(ctx, cli.Invocation{Args: []string{c.command, "--url", via},
			Stdin: strings.NewReader(file), Stdout: io.Discard, Stderr: &notes})
		interrupt()
		if got := notes.String(); code != 1 || !strings.Contains(got, "incomplete; repeat the command") || strings.Contains(got, "--on-replay") {
			t.Errorf("%s: got exit %d and %q, want only the advice to repeat the command", c.command, code, got)
		}
	}
	works(t, to, file, "", "import")
}
