package settings

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"mainstem/internal/phase"
)

// load parses the arguments of a command and reads its settings.
func load(t *testing.T, command string, args, environ []string) (Loaded, error) {
	t.Helper()
	var l Loaded
	cmd := &cobra.Command{Use: command, SilenceErrors: true, SilenceUsage: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			l, err = Load(command, cmd.Flags(), environ)
			return err
		}}
	AddFlags(cmd, command)
	cmd.SetArgs(args)
	err := cmd.Execute()
	return l, err
}

// loadServe reads the settings of serve with a data directory and a node ID. Without a credential, the node is open.
func loadServe(t *testing.T, args, environ []string) (Loaded, error) {
	t.Helper()
	args = append([]string{"--data-dir=d", "--node-id=n"}, args...)
	if l, _ := load(t, Serve, args, environ); !l.Auth.required() && l.sources["auth.allow_anonymous"] == "default" {
		args = append(args, "--allow-anonymous")
	}
	return load(t, Serve, args, environ)
}

func parseFlags(t *testing.T, command string, args ...string) *pflag.FlagSet {
	t.Helper()
	cmd := &cobra.Command{}
	AddFlags(cmd, command)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	return cmd.Flags()
}

// wantError fails the test if the printed error does not contain all parts.
func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error; want %q", parts)
	}
	var b strings.Builder
	phase.Report(&b, err)
	for _, part := range parts {
		if !strings.Contains(b.String(), part) {
			t.Fatalf("got error %q; want %q", b.String(), part)
		}
	}
}
