package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// runCommand executes a command line.
func runCommand(t *testing.T, environ []string, args ...string) (out, errOut string, code int) {
	t.Helper()
	var o, e strings.Builder
	in := Invocation{Args: args, Environ: environ, Stdin: strings.NewReader(""), Stdout: &o, Stderr: &e, Version: "v0"}
	root := &cobra.Command{Use: "mainstem"}
	root.AddCommand(Commands(in)...)
	code = Run(t.Context(), root, in)
	return o.String(), e.String(), code
}

func TestUnknownCommandsAndFlags(t *testing.T) {
	for args, want := range map[string]string{
		"sream":                "mainstem: unknown command \"sream\" for \"mainstem\"; did you mean \"stream\"?\n",
		"cluster stauts":       "unknown command \"stauts\" for \"mainstem cluster\"; did you mean \"status\"?",
		"stream lst":           "did you mean \"list\"?",
		"stream xyzxyz --json": "`mainstem stream --help` lists the commands",
		"xyzxyz --port 1":      "unknown command \"xyzxyz\"",
		"stream list --jsn":    "unknown flag: --jsn; did you mean --json?",
	} {
		if out, errOut, code := runCommand(t, nil, strings.Fields(args)...); code != 1 || out != "" ||
			!strings.Contains(errOut, want) {
			t.Errorf("%s: got code %d, %q, %q; want %q", args, code, out, errOut, want)
		}
	}
}

// TestHelp checks the help of all commands: it must be short enough to read, and complete.
func TestHelp(t *testing.T) {
	const columnsMax = 120
	root := &cobra.Command{Use: "mainstem"}
	root.AddCommand(Commands(Invocation{})...)
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			check(sub)
		}
		if !cmd.HasParent() {
			return
		}
		args := append(strings.Fields(cmd.CommandPath())[1:], "--help")
		out, errOut, code := runCommand(t, nil, args...)
		if cmd.Flags().Lookup(helpAllFlag) != nil {
			out += mustRun(t, nil, strings.Join(args, " ")+"-all")
		}
		if code != 0 || errOut != "" || !strings.Contains(out, "Usage:") {
			t.Errorf("%q: got code %d, %q, %q", args, code, out, errOut)
		}
		for line := range strings.Lines(out) {
			if len([]rune(line)) > columnsMax {
				t.Errorf("%q: this line has more than %d columns: %s", args, columnsMax, line)
			}
		}
		if strings.HasSuffix(cmd.Short, ".") || cmd.Short == "" {
			t.Errorf("%q: the short description is %q", args, cmd.Short)
		}
	}
	check(root)
}

func TestWrapText(t *testing.T) {
	const text = "one two\nthree four five\n\nExit codes:\n\n    0  a long line that is kept\n    1  other\n"
	const want = "one two\nthree four\nfive\n\nExit codes:\n\n    0  a long line that is kept\n    1  other"
	if got := wrapText(text, 11); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
