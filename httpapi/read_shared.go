package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"unicode/utf8"

	"mainstem/httpapi/body"
	"mainstem/httpapi/folders"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// A shared read follows many streams and folders on one connection. Each part is a GET with live=sse, which passes the
// steps and the handler of a single one. docs/design/http.md has the reasons.

const (
	pathReads    = "/v1/reads"
	readPartsMax = 1000
	// readPartValuesMax has room for the members and the label filters of a part.
	readPartValuesMax = 32
)

// readPart is one live read in a shared request. It has either Stream and Offset, or Prefix.
type readPart struct {
	Stream    string   `json:"stream,omitempty"`
	Offset    string   `json:"offset,omitempty"`
	Prefix    *string  `json:"prefix,omitempty"`
	Delimiter string   `json:"delimiter,omitempty"`
	Label     []string `json:"label,omitempty"`
	Ticket    string   `json:"ticket"`
}

// readShared returns the handler of POST /v1/reads. The arguments are the routes of the single reads.
func (s *Server) readShared(read, list request.Route) request.Handler {
	return func(c *request.Context) error {
		if err := c.RefusePrecondition(); err != nil {
			return err
		}
		parts, err := readPartsOf(c)
		if err != nil {
			return err
		}
		if err := c.WaitAsRequested(); err != nil { // Without a leader, the status sends the client to another node.
			return err
		}
		inner, key := c.InnerReads(), s.ticketKey()
		return s.readers.ServeParts(c, len(parts), func(ctx context.Context, number int, w http.ResponseWriter) {
			p, route := &parts[number], read
			if p.Prefix != nil {
				route = list
			}
			path, query, subject, err := p.target(s.base)
			if err != nil {
				route.Needs = needsCredential
			} else {
				err = s.checkTicket(key, p.Ticket, subject)
			}
			if err != nil {
				route.Handle = func(*request.Context) error { return err }
			}
			inner.Serve(ctx, w, path, query, &route)
		})
	}
}

// target returns the single request of a part, and the subject of its ticket.
func (p *readPart) target(base string) (path string, query url.Values, subject string, err error) {
	query = url.Values{"live": {"sse"}}
	if p.Prefix != nil {
		query.Set("prefix", *p.Prefix)
		query["label"] = p.Label
		if p.Delimiter != "" {
			query.Set("delimiter", p.Delimiter)
		}
		return folders.Path, query, folderSubject(query), nil
	}
	query.Set("offset", p.Offset)
	name, err := request.ParseName(p.Stream)
	if position, _ := stream.ParsePosition(p.Offset); err == nil && position != nil { // A part continues a read, so it has an offset.
		err = problem.Invalid("the offset of the part", "is a position", "use Stream-Next-Offset of the read that has returned the ticket")
	}
	return base + string(name), query, readSubject(name), err
}

// readPartsOf reads the body, and returns its memory to the writes, because the request can last for a minute.
func readPartsOf(c *request.Context) ([]readPart, error) {
	defer c.Permit.RequestMemory.Release()
	defer c.RecycleBody()
	text, err := c.ReadBody()
	if err != nil {
		return nil, err
	}
	if len(text) > sharedBytesMax || body.HasMoreValues(text, readPartsMax*readPartValuesMax) {
		return nil, problem.SharedTooLarge
	}
	parts, err := parseReadParts(text)
	for _, p := range parts {
		isStream := p.Stream != "" && p.Prefix == nil && p.Delimiter == "" && len(p.Label) == 0
		isFolder := p.Prefix != nil && p.Stream == "" && p.Offset == ""
		if !isStream && !isFolder {
			err = errors.New("each part must have either stream and offset, or prefix")
		}
	}
	if err != nil {
		return nil, problem.Invalid("the body", "is invalid: "+err.Error(), fmt.Sprintf("send a JSON array of 1 to %d reads", readPartsMax))
	}
	return parts, nil
}

// parseReadParts decodes one part at a time, because a whole array of tiny parts would need much more memory than its text.
func parseReadParts(text []byte) (parts []readPart, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if first, _ := d.Token(); first != json.Delim('[') || !utf8.Valid(text) { // The decoder would replace invalid bytes.
		return nil, errors.New("it is no array, or not UTF-8")
	}
	for d.More() && len(parts) < readPartsMax {
		parts = append(parts, readPart{})
		if err := d.Decode(&parts[len(parts)-1]); err != nil {
			return nil, fmt.Errorf("part %d: %w", len(parts), err)
		}
	}
	if len(parts) == 0 || string(bytes.TrimSpace(text[d.InputOffset():])) != "]" {
		return nil, fmt.Errorf("it has %d parts, and must end after the last one", len(parts))
	}
	return parts, nil
}
