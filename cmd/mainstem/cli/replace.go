package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
	"mainstem/internal/shell"
)

const replaceHelp = "--on-conflict replace saves the new and the old stream in TMPDIR, which needs 4/3 of their " +
	"size. It then deletes the old stream and creates the new one. Stop the clients of the stream first: they can see " +
	"it missing, and an append makes the command fail. If the stream has forks, nothing changes, and the exit code is 4.\n\n" +
	"If the new stream fails, or if you press Ctrl-C, the command restores a copy of the old one. If that fails too, " +
	"or if the process is killed, the old stream remains in the file `mainstem-replaced-*.json`. Import this file with " +
	"--on-conflict replace. Then delete it and `mainstem-import-*.json`. If the old stream has damaged archived data, " +
	"the command warns and continues without saving it. With --from, delete such a stream first.\n\n"

// replaceStream puts s in the place of an existing stream, and returns the new tail. The protocol cannot
// do this in one step. The function therefore deletes the existing stream only after these steps:
//
//  1. It writes all new messages to a temporary file, so that their source cannot fail later.
//  2. It checks that the server would accept the new stream.
//  3. It writes the existing stream to a temporary file, from which it restores it after a failure.
//  4. It checks that no fork would block the name.
//
// A stream whose archived data is lost cannot be saved. The function calls warn, and replaces it without step 3.
func replaceStream(ctx context.Context, c *client.Client, s migrate.Stream, guard *replayGuard,
	warn func(error)) (tail string, err error) {
	kept := func(err error) (string, error) { return "", fmt.Errorf("%s was not replaced: %w", s.Name, err) }
	old, err := checkReplaceable(ctx, c, s.Name)
	if err != nil {
		return kept(err)
	}
	var longest []byte
	described := migrate.Describe(client.Info{Name: s.Name, ContentType: s.Options.ContentType}, time.Now())
	incoming, err := saveStream("mainstem-import-*.json", described, observed(s.Messages, func(message []byte) {
		if len(message) > len(longest) {
			longest = append(longest[:0], message...)
		}
	}))
	if err != nil {
		return kept(err)
	}
	defer os.Remove(string(incoming))
	if err := s.Probe(ctx, c, longest); err != nil {
		return kept(err)
	}
	previous, err := saveStream("mainstem-replaced-*.json", migrate.Describe(old, time.Now()), messagesOf(ctx, c, old))
	if rejectionOf(err).Reason == "TIER_DAMAGED" {
		warn(fmt.Errorf("%s: the archived data of the existing stream is damaged; replacing it without a file "+
			"to undo this", s.Name))
	} else if err != nil {
		return kept(fmt.Errorf("save the existing stream: %w", err))
	}
	if _, err := checkReplaceable(ctx, c, s.Name); err != nil {
		return kept(errors.Join(err, previous.remove()))
	}
	s.Messages = incoming.messages
	return swapStream(ctx, c, s, old, previous, guard)
}

// checkReplaceable returns the properties of a stream whose name is free after a deletion.
func checkReplaceable(ctx context.Context, c *client.Client, name string) (client.Info, error) {
	blocked := func(cause string) error {
		return &client.Error{Status: http.StatusConflict, Reason: "STREAM_EXISTS",
			Detail: cause + "; use --on-conflict skip or another name, or delete the forks, which loses their messages"}
	}
	info, err := c.Head(ctx, name)
	switch {
	case rejectionOf(err).Status == http.StatusGone:
		return info, blocked("the stream is deleted, and its forks block the name")
	case err != nil:
		return info, err
	case info.Incomplete:
		return info, migrate.ErrIncomplete
	}
	hasForks, err := c.HasForks(ctx, name)
	switch {
	case hasForks:
		return info, blocked("the stream has forks, which would block its name after a deletion")
	case rejectionOf(err).Status == http.StatusNotFound && rejectionOf(err).Reason != "STREAM_NOT_FOUND":
		return info, nil // Other servers do not list streams.
	case err != nil:
		return info, fmt.Errorf("check whether the stream has forks: %w", err)
	}
	return info, nil
}

