package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/httpapi/adminapi/wire"
)

func newTierCommand(in Invocation) *cobra.Command {
	n := newNodeClient(in)
	cmd := &cobra.Command{
		Use:   "tier",
		Short: "Manage tiered storage",
		Long:  "Manage old data in the object store (tier.url): docs/guides/tiered-storage.md.\n\n" + adminTokenHelp,
	}
	n.addFlags(cmd)
	cmd.AddCommand(n.tierStatusCommand(), n.tierVerifyCommand(), n.tierGCCommand())
	cmd.AddCommand(n.tierChangeCommands(in.Environ)...)
	return cmd
}

func (n *nodeClient) tierStatusCommand() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show how much data is local and archived", Args: noArgs,
		Long: "Show how much data is local and archived, and whether the node can use the object store. " +
			"Only the leader reports failed uploads.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s wire.TierStatus
			return n.show(cmd.Context(), wire.TierPath, &s, func() error { return printTierStatus(n.out, s) })
		},
	}
}

func (n *nodeClient) tierVerifyCommand() *cobra.Command {
	return &cobra.Command{
		Use: "verify", Short: "Verify the checksums of all archived data", Args: noArgs,
		Long: "Check the checksums of all archived data. The node downloads every object that streams use or " +
			"backups hold. The command fails if an object is damaged or missing, or if the check is incomplete.",
		RunE: func(cmd *cobra.Command, _ []string) error { return n.verifyTier(cmd.Context()) },
	}
}

func (n *nodeClient) tierGCCommand() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "gc --dry-run", Short: "List the objects awaiting garbage collection", Args: noArgs,
		Long: "List the objects that the leader deletes next. No stream and no backup needs an expired object. An " +
			"orphan remains from an interrupted upload. A rewrite first moves the used data to a new object.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !dryRun {
				return errors.New("the leader deletes unused objects automatically; add --dry-run to list them")
			}
			var g wire.TierGarbage
			n.extraTime = wire.TierGarbageTimeout
			return n.show(cmd.Context(), wire.TierGarbagePath, &g, func() error { return printGarbage(n.out, g) })
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "delete nothing (required)")
	return cmd
}

func (n *nodeClient) verifyTier(ctx context.Context) error {
	node, err := n.selectNode(ctx)
	if err != nil {
		return err
	}
	res, err := n.open(ctx, http.MethodPost, node, wire.TierVerifyPath, jsonType, nil)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if n.json {
		return printVerification(io.Discard, io.TeeReader(res.Body, n.out))
	}
	return printVerification(n.out, res.Body)
}

// printVerification returns nil only if the response is complete and reports no damage.
func printVerification(out io.Writer, response io.Reader) error {
	var objects, damaged, size int64
	for lines := json.NewDecoder(response); ; objects++ {
		var line wire.TierVerified
		if err := lines.Decode(&line); err != nil {
			line.Error = "read the response: " + err.Error()
		}
		switch {
		case line.Error != "":
			return fmt.Errorf("the check stopped after %d objects: %s; run the command again", objects, line.Error)
		case line.Done && damaged > 0:
			return fmt.Errorf("%d of %d objects are damaged or missing; see docs/runbooks/TierDamaged.md",
				damaged, objects)
		case line.Done:
			_, err := fmt.Fprintf(out, "all objects are intact (%d, %s)\n", objects, formatBytes(size))
			return err
		case line.Damage != "":
			damaged++
			fmt.Fprintf(out, "damaged  %s\n  %s\n", line.Object, line.Damage)
		}
		size += int64(line.Bytes)
	}
}

func printTierStatus(out io.Writer, s wire.TierStatus) error {
	state := "on"
	switch {
	case s.Mode == "off" && s.ArchivedBytes == 0 && (s.Owner == "" || !s.Configured):
		state = "off; to archive data again, set tier.url and run `mainstem tier resume`"
	case !s.Configured && s.Owner == "":
		_, err := fmt.Fprintln(out, "The tier is off. To use it, set tier.url: docs/guides/tiered-storage.md")
		return err
	case !s.Configured:
		state = "this node cannot read archived data; set its tier.url"
	case s.Failing:
		state = "failing: " + strings.ReplaceAll(s.Problem, "\n", "; ")
	case s.Mode == "off" && s.ArchivedBytes > 0:
		state = "turning off: archived data returns to the nodes"
	case s.Mode == "off":
		state = "turning off: the objects wait for tier.delete_after, all members, and the deletion of backups"
	case s.Mode == "paused":
		state = "paused until `mainstem tier resume`"
	case s.Owner == "" || s.Mode == "resuming":
		state = "the leader has not written the marker yet; the status of the leader shows any error"
	case len(s.Unconfirmed) > 0:
		state = "uploads wait until these members find the marker: " + strings.Join(s.Unconfirmed, ", ")
	}
	w := newTable(out)
	fmt.Fprintf(w, "state\t%s\n", state)
	fmt.Fprintf(w, "local\t%s (limit %s)\n", formatBytes(int64(s.LocalBytes)), formatBytes(int64(s.LocalLimitBytes)))
	fmt.Fprintf(w, "archived\t%s\n", formatBytes(int64(s.ArchivedBytes)))
	fmt.Fprintf(w, "objects\t%d (%s)\n", s.Objects, formatBytes(int64(s.ObjectBytes)))
	fmt.Fprintf(w, "unused\t%d (%d held by backups)\n", s.Released, s.Held)
	if s.Foreign > 0 {
		fmt.Fprintf(w, "foreign\t%d (not copied from the previous cluster yet)\n", s.Foreign)
	}
	for _, h := range s.Holds {
		fmt.Fprintf(w, "hold\t%s since %s, sealed: %s\n", h.ID, h.At.Format(time.RFC3339), yesNo(h.Sealed))
	}
	return w.Flush()
}

func printGarbage(out io.Writer, g wire.TierGarbage) error {
	list := func(kind string, o wire.TierObjects) {
		for _, name := range o.Names {
			fmt.Fprintf(out, "%-9s%s\n", kind, name)
		}
		if more := o.Count - len(o.Names); more > 0 {
			fmt.Fprintf(out, "%-9sand %d more\n", kind, more)
		}
	}
	list("expired", g.Expired)
	list("orphan", g.Orphans)
	list("rewrite", g.Rewrites)
	_, err := fmt.Fprintf(out, "expired: %d, orphans: %d, rewrites: %d; nothing was deleted\n",
		g.Expired.Count, g.Orphans.Count, g.Rewrites.Count)
	return err
}
