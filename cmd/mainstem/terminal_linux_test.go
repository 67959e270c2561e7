package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"mainstem/cmd/mainstem/cli"
	"mainstem/test/tiers"
)

// terminal returns a pseudo-terminal, and a function that closes it and returns its output.
func terminal(t *testing.T) (tty *os.File, written func() string) {
	t.Helper()
	return terminalWithInput(t, "")
}

// terminalWithInput is terminal for a user who has already typed input.
func terminalWithInput(t *testing.T, input string) (tty *os.File, written func() string) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("no pseudo-terminals here: %v", err)
	}
	t.Cleanup(func() { master.Close() })
	fd := int(master.Fd())
	if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		t.Skipf("no pseudo-terminals here: %v", err)
	}
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	tty, err = os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("no pseudo-terminals here: %v", err)
	}
	if _, err := master.WriteString(input); err != nil {
		t.Fatal(err)
	}
	var out buffer
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		_, _ = io.Copy(&out, master) // fails when the terminal is closed
	}()
	return tty, func() string {
		tty.Close()
		<-copied
		// Linux looks for input and then for the close, so a read can fail although a write came in between.
		_, _ = io.Copy(&out, master)
		return out.String()
	}
}

// TestProgressBarAtATerminal checks that a transfer shows its progress at a terminal, except with --quiet.
func TestProgressBarAtATerminal(t *testing.T) {
	_, base := dev(t)
	file := filepath.Join(t.TempDir(), "in")
	if err := os.WriteFile(file, []byte(strings.Repeat("0123456789abcde\n", 64<<10)), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, base, "", "", "create", "s", "--content-type=text/plain", "-q")
	for _, c := range []struct {
		args  []string
		shows bool
	}{
		{[]string{"append", "s", "--file", file}, true},
		{[]string{"append", "s", "--file", file, "--quiet"}, false},
		{[]string{"read", "s", "--output", filepath.Join(t.TempDir(), "out")}, true},
		{[]string{"read", "s", "--output", filepath.Join(t.TempDir(), "out"), "--quiet"}, false},
	} {
		tty, written := terminal(t)
		code := run(t.Context(), cli.Invocation{Args: append([]string{"stream"}, c.args...),
			Environ: []string{"STREAM_URL=" + base}, Stdin: strings.NewReader(""), Stdout: &strings.Builder{}, Stderr: tty})
		if out := written(); code != 0 || strings.Contains(out, "B/s)") != c.shows {
			t.Errorf("%q: exit %d, shows %q, want a bar: %v", c.args, code, out, c.shows)
		}
	}
	if _, notes, _ := ofStreams(t, base, "", "append", "s", "--file", file); strings.Contains(notes, "B/s)") {
		t.Errorf("without a terminal: got %q", notes)
	}
}

// TestProgressDoesNotHideData checks the output of commands whose data and notes go to the same terminal.
func TestProgressDoesNotHideData(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	must(t, base, "", "", "create", "bytes", "hi", "--closed", "-q")
	must(t, base, "", "", "create", "json", `{"n":1}`, "--content-type=json", "--closed", "-q")
	for command, want := range map[string]string{
		"stream read bytes":            "hi\r\nread bytes up to ",
		"stream read json":             "[{\"n\":1}]\r\nread json up to ",
		"stream read json --follow":    "{\"n\":1}\r\nread json up to ",
		"stream tail json --offset=-1": "{\"n\":1}\r\nread json up to ",
		"export --stream json":         "{",
	} {
		tty, written := terminal(t)
		code := run(t.Context(), cli.Invocation{Args: strings.Fields(command), Environ: []string{"STREAM_URL=" + base},
			Stdin: strings.NewReader(""), Stdout: tty, Stderr: tty})
		if out := written(); code != 0 || !strings.HasPrefix(out, want) || strings.Contains(out, "B/s)") {
			t.Errorf("%s: got code %d, %q, want %q", command, code, out, want)
		}
	}
}

func TestAppendOfNoData(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "s", "-q")
	must(t, base, "", "there was no more data to append to s", "append", "s")
}

func TestInterruptEndsAnAppendFromATerminal(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "s", "-q")
	tty, _ := terminal(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var notes buffer
	ended := make(chan int)
	go func() {
		ended <- run(ctx, cli.Invocation{Args: []string{"stream", "append", "s"}, Environ: []string{"STREAM_URL=" + base},
			Stdin: tty, Stdout: &buffer{}, Stderr: &notes})
	}()
	eventually(t, "the note about the terminal", func() bool { return strings.Contains(notes.String(), "Ctrl-D") })
	interrupt()
	if code := <-ended; code != 1 || !strings.Contains(notes.String(), "interrupted; no data was appended") {
		t.Errorf("got code %d, %q", code, notes.String())
	}
}

