package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const referenceIntro = `# Command line

<!-- make docs generates this page from the help texts of the commands. -->

Each command prints its part of this reference with ` + "`--help`" + `. The output of
` + "`mainstem completion bash|zsh|fish|powershell`" + ` makes a shell complete commands, flags and the names
of streams. The [packages](releases.md) contain a man page for each command, such as
` + "`man mainstem-stream-read`" + `.

All commands that use a server have the flags ` + "`--url`, `--token` and `--context`" + `.
[` + "`mainstem context`" + `](#mainstem-context) describes them and their environment variables.
`

// sharedFlagsMin is the number of equal flags from which a section refers to that of another command.
const sharedFlagsMin = 8

// Reference returns docs/command-line.md, which describes the commands below root.
func Reference(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString(referenceIntro)
	for _, group := range append(commandGroups(), &cobra.Group{Title: "Other commands:"}) {
		fmt.Fprintf(&b, "\n%s\n\n", group.Title)
		for _, cmd := range documented(root) {
			if cmd.GroupID == group.ID {
				fmt.Fprintf(&b, "- %s: %s\n", linkTo(cmd), cmd.Short)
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
	first := documented(cmd.Parent())[0]
	others, shared := splitFlags(own, first.LocalFlags())
	if cmd == first || len(shared) < sharedFlagsMin {
		others, shared = own, nil
	}
	writeFlags(b, "Flags:", others)
	b.WriteString("```\n")
	if shared != nil {
		fmt.Fprintf(b, "\nThese flags are as in %s:\n%s\n", linkTo(first), wrapText(strings.Join(shared, ", ")+".", usageColumns))
	}
	if ofSettings.HasFlags() {
		b.WriteString("\nThe other flags are the settings of a node: [configuration.md](configuration.md).\n")
	}
	for _, sub := range documented(cmd) {
		writeReference(b, heading+"#", sub)
	}
}

// splitFlags returns the flags that model lacks or describes differently, and the names of the rest in Markdown.
func splitFlags(flags, model *pflag.FlagSet) (others *pflag.FlagSet, shared []string) {
	others = pflag.NewFlagSet("", pflag.ContinueOnError)
	others.SortFlags = false
	flags.VisitAll(func(f *pflag.Flag) {
		if m := model.Lookup(f.Name); m != nil && !f.Hidden && m.Usage == f.Usage && m.DefValue == f.DefValue {
			shared = append(shared, "`--"+f.Name+"`")
		} else {
			others.AddFlag(f)
		}
	})
	return others, shared
}

func linkTo(cmd *cobra.Command) string {
	return fmt.Sprintf("[`%s`](#%s)", cmd.CommandPath(), strings.ReplaceAll(cmd.CommandPath(), " ", "-"))
}
