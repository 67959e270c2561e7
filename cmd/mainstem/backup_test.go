package main

import (
	"path/filepath"
	"strings"
	"testing"

	"mainstem/cmd/mainstem/cli"
)

func TestBackupCommandsNameTheLocationAndTheNextStep(t *testing.T) {
	_, base := dev(t)
	check := func(wantCode int, want string, args ...string) {
		t.Helper()
		var out strings.Builder
		code := run(t.Context(), cli.Invocation{Args: args, Stdout: &out, Stderr: &out})
		if code != wantCode || !strings.Contains(out.String(), want) {
			t.Fatalf("%q: got code %d, %q, want %q", args, code, &out, want)
		}
	}
	dir := t.TempDir()
	for range 3 { // Two of them usually begin in the same second.
		check(0, " at "+dir, "backup", "create", dir, "--url", base)
	}
	folders, _ := filepath.Glob(filepath.Join(dir, "2*"))
	id := filepath.Base(folders[0])
	check(1, dir+" --backup "+id, "backup", "verify", folders[0])
	check(0, "of 1 backup,", "backup", "verify", dir, "--backup", id)
	check(0, "mainstem serve --data-dir", "backup", "restore", dir, "--node-id=a", "--data-dir", t.TempDir())
	check(0, "must add --join", "backup", "restore", dir, "--node-id=a", "--data-dir", t.TempDir())
	check(0, "add the usual settings", "backup", "restore", dir, "--node-id=a", "--data-dir", t.TempDir())
	check(0, "--data-dir path", "serve", "--help")
}
