package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
)

const listPageSize = 1000

func (s *streamCommands) listCommand() *cobra.Command {
	var long bool
	cmd := &cobra.Command{
		Use:   "list [PREFIX]",
		Short: "List streams",
		Long: "List the names of all streams, or of those that begin with PREFIX. The list contains only streams that " +
			"you may read. This command needs a Mainstem server.",
		Example: "  mainstem stream list chat/",
		Aliases: []string{"ls"},
		Args:    argCount(0, 1),
		RunE: s.withStaleReads(func(ctx context.Context, c *client.Client, args []string) error {
			return s.list(ctx, c, strings.Join(args, ""), long)
		}),
	}
	cmd.Flags().BoolVarP(&long, "long", "l", false,
		"print the content type, the state, the size, the last write, the creation time and the tail, too")
	return cmd
}

func (s *streamCommands) list(ctx context.Context, c *client.Client, prefix string, long bool) error {
	table := newTable(withColours(s.out, s.environ, tableHeader(), cells(green, "open"), cells(yellow, "closed")))
	rows := 0
	for info, err := range c.List(ctx, prefix, listPageSize) {
		if err != nil {
			return err
		}
		switch {
		case s.json:
			err = printJSON(s.out, info)
		case long:
			if rows == 0 {
				fmt.Fprintln(table, "NAME\tTYPE\tSTATE\tSIZE\tLAST WRITE\tCREATED\tTAIL")
			}
			_, err = fmt.Fprintln(table, streamRow(nameFor(s.out, info.Name), info))
		default:
			_, err = fmt.Fprintln(s.out, nameFor(s.out, info.Name))
		}
		if rows++; err == nil && rows%listPageSize == 0 { // limits the memory of the table
			err = table.Flush()
		}
		if err != nil {
			return err
		}
	}
	return table.Flush()
}

func streamRow(name string, info client.Info) string {
	state, size := "open", "-"
	if info.Closed {
		state = "closed"
	}
	if info.SizeBytes != nil {
		size = formatBytes(int64(*info.SizeBytes))
	}
	return strings.Join([]string{name, escapeControls(info.ContentType, ""), state, size,
		inWholeSeconds(info.LastWriteAt), inWholeSeconds(info.CreatedAt), info.Next}, "\t")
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
