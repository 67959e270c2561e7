package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
	"mainstem/internal/durable"
)

const exportFormatHelp = `The format is version 1 of durable-streams-server, so you can also move back:

    {"format_version":1, "exported_at":"…", "server_version":"…", "streams":[
      {"name":"events/clicks",
       "config":{"content_type":"application/json", "ttl_seconds":3600,
                 "expires_at":"…", "created_closed":false},
       "created_at":"…", "updated_at":"…",
       "messages":[{"offset":"0000000000000000_0000000000000000",
                    "data_base64":"eyJhIjoxfQ=="}],
       "closed":true, "total_bytes":7, "message_count":1,
       "next_offset":"0000000000000001_0000000000000007"}]}

A name is unescaped text. If this is ambiguous, the member path has the escaped name. Offsets are hexadecimal. For a
stream with a TTL, expires_at is the time at which it expires without further use.

Only Mainstem writes ttl_after_close_seconds, retention_bytes, retention_age_seconds, compact, labels, and
content_type_base64 for a content type that is not UTF-8. It also adds four members beside closed: close_reason if it is
lease_expired, its close_cause, close_will if the last message is the will, and close_labels with the changes of the
labels if the stream was closed during the export.

`

// exporter writes streams to an export file.
type exporter struct {
	*streamCommands
	version string // of this program
	output  string // file; "" for the standard output
	prefix  string
	names   []string

	client   *client.Client
	file     *migrate.ExportWriter
	losses   *migrate.Losses
	bar      progress
	messages uint64
	bytes    int64
}

func newExportCommand(in Invocation) *cobra.Command {
	e := &exporter{streamCommands: newStreamCommands(in), version: in.Version}
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Export streams to a file",
		Long: "Write all or some streams with their messages to a file, which `mainstem import` and " +
			"durable-streams-server can read. The export needs the permission to read. It contains each stream as " +
			"it is when the command reads it. `mainstem backup` keeps everything.\n\n" + migrate.NotCopied + "\n\n" +
			exportFormatHelp + exitCodeHelp,
		Example: "  mainstem export --output streams.json\n" +
			"  mainstem export --prefix room/ | gzip > rooms.json.gz",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return explainInterruption(cmd.Context(), e.run(cmd.Context()), "the export is incomplete; repeat the command")
		},
	}
	e.addFlags(cmd)
	cmd.Flags().BoolVar(&e.json, "json", false, "with --output, print the result as JSON; the export itself is always JSON")
	cmd.Flags().StringVarP(&e.output, "output", "o", "", "`FILE` to write (default: the standard output)")
	cmd.Flags().StringVar(&e.prefix, "prefix", "", "export only streams whose names begin with `PREFIX`")
	cmd.Flags().StringArrayVar(&e.names, "stream", nil, "export only the stream `NAME`; you can repeat this flag")
	return cmd
}

func (e *exporter) run(ctx context.Context) (err error) {
	if e.prefix != "" && len(e.names) > 0 {
		return errors.New("use --prefix or --stream, not both")
	}
	e.allowStale, e.losses = true, e.newLosses()
	if e.client, err = e.connect(ctx); err != nil {
		return err
	}
	defer func() { err = reportStale(e.client, err) }()
	err = writeOutput(e.output, e.out, func(w io.Writer) error {
		e.file = migrate.NewExportWriter(w, e.version, time.Now())
		e.bar = newOutputProgress(e.progress, e.quiet, e.output, e.out)
		defer e.bar.end()
		if err := e.exportAll(ctx); err != nil {
			return err
		}
		return e.file.Close()
	})
	if err != nil {
		return err
	}
	e.json = e.json && e.output != "" // The standard output contains only the export.
	return e.printResult(map[string]any{"streams": e.file.Streams(), "messages": e.messages},
		"exported %d streams with %d messages", e.file.Streams(), e.messages)
}

// explainInterruption adds advice to the error of a command that a signal has ended.
func explainInterruption(ctx context.Context, err error, advice string) error {
	if ctx.Err() == nil || !errors.Is(err, context.Canceled) {
		return err
	}
	return fmt.Errorf("interrupted, so %s (%w)", advice, err)
}

// newLosses returns the warnings of a command that copies streams.
func (n *notes) newLosses() *migrate.Losses {
	return migrate.NewLosses(func(err error) { n.note("%v", err) })
}

