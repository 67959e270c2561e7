package httpapi

import (
	"context"
	"mime"
	"strings"
	"time"
	"unicode/utf8"

	"mainstem/stream"
)

// A writer may append a part of a UTF-8 character. Clients decode each event separately and would
// lose it. If a chunk of text ends within a character, the connection therefore sends fewer or more
// appends in one event. Offsets exist only between appends.

const (
	// incompleteCharacterTimeout is how long the last append is held back if the rest of a
	// character is missing.
	incompleteCharacterTimeout = time.Second
	// completionBytesMax limits the data that is added to a chunk to complete a character.
	completionBytesMax = 64 << 10
)

// isUTF8 reports whether a text has the charset UTF-8 or none.
func isUTF8(t stream.ContentType) bool {
	_, params, err := mime.ParseMediaType(string(t))
	charset := params["charset"]
	return err == nil && (charset == "" || strings.EqualFold(charset, "utf-8") || strings.EqualFold(charset, "us-ascii"))
}

// completeCharacter changes the chunk so that it does not end within a character. It first removes
// appends from the end of the chunk, and then adds the following ones. If both are impossible, it
// returns hold for up to incompleteCharacterTimeout. After that, and if the text is not valid
// UTF-8, the chunk is sent as it is.
func (c *sseConn) completeCharacter(ctx context.Context, now time.Time) (hold bool, err error) {
	for shorter := c.chunk; ; {
		length := shorter.Len()
		if shorter, err = c.readAt(ctx, shorter.From, length-1); err != nil {
			return false, err
		}
		if shorter.Len() >= length {
			break // a single append, which is always returned whole
		}
		if !splitsCharacter(&shorter) {
			c.chunk = shorter
			return false, nil
		}
	}
	return c.extendChunk(ctx, now)
}

// extendChunk adds the following appends until the last character is complete.
func (c *sseConn) extendChunk(ctx context.Context, now time.Time) (hold bool, err error) {
	chunk := &c.chunk
	lengthMax := chunk.Len() + completionBytesMax
	for splitsCharacter(chunk) && chunk.Len() <= lengthMax && !chunk.EndOfStream() {
		if chunk.UpToDate() {
			if c.heldUntil.IsZero() {
				c.heldUntil = earlier(now.Add(incompleteCharacterTimeout), c.closeAt)
			}
			return now.Before(c.heldUntil), nil
		}
		more, err := c.readAt(ctx, chunk.Next, 1)
		if err != nil {
			return false, err
		}
		more.Memo, more.Release = nil, nil // They belong to the body without the previous appends.
		more.Body = append(chunk.Body[:len(chunk.Body):len(chunk.Body)], more.Body...)
		more.From = chunk.From
		*chunk = more
	}
	return false, nil
}

// splitsCharacter reports whether a chunk ends with the beginning of a UTF-8 character.
func splitsCharacter(chunk *stream.Chunk) bool {
	var last [utf8.UTFMax]byte
	n := len(last)
	for i := len(chunk.Body) - 1; i >= 0 && n > 0; i-- {
		piece := chunk.Body[i]
		k := min(n, len(piece))
		n -= k
		copy(last[n:], piece[len(piece)-k:])
	}
	end := last[n:]
	for i := len(end) - 1; i >= 0; i-- {
		if utf8.RuneStart(end[i]) {
			return !utf8.FullRune(end[i:])
		}
	}
	return false
}
