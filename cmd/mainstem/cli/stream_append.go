package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
	"mainstem/internal/bytesize"
	"mainstem/internal/shell"
	"mainstem/internal/textfile"
	"mainstem/node/settings"
	"mainstem/stream"
)

// streamAppend holds the flags of `stream append`.
type streamAppend struct {
	*streamCommands
	file, contentType string
	lines, close      bool
	createMissing     bool
	batchSize         string
	seq, ifMatch      string
	producer, id      string
	epoch             uint64
	resume            string
	checkpoint        string
	labels            client.Labels
	lease             time.Duration
}

func (s *streamCommands) appendCommand() *cobra.Command {
	a := &streamAppend{streamCommands: s}
	cmd := &cobra.Command{
		Use:   "append NAME [DATA...]",
		Short: "Append data to a stream",
		Long: "Append data to a stream from an argument, a file or standard input.\n\n" +
			"Input larger than --batch-size is split into several appends. With --lines, it is split at line " +
			"boundaries and sent as soon as it arrives. In a JSON stream, each line becomes a message, and the " +
			"command stops at the first invalid line. Without --lines, JSON is sent as one append, unless it is an " +
			"array that exceeds the server's size limit. Each array element becomes a message.\n\n" +
			"The data is stored exactly once, even when the command retries through a failover. When reading " +
			"from a pipe, it keeps retrying through an outage while the input stays open, and buffers up to 16 MiB. " +
			"On a signal, it flushes what it has read and exits with code 1; --lines drops an incomplete last line. " +
			"Text sent with --lease, which assumes a single writer, keeps that line, and progress bars (lines with " +
			"carriage returns) are sent as they are drawn.\n\n" +
			"If no node responds in time, the exit code is 6, and the last append may or may not have been stored. " +
			"With --id, you can safely run the command again.\n\n" +
			"--producer makes it safe to rerun the command with the same file: appends that are already stored are " +
			"deduplicated, with a warning. Add --resume to avoid resending them. Do not use --producer for a live " +
			"log. It buffers piped lines until a read ends at a line boundary or the batch is full, and a signal " +
			"discards that buffer. A rerun is also exact only if the pipe delivers the same blocks.",
		Example: "  mainstem stream append chat '{\"text\":\"hello\"}'\n" +
			"  tail -f app.log | mainstem stream append logs/app --lines\n" +
			"  make 2>&1 | mainstem stream append logs/build --lines --lease 30s\n" +
			"  mainstem stream append big --file data.bin --producer loader --resume loader.state",
		SuggestFor: []string{"write"},
		Args:       nameAndData,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("lease") && (a.lease < time.Second || a.lease%time.Second != 0) {
				return errors.New("--lease: use a whole number of seconds, such as 30s")
			}
			if cmd.Flags().Changed("id") {
				return a.runWithID(cmd.Context(), args[0], args[1:])
			}
			a.close = a.close || a.lease > 0
			return a.run(cmd.Context(), args[0], args[1:])
		},
	}
	f := cmd.Flags()
	f.StringVarP(&a.file, "file", "f", "", "read the data from `FILE`")
	f.StringVar(&a.contentType, "content-type", "",
		"content `TYPE` of the data; json is short for application/json (default: the type of the stream)")
	f.BoolVar(&a.createMissing, "create", false,
		"create the stream if it does not exist, with --content-type or else as application/octet-stream")
	f.BoolVar(&a.lines, "lines", false, "split the data at line boundaries")
	f.StringVar(&a.batchSize, "batch-size", "1MiB", "maximum `SIZE` of an append; a longer line is still sent whole")
	f.BoolVar(&a.close, "close", false, "close the stream after the last append")
	f.DurationVar(&a.lease, "lease", 0, "like --close, but if the command fails or is killed, the stream is closed as "+
		"failed within this time, in whole seconds (Mainstem only)")
	f.StringVar(&a.ifMatch, "if-match", "",
		"append only if the tail is at this `OFFSET`, or -1 for an empty stream, or if the stream has this ETag; otherwise, the exit code is 4")
	f.StringVar(&a.checkpoint, "checkpoint", "", "set a checkpoint with this `NAME` at the start of the data")
	addLabelFlag(cmd, &a.labels, "set the label `KEY=VALUE` with the first append, or with --close at the end")
	f.StringVar(&a.producer, "producer", "", "producer `ID`, for deduplication")
	f.Uint64Var(&a.epoch, "epoch", 0, "producer epoch `NUMBER`; fences off lower epochs")
	f.StringVar(&a.resume, "resume", "", "save progress in `FILE`, which is removed on success")
	f.StringVar(&a.seq, "seq", "", "Stream-Seq header `VALUE`; the data must fit in one append")
	f.StringVar(&a.id, "id", "", "message `ID`: send all data as one append, which the stream ignores if it remembers this ID")
	for _, other := range []string{"lines", "batch-size", "lease", "producer"} {
		cmd.MarkFlagsMutuallyExclusive("id", other)
	}
	cmd.MarkFlagsMutuallyExclusive("lease", "if-match") // The lease would begin before the condition is checked.
	return cmd
}

