package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
)

const listPageSize = 1000

func (s *streamCommands) listCommand() *cobra.Command {
	var long bool
	var filters []string
	top := largest[client.Info]{size: func(info client.Info) uint64 { return *cmp.Or(info.SizeBytes, new(uint64)) }}
	cmd := &cobra.Command{
		Use:   "list [PREFIX]",
		Short: "List streams",
		Long: "List the streams that you can read, optionally only those whose names start with PREFIX. Requires a " +
			"Mainstem server. ls is short for list.",
		Example: "  mainstem stream list chat/\n  mainstem stream list chat/ --label state=running --long\n" +
			"  mainstem stream list --largest 20",
		Aliases: []string{"ls"},
		Args:    argCount(0, 1),
		RunE: s.withStaleReads(func(ctx context.Context, c *client.Client, args []string) error {
			streams := c.ListLabeled(ctx, strings.Join(args, ""), listPageSize, filters...)
			if top.n > 0 {
				return s.list(s.largestStreams(streams, &top), true)
			}
			return s.list(streams, long)
		}),
	}
	cmd.Flags().BoolVarP(&long, "long", "l", false,
		"print the content type, the state, the size, the last write, the creation time, the tail, the close reason and the labels, too")
	cmd.Flags().StringArrayVar(&filters, "label", nil,
		"list only the streams with the label `KEY[=VALUE]`; you can repeat this flag")
	top.addFlag(cmd.Flags(), "sort by size, and print only the `N` largest streams; implies --long")
	return cmd
}

// largestStreams walks a whole listing, and then yields its largest streams. After an error, it yields none of them.
func (s *streamCommands) largestStreams(all iter.Seq2[client.Info, error], top *largest[client.Info]) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		bar, seen := newStreamsProgress(s.progress, s.quiet), int64(0)
		for info, err := range all {
			if err != nil {
				bar.end()
				yield(info, err)
				return
			}
			top.add(info)
			seen++
			bar.set(seen)
		}
		bar.end()
		for _, info := range top.sorted() {
			if !yield(info, nil) {
				return
			}
		}
	}
}

func (s *streamCommands) list(streams iter.Seq2[client.Info, error], long bool) error {
	table := streamTable{out: s.out, table: newTable(withColours(s.out, s.environ, tableHeader(), cells(green, "open"),
		cells(yellow, "closed")))}
	for info, err := range streams {
		if err != nil {
			return err
		}
		switch {
		case s.json:
			err = printJSON(s.out, info)
		case long:
			err = table.add(info)
		default:
			_, err = fmt.Fprintln(s.out, nameFor(s.out, info.Name))
		}
		if err != nil {
			return err
		}
	}
	return table.table.Flush()
}

// streamTable prints one page at a time, which limits its memory.
type streamTable struct {
	out   io.Writer
	table *tabwriter.Writer
	rows  int
}

func (t *streamTable) add(info client.Info) error {
	if t.rows == 0 {
		fmt.Fprintln(t.table, "NAME\tTYPE\tSTATE\tSIZE\tLAST WRITE\tCREATED\tTAIL\tCLOSE REASON\tLABELS")
	}
	fmt.Fprintln(t.table, streamRow(nameFor(t.out, info.Name), info))
	if t.rows++; t.rows%listPageSize != 0 {
		return nil
	}
	return t.table.Flush()
}

func streamRow(name string, info client.Info) string {
	state, size := "open", "-"
	if info.Closed {
		state = "closed"
	}
	if info.SizeBytes != nil {
		size = formatBytes(int64(*info.SizeBytes))
	}
	reason := info.CloseReason
	if info.CloseCause != "" {
		reason += " (" + info.CloseCause + ")"
	}
	return strings.Join([]string{name, escapeControls(info.ContentType, ""), state, size,
		inWholeSeconds(info.LastWriteAt), inWholeSeconds(info.CreatedAt), info.Next,
		cmp.Or(escapeControls(reason, ""), "-"), cmp.Or(formatLabels(info.Labels), "-")}, "\t")
}

// inWholeSeconds shortens a time in the format of RFC 3339. It returns "-" if there is none.
func inWholeSeconds(text string) string {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return "-"
	}
	return t.Format(time.RFC3339)
}

// newListCommand returns `mainstem list`, which has the same name in durable-streams-server.
func newListCommand(in Invocation) *cobra.Command {
	s := newStreamCommands(in)
	cmd := s.listCommand()
	cmd.Short = "List streams, like `mainstem stream list`"
	cmd.Example = strings.ReplaceAll(cmd.Example, "stream list", "list")
	s.addFlags(cmd)
	s.addJSONFlag(cmd)
	return cmd
}