func TestColoursOnlyOnATerminal(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	must(t, base, "", "", "create", "s", "-q")
	for command, want := range map[string]string{
		"stream ls -l": "\x1b[32mopen\x1b[0m   0 B", "cluster status": "\x1b[32mleader\x1b[0m",
		"doctor": "\x1b[32mok\x1b[0m", "sevre": "\x1b[31mmainstem:\x1b[0m", "serve --help": "\x1b[1mCluster:\x1b[0m",
	} {
		for _, environ := range []string{"TERM=xterm", "TERM=xterm NO_COLOR=1", "TERM=dumb"} {
			tty, written := terminal(t)
			run(t.Context(), cli.Invocation{Args: strings.Fields(command),
				Environ: strings.Fields(environ + " DS_URL=" + base), Stdout: tty, Stderr: tty})
			out, coloured := written(), environ == "TERM=xterm"
			if strings.Contains(out, want) != coloured || strings.Contains(out, "\x1b") != coloured {
				t.Errorf("%s with %s: got %q", command, environ, out)
			}
		}
		out, errOut, _ := runWith(t, []string{"TERM=xterm", "DS_URL=" + base}, strings.Fields(command)...)
		if strings.Contains(out+errOut, "\x1b") {
			t.Errorf("%s without a terminal: got %q", command, out+errOut)
		}
	}
}

func TestWatchContinuesAfterAnError(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	broken := httptest.NewServer(http.NotFoundHandler())
	defer broken.Close()
	var requests atomic.Int64
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 3 {
			interrupt()
		}
		w.Write([]byte("{}"))
	}))
	defer node.Close()
	tty, written := terminal(t)
	code := run(ctx, cli.Invocation{Args: strings.Fields("cluster status --watch --interval 100ms"),
		Environ: []string{"TERM=xterm", "DS_URL=" + broken.URL + "," + node.URL}, Stdout: tty, Stderr: tty})
	screens := strings.Split(written(), "\x1b[H\x1b[J")[1:]
	if code != 0 || len(screens) != 3 || !strings.Contains(screens[0], "404 Not Found") || !strings.Contains(screens[2], "NODE") {
		t.Errorf("got code %d, %q", code, screens)
	}
}

func TestReadPassesControlSequencesToATerminalOnlyOnRequest(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	const data = "\x1b]0;x\a\u009bü\tb\rc\n"
	must(t, base, data, "", "append", "s", "--create")
	wantData(t, base, "s", data)
	for flag, want := range map[string]string{"-q": `\u001b]0;x\u0007\u009bü` + "\tb\\u000dc\n", "--raw": data} {
		tty, written := terminal(t)
		code := run(t.Context(), cli.Invocation{Args: []string{"stream", "read", "s", "-q", flag},
			Environ: []string{"STREAM_URL=" + base}, Stdout: tty, Stderr: tty})
		if out := strings.ReplaceAll(written(), "\r\n", "\n"); code != 0 || out != want {
			t.Errorf("%s: got code %d, %q, want %q", flag, code, out, want)
		}
	}
}

func onTerminal(t *testing.T, base string, args ...string) string {
	t.Helper()
	tty, written := terminal(t)
	code := run(t.Context(), cli.Invocation{Args: args, Environ: []string{"STREAM_URL=" + base}, Stdout: tty, Stderr: tty})
	out := strings.ReplaceAll(written(), "\r\n", "\n")
	if code != 0 {
		t.Fatalf("%q: got code %d, %q", args, code, out)
	}
	return out
}

func TestNamesAreShownDecodedWhereThatIsSafe(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	for name, want := range map[string]string{
		"J%C3%BCrgen": "Jürgen", "%E6%97%A5%2F%20%25C3%25BC": "日%2F%20%25C3%25BC", "a/%D0%B6": "a/ж", "a/%D7%A9": "a/ש",
		"u%CC%88": "", "a%E2%80%AEb": "", "a%C2%A0b": "", "%C2%9B2J": "", "%C3%BC%FF": "", "%E3%85%A4": "", "a%EF%BC%8Fb": "",
		"%D0%B0dmin": "", "a/%CC%88": "", "a%E2%88%95b": "", "%D7%A9/1": "",
	} {
		if want == "" {
			want = name
		}
		must(t, base, "", "", "create", name)
		for command, end := range map[string]string{"list": "\n", "list -l": " ", "show " + name: "\n"} {
			args := strings.Fields("stream " + command)
			if got := onTerminal(t, base, args...); !strings.Contains(got, want+end) {
				t.Errorf("%s on a terminal: got %q, want %q", command, got, want)
			}
			if got := works(t, base, "", "", args...); !strings.Contains(got, name+end) {
				t.Errorf("%s in a pipe: got %q, want %q", command, got, name)
			}
		}
		if got := onTerminal(t, base, "export"); strings.Contains(got, "\u009b") {
			t.Errorf("export: got %q", got)
		}
		must(t, base, "", `"`+name+`"`, "list", "--json")
		must(t, base, "", "", "delete", want)
	}
}
