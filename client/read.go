package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"time"

	"mainstem/internal/tasks"
)

// Offsets that are valid for every stream.
const (
	Start = "-1"  // before the first data
	Now   = "now" // at the tail
)

// Chunk is the part of a stream that one response contains.
type Chunk struct {
	Data        []byte // a JSON array of messages if ContentType is application/json
	ContentType string
	Next        string // offset after the chunk
	UpToDate    bool   // the chunk ends at the tail
	Closed      bool   // the stream is closed, and the chunk ends at its tail

	// Index and NextIndex are the numbers of the first message and of the message at Next. They are nil if
	// the stream has no numbers.
	Index, NextIndex *uint64

	noLeader bool   // the node could not confirm that its replica is current
	cursor   string // for the next long-poll
}

// Read returns the data of a stream from an offset or a position, such as Last(10), to the tail, in chunks.
//
// A chunk whose transfer is interrupted is read again, so that the sequence contains all data once
// and in order. If a request fails, the sequence ends with the error. The caller can then continue
// from the Next of the last chunk. If no node has a leader, the sequence ends with ErrStale after the
// available data, unless Config.AllowStale is set.
func (c *Client) Read(ctx context.Context, name, offset string) iter.Seq2[Chunk, error] {
	return c.chunks(ctx, name, offset, false)
}

// Follow is like Read, but waits for new data at the tail. The sequence ends when the stream is
// closed. It ends with an error when ctx ends. If a rule of the server has wait_for_creation, Follow waits
// for a missing stream. Its chunks have no data and no content type until then.
func (c *Client) Follow(ctx context.Context, name, offset string) iter.Seq2[Chunk, error] {
	return c.chunks(ctx, name, offset, true)
}

func (c *Client) chunks(ctx context.Context, name, offset string, follow bool) iter.Seq2[Chunk, error] {
	return func(yield func(Chunk, error) bool) {
		cursor, wait := "", follow && offset == Now
		lastSuccess := time.Now()
		leaderless := 0 // number of nodes that had neither a leader nor more data
		for {
			turn := c.turn.Load()
			chunk, err := c.readChunk(ctx, name, offset, cursor, wait)
			if follow && !wait && offset == Start && responseIn(err).Status == http.StatusNotFound {
				wait = true // A rule can let a long-poll wait for the stream.
				continue
			}
			if errors.As(err, new(*interruptedError)) && time.Since(lastSuccess) < c.retryTimeout &&
				tasks.Sleep(ctx, retryDelayMin) == nil {
				continue
			}
			if !yield(chunk, err) || err != nil || chunk.Closed || chunk.UpToDate && !follow {
				return
			}
			if chunk.noLeader && !chunk.UpToDate && chunk.Next == offset { // Only a leader can confirm the tail.
				switch leaderless++; {
				case follow:
					wait = true
				case c.turn.Load() != turn: // It is not known which node has responded.
					leaderless--
				case leaderless < len(c.nodes):
					c.leaveNode(turn)
				case c.allowStale && leaderless == len(c.nodes):
					c.readsLocally.Store(true)
				default:
					yield(Chunk{}, ErrStale)
					return
				}
			}
			wait = wait || chunk.UpToDate
			offset, cursor, lastSuccess = chunk.Next, chunk.cursor, time.Now()
		}
	}
}

// readChunk returns the data after an offset. If wait is true and there is no data, it waits for
// new data, for as long as the server allows.
func (c *Client) readChunk(ctx context.Context, name, offset, cursor string, wait bool) (Chunk, error) {
	target, err := c.urlOf(name)
	if err != nil {
		return Chunk{}, err
	}
	target += "?offset=" + url.QueryEscape(offset)
	if wait {
		target += "&live=long-poll"
		if cursor != "" {
			target += "&cursor=" + url.QueryEscape(cursor)
		}
	}
	header := http.Header{}
	if !wait && (offset == Start || offset == Now) {
		header.Set("Stream-Rules", "none") // Only a long-poll waits for the creation of the stream.
	}
	res, err := c.do(ctx, request{method: http.MethodGet, url: target, header: header, idempotent: true, canReadLocally: !wait})
	if err != nil {
		return Chunk{}, err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	if err != nil {
		return Chunk{}, &interruptedError{err}
	}
	h := res.Header
	if h.Get("Stream-Next-Offset") == "" {
		return Chunk{}, fmt.Errorf("the response to GET %s has no Stream-Next-Offset header", res.Request.URL.Redacted())
	}
	chunk := chunkFromHeader(h, data)
	chunk.UpToDate = chunk.UpToDate || res.StatusCode == http.StatusNoContent
	return chunk, nil
}

func chunkFromHeader(h http.Header, data []byte) Chunk {
	return Chunk{
		Index: indexFromHeader(h, "Stream-Index"), NextIndex: indexFromHeader(h, "Stream-Next-Index"),
		Data: data, ContentType: h.Get("Content-Type"), Next: h.Get("Stream-Next-Offset"),
		UpToDate: isTrue(h.Get("Stream-Up-To-Date")),
		Closed:   isTrue(h.Get("Stream-Closed")), cursor: h.Get("Stream-Cursor"),
		noLeader: h.Get("Stream-Staleness") != "",
	}
}

// interruptedError is the error of a response that ended before it was complete.
type interruptedError struct{ err error }

func (e *interruptedError) Error() string { return "the response was interrupted: " + e.err.Error() }
func (e *interruptedError) Unwrap() error { return e.err }
