package httpapi

import (
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"mainstem/stream"
)

// readMode is what a read does at the tail of the stream.
type readMode uint8

const (
	catchUp  readMode = iota // return
	longPoll                 // wait for data once
	sse                      // send events for all further data
)

func (m readMode) operation() operation {
	return [...]operation{catchUp: opRead, longPoll: opLongPoll, sse: opSSE}[m]
}

// hexadecimalOffset matches the offsets of durable-streams-server, which clients send after a migration.
var hexadecimalOffset = regexp.MustCompile(`^[0-9a-f]{16}_[0-9a-f]{16}$`)

// readQuery holds the parameters of a GET.
type readQuery struct {
	coding coding // that the client prefers

	stateOffsets bool // Config.StateOffsets

	name      stream.Name
	from      stream.From
	mode      readMode
	cursor    string
	tags      []string // values of If-None-Match
	hasOffset bool     // The request has the parameter offset.
	resumed   bool     // from is the value of Last-Event-ID

	position     *stream.Position // replaces from; nil for an offset
	pageMessages uint64           // the parameter limit if from is the parameter before, and otherwise 0
	describes    bool             // view=appends
}

// parseReadQuery parses the parameters of §5.6 to §5.8. It ignores unknown parameters.
func parseReadQuery(r *http.Request) (q readQuery, err error) {
	var offset, live parameter
	var page pageParameters
	for rest := r.URL.RawQuery; rest != ""; {
		var pair string
		pair, rest, _ = strings.Cut(rest, "&")
		key, value, _ := strings.Cut(pair, "=")
		if strings.ContainsAny(key, "%+") {
			if key, err = url.QueryUnescape(key); err != nil {
				continue // an unknown parameter
			}
		}
		switch key {
		case "offset":
			err = offset.set(key, value)
		case "live":
			err = live.set(key, value)
		case "before":
			err = page.before.set(key, value)
		case "limit":
			page.limit = append(page.limit, value)
		case "view":
			page.view = append(page.view, value)
		case "cursor":
			q.cursor, err = unescapeParameter(key, value)
		}
		if err != nil {
			return q, err
		}
	}
	if q.mode, err = parseReadMode(live); err != nil {
		return q, err
	}
	switch {
	case page.before.isSet:
		err = q.parsePage(page, offset)
	case offset.isSet:
		err = q.parseFrom(offset.value)
	case q.mode != catchUp:
		err = malformed("the parameter offset", "is missing", "add it to the live read: -1, now, or a Stream-Next-Offset")
	}
	q.tags, q.hasOffset = r.Header[headerIfNoneMatch], offset.isSet
	if err == nil && q.mode == sse {
		err = q.parseLastEventID(r.Header)
	}
	return q, err
}

// parseLastEventID replaces the offset of the URL, which an EventSource repeats when it reconnects.
func (q *readQuery) parseLastEventID(h http.Header) error {
	id, _, err := singleHeader(h, headerLastEventID)
	if err != nil || id == "" {
		return err
	}
	offset, err := stream.ParseOffset(id)
	if err != nil {
		return malformed("Last-Event-ID", "is not an offset", "send the id of the last event, or omit the header")
	}
	q.from, q.position, q.resumed = stream.FromOffset(offset), nil, true
	return nil
}

func parseReadMode(live parameter) (readMode, error) {
	switch {
	case !live.isSet:
		return catchUp, nil
	case live.value == "long-poll":
		return longPoll, nil
	case live.value == "sse":
		return sse, nil
	}
	return 0, malformed("the parameter live", "is invalid", "use long-poll or sse, or omit it")
}

// chunkETag returns the tag of the response to q that contains c.
func (q *readQuery) chunkETag(c *stream.Chunk) string {
	tag := beginETag(make([]byte, 0, 64), &c.Info, c.From.Pos, c.Next.Pos, c.EndOfStream())
	tag = appendMark(tag, 'm', !c.UpToDate())
	if c.UpToDate() { // Only such a tag can match in the condition of a change.
		tag = appendPolicyMark(tag, &c.Info)
	}
	if c.From.Pos < c.RecordsStart { // Each compaction can change the rows in the range.
		tag = strconv.AppendUint(append(tag, ":r"...), c.RecordsStart, 10)
	}
	tag = appendMark(tag, 'x', len(c.RowEnds) > 0 && c.RowEnds[0].Pos == 0)
	return string(append(appendMark(tag, 'o', q.stateOffsets && c.ContentType.JSON()), '"'))
}

// isNotModified reports whether the client already has a chunk. A read from "now" is always
// modified, because its meaning changes with time.
func (q *readQuery) isNotModified(c *stream.Chunk) bool {
	_, isStored := q.storedCoding(c)
	return isStored
}

// storedCoding returns the coding with which the client has a chunk: the accepted one, or none.
func (q *readQuery) storedCoding(c *stream.Chunk) (k coding, isStored bool) {
	if len(q.tags) == 0 || q.from.Now() {
		return uncoded, false
	}
	tag := q.chunkETag(c)
	if matchesETag(q.tags, tag) {
		return uncoded, true
	}
	return q.coding, matchesETag(q.tags, q.coding.etag(tag))
}

// parameter is a query parameter that must not be repeated or empty.
type parameter struct {
	value string
	isSet bool
}

func (p *parameter) set(name, escaped string) (err error) {
	if p.isSet {
		return malformed("the parameter "+name, "is repeated", "send it once")
	}
	p.isSet = true
	if p.value, err = unescapeParameter(name, escaped); err == nil && p.value == "" {
		err = malformed("the parameter "+name, "is empty", "send a value, or omit the parameter")
	}
	return err
}

func unescapeParameter(name, escaped string) (string, error) {
	if !strings.ContainsAny(escaped, "%+") {
		return escaped, nil
	}
	value, err := url.QueryUnescape(escaped)
	if err != nil {
		return "", malformed("the parameter "+name, "has an invalid escape sequence", "write a percent sign as %25")
	}
	return value, nil
}
