package client

// The functions in this file run on the goroutine of a batch, without consumer.mu.

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"mainstem/internal/tasks"
)

const unreadableRemedy = "so consumers cannot read it; exclude it with `mainstem subscription set-patterns`, " +
	"which asks before it drops the stream's backlog"

// read returns messages from the start of a batch, or none to give the stream back. A failed request counts no attempt,
// so that an outage sends no message to a dead-letter stream.
func (w *worker) read(ctx context.Context, b *batch) [][]byte {
	switch chunk, err := w.readChunk(ctx, b); {
	case err == nil:
		messages, first, err := indexedMessages(chunk)
		if err != nil {
			w.fail(b, fmt.Errorf("read %s: %w", b.Stream, err), nil)
			return nil
		}
		if first <= b.Index && b.Index-first < uint64(len(messages)) {
			return messages[b.Index-first:]
		}
	case ctx.Err() != nil, errors.Is(err, ErrNotFound), errors.Is(err, ErrGone):
	case isDenied(err):
		w.deny(err)
	default:
		w.report(fmt.Errorf("read %s: %w", b.Stream, err), nil)
	}
	_ = tasks.Sleep(ctx, ackInterval) // The next fetch can return the same batch.
	return nil
}

// readChunk returns whole appends, so the chunk can have more messages than the batch.
func (w *worker) readChunk(ctx context.Context, b *batch) (Chunk, error) {
	target, err := w.client.urlOf(b.Stream)
	if err != nil {
		return Chunk{}, err
	}
	target += fmt.Sprintf("?offset=%s&indexes=%d-%d", url.QueryEscape(b.Offset), b.Index, b.NextIndex)
	h, data, err := w.client.getWhole(ctx, target)
	if err == nil && h.Get("Stream-Next-Offset") == "" {
		err = errors.New("the response is not from Mainstem; check the URL")
	}
	return chunkFromHeader(h, data), err
}

// endOfAppend returns the first boundary between appends at or after index, but at most end.
func (w *worker) endOfAppend(ctx context.Context, name string, index, end uint64) uint64 {
	for from := index; from < end; {
		limit := min(end-from, describedMax)
		appends, err := w.client.PageAppends(ctx, name, AtIndex(from+limit), int(limit))
		if err != nil {
			return index // The next worker continues here.
		}
		switch i := slices.IndexFunc(appends, func(a AppendInfo) bool { return a.Index+a.Messages >= index }); {
		case i < 0: // A long append appears in a later page.
			from += describedMax
		case appends[i].Index > index: // The size limit has cut off the start of the page.
			from, end = index, appends[i].Index
		case appends[i].Index == index:
			return index
		default:
			return min(appends[i].Index+appends[i].Messages, end)
		}
	}
	return end
}

// indexedMessages returns the messages of a chunk, and the index of the first one.
func indexedMessages(chunk Chunk) (messages [][]byte, first uint64, err error) {
	if !isJSON(chunk.ContentType) {
		return nil, 0, errors.New("it is not a JSON stream, " + unreadableRemedy)
	}
	if chunk.NextIndex == nil {
		return nil, 0, errors.New("the stream is compacted, " + unreadableRemedy)
	}
	for text, err := range chunk.Messages() {
		if err != nil {
			return nil, 0, err
		}
		messages = append(messages, text)
	}
	return messages, *chunk.NextIndex - uint64(len(messages)), nil
}
