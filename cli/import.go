package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/migrate"
)

const (
	importBatchBytes    = 1 << 20 // a longer message is sent in one append
	importBatchMessages = 10_000
	importProducer      = "mainstem-import"
	cleanupTimeout      = 10 * time.Second
)

// importer creates the streams of an export file.
type importer struct {
	*streamCommands
	input      string // file; "" for the standard input
	onConflict conflictPolicy

	client                      *client.Client
	imported, skipped, messages int
	current                     importedStream
}

// importedStream is the stream whose messages are being imported.
type importedStream struct {
	name, contentType string // name is "" between two streams
	batch             []byte // of messages that have not been appended
	batchMessages     int
	seq               uint64 // of the next append
}

func newImportCommand(in Invocation) *cobra.Command {
	i := &importer{streamCommands: newStreamCommands(in)}
	remote := &serverImport{streamCommands: i.streamCommands}
	cmd := &cobra.Command{
		Use:   "import [NAME...]",
		Short: "Copy streams from an export file or another server",
		Long: "Create streams with their messages from a file that `mainstem export` or durable-streams-server has " +
			"written. The streams get new offsets. The import needs the permissions to create and append, and to " +
			"delete for --on-conflict replace.\n\n" +
			"If a stream of a file cannot be imported completely, the command deletes it and fails. You can then " +
			"repeat the import with --on-conflict skip. The command skips a stream if its expiry time has passed, " +
			"or if its TTL has passed since the export.\n\n" +
			serverImportHelp + exitCodeHelp,
		Example: "  mainstem import --input streams.json\n" +
			"  zcat rooms.json.gz | mainstem import --on-conflict replace\n" +
			"  mainstem import --from https://old.example/v1/stream --names names.txt --follow",
		Args: remote.checkArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			if remote.from == "" {
				return i.run(cmd.Context())
			}
			if !cmd.Flags().Changed("on-conflict") {
				i.onConflict = conflictFail
			}
			return remote.run(cmd.Context(), names, i.onConflict)
		},
	}
	i.addFlags(cmd)
	cmd.Flags().StringVarP(&i.input, "input", "i", "", "`FILE` to read (default: the standard input)")
	i.onConflict.addFlag(cmd, conflictSkip)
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
	if i.client, err = i.connect(ctx); err != nil {
		return err
	}
	var from io.Reader = in
	if i.onConflict == conflictFail { // Check all names before the first stream is created.
		file, remove, err := seekable(in)
		if err != nil {
			return err
		}
		defer remove()
		if err := i.checkNames(ctx, file); err != nil {
			return err
		}
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return err
		}
		from = file
	}
	bar := newProgress(i.progress, i.quiet, size, 0)
	err = i.importAll(ctx, &progressReader{Reader: from, progress: bar})
	bar.end()
	i.note("imported %d streams with %d messages, skipped %d", i.imported, i.messages, i.skipped)
	return err
}

// seekable returns in itself if it is a file, or a temporary copy. The caller must call remove at
// the end.
func seekable(in io.Reader) (file io.ReadSeeker, remove func(), err error) {
	if f, ok := in.(*os.File); ok {
		if _, err := f.Seek(0, io.SeekStart); err == nil {
			return f, func() {}, nil
		}
	}
	temp, err := os.CreateTemp("", "mainstem-import-*")
	if err != nil {
		return nil, nil, err
	}
	remove = func() {
		_ = temp.Close()
		_ = os.Remove(temp.Name())
	}
	if _, err = io.Copy(temp, in); err == nil {
		_, err = temp.Seek(0, io.SeekStart)
	}
	if err != nil {
		remove()
		return nil, nil, fmt.Errorf("copy the input to a temporary file: %w", err)
	}
	return temp, remove, nil
}

// checkNames returns an error if one of the streams exists, or if a name occurs twice.
func (i *importer) checkNames(ctx context.Context, in io.Reader) error {
	seen := map[string]bool{}
	return readExport(in, importHandler{beginStream: func(s exportStream) (bool, error) {
		name, err := s.streamName()
		if err != nil {
			return false, err
		}
		exists, err := streamExists(ctx, i.client, name)
		if err == nil && (exists || seen[name]) {
			err = conflictError(name)
		}
		seen[name] = true
		return false, err
	}})
}

