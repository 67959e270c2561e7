package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
	"mainstem/node/settings"
	"mainstem/stream"
)

// readStart holds the flags that select the start of `stream read` and `stream tail`.
type readStart struct {
	offset, last, lastLines, since, checkpoint string

	isSet func(flag string) bool // An empty value often comes from a missing shell variable, and is an error.
	now   time.Time              // Durations count back from it, so that all streams of a pattern get the same range.

	firstIndex  uint64 // of the first message to print; its append can begin earlier
	wantedIndex uint64 // of the message that a position in --offset names; 0 for none
	extraBytes  int    // before the first line to print; its append can begin earlier
}

func (r *readStart) addFlags(cmd *cobra.Command, from string) {
	f := cmd.Flags()
	r.isSet, r.now = f.Changed, time.Now()
	f.StringVar(&r.offset, "offset", from, "first `OFFSET`: -1 for the start of the stream, now for its tail, "+
		"an offset from the server, or a position such as index:4200")
	f.StringVarP(&r.last, "last", "n", "", "begin with the last `N` messages; without JSON, each append is a message")
	f.StringVar(&r.lastLines, "last-lines", "", "begin with the last `N` lines of a text stream (Mainstem only)")
	f.StringVar(&r.since, "since", "", "begin at a `TIME`: a duration before now, such as 1h, or 2026-12-26T10:00:00Z")
	f.StringVar(&r.checkpoint, "checkpoint", "", "begin at the checkpoint with this `NAME`, or at the start if there is none")
	cmd.MarkFlagsMutuallyExclusive("offset", "since", "checkpoint", "last-lines")
	cmd.MarkFlagsMutuallyExclusive("last", "last-lines")
}

// position returns the offset or the position that the flags select.
func (r *readStart) position(ctx context.Context, c *client.Client, name string) (string, error) {
	start, err := r.earliest()
	if err != nil {
		return "", err
	}
	if r.isSet("last-lines") {
		return r.startOfLastLines(ctx, c, name)
	}
	if !r.isSet("last") {
		r.wantedIndex = indexOfPosition(ctx, c, name, start)
		return start, nil
	}
	n, err := strconv.ParseUint(r.last, 10, 53)
	if err != nil {
		return "", errors.New("--last: use a number of messages, such as 10")
	}
	last, err := r.lastMessages(ctx, c, name, n)
	if err != nil || !r.isSet("offset") && !r.isSet("since") && !r.isSet("checkpoint") {
		return last, err
	}
	for chunk, err := range c.Read(ctx, name, start) {
		if err != nil || chunk.Index != nil && *chunk.Index >= r.firstIndex {
			return start, err
		}
		break
	}
	return last, nil
}

// indexOfPosition returns the number of the message that index:, key: or tail: names, and otherwise 0. It leaves errors to
// the read.
func indexOfPosition(ctx context.Context, c *client.Client, name, position string) uint64 {
	p, _ := stream.ParsePosition(position)
	switch {
	case p != nil && (p.Kind == stream.IndexPosition || p.Kind == stream.KeyPosition):
		return p.Number
	case p != nil && p.Kind == stream.TailPosition:
		if info, err := c.Head(ctx, name); err == nil && info.NextIndex != nil {
			return *info.NextIndex - min(p.Number, *info.NextIndex)
		}
	}
	return 0
}

// noteEarlier explains why the first chunk begins before the position in --offset.
func (r *readStart) noteEarlier(chunk *client.Chunk, note func(string, ...any)) {
	if chunk.Index != nil && *chunk.Index < r.wantedIndex {
		note("note: the output begins with the earlier message %d, because message %d is in the same append",
			*chunk.Index, r.wantedIndex)
	}
	r.wantedIndex = 0
}

// earliest returns the start that all flags except --last select.
func (r *readStart) earliest() (string, error) {
	switch {
	case r.isSet("since"):
		at, err := r.parseTime("since", r.since)
		return client.Since(at), err
	case r.isSet("checkpoint") && r.checkpoint == "":
		return "", errors.New("--checkpoint: the name is empty; use a name such as answer")
	case r.checkpoint != "":
		return client.AtCheckpoint(r.checkpoint), checkCheckpointFlag(r.checkpoint)
	}
	return r.offset, nil
}

