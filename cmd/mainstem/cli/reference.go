package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

const referenceIntro = `# Command line

<!-- make docs generates this page from the help texts of the commands. -->

Each command prints its description, flags and examples with ` + "`--help`" + `. The [packages](releases.md) also contain
man pages, such as ` + "`man mainstem-stream-read`" + `. The output of ` + "`mainstem completion bash|zsh|fish|powershell`" + `
makes a shell complete commands, flags and stream names.

Commands find the cluster through ` + "`--url` and `--token`, the variables `DS_URL` and `DS_TOKEN`" + `, or a saved context.
List several nodes with commas, and a command fails over between them. ` + "`mainstem context --help`" + ` has the details.
`

// Reference returns docs/command-line.md, which is an index of the commands below root.
func Reference(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString(referenceIntro)
	for _, group := range append(commandGroups(), &cobra.Group{Title: "Other commands:"}) {
		fmt.Fprintf(&b, "\n## %s\n\n| command | purpose |\n|---|---|\n", strings.TrimSuffix(group.Title, ":"))
		for _, cmd := range documented(root) {
			if cmd.GroupID == group.ID {
				writeRows(&b, cmd)
			}
		}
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

// writeRows writes the row of a command, or those of its subcommands if it has any.
func writeRows(b *strings.Builder, cmd *cobra.Command) {
	subcommands := documented(cmd)
	if len(subcommands) == 0 {
		fmt.Fprintf(b, "| `%s` | %s |\n", cmd.CommandPath(), cmd.Short)
	}
	for _, sub := range subcommands {
		writeRows(b, sub)
	}
}
