package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/node/settings"
	"mainstem/storage/objectstore"
	"mainstem/storage/tier"
	"mainstem/stream"
)

func (n *nodeClient) tierChangeCommands(environ []string) []*cobra.Command {
	mode := func(use string, m stream.TierMode, short, long string) *cobra.Command {
		return &cobra.Command{Use: use, Short: short, Long: short + ". " + long, Args: noArgs,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return n.change(cmd.Context(), http.MethodPost, wire.TierChangePath, wire.TierChange{Mode: m.String()},
					"the mode is set to "+m.String()+"; `mainstem tier status` shows the progress")
			}}
	}
	return []*cobra.Command{
		mode("pause", stream.TierPaused, "Stop writing and deleting objects", "Reads continue, and local data grows."),
		mode("resume", stream.TierOn, "Archive data again after pause or off",
			"The leader writes a new marker. Uploads begin when all members have found it."),
		mode("off", stream.TierOff, "Bring all archived data back to the nodes",
			"Each node needs disk space for all data. Keep tier.url until the state is off."),
		n.releaseCommand(),
		{
			Use: "copy FROM TO", Short: "Copy archived data to another object store", Args: argCount(2, 2),
			Long: "Copy archived data to another object store. FROM and TO have the form of tier.url. The command " +
				"needs no node, skips objects that are intact in TO, and deletes nothing.",
			RunE: func(cmd *cobra.Command, args []string) error {
				access := objectstore.Config{AzureConnection: settings.Variable(environ, objectstore.AzureVariable)}
				return n.copyTier(cmd.Context(), args[0], args[1], access)
			},
		},
	}
}

func (n *nodeClient) releaseCommand() *cobra.Command {
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "release HOLD", Short: "Release a deleted backup's hold", Args: argCount(1, 1),
		Long: "Remove the hold of a backup that no longer exists. The cluster can then delete archived data that " +
			"this backup needs. `mainstem backup list --json` shows the holds of existing backups.",
		RunE: func(cmd *cobra.Command, args []string) error {
			effect := "would release the hold " + args[0] + "; if its backup exists or is still running, that backup can lose archived data"
			if err := confirm.askOnTerminal(cmd, effect); err != nil {
				return err
			}
			return n.change(cmd.Context(), http.MethodPost, wire.TierChangePath, wire.TierChange{Release: args[0]},
				"the cluster now has no hold "+args[0])
		},
	}
	confirm.addFlag(cmd)
	return cmd
}

func (n *nodeClient) copyTier(ctx context.Context, fromURL, toURL string, access objectstore.Config) (err error) {
	from, err := objectstore.OpenBucket(fromURL, access)
	if err != nil {
		return fmt.Errorf("open the source: %w", err)
	}
	defer func() { err = errors.Join(err, from.Close(true)) }()
	to, err := objectstore.OpenBucket(toURL, access)
	if err != nil {
		return fmt.Errorf("open the target: %w", err)
	}
	defer func() { err = errors.Join(err, to.Close(true)) }()
	copied, err := tier.Copy(ctx, from, to)
	if err != nil {
		return err
	}
	return printLine(n.out, n.json, map[string]int{"copied": copied}, fmt.Sprintf("copied %d objects", copied))
}
