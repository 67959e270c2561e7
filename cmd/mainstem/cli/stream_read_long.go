package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/client"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// This file implements --long and --pattern of `stream read`.

const (
	// streamsReadAhead is the number of streams that --pattern reads at once.
	streamsReadAhead = 16
	// describedAppendsMax is the server's limit for client.PageAppends.
	describedAppendsMax = 1000
	milliTimeLayout     = "2006-01-02T15:04:05.000Z"
)

var errNotJSON = errors.New("only JSON streams have messages to list; read the stream without --long")

// longLines returns a line for each message of a chunk, with its stream, its index and its append time.
func (r *streamRead) longLines(ctx context.Context, c *client.Client, name string, chunk client.Chunk) ([]byte, error) {
	if !isJSON(chunk.ContentType) {
		return nil, errNotJSON
	}
	var messages [][]byte
	for message, err := range chunk.Messages() {
		if err != nil {
			return nil, err
		}
		messages = append(messages, message)
	}
	var first uint64
	var appends []client.AppendInfo
	if chunk.NextIndex != nil && len(messages) > 0 { // A compacted stream has no indexes and times.
		first = *chunk.NextIndex - uint64(len(messages))
		var err error
		if appends, err = appendsSince(ctx, c, name, first, chunk.Next); err != nil {
			return nil, err
		}
	}
	var lines bytes.Buffer
	format, shownName := "%s\t%s\t%s\t", nameFor(r.out, name)
	if r.json {
		format, shownName = `{"stream":%q,"index":%s,"time":%s,"message":`, name // Names are ASCII.
	}
	for i, message := range messages {
		for len(appends) > 1 && appends[1].Index <= first+uint64(i) {
			appends = appends[1:]
		}
		index, at := r.describeMessage(appends, first+uint64(i))
		fmt.Fprintf(&lines, format, shownName, index, at)
		if err := json.Compact(&lines, message); err != nil {
			return nil, err
		}
		if r.json {
			lines.WriteByte('}')
		}
		lines.WriteByte('\n')
	}
	return lines.Bytes(), nil
}

// describeMessage returns the index and the time of a message in the first of the appends.
func (r *streamRead) describeMessage(appends []client.AppendInfo, index uint64) (indexText, timeText string) {
	unknown, layout := "-", milliTimeLayout
	if r.json {
		unknown, layout = "null", `"`+layout+`"`
	}
	if len(appends) == 0 || appends[0].Index > index {
		return unknown, unknown
	}
	return fmt.Sprint(index), appends[0].Time.In(time.UTC).Format(layout)
}

// appendsSince describes the appends from a message up to an offset. It omits those that a trim has just removed.
func appendsSince(ctx context.Context, c *client.Client, name string, index uint64, before string) (all []client.AppendInfo, err error) {
	for len(all) == 0 || all[0].Index > index {
		page, err := c.PageAppends(ctx, name, before, describedAppendsMax)
		if err != nil || len(page) == 0 {
			return all, err
		}
		all, before = slices.Concat(page, all), page[0].Start
	}
	return all, nil
}

// runPattern prints the JSON streams that match --pattern, in the order of their names.
func (r *streamRead) runPattern(ctx context.Context, c *client.Client, _ []string) (err error) {
	patterns, err := subs.Patterns{Include: r.patterns}.Checked()
	if err != nil {
		return fmt.Errorf("--pattern: %w", err)
	}
	read, err := r.reader(c)
	if err != nil {
		return err
	}
	out := &dataWriter{out: r.out}
	var w io.Writer = r.out
	if isTerminal(r.out) && !r.raw {
		w = out
	}
	g, ctx := errgroup.WithContext(ctx)
	streams := make(chan chan []byte, streamsReadAhead)
	var count, omitted uint64
	g.Go(func() error {
		defer close(streams)
		return eachMatch(ctx, c, patterns.Matcher(), func(info client.Info) error {
			if !isJSON(info.ContentType) {
				omitted++
				return nil
			}
			count++
			if r.start.isAfterLastWrite(info) {
				return nil
			}
			lines := make(chan []byte)
			g.Go(func() error { return r.sendLines(ctx, c, read, info.Name, lines) })
			return sendUnlessDone(ctx, streams, lines)
		})
	})
	g.Go(func() error {
		for lines := range streams {
			for text := range lines {
				if _, err := w.Write(text); err != nil {
					return err
				}
			}
		}
		return out.flush()
	})
	if err := g.Wait(); err != nil {
		return err
	}
	if omitted > 0 {
		r.note("omitted %s without JSON", withUnit(omitted, "stream"))
	}
	if count+omitted == 0 {
		return errors.New("no stream matches --pattern among those that you may read; check the pattern and the key")
	}
	r.note("read %s", withUnit(count, "stream"))
	return nil
}

func eachMatch(ctx context.Context, c *client.Client, patterns subs.Matcher, visit func(client.Info) error) error {
	for _, prefix := range patterns.Prefixes() {
		for info, err := range c.List(ctx, prefix, 0) {
			if err == nil && patterns.Match(stream.Name(info.Name)) {
				err = visit(info)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// sendLines reads one stream, and closes the channel. The stream can have been deleted since the listing.
func (r *streamRead) sendLines(ctx context.Context, c *client.Client, read readFunc, name string, lines chan<- []byte) (err error) {
	defer close(lines)
	defer func() {
		if errors.Is(err, client.ErrNotFound) {
			err = nil
		} else if err != nil {
			err = fmt.Errorf("read %s: %w", name, err)
		}
	}()
	start := r.start
	offset, err := start.position(ctx, c, name)
	if err != nil {
		return err
	}
	for chunk, err := range read(ctx, name, offset) {
		if err != nil {
			return err
		}
		if err := start.omitEarlier(&chunk); err != nil {
			return err
		}
		text, err := r.longLines(ctx, c, name, chunk)
		if err != nil {
			return err
		}
		if err := sendUnlessDone(ctx, lines, text); err != nil {
			return err
		}
	}
	return nil
}

func sendUnlessDone[T any](ctx context.Context, to chan<- T, value T) error {
	select {
	case to <- value:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
