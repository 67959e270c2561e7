package cli

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"mainstem/client"
)

// This file implements --until of `stream read`.

// readFunc has the signature of client.Client.Read.
type readFunc func(ctx context.Context, name, offset string) iter.Seq2[client.Chunk, error]

var (
	errRemovedMeanwhile = errors.New("a trim or retention has removed messages during the read; repeat the command")
	errNoIndexes        = errors.New("--until needs message indexes, which a compacted stream lacks; " +
		"read it without this flag, or choose a pattern that does not match it")
)

// reader returns the read that --follow and --until select.
func (r *streamRead) reader(c *client.Client) (readFunc, error) {
	if r.follow {
		return c.Follow, nil
	}
	if !r.start.isSet("until") {
		return c.Read, nil
	}
	until, err := r.start.parseTime("until", r.until)
	if err != nil {
		return nil, err
	}
	// The start reports an invalid --since.
	if since, err := r.start.parseTime("since", r.start.since); err == nil && until.Before(since) {
		return nil, errors.New("--until is earlier than --since; a duration counts back from now, as in --since 2h --until 1h")
	}
	return readUntil(c, until), nil
}

// readUntil returns a read that ends before the first append at or after a time.
func readUntil(c *client.Client, until time.Time) readFunc {
	return func(ctx context.Context, name, offset string) iter.Seq2[client.Chunk, error] {
		return func(yield func(client.Chunk, error) bool) {
			end, err := c.ReadPage(ctx, name, client.Since(until), 1)
			if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Reason == "NO_NUMBERS" {
				err = errNoIndexes
			}
			if err != nil {
				yield(client.Chunk{}, err)
				return
			}
			for chunk, err := range c.Read(ctx, name, offset) {
				if err == nil && (chunk.Index == nil || chunk.NextIndex == nil || end.NextIndex == nil) {
					err = errNoIndexes
				}
				switch {
				case err != nil:
					yield(client.Chunk{}, err)
				case *chunk.NextIndex < *end.NextIndex:
					if yield(chunk, nil) {
						offset = chunk.Next
						continue
					}
				case *chunk.NextIndex == *end.NextIndex:
					yield(chunk, nil)
				case *chunk.Index >= *end.NextIndex: // A --resume file must stay where it is.
					yield(client.Chunk{ContentType: chunk.ContentType, Next: offset}, nil)
				default:
					yieldBetween(ctx, c, name, *chunk.Index, end, yield)
				}
				return
			}
		}
	}
}

// yieldBetween yields the appends from an index to the end of a page. A chunk that goes beyond this end cannot simply
// be cut, because it does not show where its appends begin.
func yieldBetween(ctx context.Context, c *client.Client, name string, index uint64, page client.Page, yield func(client.Chunk, error) bool) {
	chunks := []client.Chunk{page.Chunk}
	for page.Index != nil && *page.Index > index {
		var err error
		page, err = c.ReadPage(ctx, name, page.Start, int(*page.Index-index))
		if errors.Is(err, client.ErrGone) || err == nil && page.Start == page.Next {
			err = errRemovedMeanwhile
		}
		if err != nil {
			yield(client.Chunk{}, err)
			return
		}
		chunks = append(chunks, page.Chunk)
	}
	for _, chunk := range slices.Backward(chunks) {
		if !yield(chunk, nil) {
			return
		}
	}
}
