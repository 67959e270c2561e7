package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

const referenceIntro = `# Command line

This reference is generated from the help texts of the commands. Run ` + "`make docs`" + ` after you change them.

Each command prints its part of this reference with ` + "`--help`" + `. The output of
` + "`mainstem completion bash|zsh|fish|powershell`" + ` makes a shell complete commands, flags and the names
of streams. The [packages](releases.md) contain a man page for each command, such as
` + "`man mainstem-stream-read`" + `.

All commands that use a server have the flags ` + "`--url`, `--token` and `--context`" + `.
[` + "`mainstem context`" + `](#mainstem-context) describes them and their environment variables.
`

// Reference returns docs/command-line.md, which describes the commands below root.
func Reference(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString(referenceIntro)
	for _, group := range append(commandGroups(), &cobra.Group{Title: "Other commands:"}) {
		fmt.Fprintf(&b, "\n%s\n\n", group.Title)
		for _, cmd := range documented(root) {
			if cmd.GroupID == group.ID {
				fmt.Fprintf(&b, "- [`%s`](#%s): %s\n", cmd.CommandPath(), strings.ReplaceAll(cmd.CommandPath(), " ", "-"), cmd.Short)
			}
		}
	}
	for _, cmd := range documented(root) {
		writeReference(&b, "##", cmd)
	}
	return b.String()
}

// documented returns the subcommands of cmd, without the two that cobra generates.
func documented(cmd *cobra.Command) (commands []*cobra.Command) {
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() && sub.Name() != "help" && sub.Name() != "completion" {
			commands = append(commands, sub)
		}
	}
	return commands
}

// writeReference writes the section of a command and those of its subcommands.
func writeReference(b *strings.Builder, heading string, cmd *cobra.Command) {
	fmt.Fprintf(b, "\n%s %s\n\n%s\n\n```text\n", heading, cmd.CommandPath(), description(cmd))
	writeSynopsis(b, cmd)
	own, ofSettings := localFlags(cmd)
	writeFlags(b, "Flags:", own)
	b.WriteString("```\n")
	if ofSettings.HasFlags() {
		b.WriteString("\nThe other flags are the settings of a node: [configuration.md](configuration.md).\n")
	}
	for _, sub := range documented(cmd) {
		writeReference(b, heading+"#", sub)
	}
}
