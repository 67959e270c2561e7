package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// controlEvent is the data of the event that follows each data event (§5.8).
type controlEvent struct {
	Next      string  `json:"streamNextOffset"`
	NextIndex *uint64 `json:"streamNextIndex"`
	Cursor    string  `json:"streamCursor"`
	UpToDate  bool    `json:"upToDate"`
	Closed    bool    `json:"streamClosed"`

	CloseReason string `json:"streamCloseReason"`
	CloseWill   bool   `json:"streamCloseWill"`
}

var errNoEvents = errors.New("the server has sent no event")

// readEvents passes on the chunks of one SSE response. Data counts only together with its control event, so a
// response can end at any byte. The error is an *interruptedError if the response had no chunk.
func (r *reader) readEvents(ctx context.Context) error {
	res, err := r.client.do(ctx, request{method: http.MethodGet, url: r.url("sse"), idempotent: true, isLive: true})
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if !strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
		return fmt.Errorf("the response to GET %s is no event stream; use Follow", res.Request.URL.Redacted())
	}
	isBase64 := res.Header.Get("Stream-Sse-Data-Encoding") == "base64"
	events := bufio.NewReader(res.Body)
	var data [][]byte // of the events since the last control event
	for hasChunks := false; !r.isDone; {
		kind, text, err := nextEvent(events)
		switch {
		case err != nil && hasChunks:
			return nil
		case errors.Is(err, io.EOF):
			return &interruptedError{errNoEvents}
		case err != nil:
			return &interruptedError{err}
		case kind == "data":
			data = append(data, text)
		case kind == "control":
			chunk, err := r.chunkOfEvents(data, text, isBase64)
			if err != nil {
				return err
			}
			r.deliver(chunk)
			data, hasChunks = nil, true
		}
	}
	return nil
}

// chunkOfEvents returns the chunk that a read without SSE would return.
func (r *reader) chunkOfEvents(data [][]byte, control []byte, isBase64 bool) (Chunk, error) {
	var c controlEvent
	if json.Unmarshal(control, &c) != nil || c.Next == "" {
		return Chunk{}, errors.New("the server has sent a control event without an offset")
	}
	chunk := Chunk{ContentType: r.contentType, Next: c.Next, UpToDate: c.UpToDate, Closed: c.Closed,
		Index: r.nextIndex, NextIndex: c.NextIndex, cursor: c.Cursor}.withCloseReason(c.CloseReason, c.CloseWill)
	for _, text := range data {
		var err error
		switch {
		case isBase64:
			chunk.Data, err = base64.StdEncoding.AppendDecode(chunk.Data, text) // It ignores line breaks.
		case isJSON(r.contentType) && len(chunk.Data) > 0:
			chunk.Data = joinArrays(chunk.Data, text)
		default:
			chunk.Data = append(chunk.Data, text...)
		}
		if err != nil {
			return Chunk{}, fmt.Errorf("decode a data event: %w", err)
		}
	}
	return chunk, nil
}

// joinArrays returns one JSON array with the messages of two.
func joinArrays(a, b []byte) []byte {
	var messages [][]byte
	for _, array := range [][]byte{a, b} {
		inner := bytes.TrimSuffix(bytes.TrimPrefix(bytes.TrimSpace(array), []byte("[")), []byte("]"))
		if len(bytes.TrimSpace(inner)) > 0 {
			messages = append(messages, inner)
		}
	}
	return arrayOf(messages)
}

func arrayOf(messages [][]byte) []byte {
	return fmt.Appendf(nil, "[%s]", bytes.Join(messages, []byte(",")))
}

// nextEvent returns the next complete event of a response whose lines end with LF or CRLF. The error is io.EOF at
// its end.
func nextEvent(in *bufio.Reader) (kind string, data []byte, err error) {
	for {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return "", nil, err
		}
		line = bytes.TrimRight(line, "\r\n")
		if len(line) == 0 {
			return kind, bytes.TrimSuffix(data, []byte("\n")), nil
		}
		field, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(field) {
		case "event":
			kind = string(value)
		case "data":
			data = append(append(data, value...), '\n')
		}
	}
}
