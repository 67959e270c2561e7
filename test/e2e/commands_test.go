package e2e

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// tryCommand runs a mainstem command and returns its output and exit code.
func tryCommand(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := exec.Command(harness.Binary(t), args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	start := time.Now()
	if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	t.Logf("mainstem %.200s: exit code %d after %v: %.300s", strings.Join(args, " "), cmd.ProcessState.ExitCode(),
		time.Since(start).Round(time.Millisecond), strings.TrimSpace(out.String()+errs.String()))
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// runCommand runs a mainstem command, which must succeed, and returns its standard output.
func runCommand(t *testing.T, args ...string) string {
	t.Helper()
	out, errs, code := tryCommand(t, args...)
	if code != 0 {
		t.Fatalf("mainstem %s: exit code %d: %s", strings.Join(args, " "), code, errs)
	}
	return out
}

// mustFail runs a mainstem command, which must fail with an error that contains message.
func mustFail(t *testing.T, message string, args ...string) {
	t.Helper()
	if _, errs, code := tryCommand(t, args...); code == 0 || !strings.Contains(errs, message) {
		t.Fatalf("mainstem %s: got exit code %d and error %q, want an error with %q",
			strings.Join(args, " "), code, errs, message)
	}
}

// runCluster runs `mainstem cluster` with a node.
func runCluster(t *testing.T, n *harness.Node, args ...string) string {
	t.Helper()
	return runCommand(t, append([]string{"cluster", "--url", n.URL()}, args...)...)
}
