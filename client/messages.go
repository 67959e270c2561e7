package client

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"

	"mainstem/stream"
)

const jsonType = "application/json"

var errNoArray = errors.New("the response for a JSON stream is not a JSON array")

// Messages decodes the chunks of a JSON stream, which Read, Follow or FollowSSE returns:
//
//	for note, err := range client.Messages[Note](c.Follow(ctx, "notes", client.Start)) {
//
// If the read starts at AtIndex, the sequence begins at exactly that message. It ends at the first error, which
// includes a message that cannot be decoded into T. To skip such messages, or to save offsets, iterate over the
// chunks and use Chunk.Messages.
//
// If the writer failed or died without a will, the last message is followed by an error that matches
// ErrWriterFailed.
func Messages[T any](chunks iter.Seq2[Chunk, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		if err := decodeMessages(chunks, yield); err != nil {
			var none T
			yield(none, err)
		}
	}
}

func decodeMessages[T any](chunks iter.Seq2[Chunk, error], yield func(T, error) bool) error {
	for chunk, err := range chunks {
		if err != nil {
			return err
		}
		if chunk.ContentType != "" && !isJSON(chunk.ContentType) {
			return fmt.Errorf("the stream has the content type %s and no JSON messages; use the data of its chunks", chunk.ContentType)
		}
		for text, err := range chunk.Messages() {
			if err != nil {
				return err
			}
			if chunk.unwanted > 0 {
				chunk.unwanted--
				continue
			}
			var message T
			if err := json.Unmarshal(text, &message); err != nil {
				return fmt.Errorf("decode a message before the offset %s: %w", chunk.Next, err)
			}
			if !yield(message, nil) {
				return nil
			}
		}
		if err := chunk.Err(); err != nil {
			return err
		}
	}
	return nil
}

// Messages yields the raw JSON of each message in the chunk. For other content types, it yields all data at once.
// The yielded slices share memory with Data. The sequence ends at the first error.
func (c Chunk) Messages() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		switch {
		case len(c.Data) == 0:
		case !isJSON(c.ContentType):
			yield(c.Data, nil)
		default:
			rest, err := cutArray(c.Data, func(message []byte) bool { return yield(message, nil) })
			if len(rest) > 0 {
				err = errNoArray
			}
			if err != nil {
				yield(nil, err)
			}
		}
	}
}

// cutArray passes each message of the array at the start of text to use, and returns the text after the array. It returns
// nothing if use returns false. Package json cannot do this: it counts the array towards its nesting limit.
func cutArray(text []byte, use func(message []byte) bool) (rest []byte, err error) {
	rest, more := cutByte(text, '[')
	if !more {
		return nil, errNoArray
	}
	if after, empty := cutByte(rest, ']'); empty {
		return after, nil
	}
	for more {
		message, after, ok := stream.CutMessage(rest)
		if !ok {
			return nil, arrayError(text)
		}
		if !use(message) {
			return nil, nil
		}
		rest, more = cutByte(after, ',')
	}
	rest, closed := cutByte(rest, ']')
	if !closed {
		return nil, arrayError(text)
	}
	return rest, nil
}

// arrayError describes the fault of a malformed array.
func arrayError(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	for _, _ = d.Token(); d.More(); { // The caller has seen the opening bracket.
		err := d.Decode(new(json.RawMessage))
		if errors.Is(err, io.EOF) { // Callers could mistake it for the end of the stream.
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return fmt.Errorf("the response for a JSON stream has an invalid message: %w", err)
		}
	}
	return errNoArray
}

// cutByte removes c and the white space around it from the start of text, and reports whether c was there.
func cutByte(text []byte, c byte) (rest []byte, found bool) {
	const space = " \t\r\n"
	rest, found = bytes.CutPrefix(bytes.TrimLeft(text, space), []byte{c})
	return bytes.TrimLeft(rest, space), found
}

func isJSON(contentType string) bool {
	mediaType, _, _ := strings.Cut(contentType, ";")
	return strings.EqualFold(strings.TrimSpace(mediaType), jsonType)
}
