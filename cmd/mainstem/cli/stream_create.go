package cli

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/internal/bytesize"
	"mainstem/internal/textfile"
	"mainstem/stream"
)

// streamCreate holds the flags of `stream create`.
type streamCreate struct {
	*streamCommands
	options                                  client.CreateOptions
	contentType, expiresAt, retainSize, file string
}

func (s *streamCommands) createCommand() *cobra.Command {
	c := &streamCreate{streamCommands: s}
	cmd := &cobra.Command{
		Use:   "create NAME [DATA...]",
		Short: "Create a stream",
		Long: "Create a stream, optionally with DATA as its initial content. If the stream already exists with the same " +
			"settings, the command succeeds without changing it.",
		Example: "  mainstem stream create chat/room-1 --content-type json\n" +
			"  mainstem stream create logs/app --content-type text/plain --retain-age 7d",
		Args: nameAndData,
		RunE: func(cmd *cobra.Command, args []string) error {
			if c.contentType == "" && cmd.Flags().Changed("json") {
				c.note("note: --json prints the result; for a JSON stream, add --content-type json")
			}
			return c.run(cmd.Context(), args[0], args[1:])
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.contentType, "content-type", "",
		"content `TYPE` of the stream; json is short for application/json (default application/octet-stream)")
	f.DurationVar(&c.options.TTL, "ttl", 0,
		"delete the stream this long after its last read or write, in whole seconds")
	f.DurationVar(&c.options.TTLAfterClose, "ttl-after-close", 0, "use this TTL after the stream is closed")
	f.StringVar(&c.expiresAt, "expires-at", "", "delete the stream at this `TIME`, such as 2027-01-31T12:00:00Z")
	f.StringVar(&c.retainSize, "retain-bytes", "",
		"keep at least this `SIZE` of the newest data, such as 1GiB, and delete older data")
	f.StringVar(&c.options.Compact, "compact", "", "with the value state, keep only the last version of each row")
	f.DurationVar(&c.options.RetentionAge, "retain-age", 0, "delete data that is older than this, in whole seconds")
	f.StringVarP(&c.file, "file", "f", "", "read the initial data from `FILE`")
	f.BoolVar(&c.options.Closed, "closed", false, "close the stream, so that it accepts no appends")
	addLabelFlag(cmd, &c.options.Labels, "give a new stream the label `KEY=VALUE`")
	return cmd
}

func (c *streamCreate) run(ctx context.Context, name string, words []string) (err error) {
	c.options.ContentType = contentTypeOf(c.contentType)
	if c.expiresAt != "" {
		var ok bool
		if c.options.ExpiresAt, ok = stream.ParseTime(c.expiresAt); !ok {
			return fmt.Errorf("--expires-at: %q is not a time; use %s", c.expiresAt, stream.TimeExamples)
		}
		if !c.options.ExpiresAt.After(time.Now()) {
			return fmt.Errorf("--expires-at: %s has passed, so the stream would be deleted at once; use a later time", c.expiresAt)
		}
	}
	if c.retainSize != "" {
		if c.options.RetentionBytes, err = bytesize.Parse(c.retainSize); err != nil ||
			c.options.RetentionBytes < 1 {
			return fmt.Errorf("--retain-bytes: %q is not a size such as 1GiB", c.retainSize)
		}
	}
	if c.file != "" || len(words) > 0 {
		in, _, err := c.openInput(ctx, c.file, words)
		if err != nil {
			return err
		}
		defer in.Close()
		if c.options.Data, err = readData(in); err != nil {
			return err
		}
	}
	if isJSON(c.options.ContentType) {
		if c.options.Data = textfile.Decode(c.options.Data); len(bytes.TrimSpace(c.options.Data)) == 0 {
			c.options.Data = nil
		} else if err := checkDocument(c.options.Data); err != nil {
			return err
		}
	}
	return c.create(ctx, name, c.options)
}

func (s *streamCommands) create(ctx context.Context, name string, options client.CreateOptions) error {
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	info, created, err := c.Create(ctx, name, options)
	if err != nil {
		return err
	}
	if !created {
		if err := s.confirmLabels(ctx, c, name, options.Labels, "the stream exists already"); err != nil {
			return err
		}
		return s.printResult(info, "%s already exists with these properties; its tail is %s", name, info.Next)
	}
	return s.printResult(info, "created %s; its tail is %s", name, info.Next)
}

func (s *streamCommands) forkCommand() *cobra.Command {
	var options client.CreateOptions
	cmd := &cobra.Command{
		Use:   "fork SOURCE NAME",
		Short: "Fork a stream, sharing its existing data",
		Long: "Create a stream that starts with the data of SOURCE, either all of it or up to --offset. Later appends " +
			"to one stream do not affect the other.",
		Example: "  mainstem stream fork chat/room-1 chat/room-1-draft",
		Args:    argCount(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			options.ForkFrom = args[0]
			return s.create(cmd.Context(), args[1], options)
		},
	}
	f := cmd.Flags()
	f.StringVar(&options.ForkOffset, "offset", "",
		"`OFFSET` at which the inherited data ends; 0000000000000000_0000000000000000 is the start "+
			"(default: the tail of SOURCE)")
	f.StringVar(&options.ForkSubOffset, "sub-offset", "",
		"inherit this `NUMBER` of messages (JSON) or bytes after --offset, too")
	f.DurationVar(&options.TTL, "ttl", 0,
		"delete the new stream this long after its last read or write, in whole seconds")
	addLabelFlag(cmd, &options.Labels, "set the label `KEY=VALUE`; a fork inherits no labels")
	return cmd
}
