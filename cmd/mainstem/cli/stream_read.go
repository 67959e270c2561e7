package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
	"mainstem/internal/durable"
	"mainstem/internal/textfile"
)

const failedWriterHelp = "\n\nIf the stream's writer has failed or died without a will, the data is incomplete. The command " +
	"prints it, and exits with 1."

// streamRead holds the flags of `stream read` and `stream tail`.
type streamRead struct {
	*streamCommands
	start              readStart
	until              string
	output, resume     string
	follow, lines, raw bool
	long               bool
	patterns           []string
}

func (s *streamCommands) readCommand() *cobra.Command {
	r := &streamRead{streamCommands: s}
	cmd := &cobra.Command{
		Use:   "read [NAME]",
		Short: "Read a stream",
		Long: "Print a stream's data: an array of messages for a JSON stream, and raw bytes otherwise. With --resume, " +
			"continue where the previous run left off.\n\nWith --long, each JSON message is on a line, after its stream, its index and the time " +
			"of its append. --pattern prints all matching JSON streams in this form, so that grep can find a message. With --json, " +
			"each such line is an object." + failedWriterHelp,
		Example: "  mainstem stream read chat --lines\n" +
			"  mainstem stream read --pattern 'orders/*' --since 2h | grep ada@example.com\n" +
			"  mainstem stream read --pattern 'orders/*' --since 2026-12-26 --until 2026-12-27 --json\n" +
			"  mainstem stream read big --output data.bin --resume data.offset",
		SuggestFor: []string{"cat"},
		Args: func(cmd *cobra.Command, args []string) error {
			if len(r.patterns) == 0 {
				return argCount(1, 1)(cmd, args)
			}
			if len(args) > 0 {
				return errors.New("use either NAME or --pattern; quote the pattern, so that the shell does not expand it")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(r.patterns) > 0 {
				return r.withStaleReads(r.runPattern)(cmd, args)
			}
			if r.follow {
				return r.withClient(r.run)(cmd, args)
			}
			return r.withStaleReads(r.run)(cmd, args)
		},
	}
	r.addFlags(cmd, client.Start)
	cmd.Flags().BoolVar(&r.follow, "follow", false,
		"wait for new data until the stream is closed; prints each JSON message on a line")
	cmd.Flags().StringArrayVar(&r.patterns, "pattern", nil, "read all JSON streams that match this `PATTERN`, as with --long; can be repeated")
	for _, other := range []string{"follow", "resume", "output", "last-lines"} {
		cmd.MarkFlagsMutuallyExclusive("pattern", other)
	}
	cmd.Flags().StringVar(&r.until, "until", "", "end before a `TIME`, in the same form as --since (Mainstem only)")
	for _, other := range []string{"follow", "last", "last-lines"} {
		cmd.MarkFlagsMutuallyExclusive("until", other)
	}
	return cmd
}

func (s *streamCommands) tailCommand() *cobra.Command {
	r := &streamRead{streamCommands: s, follow: true}
	cmd := &cobra.Command{
		Use:   "tail NAME",
		Short: "Follow a stream live",
		Long: "Follow a stream, printing new data until the stream is closed. To start with earlier data, use -n, " +
			"--last-lines, --since or --checkpoint.\n\nThe command fails after an outage of 30 s. " +
			"With --resume, you can run it again without missing a message." + failedWriterHelp,
		Example: "  mainstem stream tail chat\n  mainstem stream tail chat -n 10\n  mainstem stream tail chat --since 1h\n" +
			"  mainstem stream tail logs/build --last-lines 10",
		SuggestFor: []string{"follow"},
		Args:       argCount(1, 1),
		RunE:       r.withClient(r.run),
	}
	r.addFlags(cmd, client.Now)
	return cmd
}

func (r *streamRead) addFlags(cmd *cobra.Command, from string) {
	f := cmd.Flags()
	r.start.addFlags(cmd, from)
	f.BoolVar(&r.lines, "lines", false, "print each JSON message on a line")
	f.BoolVarP(&r.long, "long", "l", false, "print each JSON message on a line, with its stream, index and time (Mainstem only)")
	f.BoolVar(&r.raw, "raw", false, "pass control characters on to a terminal; files and pipes always receive the exact data")
	f.StringVarP(&r.output, "output", "o", "", "write the data to `FILE` (default: the standard output)")
	f.StringVar(&r.resume, "resume", "", "save the offset in `FILE`, and resume from it")
}

func (r *streamRead) run(ctx context.Context, c *client.Client, args []string) (err error) {
	name := args[0]
	read, err := r.reader(c)
	if err != nil {
		return err
	}
	offset, resumed, err := r.firstOffset(ctx, c, name)
	if err != nil {
		return err
	}
	out := r.out
	if r.output != "" {
		if err := checkReadable(ctx, read, name, offset); err != nil {
			return explainMissingStream(err, name, "`mainstem stream list` shows all streams")
		}
		f, openErr := openOutput(r.output, resumed)
		if openErr != nil {
			return openErr
		}
		defer func() { err = errors.Join(err, f.Close()) }()
		out = f
	}
	w := &chunkWriter{out: out, lines: r.lines || r.follow, endLine: isTerminal(out)}
	escaped := &dataWriter{out: out}
	if isTerminal(out) && !r.raw {
		w.out = escaped
	}
	bar, received := newOutputProgress(r.progress, r.quiet || r.follow, r.output, r.out), int64(0)
	last := client.Info{Name: name, Next: offset}
	for chunk, readErr := range read(ctx, name, offset) {
		if readErr != nil {
			err = explainMissingStream(readErr, name, "`mainstem stream list` shows all streams")
			break
		}
		r.start.noteEarlier(&chunk, r.note)
		if err = r.start.omitEarlier(&chunk); err == nil {
			err = r.write(ctx, c, name, w, chunk)
		}
		if err != nil {
			break
		}
		received += int64(len(chunk.Data))
		bar.set(received)
		last = client.Info{Name: name, ContentType: chunk.ContentType, Next: chunk.Next, Closed: chunk.Closed}
		if r.resume != "" {
			if err = durable.Replace(r.resume, []byte(chunk.Next+"\n")); err != nil {
				break
			}
		}
		err = chunk.Err() // Only the last chunk can have one.
	}
	bar.end()
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil // The user has ended the command.
	}
	if err = errors.Join(err, w.close(), escaped.flush()); err != nil {
		return err
	}
	if r.json && r.output == "" { // The standard output contains the data.
		return nil
	}
	if last.Next == client.Now {
		return r.printResult(last, "received no data from %s", name)
	}
	return r.printResult(last, "read %s up to %s", name, last.Next)
}