func (i *importer) importAll(ctx context.Context, in io.Reader) error {
	err := readExport(in, importHandler{
		beginStream: func(s exportStream) (bool, error) { return i.beginStream(ctx, s) },
		message:     func(data []byte) error { return i.addMessage(ctx, data) },
		endStream:   func(closed bool) error { return i.endStream(ctx, closed) },
	})
	if err != nil && i.current.name != "" { // An incomplete stream would look like a complete one.
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		if deleteErr := i.client.Delete(cleanup, i.current.name); deleteErr != nil {
			err = errors.Join(err, fmt.Errorf("%s is incomplete and could not be deleted: %w", i.current.name,
				deleteErr))
		}
	}
	return err
}

// beginStream creates a stream. It returns false if the stream is skipped.
func (i *importer) beginStream(ctx context.Context, s exportStream) (created bool, err error) {
	name, err := s.streamName()
	if err != nil {
		return false, err
	}
	options, expires, err := s.createOptions(time.Now())
	if err != nil {
		return false, err
	}
	if !expires.IsZero() && !expires.After(time.Now()) {
		i.skipped++
		i.note("skipped %s, which expired at %s", name, expires.Format(time.RFC3339))
		return false, nil
	}
	available, err := i.onConflict.prepare(ctx, i.client, name)
	if err != nil {
		return false, err
	}
	if !available {
		i.skipped++
		i.note("skipped %s, which already exists", name)
		return false, nil
	}
	if _, created, err = i.client.Create(ctx, name, options); err != nil {
		return false, err
	}
	if !created { // Another client has created it since the check.
		return false, conflictError(name)
	}
	i.current = importedStream{name: name, contentType: options.ContentType, batch: i.current.batch[:0]}
	return true, nil
}

// createOptions also returns the time at which the exported stream expires, or the zero time.
func (s *exportStream) createOptions(now time.Time) (o client.CreateOptions, expires time.Time, err error) {
	o.ContentType, o.Compact = s.Config.ContentType, s.Config.Compact
	o.RetentionBytes, o.RetentionAge = int64(s.Config.RetentionBytes), migrate.Seconds(s.Config.RetentionAge)
	if s.Config.ExpiresAt != nil {
		if expires, err = time.Parse(time.RFC3339, *s.Config.ExpiresAt); err != nil {
			return o, expires, fmt.Errorf("expires_at: %w", err)
		}
	}
	switch {
	case s.Config.TTL == nil:
		o.ExpiresAt = expires
	case *s.Config.TTL == 0:
		expires = now
	default: // The new stream gets only the TTL. expires still decides whether the import skips it.
		o.TTL = migrate.Seconds(*s.Config.TTL)
	}
	return o, expires, nil
}

// addMessage adds a message to the batch, and appends full batches.
func (i *importer) addMessage(ctx context.Context, data []byte) error {
	s := &i.current
	if s.batchMessages > 0 && (len(s.batch)+len(data)+2 > importBatchBytes || s.batchMessages == importBatchMessages) {
		if err := i.flush(ctx); err != nil {
			return err
		}
	}
	i.messages++
	if isJSON(s.contentType) {
		if !json.Valid(data) {
			return fmt.Errorf("a message of %s is not valid JSON: %.80q", s.name, data)
		}
		separator := byte(',')
		if len(s.batch) == 0 {
			separator = '['
		}
		s.batch, s.batchMessages = append(append(s.batch, separator), data...), s.batchMessages+1
		return nil
	}
	for len(data) > 0 { // Only JSON streams keep the boundaries of messages, so that other data can be split.
		n := min(len(data), importBatchBytes-len(s.batch))
		s.batch, s.batchMessages, data = append(s.batch, data[:n]...), s.batchMessages+1, data[n:]
		if len(s.batch) == importBatchBytes {
			if err := i.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush appends the batch. It uses a producer, so that the client can repeat the append.
func (i *importer) flush(ctx context.Context) error {
	s := &i.current
	if s.batchMessages == 0 {
		return nil
	}
	data := s.batch
	if isJSON(s.contentType) {
		data = append(data, ']')
	}
	_, err := i.client.Append(ctx, s.name, data, client.AppendOptions{
		ContentType: s.contentType, Producer: &client.Producer{ID: importProducer, Seq: s.seq}})
	s.batch, s.batchMessages, s.seq = data[:0], 0, s.seq+1
	return err
}

func (i *importer) endStream(ctx context.Context, closed bool) error {
	if err := i.flush(ctx); err != nil {
		return err
	}
	if closed {
		if _, err := i.client.Append(ctx, i.current.name, nil, client.AppendOptions{Close: true}); err != nil {
			return err
		}
	}
	i.current.name = ""
	i.imported++
	return nil
}
