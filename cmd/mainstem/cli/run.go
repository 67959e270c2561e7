package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"mainstem/internal/phase"
	"mainstem/node/settings"
)

// Invocation is what one run of the program receives from its environment. Tests create their own.
type Invocation struct {
	Args           []string
	Environ        []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Version        string           // of this program
	Reloads        <-chan os.Signal // requests that a node reloads its credentials; may be nil
}

// Run executes the command line in.Args with the commands below root. It prints errors to in.Stderr
// and returns the exit code.
func Run(ctx context.Context, root *cobra.Command, in Invocation) int {
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(explainFlagError)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		_ = printHelp(withColours(in.Stdout, in.Environ, lineStarts(bold, `[A-Z][a-z ()]*:$`)), cmd)
	})
	root.SetUsageFunc(func(cmd *cobra.Command) error { return printUsage(in.Stderr, cmd) })
	root.SetIn(in.Stdin)
	root.SetOut(in.Stdout)
	root.SetErr(in.Stderr)
	root.AddGroup(commandGroups()...)
	prepare(root)
	acceptHome(root, in.Environ)
	root.SetArgs(joinBooleans(root, in.Args))
	if slices.Equal(in.Args, []string{"--version"}) {
		root.SetArgs([]string{"version"})
	}
	if err := root.ExecuteContext(ctx); err != nil {
		out := withColours(in.Stderr, in.Environ, lineStarts(red, `mainstem:|\[\w+\]`))
		var report strings.Builder
		phase.Report(&report, explainNoLeader(explainTLSError(err)))
		fmt.Fprint(textWriter{out}, settings.HideCredentials(report.String()))
		printManualHint(in.Stderr, report.String())
		return exitCode(err)
	}
	return 0
}

// The groups of commands in the help of the program.
const (
	GroupNode    = "node"
	groupStream  = "stream"
	groupCluster = "cluster"
)

func commandGroups() []*cobra.Group {
	return []*cobra.Group{
		{ID: GroupNode, Title: "Run a node:"},
		{ID: groupStream, Title: "Use streams:"},
		{ID: groupCluster, Title: "Operate a cluster:"},
	}
}

// Commands returns the commands of this package.
func Commands(in Invocation) []*cobra.Command {
	var all []*cobra.Command
	add := func(group string, commands ...*cobra.Command) {
		for _, cmd := range commands {
			cmd.GroupID = group
		}
		all = append(all, commands...)
	}
	add(GroupNode, newConfigCommand(in))
	add(groupStream, newStreamCommand(in), newListCommand(in), newExportCommand(in), newImportCommand(in),
		newSubscriptionCommand(in), newRunsCommand(in))
	add(groupCluster, newClusterCommand(in), newAuthCommand(in), newBackupCommand(in), newRecoverCommand(in),
		newTierCommand(in), newDoctorCommand(in), newTopCommand(in), newDebugCommand(in), newHealthCommand(in), newBenchCommand(in))
	add("", newContextCommand(in))
	return all
}