// swapStream deletes the old stream and creates s. After a failure, it creates the old stream again. It
// removes the file previous, unless the file has the only copy of the old stream. previous is empty if the
// old stream could not be saved. Subscriptions see the restored stream as a copy too, so the guard applies to it.
func swapStream(ctx context.Context, c *client.Client, s migrate.Stream, old client.Info,
	previous savedStream, guard *replayGuard) (tail string, err error) {
	uninterrupted := context.WithoutCancel(ctx) // The retry timeout of the client limits each request.
	onlyInFile := func(err error) error {
		if previous == "" {
			return fmt.Errorf("%w; there is no copy of the damaged stream %s; repeat the command", err, s.Name)
		}
		return fmt.Errorf("%w; %s has the previous content of %s; restore it with: mainstem import --on-conflict "+
			"replace --input %s%s", err, previous, s.Name, shell.Quote(string(previous)), guard.flag())
	}
	switch err := c.DeleteIfMatch(uninterrupted, s.Name, old.Next); {
	case migrate.IsRejection(err):
		return "", errors.Join(fmt.Errorf("%s was not replaced: %w", s.Name, err), previous.remove())
	case err != nil:
		return "", onlyInFile(fmt.Errorf("the deletion may have succeeded: %w", err))
	}
	if tail, err = s.Create(ctx, c); err == nil {
		return tail, previous.remove()
	}
	if previous == "" {
		return "", onlyInFile(fmt.Errorf("the previous stream is deleted: %w", err))
	}
	described := migrate.Describe(old, time.Now())
	options, _, undoErr := described.CreateOptions(time.Now())
	if undoErr == nil {
		s.Options, s.Messages = options, previous.messages
		tail, undoErr = s.Create(uninterrupted, c)
	}
	if undoErr != nil {
		return "", onlyInFile(fmt.Errorf("%w; the previous stream could not be created again: %w", err, undoErr))
	}
	return "", errors.Join(fmt.Errorf("%w; %s has its previous content again, with new offsets", err, s.Name),
		guard.AfterCopy(ctx, s.Name, tail), previous.remove())
}

// savedStream is the path of an export file with one stream.
type savedStream string

// saveStream writes a stream to a new temporary file. The caller removes the file.
func saveStream(pattern string, s migrate.ExportedStream, messages migrate.Messages) (savedStream, error) {
	f, err := os.CreateTemp("", pattern)
	if err != nil {
		return "", fmt.Errorf("%w; set TMPDIR to a directory with space for the stream", err)
	}
	w := migrate.NewExportWriter(f, "", time.Now())
	if err = w.WriteStream(s, messages); err == nil {
		err = w.Close()
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return savedStream(f.Name()), nil
}

// remove removes the file, if there is one.
func (s savedStream) remove() error {
	if s == "" {
		return nil
	}
	return os.Remove(string(s))
}

// messages implements migrate.Messages.
func (s savedStream) messages(add func([]byte) error) (end migrate.End, err error) {
	f, err := os.Open(string(s))
	if err != nil {
		return end, err
	}
	defer f.Close()
	export, err := migrate.OpenExport(f)
	if err != nil {
		return end, err
	}
	var addErr error // without the position in the file
	err = export.Read(func(_ migrate.ExportedStream, messages migrate.Messages) (err error) {
		end, err = messages(func(message []byte) error {
			addErr = add(message)
			return addErr
		})
		return err
	})
	if addErr != nil {
		return end, addErr
	}
	return end, err
}

// observed returns messages that are also passed to observe.
func observed(messages migrate.Messages, observe func(message []byte)) migrate.Messages {
	return func(add func([]byte) error) (migrate.End, error) {
		return messages(func(message []byte) error {
			observe(message)
			return add(message)
		})
	}
}