// check checks the flags, and returns the value of --batch-size.
func (a *streamAppend) check() (batchBytes int64, err error) {
	if batchBytes, err = bytesize.Parse(a.batchSize); err != nil || batchBytes < 1 ||
		batchBytes > settings.BodyBytesMax {
		return 0, fmt.Errorf("--batch-size: use a size from 1 to %s, such as 1MiB",
			bytesize.Format(settings.BodyBytesMax))
	}
	if a.resume != "" && (a.file == "" || a.producer == "") {
		return 0, errors.New("--resume needs --file and --producer")
	}
	if a.producer == "" && a.epoch != 0 {
		return 0, errors.New("--epoch needs --producer")
	}
	return batchBytes, checkCheckpointFlag(a.checkpoint)
}

func (a *streamAppend) run(ctx context.Context, name string, words []string) error {
	batchBytes, err := a.check()
	if err != nil {
		return err
	}
	u := &upload{streamAppend: a}
	in, size := a.in, int64(-1)
	fromPipe := len(words) == 0 && a.file == "" && isPipe(in)
	if !fromPipe {
		var opened io.ReadCloser
		if opened, size, err = a.openInput(ctx, a.file, words); err != nil {
			return err
		}
		defer opened.Close()
		in, fromPipe = opened, a.file != "" && a.resume == "" && isPipe(opened)
	}
	if fromPipe {
		var stop func()
		u.pipe, ctx, stop = openPipe(ctx, in, a.lines)
		defer stop()
		in = u.pipe
	}
	c, err := a.connect(ctx)
	if err != nil {
		return err
	}
	advice := creationAdvice(name)
	if err := a.prepareStream(ctx, c, name); err != nil {
		return explainMissingStream(err, name, advice)
	}
	u.client = c
	u.state, err = loadTransfer(a.resume, transfer{Stream: name, File: a.file, Size: size, BatchBytes: batchBytes,
		Lines: a.lines, Epoch: a.epoch})
	if err != nil {
		return err
	}
	if len(words) == 0 && a.readsTerminal() {
		a.note("reading from the terminal; Ctrl-D ends the input")
	}
	next, err := u.send(ctx, u.batchesOf(in))
	if err != nil {
		return explainMissingStream(err, name, advice)
	}
	result := client.Info{Name: name, ContentType: a.contentType, Next: next, Closed: a.close}
	if next == "" {
		return a.printResult(result, "there was no more data to append to %s", name)
	}
	return a.printResult(result, "appended to %s; its tail is %s", name, next)
}

