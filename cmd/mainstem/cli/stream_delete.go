package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/stream"
)

// forkCheckTimeout limits the request that finds out whether forks keep a deleted stream.
const forkCheckTimeout = 2 * time.Second

// Parts of the questions before a command removes data.
const (
	evenUnhandled = ", including messages that subscriptions have not handled"
	irreversible  = "\nthis cannot be undone"
)

// folderDeleter is `mainstem stream delete --prefix`.
type folderDeleter struct {
	*streamCommands
	prefix  string
	options client.DeleteFolderOptions
	confirmation
}

func (s *streamCommands) deleteCommand() *cobra.Command {
	d := &folderDeleter{streamCommands: s}
	cmd := &cobra.Command{
		Use: "delete {NAME... | --prefix FOLDER}", Short: "Delete streams, or a folder", SuggestFor: []string{"rm", "remove"},
		Long: "Delete the named streams, or a whole folder with --prefix (Mainstem only). Forks keep their inherited " +
			"data unless you add --erase. If the command is interrupted, run it again.\n\n" +
			"On a terminal, the command asks for confirmation. A script needs --yes together with --prefix.",
		Example: "  mainstem stream delete chat/1\n" +
			"  mainstem stream delete --prefix users/42/ --dry-run\n" +
			"  mainstem stream delete --prefix users/42/ --erase --block 1h --yes",
		Args: d.checkArgs,
	}
	cmd.RunE = s.withClient(func(ctx context.Context, c *client.Client, names []string) error {
		if len(names) == 0 {
			return d.run(ctx, cmd, c)
		}
		if err := d.askOnTerminal(cmd, "would delete "+strings.Join(names, ", ")+evenUnhandled+irreversible); err != nil {
			return err
		}
		var errs []error
		for _, name := range names {
			errs = append(errs, s.deleteStream(ctx, c, name))
		}
		return errors.Join(errs...)
	})
	f := cmd.Flags()
	f.StringVar(&d.prefix, "prefix", "", "delete all streams in this `FOLDER`, which ends with a slash")
	f.BoolVar(&d.options.Erase, "erase", false,
		"also remove the data from forks, from the disks and from the tier; see mainstem stream erase-status")
	f.DurationVar(&d.options.Block, "block", 0, "refuse new streams in the folder for this `DURATION`, at most 7 days")
	f.BoolVar(&d.options.DryRun, "dry-run", false, "list the streams of the folder, and change nothing")
	d.addFlag(cmd)
	return cmd
}

func (s *streamCommands) unblockCommand() *cobra.Command {
	return &cobra.Command{
		Use: "unblock FOLDER", Short: "Let a blocked folder accept new streams again (Mainstem only)", Args: argCount(1, 1),
		Long: "Lift a block set by `mainstem stream delete --prefix FOLDER --block DURATION`. This deletes nothing. " +
			"Blocks on other folders stay in place, including parent folders and subfolders.",
		Example: "  mainstem stream unblock users/42/",
		RunE: s.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			wasBlocked, err := c.UnblockFolder(ctx, args[0])
			if err != nil {
				return err
			}
			result := struct {
				Unblocked bool `json:"unblocked"`
			}{wasBlocked}
			if !wasBlocked {
				return s.printResult(result, "%s has no block", args[0])
			}
			return s.printResult(result, "lifted the block of %s", args[0])
		}),
	}
}

func (s *streamCommands) blocksCommand() *cobra.Command {
	return &cobra.Command{
		Use: "blocks", Short: "List the blocked folders (Mainstem only)", Args: argCount(0, 0),
		Long: "List the blocked folders and when each block expires, in no particular order. If a folder's name is not " +
			"available, its SHA-256 hash is shown instead. Requires the admin permission, or an API key that can " +
			"delete all streams.",
		Example: "  mainstem stream blocks",
		RunE: s.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			for block, err := range c.Blocks(ctx) {
				switch {
				case err != nil:
				case s.json:
					err = printJSON(s.out, block)
				default:
					folder := cmp.Or(nameFor(s.out, block.Folder), "sha256:"+escapeControls(block.Digest, ""))
					_, err = fmt.Fprintf(s.out, "%s  %s\n", block.BlockedUntil.Format(time.RFC3339), folder)
				}
				if err != nil {
					return err
				}
			}
			return nil
		}),
	}
}

func (d *folderDeleter) checkArgs(cmd *cobra.Command, names []string) error {
	switch hasPrefix := cmd.Flags().Changed("prefix"); {
	case !hasPrefix && (d.options.Erase || d.options.DryRun):
		return errors.New("--erase and --dry-run need --prefix; nothing was deleted")
	case !hasPrefix && cmd.Flags().Changed("block"):
		return errors.New("--block needs --prefix; nothing was deleted")
	case d.options.Block < 0 || d.options.Block > stream.BlockSecondsMax*time.Second:
		return errors.New("--block is negative or longer than 7 days; nothing was deleted")
	case !hasPrefix:
		return argCount(1, 1000)(cmd, names)
	case len(names) > 0:
		return errors.New("--prefix cannot be combined with names; nothing was deleted")
	case d.prefix == "":
		return errors.New("--prefix is empty; name a folder, such as users/42/")
	case !strings.HasSuffix(d.prefix, "/") && !strings.HasSuffix(strings.ToUpper(d.prefix), "%2F"):
		return fmt.Errorf("--prefix must end with a slash, so that it selects no other folder that begins alike; use %q",
			d.prefix+"/")
	}
	return nil
}

