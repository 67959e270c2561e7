package live

import (
	"bytes"
	"encoding/base64"
	"strconv"

	"mainstem/httpapi/admit"
	"mainstem/stream"
)

// dataEncoding is how the data of a stream is encoded as the text of an event.
type dataEncoding uint8

const (
	textLines dataEncoding = iota
	jsonArray
	base64Line
)

func encodingOf(t stream.ContentType) dataEncoding {
	switch {
	case t.JSON():
		return jsonArray
	case t.Text():
		return textLines
	}
	return base64Line
}

// eventFormat is everything except the cursor that determines the events of a chunk.
type eventFormat struct {
	encoding         dataEncoding
	upToDate, closed bool
}

// appendEvents appends the events of a chunk: a data event if the chunk has data, and a control
// event. The first of them has the offset after the chunk as its ID. The ID precedes the data,
// because the official client delivers an incomplete event if any text follows a data line.
func appendEvents(b []byte, format eventFormat, chunk *stream.Chunk, cursor uint64) []byte {
	b = append(b, "id: "...)
	b = append(chunk.Next.AppendTo(b), '\n')
	if chunk.Len() > 0 {
		b = appendDataEvent(b, format.encoding, chunk)
	}
	return appendControlEvent(b, format, chunk, cursor)
}

// appendDataEvent appends a data event (§5.8). Clients can decode each event separately.
func appendDataEvent(b []byte, e dataEncoding, chunk *stream.Chunk) []byte {
	b = append(b, "event: data\ndata:"...)
	switch e {
	case base64Line:
		b = appendBase64(b, chunk)
	case jsonArray:
		b = append(b, '[')
		b = appendLines(b, chunk)
		b[len(b)-1] = ']' // replaces the comma at the end of the last message
	default:
		b = appendLines(b, chunk)
	}
	return append(b, "\n\n"...)
}

var lineStart = []byte("\ndata:")

// appendLines appends the text of a chunk as data lines. CRLF, CR and LF all end a line in an event
// stream, so each of them begins a new data line. The text of a stream can therefore not contain
// fields or the end of an event.
func appendLines(b []byte, chunk *stream.Chunk) []byte {
	afterCR := false // A following LF belongs to the CR, also in the next piece.
	for _, piece := range chunk.Body {
		for len(piece) > 0 {
			if afterCR && piece[0] == '\n' {
				afterCR, piece = false, piece[1:]
				continue
			}
			afterCR = false
			if piece[0] == ' ' && b[len(b)-1] == ':' && bytes.HasSuffix(b, lineStart) {
				b = append(b, ' ') // Clients remove one space after the colon.
			}
			i := bytes.IndexAny(piece, "\r\n")
			if i < 0 {
				b = append(b, piece...)
				break
			}
			b = append(b, piece[:i]...)
			b = append(b, lineStart...)
			afterCR = piece[i] == '\r'
			piece = piece[i+1:]
		}
	}
	return b
}

func appendBase64(b []byte, chunk *stream.Chunk) []byte {
	if len(chunk.Body) == 1 {
		return base64.StdEncoding.AppendEncode(b, chunk.Body[0])
	}
	out := bytes.NewBuffer(b)
	encoder := base64.NewEncoder(base64.StdEncoding, out)
	for _, piece := range chunk.Body {
		_, _ = encoder.Write(piece) // Writes to a bytes.Buffer return no error.
	}
	_ = encoder.Close()
	return out.Bytes()
}

// appendControlEvent appends the control event that follows each data event.
func appendControlEvent(b []byte, format eventFormat, chunk *stream.Chunk, cursor uint64) []byte {
	b = append(b, "event: control\ndata:{\"streamNextOffset\":\""...)
	b = chunk.Next.AppendTo(b)
	if b = append(b, '"'); chunk.NextIndex.IsSet() {
		b = chunk.NextIndex.AppendTo(append(b, `,"streamNextIndex":`...))
	}
	if format.closed {
		return appendEndOfStream(b, format.upToDate, chunk.CloseReason)
	}
	b = append(b, ",\"streamCursor\":\""...)
	b = strconv.AppendUint(b, cursor, 10)
	return append(b, afterCursor(format.upToDate)...)
}

// appendEndOfStream appends the rest of the last control event. Only a failure adds fields to those of the protocol.
func appendEndOfStream(b []byte, upToDate bool, reason stream.CloseReason) []byte {
	if upToDate {
		b = append(b, `,"upToDate":true`...)
	}
	if reason.IsFailure() {
		b = append(b, `,"streamCloseReason":"lease_expired"`...)
	}
	if reason.EndsWithWill() {
		b = append(b, `,"streamCloseWill":true`...)
	}
	return append(b, ",\"streamClosed\":true}\n\n"...)
}

// afterCursor returns the text that follows the cursor in a control event.
func afterCursor(upToDate bool) string {
	if upToDate {
		return "\",\"upToDate\":true}\n\n"
	}
	return "\"}\n\n"
}

// eventText is the text of one write: a data event with its control event, a control event, or a
// keep-alive.
type eventText struct {
	text   []byte
	suffix []byte  // the few bytes after a large shared text that differ between connections; a second write
	buffer *[]byte // is recycled after the write; nil if several connections share the text
}

func (e *eventText) isShared() bool { return e.buffer == nil }

// memory returns the bytes that a text claims until it is sent. A reused buffer can be much larger
// than its text.
func (e *eventText) memory() int {
	if cap(e.text) > admit.UnclaimedBytesMax {
		return cap(e.text)
	}
	return len(e.text)
}

// The kernel usually accepts a small write completely, so the death of the process rarely cuts it.
// An event is larger than eventBytesMax only if a single append, the completion of a character or
// state offsets require it.
const (
	eventBytesMax = 64<<10 - eventsFrameMax
	// eventDataMax is the amount of data that fits into an event in base64.
	eventDataMax = eventBytesMax / 4 * 3
	// lineGrowthMax is the number of bytes that the encoding adds to a line.
	lineGrowthMax = len("data: ")
	// eventLinesMax is the amount of data that fits into an event even if each byte ends a line.
	eventLinesMax = eventBytesMax / (1 + lineGrowthMax)
)

// eventsLenMax returns an upper bound of the length of the events of a chunk.
func eventsLenMax(e dataEncoding, chunk *stream.Chunk) int {
	n := chunk.Len()
	if e == base64Line {
		return base64.StdEncoding.EncodedLen(n) + eventsFrameMax
	}
	for _, piece := range chunk.Body {
		n += lineGrowthMax * (bytes.Count(piece, []byte("\n")) + bytes.Count(piece, []byte("\r")))
	}
	return n + eventsFrameMax
}