// runWithID sends the whole input as one append, because an ID covers one append.
func (a *streamAppend) runWithID(ctx context.Context, name string, words []string) error {
	if a.id == "" || len(a.id) > stream.MessageIDBytesMax {
		return fmt.Errorf("--id: use 1 to %d bytes", stream.MessageIDBytesMax)
	}
	if _, err := a.check(); err != nil {
		return err
	}
	c, err := a.connect(ctx)
	if err != nil {
		return err
	}
	if err := a.prepareStream(ctx, c, name); err != nil {
		return explainMissingStream(err, name, creationAdvice(name))
	}
	data, err := a.readWhole(ctx, words)
	if err != nil {
		return err
	}
	if err := a.createIfMissing(ctx, c, name); err != nil {
		return err
	}
	info, err := c.AppendWithInfo(ctx, name, data, client.AppendOptions{ID: a.id, ContentType: a.contentType, Seq: a.seq,
		IfMatch: a.ifMatch, Close: a.close, Checkpoint: a.checkpoint, Labels: a.labels})
	if err != nil {
		return explainMissingStream(err, name, creationAdvice(name))
	}
	info.ContentType = a.contentType
	if info.Duplicate {
		return a.printResult(info, "duplicate: %s already has this ID; its tail is %s", name, info.Next)
	}
	return a.printResult(info, "appended to %s; its tail is %s", name, info.Next)
}

// readWhole returns the input as the body of one append.
func (a *streamAppend) readWhole(ctx context.Context, words []string) ([]byte, error) {
	opened, _, err := a.openInput(ctx, a.file, words)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	var in io.Reader = opened
	if isJSON(a.contentType) {
		in = textfile.NewReader(in)
	}
	data, err := io.ReadAll(io.LimitReader(in, settings.BodyBytesMax+1))
	switch {
	case isInterrupted(ctx, err):
		return nil, interruptedError(0)
	case len(data) > settings.BodyBytesMax:
		return nil, errors.New("the data does not fit into one append, as --id requires; use --producer")
	case err == nil && isJSON(a.contentType):
		err = checkDocument(data)
	}
	return data, err
}

func creationAdvice(name string) string {
	return "add --create, or create it with `" + shell.Command("mainstem stream create", name) + "`"
}

// createIfMissing creates the stream if --create is set. Later calls do nothing.
func (a *streamAppend) createIfMissing(ctx context.Context, c *client.Client, name string) error {
	if !a.createMissing {
		return nil
	}
	a.createMissing = false
	info, created, err := c.Create(ctx, name, client.CreateOptions{ContentType: a.contentType})
	if err != nil && exitCode(err) != exitConflict { // A conflict means that it exists with other properties.
		return err
	}
	if a.contentType = cmp.Or(a.contentType, info.ContentType); created {
		a.note("created %s with the content type %s", name, a.contentType)
	}
	return nil
}

// prepareStream determines the content type of the data. For JSON, it leaves --create to the first append, so that
// invalid input creates no stream. Lines from a pipe can begin much later, and readers need the stream before.
func (a *streamAppend) prepareStream(ctx context.Context, c *client.Client, name string) error {
	if a.contentType = contentTypeOf(a.contentType); isJSON(a.contentType) && (!a.lines || a.file != "") {
		return nil
	}
	if err := a.createIfMissing(ctx, c, name); err != nil {
		return err
	}
	if a.contentType != "" {
		return nil
	}
	info, err := c.Head(ctx, name)
	if rejectionOf(err).Status == http.StatusForbidden {
		return fmt.Errorf("look up the stream's content type: %w; to append without reading, pass --content-type", err)
	}
	a.contentType = info.ContentType
	return err
}

// explainMissingStream returns an error with a solution for the command line if the stream does not
// exist, and other errors unchanged.
func explainMissingStream(err error, name, solution string) error {
	e := rejectionOf(err)
	if e.Status != http.StatusNotFound || e.Reason == "NO_ROUTE" {
		return err
	}
	detail := fmt.Sprintf("the stream %s does not exist; %s", name, solution)
	return &client.Error{Status: e.Status, Reason: e.Reason, Detail: detail}
}

// readsTerminal reports whether the data can come from a terminal.
func (a *streamAppend) readsTerminal() bool { return a.file == "" && isTerminal(a.in) }

// isInterrupted reports whether a signal has ended the upload. err is the result of a read of the input.
func isInterrupted(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, errInterrupted)
}