func (s *streamCommands) deleteStream(ctx context.Context, c *client.Client, name string) error {
	if err := c.Delete(ctx, name); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	ctx, cancel := context.WithTimeout(ctx, forkCheckTimeout)
	defer cancel()
	_, err := c.Head(ctx, name)
	result := struct {
		client.Info
		HasForks bool `json:"has_forks,omitempty"`
	}{client.Info{Name: name}, rejectionOf(err).Status == http.StatusGone}
	if result.HasForks {
		return s.printResult(result, "deleted %s; forks keep its data until you run `mainstem stream erase` for it", name)
	}
	return s.printResult(result, "deleted %s", name)
}

func (d *folderDeleter) run(ctx context.Context, cmd *cobra.Command, c *client.Client) error {
	if d.options.DryRun {
		return d.dryRun(ctx, c)
	}
	if !d.yes {
		if err := d.confirmFolder(ctx, cmd, c); err != nil {
			return err
		}
	}
	done, err := d.sum(ctx, c, d.options, func(soFar client.FolderDeletion, _ []client.DeletedStream) error {
		d.note("deleted %s so far", describeDeletion(soFar))
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w; if streams remain, run the command again", err)
	}
	if done.WithForks > 0 && !d.options.Erase { // A later step can have deleted the forks.
		kept, err := d.sum(ctx, c, client.DeleteFolderOptions{DryRun: true}, nil)
		if err != nil {
			return fmt.Errorf("the streams are deleted, but forks may keep data: %w", err)
		}
		done.WithForks = kept.WithForks
	}
	text := fmt.Sprintf("deleted %s in %s", describeDeletion(done), d.prefix)
	if done.WithForks > 0 {
		text += "\n" + d.describeForks(done.WithForks)
	}
	if !done.BlockedUntil.IsZero() {
		text += "\nthe folder refuses new streams until " + done.BlockedUntil.Format(time.RFC3339)
	}
	if d.options.Erase {
		text += fmt.Sprintf("\nthe nodes now remove the bytes; `mainstem stream erase-status %d --wait` waits for the end", done.EraseID)
	}
	return d.printResult(done, "%s", text)
}

// sum adds up the steps of a deletion. It calls visit, which may be nil, between the steps, and in a dry run
// also after the last one.
func (d *folderDeleter) sum(ctx context.Context, c *client.Client, o client.DeleteFolderOptions,
	visit func(soFar client.FolderDeletion, streams []client.DeletedStream) error,
) (total client.FolderDeletion, err error) {
	for step, err := range c.DeleteFolder(ctx, d.prefix, o) {
		if err != nil {
			return total, err
		}
		total = client.FolderDeletion{Deleted: total.Deleted + step.Deleted, SizeBytes: total.SizeBytes + step.SizeBytes,
			WithForks: total.WithForks + step.WithForks, EraseID: step.EraseID, BlockedUntil: step.BlockedUntil}
		if visit != nil && (o.DryRun || step.More) {
			if err := visit(total, step.Streams); err != nil {
				return total, err
			}
		}
	}
	return total, nil
}

func (d *folderDeleter) dryRun(ctx context.Context, c *client.Client) error {
	total, err := d.sum(ctx, c, d.options, func(_ client.FolderDeletion, streams []client.DeletedStream) (err error) {
		for _, found := range streams {
			switch name := nameFor(d.out, found.Name); {
			case d.json:
				err = printJSON(d.out, found)
			case found.DeletedBefore:
				_, err = fmt.Fprintln(d.out, name, "(deleted before; has forks)")
			case found.HasForks:
				_, err = fmt.Fprintln(d.out, name, "(has forks)")
			default:
				_, err = fmt.Fprintln(d.out, name)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.printResult(total, "%s", d.describePlan(total))
}

func (d *folderDeleter) confirmFolder(ctx context.Context, cmd *cobra.Command, c *client.Client) error {
	total, err := d.sum(ctx, c, client.DeleteFolderOptions{DryRun: true}, nil)
	if err != nil {
		return err
	}
	return d.require(cmd, d.describePlan(total)+irreversible, "delete them")
}

func (d *folderDeleter) describePlan(total client.FolderDeletion) string {
	text := fmt.Sprintf("would delete %s in %s", describeDeletion(total), d.prefix)
	if d.options.Block > 0 {
		text += fmt.Sprintf(", and block it for %v", d.options.Block)
	}
	switch {
	case total.WithForks == 0:
		return text
	case d.options.Erase:
		return fmt.Sprintf("%s\nforks would lose the data of %s", text, withUnit(total.WithForks, "stream"))
	}
	return fmt.Sprintf("%s\nforks outside of the folder would keep the data of up to %s", text, withUnit(total.WithForks, "stream"))
}

func (d *folderDeleter) describeForks(n uint64) string {
	if d.options.Erase {
		return fmt.Sprintf("erased the data of %s from forks", withUnit(n, "stream"))
	}
	return fmt.Sprintf("forks keep the data of %s; add --erase to remove it", withUnit(n, "stream"))
}

func describeDeletion(d client.FolderDeletion) string {
	return fmt.Sprintf("%s (%s)", withUnit(d.Deleted, "stream"), formatBytes(int64(d.SizeBytes)))
}
