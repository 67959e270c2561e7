package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"mainstem/cmd/mainstem/cli"
	"mainstem/node/settings"
	"mainstem/test/tiers"
)

// piped is a running `stream append` that reads from a pipe.
type piped struct {
	t      *testing.T
	in     *io.PipeWriter
	signal context.CancelFunc
	notes  buffer
	code   chan int
}

func startPipe(t *testing.T, base string, args ...string) *piped {
	r, w := io.Pipe()
	ctx, signal := context.WithCancel(t.Context())
	p := &piped{t: t, in: w, signal: signal, code: make(chan int, 1)}
	go func() {
		defer r.Close()
		p.code <- run(ctx, cli.Invocation{Args: append([]string{"stream", "append", "--url", base}, args...),
			Stdin: r, Stdout: io.Discard, Stderr: &p.notes})
	}()
	return p
}

// write returns when the command has read the parts, or has ended.
func (p *piped) write(parts ...string) *piped {
	for _, part := range parts {
		io.WriteString(p.in, part)
	}
	return p
}

// wantExit waits for the command, and returns its messages.
func (p *piped) wantExit(want int, says string) string {
	p.t.Helper()
	if code := <-p.code; code != want || !strings.Contains(p.notes.String(), says) {
		p.t.Fatalf("got code %d, %q, want %d, %q", code, p.notes.String(), want, says)
	}
	return p.notes.String()
}

func (p *piped) end(want int, says string) string {
	p.t.Helper()
	p.in.Close()
	return p.wantExit(want, says)
}

func awaitData(t *testing.T, base, name, want string) {
	t.Helper()
	eventually(t, fmt.Sprintf("the data %.80q", want), func() bool {
		got, _, _ := ofStreams(t, base, "", "read", name, "--lines", "-q")
		return got == want
	})
}

func TestAPipeSendsLinesAndProgressBarsAtOnce(t *testing.T) {
	_, base := dev(t)
	p, want := startPipe(t, base, "text", "--create", "--content-type=text/plain", "--lines", "--lease=1h"), ""
	for _, step := range [][2]string{
		{"one\ntw", "one\n"}, {"o\n10%\r", "two\n10%\r"}, {"20% \xe2\x96", "20% "}, {"\x88\r\nZo\xeb\r\nx\r", "█\r\nZo\xeb\r\n"},
		{"\n\r1/2", "x\r\n\r1/2"}, {"\nlast", "\n"},
	} {
		want += step[1]
		p.write(step[0])
		awaitData(t, base, "text", want)
	}
	p.end(0, "appended")
	wantData(t, base, "text", want+"last")

	p = startPipe(t, base, "json", "--create", "--content-type=json", "--lines").write("1\r\n2\n[3")
	awaitData(t, base, "json", "1\n2\n")
	p.write("]\n{\n").wantExit(1, "appended 3 lines before line 4")
}

func TestTwoPipesDoNotSplitEachOthersLines(t *testing.T) {
	_, base := dev(t)
	first := startPipe(t, base, "log", "--create", "--content-type=text/plain", "--lines").write("one\n10%\r20%")
	awaitData(t, base, "log", "one\n")
	startPipe(t, base, "log", "--lines").write("two\n").end(0, "appended")
	first.write("\r100%\n").end(0, "appended")
	wantData(t, base, "log", "one\ntwo\n10%\r20%\r100%\n")
}

func TestAPipeStoresALongLineOrNamesIt(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--max-body-bytes=24MiB")
	long := "a\n" + strings.Repeat("x", 20<<20) + "\n"
	startPipe(t, base, "s", "--create", "--lines").write(long, strings.Repeat("y", settings.BodyBytesMax+1)).
		wantExit(1, "a line is longer than 32MiB, the limit for one append; appended 2 lines before line 3")
	wantData(t, base, "s", long)
}