// interruptedError returns the error of an append that the user has ended.
func interruptedError(appended int64) error {
	if appended == 0 {
		return errors.New("interrupted; no data was appended")
	}
	return fmt.Errorf("interrupted; the first %d bytes of the input were appended", appended)
}

// upload is one run of `stream append`.
type upload struct {
	*streamAppend
	pipe    *pipe // nil for other input
	client  *client.Client
	writer  *client.Writer
	state   transfer // begins with the progress of earlier runs
	bar     progress
	next    string // tail after the last append of this run; "" before the first one
	earlier earlierRuns
	isPlain bool // Appends bypass the writer.
}

func (u *upload) batchesOf(in io.Reader) batches {
	b := batches{in: in, bytesMax: int(u.state.BatchBytes), lines: u.lines, full: u.resume != "" || u.seq != ""}
	// The server checks the epoch and the number of an append in one step, but knows nothing about its lines. So
	// --producer needs the same batches in each run.
	if u.pipe != nil && !b.full && u.producer == "" {
		// Another writer, or the next run, would append to an unfinished line. A lease ends the stream with this run.
		// Part of a record is never useful, so NDJSON and its relatives are excluded as well as JSON.
		showsBars := u.lease > 0 && !strings.Contains(strings.ToLower(u.contentType), "json")
		b.live = &liveSplitter{isText: strings.HasPrefix(u.contentType, "text/"), showsBars: showsBars}
	}
	return b
}

// send appends the input, and returns the tail.
func (u *upload) send(ctx context.Context, input batches) (next string, err error) {
	if err := u.openWriter(ctx); err != nil {
		return "", err
	}
	defer func() { u.endWriter(err) }()
	defer u.reportSkipped()
	u.bar = newProgress(u.progress, u.quiet || u.readsTerminal(), u.state.Size, u.state.Position)
	defer u.bar.end()
	if err := u.askForEarlierRuns(); err != nil {
		return "", err
	}
	switch {
	case u.seq != "" && u.state.Size > int64(input.bytesMax) && (u.lines || !isJSON(u.contentType)):
		err = errSeveralAppends
	case !isJSON(u.contentType):
		err = u.sendBytes(ctx, input)
	case u.lines:
		err = u.sendLines(ctx, input)
	default:
		err = u.sendDocument(ctx, input)
	}
	if err == nil && u.pipe != nil && u.pipe.hasSignal() { // It has ended the other program before it has arrived here.
		err = interruptedError(u.state.Position)
	} else if err == nil {
		err = u.finish(ctx)
	}
	if err != nil {
		return "", err
	}
	return u.next, removeTransfer(u.resume)
}

// finish executes the flags that apply after the last append.
func (u *upload) finish(ctx context.Context) error {
	name := u.state.Stream
	err := u.createIfMissing(ctx, u.client, name) // The input can be empty.
	switch {
	case err != nil:
		return err
	case u.lease > 0:
		if err = u.writer.CloseWithLabels(u.labels); err == nil {
			var tail client.Info
			tail, err = u.writer.Flush()
			u.next = tail.Next
		}
		return err
	case u.close:
		u.next, err = u.client.Append(ctx, name, nil, client.AppendOptions{Close: true, IfMatch: u.ifMatch, Labels: u.labels})
		if err != nil {
			return err
		}
		return u.confirmLabels(ctx, u.client, name, u.labels, closedBefore)
	case u.next == "" && u.state.Position == 0:
		return u.confirmLabels(ctx, u.client, name, u.labels, "the input is empty")
	}
	return nil
}

