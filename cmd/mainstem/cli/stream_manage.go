package cli

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
)

func (s *streamCommands) showCommand() *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "Show a stream's metadata", Args: argCount(1, 1), SuggestFor: []string{"head",
			"info", "get"},
		RunE: s.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			info, err := c.Head(ctx, args[0])
			if err != nil {
				return err
			}
			if info.Incomplete {
				s.note("warning: %v", migrate.ErrIncomplete)
			}
			if s.json {
				return printJSON(s.out, info)
			}
			return s.printInfo(info)
		}),
	}
}

func (s *streamCommands) printInfo(info client.Info) error {
	w := newTable(s.out)
	fmt.Fprintf(w, "name\t%s\ncontent type\t%s\ntail\t%s\nclosed\t%s\n", nameFor(s.out, info.Name), info.ContentType,
		info.Next, yesNo(info.Closed))
	if info.CloseReason != "" {
		fmt.Fprintf(w, "close reason\t%s\n", escapeControls(info.CloseReason, ""))
	}
	if info.CloseCause != "" {
		fmt.Fprintf(w, "close cause\t%s\n", escapeControls(info.CloseCause, ""))
	}
	if info.Labels != "" {
		fmt.Fprintf(w, "labels\t%s\n", formatLabels(info.Labels))
	}
	if info.TTLSeconds != nil {
		fmt.Fprintf(w, "TTL\t%d s\n", *info.TTLSeconds)
	}
	if info.TTLAfterCloseSeconds > 0 {
		fmt.Fprintf(w, "TTL after close\t%d s\n", info.TTLAfterCloseSeconds)
	}
	if info.ExpiresAt != "" {
		fmt.Fprintf(w, "expires at\t%s\n", info.ExpiresAt)
	}
	if info.RetentionBytes > 0 {
		fmt.Fprintf(w, "retained bytes\t%d\n", info.RetentionBytes)
	}
	if info.Compact != "" {
		fmt.Fprintf(w, "compaction\t%s\n", info.Compact)
	}
	if info.RetentionAgeSeconds > 0 {
		fmt.Fprintf(w, "retained age\t%d s\n", info.RetentionAgeSeconds)
	}
	if info.Earliest != "" {
		fmt.Fprintf(w, "earliest offset\t%s\n", info.Earliest)
	}
	if info.ETag != "" {
		fmt.Fprintf(w, "ETag\t%s\n", info.ETag)
	}
	return w.Flush()
}

func (s *streamCommands) closeCommand() *cobra.Command {
	options := client.AppendOptions{Close: true}
	cmd := &cobra.Command{
		Use: "close NAME", Short: "Close a stream", Args: argCount(1, 1),
		Long: "Close a stream to further appends. Its data stays readable.",
		RunE: s.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			next, err := c.Append(ctx, args[0], nil, options)
			if err != nil {
				return err
			}
			if err := s.confirmLabels(ctx, c, args[0], options.Labels, closedBefore); err != nil {
				return err
			}
			return s.printResult(client.Info{Name: args[0], Next: next, Closed: true}, "closed %s; its tail is %s",
				args[0], next)
		}),
	}
	addLabelFlag(cmd, &options.Labels, "set the label `KEY=VALUE` together with the close")
	return cmd
}

func (s *streamCommands) trimCommand() *cobra.Command {
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "trim NAME OFFSET", Short: "Delete a stream's data before an offset or index (Mainstem only)",
		Args: argCount(2, 2),
		Long: "Delete a stream's data before OFFSET. Pass index:N to keep message N and everything after it. A trim " +
			"removes only whole appends, so earlier messages from the same append remain too. This cannot be undone.",
		Example: "  mainstem stream trim orders/42 index:4200",
	}
	cmd.RunE = s.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		if strings.ContainsFunc(strings.Trim(args[1], "\t"), unicode.IsControl) {
			return fmt.Errorf("the position %q contains a control character; use an offset or index:N", args[1])
		}
		if err := confirm.askOnTerminal(cmd, "would delete the data of "+args[0]+" before "+args[1]+evenUnhandled+irreversible); err != nil {
			return err
		}
		info, err := c.Trim(ctx, args[0], args[1])
		if err != nil {
			return err
		}
		return s.printResult(info, "trimmed %s; its earliest offset is %s", args[0], info.Earliest)
	})
	confirm.addFlag(cmd)
	return cmd
}

func (s *streamCommands) eraseCommand() *cobra.Command {
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "erase NAME", Short: "Remove a deleted stream's data from its forks (Mainstem only)",
		Args: argCount(1, 1),
		Long: "Remove a deleted stream's data from its forks. Each fork keeps its own appends, and reads of the removed " +
			"data return 410. This cannot be undone.\n\n" +
			"This command applies to a single deleted stream that has forks. To erase a folder and track the " +
			"progress, use `mainstem stream delete --prefix FOLDER --erase`.",
	}
	cmd.RunE = s.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		if err := confirm.askOnTerminal(cmd, "would remove the data of "+args[0]+" from all its forks"+irreversible); err != nil {
			return err
		}
		err := c.Erase(ctx, args[0])
		if rejectionOf(err).Status == http.StatusNotFound {
			return fmt.Errorf("there is no data of %s: %w", args[0], err)
		}
		if err != nil {
			return err
		}
		return s.printResult(client.Info{Name: args[0]}, "erased the data of %s", args[0])
	})
	confirm.addFlag(cmd)
	return cmd
}

func (s *streamCommands) producersCommand() *cobra.Command {
	return &cobra.Command{
		Use: "producers NAME", Short: "List a stream's producers (Mainstem only)", Args: argCount(1, 1),
		RunE: s.withStaleReads(func(ctx context.Context, c *client.Client, args []string) error {
			list, err := c.Producers(ctx, args[0])
			if err != nil {
				return err
			}
			if s.json {
				return printJSON(s.out, list)
			}
			w := newTable(s.out)
			fmt.Fprintln(w, "ID\tEPOCH\tLAST SEQUENCE")
			for _, p := range list.Producers {
				fmt.Fprintf(w, "%q\t%d\t%d\n", p.ID, p.Epoch, p.LastSeq)
			}
			if list.More {
				fmt.Fprintln(w, "The stream has more producers.")
			}
			return w.Flush()
		}),
	}
}