// writeOutput calls write with a new file, or with the standard output if path is "". The file
// appears under its name only after write has succeeded.
func writeOutput(path string, stdout io.Writer, write func(io.Writer) error) error {
	if path == "" && isTerminal(stdout) { // JSON can contain the control characters above ASCII as they are.
		escaped := &dataWriter{out: stdout}
		return errors.Join(write(escaped), escaped.flush())
	}
	if path == "" {
		return write(stdout)
	}
	f, err := durable.Create(path)
	if err != nil {
		return err
	}
	if err := write(f); err != nil {
		return errors.Join(err, f.Discard())
	}
	return f.Commit()
}

func (e *exporter) exportAll(ctx context.Context) error {
	if len(e.names) > 0 {
		for _, name := range e.names {
			info, err := e.describe(ctx, name)
			if err == nil {
				err = e.exportStream(ctx, info)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	for info, err := range e.client.List(ctx, e.prefix, listPageSize) {
		if err == nil {
			err = e.exportStream(ctx, info)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// describe returns the properties of a stream. The creation time comes from the list of streams. If
// the server has no list, it is the current time.
func (e *exporter) describe(ctx context.Context, name string) (client.Info, error) {
	info, err := e.client.Head(ctx, name)
	if info.Incomplete {
		err = migrate.ErrIncomplete
	}
	if err != nil {
		return info, fmt.Errorf("%s: %w", name, err)
	}
	for listed, err := range e.client.List(ctx, name, 1) {
		if err == nil && listed.Name == name {
			return listed, nil
		}
		break
	}
	info.CreatedAt = time.Now().UTC().Format(time.RFC3339)
	return info, nil
}

func (e *exporter) exportStream(ctx context.Context, info client.Info) (err error) {
	if strings.ContainsRune(info.ContentType, utf8.RuneError) { // A list replaces bytes that are not UTF-8.
		var exact client.Info
		exact, err = e.client.Head(ctx, info.Name)
		info.ContentType = exact.ContentType
	}
	written := e.file.Streams()
	if err == nil {
		err = e.file.WriteStream(migrate.Describe(info, time.Now()), observed(messagesOf(ctx, e.client, info),
			func(message []byte) {
				e.messages, e.bytes = e.messages+1, e.bytes+int64(len(message))
				e.bar.set(e.bytes)
			}))
	}
	switch status := rejectionOf(err).Status; {
	case err == nil:
		e.losses.Check(info)
		return nil
	case e.file.Streams() == written && (status == http.StatusNotFound || status == http.StatusGone):
		e.note("%s was deleted meanwhile", info.Name)
		return nil
	}
	return fmt.Errorf("export %s: %w", info.Name, err)
}

// messagesOf returns the messages of a stream on a server, at least up to info.Next. A cache can respond with a chunk
// that was the last one a minute ago, or with one of an earlier stream with this name.
func messagesOf(ctx context.Context, c *client.Client, info client.Info) migrate.Messages {
	return func(add func([]byte) error) (migrate.End, error) {
		last, err := readToTail(ctx, c, info, client.Start, add)
		for err == nil && last.Next < info.Next {
			from := last.Next
			last, err = readToTail(ctx, c, info, from, add)
			if errors.Is(err, client.ErrGone) || err == nil && last.Next <= from {
				err = migrate.ErrShort
			}
		}
		if err != nil {
			return migrate.End{}, err
		}
		return migrate.EndOf(ctx, c, info, last.Closed || info.Closed && last.Next == info.Next)
	}
}

// readToTail passes the messages after an offset to add, and returns the last chunk.
func readToTail(
	ctx context.Context, c *client.Client, info client.Info, from string, add func([]byte) error,
) (last client.Chunk, err error) {
	for chunk, err := range c.Read(ctx, info.Name, from) {
		if err == nil && info.Compact != "" && beginsWithReset(chunk) {
			err = errors.New("the export took longer than compaction.delete_retention; raise it, and export again")
		}
		if err == nil {
			err = migrate.EachMessage(chunk.ContentType, chunk.Data, add)
		}
		if err != nil {
			return last, err
		}
		last = chunk
	}
	return last, nil
}

// beginsWithReset reports whether a chunk of a compacted stream begins with a reset. The server sends
// one if it has discarded delete messages that this reader has not received.
func beginsWithReset(chunk client.Chunk) bool {
	return bytes.HasPrefix(chunk.Data, []byte(`[{"headers":{"control":`))
}
