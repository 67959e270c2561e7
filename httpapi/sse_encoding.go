package httpapi

import (
	"bytes"
	"encoding/base64"
	"strconv"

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
	return appendControlEvent(b, chunk.Next, cursor, format.upToDate, format.closed)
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
func appendControlEvent(b []byte, next stream.Offset, cursor uint64, upToDate, closed bool) []byte {
	b = append(b, "event: control\ndata:{\"streamNextOffset\":\""...)
	b = next.AppendTo(b)
	b = append(b, '"')
	switch {
	case closed && upToDate:
		return append(b, ",\"upToDate\":true,\"streamClosed\":true}\n\n"...)
	case closed:
		return append(b, ",\"streamClosed\":true}\n\n"...)
	}
	b = append(b, ",\"streamCursor\":\""...)
	b = strconv.AppendUint(b, cursor, 10)
	return append(b, afterCursor(upToDate)...)
}

// afterCursor returns the text that follows the cursor in a control event.
func afterCursor(upToDate bool) string {
	if upToDate {
		return "\",\"upToDate\":true}\n\n"
	}
	return "\"}\n\n"
}
