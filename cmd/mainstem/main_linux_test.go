package main

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mainstem/test/tiers"
)

// spawn runs main in a process of its own. prepare connects its outputs. wait returns its exit code.
func spawn(t *testing.T, prepare func(*exec.Cmd), args ...string) (p *os.Process, wait func() int) {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, args...)
	cmd.Env = []string{asProgram + "=1", "TMPDIR=" + t.TempDir()}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // without the terminal of the test
	prepare(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { _ = cmd.Wait(); close(done) }()
	t.Cleanup(func() { _ = cmd.Process.Kill(); <-done })
	return cmd.Process, func() int {
		select {
		case <-done:
		case <-time.After(readyWithin):
			t.Fatal("the program did not end")
		}
		return cmd.ProcessState.ExitCode()
	}
}

// fullPipe returns a pipe that accepts no further byte.
func fullPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(); w.Close() })
	size, err := unix.FcntlInt(w.Fd(), unix.F_SETPIPE_SZ, os.Getpagesize())
	if err == nil {
		_, err = w.Write(make([]byte, size))
	}
	if err != nil {
		t.Fatal(err)
	}
	return r, w
}

func TestANodeServesAndStopsWhateverItsOutputsDo(t *testing.T) {
	for name, output := range map[string]func(*testing.T) *os.File{
		"stalled": func(t *testing.T) *os.File { _, w := fullPipe(t); return w },
		"closed":  func(t *testing.T) *os.File { r, w := fullPipe(t); r.Close(); return w },
	} {
		t.Run(name, func(t *testing.T) {
			out, addr := output(t), freeAddresses(t, 1)[0]
			p, wait := spawn(t, func(cmd *exec.Cmd) { cmd.Stdout, cmd.Stderr = out, out },
				"dev", "--addr", addr, "--log-level", "debug")
			awaitReady(t, addr)
			if err := p.Signal(syscall.SIGHUP); err != nil {
				t.Fatal(err)
			}
			put(t, "http://"+addr+"/v1/stream/s", "[0]")
			_, metrics := get(t, "http://"+addr+"/metrics")
			if name == "closed" && !regexp.MustCompile(`(?m)^mainstem_log_lines_dropped_total [1-9]`).MatchString(metrics) {
				t.Error("no line counts as dropped")
			}
			if err := p.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			if code := wait(); code != 0 {
				t.Errorf("got the exit code %d", code)
			}
		})
	}
}

func TestTheErrorOfAStartIsPrintedButNotAwaited(t *testing.T) {
	var read buffer
	_, stalled := fullPipe(t)
	for _, out := range []io.Writer{&read, stalled} {
		if _, wait := spawn(t, func(cmd *exec.Cmd) { cmd.Stderr = out }, "serve", "--max-streams=many"); wait() <= 0 {
			t.Errorf("got the exit code %d", wait())
		}
	}
	if !strings.Contains(read.String(), "max-streams") {
		t.Errorf("got %q", read.String())
	}
}

func TestDevEndsWithItsTerminal(t *testing.T) {
	// With a handler here, the program does not inherit that nohup ignores the signal.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	tty, _ := terminal(t)
	addr, dir := freeAddresses(t, 1)[0], t.TempDir()
	p, wait := spawn(t, func(cmd *exec.Cmd) {
		cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr.Setctty = tty, tty, tty, true
		cmd.Env = append(cmd.Env, "TMPDIR="+dir)
	}, "dev", "--addr", addr)
	awaitReady(t, addr)
	err := p.Signal(syscall.SIGHUP)
	code := wait()
	left, readErr := os.ReadDir(dir)
	if err = errors.Join(err, readErr); err != nil || code != 0 || len(left) > 0 {
		t.Errorf("got the exit code %d, the files %v and %v", code, left, err)
	}
}

func TestAHangupLetsAnImportRemoveItsUnfinishedCopy(t *testing.T) {
	tiers.Require(t, tiers.CI)
	hangups := make(chan os.Signal, 1) // See TestDevEndsWithItsTerminal.
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "data")
	_, to := dev(t)
	importer := make(chan *os.Process, 1)
	via := intercepted(t, to, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method != http.MethodPut {
			server.ServeHTTP(w, r)
			return
		}
		server.ServeHTTP(httptest.NewRecorder(), r)
		p := <-importer
		if err := errors.Join(p.Signal(syscall.SIGHUP), p.Signal(syscall.SIGHUP)); err != nil {
			t.Error(err)
		}
		<-r.Context().Done()
	})
	p, wait := spawn(t, func(*exec.Cmd) {}, append(copyCommands(t, from)["import"], "--url", via)...)
	importer <- p
	if code := wait(); code <= 0 {
		t.Errorf("got the exit code %d, want that of an interruption", code)
	}
	wantStreams(t, to, nil)
}
