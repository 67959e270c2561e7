package migrate

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

const (
	batchBytes = 1 << 20 // A longer JSON message is sent in one append.
	messageEnd = 0       // cannot occur in JSON
)

// mediaType is a content type without parameters, in lower case.
type mediaType string

const jsonType mediaType = "application/json"

func mediaTypeOf(contentType string) mediaType {
	t, _, _ := strings.Cut(contentType, ";")
	return mediaType(strings.ToLower(strings.TrimSpace(t)))
}

// content returns the data of a response in a form that does not depend on where responses end. For
// JSON, this is each message followed by messageEnd.
func (t mediaType) content(body []byte) ([]byte, error) {
	if t != jsonType || len(body) == 0 {
		return body, nil
	}
	d := json.NewDecoder(bytes.NewReader(body))
	if first, _ := d.Token(); first != json.Delim('[') || !json.Valid(body) {
		return nil, errors.New("the response for a JSON stream is not a JSON array")
	}
	content := make([]byte, 0, len(body))
	var message json.RawMessage
	for d.More() {
		if err := d.Decode(&message); err != nil {
			return nil, fmt.Errorf("decode a message: %w", err)
		}
		content = append(append(content, message...), messageEnd)
	}
	return content, nil
}

// cutBatch returns the body of one append from the start of content, which must not be empty.
func (t mediaType) cutBatch(content []byte) (body, rest []byte) {
	if t != jsonType {
		n := min(len(content), batchBytes)
		return content[:n], content[n:]
	}
	end := bytes.LastIndexByte(content[:min(len(content), batchBytes-1)], messageEnd)
	if end < 0 {
		end = bytes.IndexByte(content, messageEnd)
	}
	return fmt.Appendf(nil, "[%s]", bytes.ReplaceAll(content[:end], []byte{messageEnd}, []byte{','})), content[end+1:]
}