func TestASignalDeliversWhatAPipeHasRead(t *testing.T) {
	_, base := dev(t)
	for name, c := range map[string]struct{ flags, want, state string }{
		"text":  {"--content-type=text/plain --lines --close", "1\n2\n", `"closed":false`},
		"plain": {"--lines", "1\n2\n", `"closed":false`},
		"jsonl": {"--content-type=application/x-ndjson --lines --lease=1h", "1\n2\n", `"close_cause":"failure"`},
		"bytes": {"--content-type=text/plain", "1\n2\n3", `"closed":false`},
		"json":  {"--content-type=json --lines", "1\n2\n", `"closed":false`},
		"lease": {"--content-type=text/plain --lines --lease=1h", "1\n2\n3", `"close_cause":"failure"`},
	} {
		resume := make(chan struct{})
		slow := intercepted(t, base, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			if r.Method == http.MethodPost {
				<-resume
			}
			server.ServeHTTP(w, r)
		})
		// The empty write returns when the command has the earlier ones in its buffer.
		p := startPipe(t, slow, append(strings.Fields(c.flags), name, "--create")...).write("1\n", "2\n3", "")
		p.signal()
		close(resume)
		p.wantExit(1, fmt.Sprintf("interrupted; the first %d bytes", len(c.want)))
		got, notes, code := ofStreams(t, base, "", "read", name, "--lines", "-q")
		if hasFailed := strings.Contains(c.state, "failure"); got != c.want || (code != 0) != hasFailed {
			t.Fatalf("%s: got %q, exit %d and %s, want %q", name, got, code, notes, c.want)
		}
		must(t, base, "", c.state, "show", name, "--json")
	}
}

func TestAPipeStoresEachLineOnceWithoutAFlag(t *testing.T) {
	_, base := dev(t)
	through, lost := flaky(t, base)
	lines := numberedLines(40)
	for name, flags := range map[string]string{
		"text": "--content-type=text/plain --lines", "bytes": "", "json": "--content-type=json --lines --if-match=-1",
	} {
		startPipe(t, through, append(strings.Fields(flags), name, "--create", "--batch-size=100")...).write(lines).end(0, "")
		wantData(t, base, name, lines)
	}
	if lost.Load() < 12 {
		t.Errorf("only %d responses were lost", lost.Load())
	}
}

