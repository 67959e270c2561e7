package client

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"mainstem/internal/tasks"
)

const unreadableRemedy = "so consumers cannot read it; delete it and keep such streams outside the pattern, " +
	"or run `mainstem subscription skip ID STREAM --offset now` after each write"

// read returns messages from the start of the batch, or none to give the stream back.
func (b *batch) read(ctx context.Context) [][]byte {
	if chunk, err := b.readChunk(ctx); err != nil {
		b.readFailed(ctx, err)
	} else if messages, first, err := indexedMessages(chunk); err != nil {
		b.fail(fmt.Errorf("read %s: %w", b.Stream, err), nil)
		return nil
	} else if first <= b.Index && b.Index-first < uint64(len(messages)) {
		return messages[b.Index-first:]
	}
	_ = tasks.Sleep(ctx, ackInterval) // The next fetch can return the same batch.
	return nil
}

// readChunk can return more than the batch, because an older node ignores the parameter indexes.
func (b *batch) readChunk(ctx context.Context) (Chunk, error) {
	c := b.worker.client
	target, err := c.urlOf(b.Stream)
	if err != nil {
		return Chunk{}, err
	}
	h, data, err := c.getWhole(ctx, fmt.Sprintf("%s?offset=%s&indexes=%d-%d", target, url.QueryEscape(b.Offset), b.Index, b.NextIndex))
	if err == nil && h.Get("Stream-Next-Offset") == "" {
		err = errors.New("the response is not from Mainstem; check the URL")
	}
	return chunkFromHeader(h, data), err
}

// readFailed counts no attempt, so that an outage sends no message to a dead-letter stream.
func (b *batch) readFailed(ctx context.Context, err error) {
	switch w := b.worker; {
	case ctx.Err() != nil, errors.Is(err, ErrNotFound), errors.Is(err, ErrGone):
	case isDenied(err):
		w.mu.Lock()
		defer w.mu.Unlock()
		w.denial = err
		w.stop()
	default:
		w.report(fmt.Errorf("read %s: %w", b.Stream, err), nil)
	}
}

// endOfAppend returns the first boundary between appends at or after index, but at most end.
func (b *batch) endOfAppend(ctx context.Context, index, end uint64) uint64 {
	for from := index; from < end; {
		limit := min(end-from, describedMax)
		appends, err := b.worker.client.PageAppends(ctx, b.Stream, AtIndex(from+limit), int(limit))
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
