package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/cluster"
	"mainstem/cmd/mainstem/runs"
)

// runFoldersMax limits the folders of a command that names none, because any user can create one.
const runFoldersMax = 100

const runStatesHelp = `States:

    starting  its request is being stored
    running   a server works on it
    paused    it waits after an error of its model, and continues by itself
    waiting   it needs a server, and is lost at its deadline
    unknown   you may not read its chat`

// runsCommand is `mainstem runs`.
type runsCommand struct {
	*streamCommands
	stop string
}

func newRunsCommand(in Invocation) *cobra.Command {
	r := &runsCommand{streamCommands: newStreamCommands(in)}
	cmd := &cobra.Command{
		Use: "runs [FOLDER]", Short: "List or stop agent runs",
		Long: "List the runs of agents, the oldest first, or stop one. FOLDER is the option `folder` of the application. " +
			"Without it, the command searches all streams for such folders.\n\n" + runStatesHelp + "\n\n" +
			"A run that has ended stays in the list until a server removes it. It is then finished, stopped, failed, lost " +
			"or deleted.\n\n" +
			"The list needs the scope read for the folder and for the chats. A stop also needs append for both. The exit " +
			"codes are those of `mainstem stream`. `mainstem docs agents` has a guide.",
		Example: "  mainstem runs\n  mainstem runs runs/chat/ --json\n  mainstem runs runs/chat/ --stop 7f3a9c",
		Args:    argCount(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case r.stop != "":
				return r.withClient(r.stopRun)(cmd, args)
			case cmd.Flags().Changed("stop"):
				return errors.New("--stop is empty; pass a value from the column ANSWER")
			}
			return r.withStaleReads(r.listRuns)(cmd, args)
		},
	}
	cmd.Flags().StringVar(&r.stop, "stop", "", "stop the run with this `ANSWER`: its ID, or the name of its stream")
	r.addFlags(cmd)
	r.addJSONFlag(cmd)
	return cmd
}

func (r *runsCommand) folders(ctx context.Context, c *client.Client, args []string) ([]string, error) {
	if len(args) > 0 {
		folder, err := runs.FolderOf(args[0])
		return []string{folder}, err
	}
	folders, hasMore, err := runs.Folders(ctx, c, runFoldersMax)
	if hasMore {
		r.note("warning: the command uses only the first %d folders of runs; pass a folder", runFoldersMax)
	}
	return folders, err
}

func (r *runsCommand) stopRun(ctx context.Context, c *client.Client, args []string) error {
	folders, err := r.folders(ctx, c, args)
	if err != nil {
		return err
	}
	run, err := runs.Stop(ctx, c, r.stop, folders...)
	switch {
	case err != nil:
		return err
	case run.State == runs.Stopped:
		return r.printResult(run, "stopped %s", run.Stream)
	}
	return r.printResult(run, "%s was not running; its state is %s", run.Stream, run.State)
}

func (r *runsCommand) listRuns(ctx context.Context, c *client.Client, args []string) error {
	folders, err := r.folders(ctx, c, args)
	if err != nil {
		return err
	}
	all, err := runs.List(ctx, c, folders...)
	switch {
	case err != nil:
		return err
	case r.json:
		for _, run := range all {
			err = cmp.Or(err, printJSON(r.out, run))
		}
	case len(all) > 0:
		err = r.printRuns(all, len(args) == 0 || slices.ContainsFunc(all, func(run *runs.Run) bool { return run.Folder != folders[0] }))
	case len(args) > 0:
		r.note("%s has no runs; `mainstem runs` without a folder lists all runs", folders[0])
	default:
		r.note("no runs were found; the list omits runs that have ended, and folders that you may not read")
	}
	for _, run := range all {
		err = cmp.Or(err, run.Refusal)
	}
	return err
}

func (r *runsCommand) printRuns(all []*runs.Run, withFolder bool) error {
	table := newTable(withColours(r.out, r.environ, tableHeader(), cells(green, "running"), cells(yellow, "paused|waiting"),
		cells(red, "failed|lost")))
	row := func(folder string, columns ...string) {
		if withFolder {
			columns = append(columns, folder)
		}
		fmt.Fprintln(table, strings.Join(columns, "\t"))
	}
	row("FOLDER", "CHAT", "ANSWER", "STATE", "ATTEMPT", "AGE")
	for _, run := range all {
		row(nameFor(r.out, run.Folder), nameFor(r.out, run.Chat), url.PathEscape(run.AnswerID), string(run.State),
			fmt.Sprint(run.Attempt), cluster.FormatAge(time.Since(run.CreatedAt)))
	}
	return table.Flush()
}