func (r *streamRead) write(ctx context.Context, c *client.Client, name string, w *chunkWriter, chunk client.Chunk) error {
	if !r.long {
		return w.write(chunk)
	}
	lines, err := r.longLines(ctx, c, name, chunk)
	if err == nil {
		_, err = w.out.Write(lines)
	}
	return err
}

// firstOffset returns the offset of the --resume file if there is one, or the start that the flags select.
func (r *streamRead) firstOffset(ctx context.Context, c *client.Client, name string) (offset string, resumed bool, err error) {
	var saved []byte
	if r.resume != "" {
		saved, err = textfile.Read(r.resume)
	}
	if r.resume == "" || errors.Is(err, fs.ErrNotExist) {
		offset, err = r.start.position(ctx, c, name)
		if err == nil && offset == client.Now && r.resume != "" {
			offset, err = r.saveTail(ctx, c, name)
		}
		return offset, false, err
	}
	if offset = strings.TrimSpace(string(saved)); err == nil && offset == "" {
		err = fmt.Errorf("--resume %s is empty; delete it to begin at --offset, which can repeat or skip messages", r.resume)
	}
	return offset, true, err
}

// saveTail writes the current tail to the --resume file and returns it. The next run then skips nothing, even if
// this one ends before the first data.
func (r *streamRead) saveTail(ctx context.Context, c *client.Client, name string) (string, error) {
	for chunk, err := range c.Read(ctx, name, client.Now) {
		if errors.Is(err, client.ErrNotFound) {
			break // The read reports this, unless a rule lets it wait.
		}
		if err != nil {
			return "", err
		}
		return chunk.Next, durable.Replace(r.resume, []byte(chunk.Next+"\n"))
	}
	return client.Now, nil
}

// checkReadable returns the error of the first read. A wrong name, offset or token must not empty the output file.
func checkReadable(ctx context.Context, read readFunc, name, offset string) error {
	for _, err := range read(ctx, name, offset) {
		return err
	}
	return nil
}

func openOutput(path string, resumed bool) (*os.File, error) {
	flags := os.O_CREATE | os.O_WRONLY | os.O_TRUNC
	if resumed {
		flags = os.O_CREATE | os.O_WRONLY | os.O_APPEND
	}
	return os.OpenFile(path, flags, 0o644)
}

// chunkWriter joins the chunks of a stream: bytes as they are, and arrays of JSON messages to one
// array or to lines.
type chunkWriter struct {
	out         io.Writer
	lines       bool // write each message on a line
	inArray     bool // the array has been opened
	hasMessages bool // the array contains a message
	endLine     bool // end the last line if the data does not
	lineIsOpen  bool // the data does not end with a newline
}

func (w *chunkWriter) write(chunk client.Chunk) error {
	if !isJSON(chunk.ContentType) {
		if len(chunk.Data) > 0 {
			w.lineIsOpen = !bytes.HasSuffix(chunk.Data, []byte{'\n'})
		}
		_, err := w.out.Write(chunk.Data)
		return err
	}
	array := bytes.TrimSpace(chunk.Data)
	if len(array) > 0 && (array[0] != '[' || array[len(array)-1] != ']') {
		return errors.New("the server returned JSON that is not an array, contrary to the Durable Streams protocol")
	}
	if w.lines {
		return w.writeLines(array)
	}
	var b []byte
	if !w.inArray {
		w.inArray = true
		b = append(b, '[')
	}
	if len(array) > 0 {
		if messages := bytes.TrimSpace(array[1 : len(array)-1]); len(messages) > 0 {
			if w.hasMessages {
				b = append(b, ',')
			}
			w.hasMessages = true
			b = append(b, messages...)
		}
	}
	_, err := w.out.Write(b)
	return err
}

// close ends the array, or the last line on a terminal.
func (w *chunkWriter) close() (err error) {
	switch {
	case w.inArray:
		_, err = fmt.Fprintln(w.out, "]")
	case w.endLine && w.lineIsOpen:
		_, err = fmt.Fprintln(w.out)
	}
	return err
}

func (w *chunkWriter) writeLines(array []byte) error {
	if len(array) == 0 {
		return nil
	}
	var b bytes.Buffer
	err := migrate.EachMessage(jsonType, array, func(message []byte) error {
		err := json.Compact(&b, message)
		b.WriteByte('\n')
		return err
	})
	if err == nil {
		_, err = w.out.Write(b.Bytes())
	}
	return err
}
