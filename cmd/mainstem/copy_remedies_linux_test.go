package main

import (
	"strings"
	"testing"

	"mainstem/cmd/mainstem/cli"
	"mainstem/test/tiers"
)

// askedOnTerminal runs a command on a terminal. It fails unless the command asks the question, and succeeds exactly after a yes.
func askedOnTerminal(t *testing.T, question, answer string, args ...string) {
	t.Helper()
	tty, written := terminalWithInput(t, answer+"\n")
	code := run(t.Context(), cli.Invocation{Args: args, Stdin: tty, Stdout: tty, Stderr: tty})
	if out := written(); !strings.Contains(out, question) || (code == 0) != (answer == "y") {
		t.Fatalf("%q, answered with %q: exit %d with %q, want the question %q", args, answer, code, out, question)
	}
}

func TestCopiesAskBeforeTheyDropOrRepeatMessages(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, from := dev(t)
	streamRequest(t, "PUT", from+"/s", "new")
	for name, command := range copyCommands(t, from) {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t)
			streamRequest(t, "PUT", to+"/s", "old")
			for flag, question := range map[string]string{"--on-conflict=replace": "lose the messages",
				"--on-replay=skip": "would drop the copied messages", "--on-replay=deliver": "repeat those"} {
				askedOnTerminal(t, question, "", append(command, "--url", to, flag)...)
			}
			wantStreamData(t, to, "s", "old")
			askedOnTerminal(t, "lose the messages", "y", append(command, "--url", to, "--on-conflict=replace")...)
			wantStreamData(t, to, "s", "new")
		})
	}
}

func TestBackupDeleteAsks(t *testing.T) {
	_, base := dev(t)
	backups := t.TempDir()
	works(t, base, "", "", "backup", "create", backups, "--url", base)
	id := strings.Fields(strings.Split(works(t, base, "", "", "backup", "list", backups), "\n")[1])[0]
	askedOnTerminal(t, "would delete backup "+id, "n", "backup", "delete", backups, id, "--url", base)
	askedOnTerminal(t, "would delete backup "+id, "y", "backup", "delete", backups, id, "--url", base)
}
