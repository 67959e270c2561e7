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
	return &cobra.Command{
		Use:   "du [PREFIX]",
		Short: "Show stream count, size and last write per folder (Mainstem only)",
		Long: "Show the stream count, size and last write for each folder directly under PREFIX, followed by the total " +
			"of all streams with that prefix. Only streams that you can read are counted. Shared data counts once per " +
			"fork, so sizes differ from disk usage. Folders with a quota also show their quota usage, which includes " +
			"stream metadata.",
		Example:    "  mainstem stream du users/",
		SuggestFor: []string{"usage", "size"},
		Args:       argCount(0, 1),
		RunE: s.withStaleReads(func(ctx context.Context, c *client.Client, args []string) error {
			return s.du(ctx, c, strings.Join(args, ""))
		}),
	}
}

func (s *streamCommands) du(ctx context.Context, c *client.Client, prefix string) error {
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
	total, err := c.Usage(ctx, prefix, func(u client.Usage) error { return printRow(u, "") })
	if err == nil {
		err = printRow(total, "total")
	}
	if err != nil {
		return err
	}
	return table.Flush()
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