func TestAPipeOutlastsAnOutageWhileItsInputIsOpen(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	var failures atomic.Int64
	failing := intercepted(t, base, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method != http.MethodPost || failures.Add(-1) < 0 {
			server.ServeHTTP(w, r)
			return
		}
		server.ServeHTTP(httptest.NewRecorder(), r)
		w.Header().Set("Retry-After", "60") // ends the retries of the client
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	failures.Store(2)
	p := startPipe(t, failing, "s", "--create", "--lines").write("a\n")
	awaitData(t, base, "s", "a\n")
	p.write("b\n")
	awaitData(t, base, "s", "a\nb\n")
	failures.Store(1 << 30)
	p.write("c\n").end(6, "appended 2 lines before line 3; later lines may have been appended too")

	// A program that never stops writing fills the buffer, and the command then gives up.
	p = startPipe(t, failing, "s", "--lines")
	written, block := 0, strings.Repeat("a line\n", 1000)
	for ; written < 1<<28; written += len(block) {
		if _, err := io.WriteString(p.in, block); err != nil {
			break
		}
	}
	if p.wantExit(6, "outcome unknown"); written > 18<<20 {
		t.Fatalf("the command has read %d bytes", written)
	}
}

func TestARepeatedPipeSkipsTheStoredAppends(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	args := []string{"s", "--create", "--lines", "--producer=p", "-q"}
	p := startPipe(t, base, args...).write("a\nb\n")
	awaitData(t, base, "s", "a\nb\n")
	if notes := p.end(0, ""); notes != "" {
		t.Fatalf("the first run: got %q", notes)
	}
	startPipe(t, base, args...).write("step 2\n").end(0, "skipped 1 line of")
	wantData(t, base, "s", "a\nb\n")

	for _, flag := range []string{"--producer=p", "--seq=1"} { // A signal must not use up the number of a batch.
		args := []string{flag[2:5], "--create", "--lines", flag}
		p = startPipe(t, base, args...).write("a\nb", "")
		p.signal()
		p.wantExit(1, "no data was appended")
		startPipe(t, base, args...).write("a\nb\n").end(0, "")
		wantData(t, base, args[0], "a\nb\n")
	}

	args[0] = "file"
	must(t, base, "a\nb\n", "", append([]string{"append"}, args...)...)
	startPipe(t, base, args...).write("a\nb", "\n").end(0, "skipped 2 lines")
	wantData(t, base, "file", "a\nb\n")

	args[0] = "corrected"
	startPipe(t, base, append(args, "--content-type=json")...).write("1\nbad\n").end(1, "line 2")
	startPipe(t, base, args...).write("1\n2\n").end(0, "skipped 1 line of")
	wantData(t, base, "corrected", "1\n2\n")

	must(t, base, "", "", "append", "words", "abc", "--create", "--producer=p")
	must(t, base, "", "skipped 2 bytes", "append", "words", "de", "--producer=p")
}

// beforeAppend returns a server that calls act before it passes on an append with this data. It loses the response if
// act returns true.
func beforeAppend(t *testing.T, base, data string, act func(*http.Request) (isLost bool)) string {
	return intercepted(t, base, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if string(body) == data && act(r) {
			server.ServeHTTP(httptest.NewRecorder(), r)
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		server.ServeHTTP(w, r)
	})
}

func TestAHigherEpochStopsAnAppendThatIsOnItsWay(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	through := beforeAppend(t, base, "late\n", func(*http.Request) bool {
		ofStreams(t, base, "", "append", "s", "new\n", "--producer=p", "--epoch=1")
		return false
	})
	p := startPipe(t, through, "s", "--create", "--lines", "--producer=p").write("a\nb\n")
	awaitData(t, base, "s", "a\nb\n")
	p.write("late\n").end(4, "PRODUCER_FENCED")
	wantData(t, base, "s", "a\nb\nnew\n")
}

func TestPipesShareAFixedSetOfProducers(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	// Another run takes the ID of the pipe, before the first attempt of an append or before its repetition.
	for takenAt, want := range []struct {
		code int
		data string
	}{{0, "a\nother\nb\n"}, {6, "a\nb\nother\n"}} {
		name := fmt.Sprint("s", takenAt)
		var attempts atomic.Int64
		through := beforeAppend(t, base, "b\n", func(r *http.Request) bool {
			attempt, id := int(attempts.Add(1)-1), r.Header.Get("Producer-Id")
			if attempt == 0 && !regexp.MustCompile(`^~w[0-9a-f]{3}$`).MatchString(id) {
				t.Errorf("the producer %q is not one of the set", id)
			}
			if attempt == takenAt {
				ofStreams(t, base, "", "append", name, "other\n", "--producer", id, "--epoch=9000000000000000")
			}
			return attempt < takenAt
		})
		p := startPipe(t, through, name, "--create", "--lines").write("a\n")
		awaitData(t, base, name, "a\n")
		p.write("b\n")
		awaitData(t, base, name, want.data)
		p.end(want.code, "")
		wantData(t, base, name, want.data)
	}
}

func TestAnArgumentIsStoredOnceAfterALostResponse(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--max-stream-producers=1")
	must(t, base, "", "", "append", "s", "a", "--create", "--producer=p") // The stream has no room for another one.
	var attempts atomic.Int64
	through := beforeAppend(t, base, "b", func(*http.Request) bool { return attempts.Add(1) == 1 })
	must(t, through, "", "", "append", "s", "b")
	wantData(t, base, "s", "ab")
}

func TestASignalAfterTheEndOfAPipeLeavesTheStreamOpen(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	arrived, resume := make(chan struct{}), make(chan struct{})
	arrive := sync.OnceFunc(func() { close(arrived) })
	through := beforeAppend(t, base, "a", func(*http.Request) bool { arrive(); <-resume; return false })
	p := startPipe(t, through, "s", "--create", "--lines", "--close").write("a")
	p.in.Close()
	<-arrived
	p.signal()
	close(resume)
	p.wantExit(1, "interrupted; the first 1 byte")
	must(t, base, "", `"closed":false`, "show", "s", "--json")
}

func TestAPipeNeedsNoMoreThanAPlainAppend(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--max-stream-producers=1")
	startPipe(t, base, "s", "--lines").write("a\n").end(3, "add --create")
	p := startPipe(t, base, "s", "--create", "--lines").write("a\n")
	awaitData(t, base, "s", "a\n")
	must(t, base, "", "", "delete", "s")
	must(t, base, "", "", "create", "s", "--ttl=1h")
	p.write("b\n").end(0, "")
	wantData(t, base, "s", "b\n")
	must(t, base, "", "", "append", "full", "a\n", "--create", "--producer=p")
	p = startPipe(t, base, "full", "--lines").write("b\n")
	awaitData(t, base, "full", "a\nb\n")
	p.end(0, "TOO_MANY_PRODUCERS")

	file := filepath.Join(t.TempDir(), "keys.toml")
	all, appender := addKey(t, file, "--name=all", "--scopes=admin"), addKey(t, file, "--name=a", "--scopes=append")
	_, guarded := dev(t, "--auth-keys="+file)
	must(t, guarded, "", "", "create", "s", "--content-type=text/plain", "--token", all)
	startPipe(t, guarded, "s", "--lines", "--lease=1h", "--content-type=text/plain", "--token", appender).write("a\n").end(0, "")
}

func TestALeaseEndsTheStreamOfAPipe(t *testing.T) {
	_, base := dev(t)
	start := func(name string) *piped {
		p := startPipe(t, base, name, "--create", "--lines", "--lease=1h", "--label=state=done")
		eventually(t, "the lease before the first line", func() bool {
			out, _, _ := ofStreams(t, base, "", "show", name, "--json")
			return strings.Contains(out, `"lease_seconds":3600`)
		})
		return p
	}
	start("done").write("a\n").end(0, "_0000000000000002")
	must(t, base, "", `"labels":{"state":"done"},"close_reason":"request"`, "show", "done", "--json")

	p := start("stopped")
	must(t, base, "", "", "close", "stopped")
	p.wantExit(4, "STREAM_CLOSED")

	p = start("replaced")
	must(t, base, "", "", "delete", "replaced")
	must(t, base, "", "", "create", "replaced")
	if p.write("a\n"); <-p.code == 0 {
		t.Fatal("the command has not noticed the new stream")
	}
	must(t, base, "", `"closed":false`, "show", "replaced", "--json")
	wantData(t, base, "replaced", "")

	for _, lease := range []string{"0", "1.5s"} {
		wantFailure(t, base, "", []string{"stream", "append", "s", "--lease", lease}, "whole number of seconds")
	}
}

func TestLastLinesOfAStream(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--chunk-bytes=4KiB")
	for name, text := range map[string]string{
		"short": "a\r\n\n10%\r20%\nlong line\n\n", "open": "\na\nb", "empty": "", "long": numberedLines(2000),
	} {
		must(t, base, text, "", "append", name, "--create", "--close", "--batch-size", fmt.Sprint(max(2, len(text)/9)))
		lines := strings.SplitAfter(text, "\n")
		if lines[len(lines)-1] == "" {
			lines = lines[:len(lines)-1]
		}
		for _, n := range []int{0, 1, 2, 3, 4, 5, 1500, 5000} {
			want := strings.Join(lines[max(0, len(lines)-n):], "")
			if got := must(t, base, "", "", "tail", name, "--last-lines", fmt.Sprint(n)); got != want {
				t.Fatalf("%d lines of %s: got %.80q, want %.80q", n, name, got, want)
			}
		}
	}
	must(t, base, "[1,2,3]", "", "append", "json", "--create", "--content-type=json")
	must(t, base, "", "[2,3]", "read", "json", "--last-lines=2")
	wantFailure(t, base, "", []string{"stream", "tail", "short", "--last-lines=x"}, "such as 10")
	wantFailure(t, base, "", []string{"stream", "tail", "missing", "--last-lines=1"}, "does not exist")
}