// sendBytes appends the input without any change.
func (u *upload) sendBytes(ctx context.Context, input batches) error {
	stored := 0
	if u.state.Position > 0 && input.lines {
		rest := bufio.NewReaderSize(input.in, inputBufferSize)
		next, _, err := skipLines(rest, u.state.Position)
		if err != nil {
			return err
		}
		input.in, stored = rest, next-1
	} else if u.state.Position > 0 {
		if _, err := input.in.(io.Seeker).Seek(u.state.Position, io.SeekStart); err != nil {
			return err
		}
	}
	for batch, err := range input.all() {
		if isInterrupted(ctx, err) {
			return interruptedError(u.state.Position)
		}
		if u.state.Position == 0 && strings.HasPrefix(u.contentType, "text/") && textfile.HasMark(batch) {
			u.note("warning: the input has a byte order mark and may be UTF-16, and the stream stores its bytes unchanged")
		}
		if err == nil && input.lines {
			var count int
			count, err = u.appendParts(ctx, partsBatch{parts: slices.Collect(bytes.Lines(batch)), before: stored,
				join: func(lines [][]byte) []byte { return slices.Concat(lines...) }})
			if err == nil && !bytes.HasSuffix(batch, []byte("\n")) { // The next batch continues the line.
				count--
			}
			stored += count
		} else if err == nil {
			err = u.append(ctx, batch)
		}
		if migrate.IsBodyTooLarge(err) && !input.lines {
			return fmt.Errorf("%w; appended %d bytes; set --batch-size to the limit of the server", err, u.state.Position)
		} else if err != nil && input.lines {
			return u.stoppedAt(err, stored+1, stored)
		} else if err != nil {
			return err
		}
		if err := u.advance(len(batch)); err != nil {
			return err
		}
	}
	return nil
}

var errSeveralAppends = errors.New("the data does not fit into one append, as --seq requires; increase --batch-size")

// nextProducer returns the producer of the next append, or nil.
func (u *upload) nextProducer() *client.Producer {
	if u.producer == "" {
		return nil
	}
	return &client.Producer{ID: u.producer, Epoch: u.epoch, Seq: u.state.Seq}
}

// append sends one request.
func (u *upload) append(ctx context.Context, data []byte) error {
	isRepeated := u.state.Seq < u.earlier.appends
	err := u.appendAs(ctx, u.nextProducer(), data)
	if err == nil && isRepeated {
		u.earlier.skippedBytes += len(data)
	}
	return err
}

func (u *upload) appendAs(ctx context.Context, producer *client.Producer, data []byte) error {
	if u.seq != "" && u.state.Seq > 0 {
		return errSeveralAppends
	}
	if err := u.createIfMissing(ctx, u.client, u.state.Stream); err != nil {
		return err
	}
	options := client.AppendOptions{ContentType: u.contentType, Seq: u.seq, IfMatch: u.ifMatch, Producer: producer}
	if u.next == "" && u.state.Position == 0 {
		options.Checkpoint = u.checkpoint
		if !u.close {
			options.Labels = u.labels
		}
	}
	next, err := u.request(ctx, data, options)
	if err != nil {
		return err
	}
	if u.pipe != nil {
		u.pipe.noteProgress()
	}
	u.next = next
	u.state.Seq++
	if u.ifMatch != "" {
		u.ifMatch = next // The next batch must follow directly.
	}
	return nil
}

// request sends one append, and returns the tail.
func (u *upload) request(ctx context.Context, data []byte, options client.AppendOptions) (next string, err error) {
	// The writer of a pipe can outlast any outage, but for that it leaves a producer in the stream. After the end of the
	// input, it would not wait for long anyway.
	if u.producer == "" && u.lease == 0 && u.pipe != nil && u.pipe.hasEnded() {
		u.isPlain = true
	}
	if !u.isPlain {
		tail, err := u.writer.Append(data, options)
		if u.producer != "" || rejectionOf(err).Reason != "TOO_MANY_PRODUCERS" {
			return tail.Next, err
		}
		u.note("warning: %v; the command continues, but may be unable to repeat an append after a failure", err)
		u.isPlain = true
	}
	return u.client.Append(ctx, u.state.Stream, data, options)
}

// advance records that more bytes of the input are stored.
func (u *upload) advance(size int) error {
	u.state.Position += int64(size)
	u.bar.set(u.state.Position)
	return u.state.save(u.resume)
}