// isAfterLastWrite reports whether a listing shows that --since selects nothing in a stream, so that it needs no read.
// A stream without a time can still have messages: those that it has inherited, or compacted ones.
func (r *readStart) isAfterLastWrite(info client.Info) bool {
	since, err := r.parseTime("since", r.since)
	lastWrite, isKnown := stream.ParseTime(info.LastWriteAt)
	return err == nil && isKnown && stream.TimeOf(lastWrite) < stream.TimeOf(since)
}

// parseTime parses the value of a flag that takes a time, or a duration before now.
func (r *readStart) parseTime(flag, value string) (time.Time, error) {
	if at, ok := stream.ParseTime(value); ok {
		return at, nil
	}
	if age, err := settings.ParseDuration(value); err == nil && age >= 0 {
		return r.now.Add(-age), nil
	}
	return time.Time{}, fmt.Errorf("--%s: use a duration such as 1h, %s", flag, stream.TimeExamples)
}

// lastMessages returns the position of the last n messages, and sets firstIndex. The position tail: alone
// does not tell how many messages of the first append to omit.
func (r *readStart) lastMessages(ctx context.Context, c *client.Client, name string, n uint64) (string, error) {
	info, err := c.Head(ctx, name)
	if err != nil {
		return "", explainMissingStream(err, name, "`mainstem stream list` shows all streams")
	}
	if info.NextIndex == nil { // The server explains why.
		return client.Last(n), nil
	}
	r.firstIndex = *info.NextIndex - min(n, *info.NextIndex)
	position := client.AtIndex(r.firstIndex)
	if info.Earliest != "" {
		if rejectionOf(checkReadable(ctx, c.Read, name, position)).Status == http.StatusGone {
			return client.Start, nil
		}
	}
	return position, nil
}

// startOfLastLines returns the offset of the append in which the lines of --last-lines begin, and sets extraBytes.
func (r *readStart) startOfLastLines(ctx context.Context, c *client.Client, name string) (string, error) {
	const appendsPerPageMax = 1000
	n, err := strconv.ParseUint(r.lastLines, 10, 53)
	if err != nil {
		return "", errors.New("--last-lines: use a number of lines, such as 10")
	}
	for before := client.Now; ; {
		page, err := c.ReadPage(ctx, name, before, int(min(n+1, appendsPerPageMax)))
		switch {
		case before != client.Now && errors.Is(err, client.ErrGone): // Retention has removed the older lines.
			return client.Start, nil
		case err != nil:
			return "", explainMissingStream(err, name, "`mainstem stream list` shows all streams")
		case isJSON(page.ContentType): // Each message is printed as a line.
			return r.lastMessages(ctx, c, name, n)
		case n == 0 || len(page.Data) == 0:
			return page.Next, nil
		}
		text := page.Data
		if before == client.Now { // The last newline begins no line.
			text = bytes.TrimSuffix(text, []byte("\n"))
		}
		for i := bytes.LastIndexByte(text, '\n'); i >= 0; i = bytes.LastIndexByte(text[:i], '\n') {
			if n--; n == 0 {
				r.extraBytes = i + 1
				return page.Start, nil
			}
		}
		before = page.Start
	}
}

// omitEarlier removes extraBytes from the first chunks, and the JSON messages before firstIndex from the first one.
func (r *readStart) omitEarlier(chunk *client.Chunk) error {
	extra := min(r.extraBytes, len(chunk.Data))
	chunk.Data, r.extraBytes = chunk.Data[extra:], r.extraBytes-extra
	first := r.firstIndex
	if r.firstIndex = 0; chunk.Index == nil || *chunk.Index >= first || !isJSON(chunk.ContentType) {
		return nil
	}
	var kept [][]byte
	index := *chunk.Index
	err := migrate.EachMessage(jsonType, chunk.Data, func(message []byte) error {
		if index++; index > first {
			kept = append(kept, message)
		}
		return nil
	})
	chunk.Data = fmt.Appendf(nil, "[%s]", bytes.Join(kept, []byte(",")))
	return err
}

func checkCheckpointFlag(name string) error {
	if err := stream.CheckCheckpointName(name); err != nil && name != "" {
		return fmt.Errorf("--checkpoint: %w", err)
	}
	return nil
}
