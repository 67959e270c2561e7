package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
)

func (s *streamCommands) duCommand() *cobra.Command {
	top := largest[client.Usage]{size: func(u client.Usage) uint64 { return u.SizeBytes + u.KeptBytes }}
	cmd := &cobra.Command{
		Use:   "du [PREFIX]",
		Short: "Show stream count, size and last write per folder (Mainstem only)",
		Long: "Show the stream count, size and last write for each folder directly under PREFIX, followed by the total " +
			"of all streams with that prefix. Only streams that you can read are counted. Shared data counts once per " +
			"fork, so sizes differ from disk usage. Folders with a quota also show their quota usage, which includes " +
			"stream metadata.",
		Example:    "  mainstem stream du users/\n  mainstem stream du users/ --largest 10",
		SuggestFor: []string{"usage", "size"},
		Args:       argCount(0, 1),
		RunE: s.withStaleReads(func(ctx context.Context, c *client.Client, args []string) error {
			return s.du(ctx, c, strings.Join(args, ""), &top)
		}),
	}
	top.addFlag(cmd.Flags(), "sort by size, including data kept for forks, and print only the `N` largest folders; the total covers all folders")
	return cmd
}

func (s *streamCommands) du(ctx context.Context, c *client.Client, prefix string, top *largest[client.Usage]) error {
	table, rows := newTable(withColours(s.out, s.environ, tableHeader())), 0
	printRow := func(u client.Usage, label string) error {
		if s.json {
			return printJSON(s.out, u)
		}
		if rows++; rows == 1 {
			fmt.Fprintln(table, "FOLDER\tSTREAMS\tSIZE\tLAST WRITE")
		}
		lastWrite := "-"
		if !u.LastWriteAt.IsZero() {
			lastWrite = u.LastWriteAt.Format(time.RFC3339)
		}
		size := formatBytes(int64(u.SizeBytes))
		if u.KeptBytes > 0 {
			size += " + " + formatBytes(int64(u.KeptBytes)) + " for forks"
		}
		_, err := fmt.Fprintf(table, "%s\t%d\t%s\t%s%s\n", cmp.Or(label, nameFor(s.out, u.Name)), u.Streams,
			size, lastWrite, formatQuota(u.Quota))
		if err == nil && rows%listPageSize == 0 { // limits the memory of the table
			err = table.Flush()
		}
		return err
	}
	total, err := s.eachFolder(ctx, c, prefix, top, func(u client.Usage) error { return printRow(u, "") })
	if err == nil {
		err = printRow(total, "total")
	}
	if err != nil {
		return err
	}
	return table.Flush()
}

// eachFolder is Client.Usage. With --largest, it visits only the largest folders, after it has seen all of them.
func (s *streamCommands) eachFolder(
	ctx context.Context, c *client.Client, prefix string, top *largest[client.Usage], visit func(client.Usage) error,
) (client.Usage, error) {
	if top.n == 0 {
		return c.Usage(ctx, prefix, visit)
	}
	bar, seen := newStreamsProgress(s.progress, s.quiet), int64(0)
	total, err := c.Usage(ctx, prefix, func(u client.Usage) error {
		top.add(u)
		seen += int64(u.Streams)
		bar.set(seen)
		return nil
	})
	bar.end()
	for _, u := range top.sorted() {
		if err == nil {
			err = visit(u)
		}
	}
	return total, err
}

// formatQuota returns the last cell of a row. It has no heading, because most rows have none.
func formatQuota(q *client.Quota) string {
	if q == nil {
		return ""
	}
	var parts []string
	if q.MaxBytes > 0 {
		parts = append(parts, formatBytes(int64(q.UsedBytes))+" of "+formatBytes(int64(q.MaxBytes)))
	}
	if q.MaxStreams > 0 {
		parts = append(parts, fmt.Sprintf("%d of %d streams", q.UsedStreams, q.MaxStreams))
	}
	return "\tquota: " + strings.Join(parts, ", ")
}
