package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"mainstem/cmd/mainstem/cli"
)

func TestEveryCommandThatPrintsDataHasJSON(t *testing.T) {
	// These commands run a server, only confirm a change, or print a page of the manual.
	printNoData := []string{"dev", "serve", "bench discard-server", "context set", "context use", "context delete", "docs"}
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			check(sub)
		}
		name := strings.TrimPrefix(cmd.CommandPath(), "mainstem ")
		if cmd.Runnable() && !cmd.Hidden && (cmd.Flag("json") == nil) != slices.Contains(printNoData, name) {
			t.Errorf("%s must either have --json or be listed in this test", name)
		}
	}
	check(rootCommand(cli.Invocation{}))
}

func TestJSONOutputHasTheResult(t *testing.T) {
	_, base := dev(t)
	dir := t.TempDir()
	environ := []string{"HOME=" + dir, "DS_URL=" + base}
	must(t, base, "", "", "create", "s", "data")
	runLine(t, environ, 0, "context set c --url a --token swordfish")
	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"version", `"version":"` + buildVersion(), 0},
		{"auth new-key --name a --scopes read", `"key":"ms_`, 0},
		{"cluster new-token", `{"token":"`, 0},
		{"cluster new-token --file ~/token", `"created":true`, 0},
		{"cluster scale-down --prefix n --to 1", `{"done":true}`, 0},
		{"config check --data-dir d --allow-anonymous", `{"errors":[],"notes":[],"ok":true,"profile":"default"}`, 0},
		{"config check --data-dir d --auth-keys none", `"errors":["[load_config] auth.api_keys_path: open none`, 1},
		{"context list", `{"contexts":[{"current":false,"has_token":true,"name":"c","urls":["http://a"]}]}`, 0},
		{"debug bundle --profile 0 -o ~/bundle", `{"file":"` + dir + `/bundle"}`, 0},
		{"health", `"ok":true`, 0},
		{"export -o ~/export", `{"messages":1,"streams":1}`, 0},
		{"export", `"format_version":1`, 0},
		{"backup create ~/backups", `"cluster_id":"`, 0},
		{"backup list ~/backups", `"cluster_id":"`, 0},
		{"backup restore ~/backups --data-dir ~/restored --node-id r", `"r"`, 0},
		{"recover resync --data-dir ~/restored --force --yes", `"node_id":"r"`, 0},
	} {
		out, _ := runLine(t, environ, c.code, c.line+" --json")
		for d := json.NewDecoder(strings.NewReader(out)); d.More(); {
			if err := d.Decode(new(any)); err != nil {
				t.Fatalf("%s: got %q: %v", c.line, out, err)
			}
		}
		if !strings.Contains(out, c.want) {
			t.Errorf("%s: got %s, want %s", c.line, out, c.want)
		}
	}
}

// runLine runs a command line, which must end with the exit code want, unless that is negative.
func runLine(t *testing.T, environ []string, want int, line string) (out, notes string) {
	t.Helper()
	var o, e buffer
	code := run(t.Context(), cli.Invocation{Args: strings.Fields(line), Environ: environ, Stdin: strings.NewReader(""),
		Stdout: &o, Stderr: &e})
	if want >= 0 && code != want {
		t.Fatalf("%s: got exit code %d, want %d: %s%s", line, code, want, o.String(), e.String())
	}
	return o.String(), e.String()
}
