package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"mainstem/cluster/doctor/exposure"
	"mainstem/node/settings"
)

// openChecks returns the names of the exposure checks that warn about a node with the given arguments.
func openChecks(t *testing.T, args ...string) (open []string) {
	t.Helper()
	cmd := &cobra.Command{}
	settings.AddFlags(cmd, settings.Serve)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	loaded, err := settings.Load(settings.Serve, cmd.Flags(), nil)
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]string{}
	for _, setting := range loaded.Redacted() {
		values[setting.Key] = setting.Value
	}
	for _, check := range exposure.Checks() {
		if _, level := check.Run(values); level == exposure.Warning {
			open = append(open, check.Name)
		}
	}
	return open
}

// TestCommandsOfTheSecurityPage checks that the commands at the beginning of docs/security.md leave
// nothing open.
func TestCommandsOfTheSecurityPage(t *testing.T) {
	page, err := os.ReadFile("../../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "```sh\n")
	block, _, _ := strings.Cut(rest, "```")
	t.Chdir(t.TempDir())
	commands := strings.Split(strings.TrimSpace(strings.ReplaceAll(block, "\\\n", "")), "\n")
	if len(commands) != 3 {
		t.Fatalf("got %d commands, want 3: %q", len(commands), commands)
	}
	for _, command := range commands[:2] {
		words, _, _ := strings.Cut(command, "  #")
		words, file, redirected := strings.Cut(words, " >> ")
		out, errs, code := runWith(t, nil, strings.Fields(words)[1:]...)
		if code != 0 {
			t.Fatalf("%s: exit code %d: %s", command, code, errs)
		}
		if redirected {
			if err := os.WriteFile(strings.TrimSpace(file), []byte(out), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	serve := strings.Fields(commands[2])
	for _, flag := range []string{"--auth-keys", "--join-token-file"} {
		i := slices.Index(serve, flag)
		if i < 0 {
			t.Fatalf("%s is not in %q", flag, serve)
		}
		if _, err := os.Stat(filepath.Clean(serve[i+1])); err != nil {
			t.Errorf("the commands do not create the file of %s: %v", flag, err)
		}
	}
	if open := openChecks(t, serve[2:]...); len(open) > 0 {
		t.Errorf("after the three commands, still open: %q", open)
	}
}
