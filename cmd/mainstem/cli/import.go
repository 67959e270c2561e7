package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"mainstem/cmd/mainstem/migrate"
)

// importer creates the streams of an export file.
type importer struct {
	*streamCommands
	input      string // file; "" for the standard input
	onConflict conflictPolicy
	onReplay   replayPolicy
}

func newImportCommand(in Invocation) *cobra.Command {
	i := &importer{streamCommands: newStreamCommands(in)}
	remote := &serverImport{streamCommands: i.streamCommands}
	var confirm confirmation
	cmd := &cobra.Command{
		Use:   "import [NAME...]",
		Short: "Copy streams from an export file or another server",
		Long: "Create streams with their messages from a file that `mainstem export` or durable-streams-server has " +
			"written. The import needs the permissions to read, create, append and delete.\n\n" +
			migrate.NotCopied + "\n\n" +
			"The file can be compressed with gzip. The command checks all of it before it creates a stream, so it copies " +
			"a pipe to a temporary file. " +
			"After an interruption, repeat the command: it compares each existing stream with the file, and appends only " +
			"the rest. If a stream has other data, it fails before it changes anything. The command skips a stream if its " +
			"expiry time has passed, or if its TTL has passed since the export.\n\n" +
			serverImportHelp + replaceHelp + replayHelp + exitCodeHelp,
		Example: "  mainstem import --input streams.json\n" +
			"  mainstem import --input rooms.json.gz --on-conflict replace\n" +
			"  mainstem import --from https://old.example/v1/stream --names names.txt --follow",
		Args: remote.checkArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			if err := confirm.confirmCopy(cmd, i.onConflict, i.onReplay); err != nil {
				return err
			}
			if remote.from == "" {
				return explainInterruption(cmd.Context(), i.run(cmd.Context()),
					"the import is incomplete; repeat the command before clients write to the copies")
			}
			return remote.run(cmd.Context(), names, i.onConflict, i.onReplay)
		},
	}
	i.addFlags(cmd)
	i.addJSONFlag(cmd)
	cmd.Flags().StringVarP(&i.input, "input", "i", "", "`FILE` to read (default: the standard input)")
	i.onConflict.addFlag(cmd)
	i.onReplay.addFlag(cmd)
	confirm.addFlag(cmd)
	remote.addSourceFlags(cmd)
	return cmd
}

func (i *importer) run(ctx context.Context) (err error) {
	if err := i.onConflict.check(); err != nil {
		return err
	}
	in, size, err := i.openInput(ctx, i.input, nil)
	if err != nil {
		return err
	}
	defer in.Close()
	c := &copier{onConflict: i.onConflict, note: i.note, warnings: i.progress}
	if c.client, err = i.connect(ctx); err != nil {
		return err
	}
	var from io.Reader = in
	if f, ok := i.in.(*os.File); ok && i.input == "" && isRegularFile(f) {
		if at, err := f.Seek(0, io.SeekCurrent); err == nil && at == 0 { // needs no copy
			from = f
		}
	}
	file, remove, err := seekable(from)
	defer remove()
	reader := &progressReader{ReadSeeker: file, stopped: ctx.Err}
	var export *migrate.Export
	var noCopy *noCopyError
	switch {
	case errors.As(err, &noCopy):
		i.note("warning: the export is imported without a check, because it cannot be copied: %v", noCopy.cause)
		export = migrate.UncheckedExport(noCopy.input)
	case err != nil:
		return err
	default:
		if export, err = migrate.OpenExport(reader); err != nil {
			return fmt.Errorf("%w; nothing was imported", err)
		}
	}
	if c.guard, err = i.onReplay.newGuard(i.target, c.client, i.note); err != nil {
		return err
	}
	streams := originalsOf(export, i.newLosses())
	if noCopy == nil {
		if err := c.check(ctx, streams); err != nil {
			return err
		}
	}
	reader.progress = newProgress(i.progress, i.quiet, size, 0)
	err = c.guard.explainInterruption(ctx, c.run(ctx, streams))
	reader.progress.end()
	imported, skipped := len(c.copied), len(c.skipped)
	return errors.Join(err, i.printResult(map[string]int{"imported": imported, "messages": c.messages, "skipped": skipped},
		"imported %d streams with %d messages, skipped %d", imported, c.messages, skipped))
}

func originalsOf(export *migrate.Export, losses *migrate.Losses) originals {
	return func(visit func(original) error) error {
		return export.Read(func(s migrate.ExportedStream, messages migrate.Messages) error {
			name, err := s.StreamName()
			if err != nil {
				return err
			}
			options, expires, err := s.CreateOptions(time.Now())
			if err != nil {
				return err
			}
			o := original{Stream: migrate.Stream{Name: name, Options: options, Messages: messages, Losses: losses}}
			if !expires.IsZero() && !expires.After(time.Now()) {
				o.expiredAt = expires.Format(time.RFC3339)
			}
			return visit(o)
		})
	}
}

// noCopyError is the error of seekable if it cannot write a temporary file.
type noCopyError struct {
	cause error
	input io.Reader // the whole input
}

func (e *noCopyError) Error() string { return "copy the input to a temporary file: " + e.cause.Error() }

// seekable returns in itself if it is a file, or a temporary copy. The caller must call remove at
// the end, also after an error.
func seekable(in io.Reader) (file io.ReadSeeker, remove func(), err error) {
	if f, ok := in.(*os.File); ok {
		if _, err := f.Seek(0, io.SeekStart); err == nil {
			return f, func() {}, nil
		}
	}
	temp, err := os.CreateTemp("", "mainstem-import-*")
	if err != nil {
		return nil, func() {}, &noCopyError{err, in}
	}
	remove = func() {
		_ = temp.Close()
		_ = os.Remove(temp.Name())
	}
	buffer := make([]byte, inputBufferSize)
	for copied := int64(0); ; {
		n, err := in.Read(buffer)
		if _, err := temp.WriteAt(buffer[:n], copied); err != nil {
			whole := io.MultiReader(io.LimitReader(temp, copied), bytes.NewReader(buffer[:n]), in)
			return nil, remove, &noCopyError{err, whole}
		}
		if copied += int64(n); errors.Is(err, io.EOF) {
			return temp, remove, nil
		} else if err != nil {
			return nil, remove, fmt.Errorf("read the input: %w", err)
		}
	}
}
