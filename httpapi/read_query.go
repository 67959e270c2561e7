package httpapi

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/stream"
)

// hexadecimalOffset matches the offsets of durable-streams-server, which clients send after a migration.
var hexadecimalOffset = regexp.MustCompile(`^[0-9a-f]{16}_[0-9a-f]{16}$`)

// readQuery holds the parameters of a GET.
type readQuery struct {
	replica.Query
	cursor    string
	hasOffset bool // The request has the parameter offset.
	resumed   bool // From is the value of Last-Event-ID

	wantsTicket bool // ticket=new

	position  *stream.Position // resolves to From; nil for an offset
	describes bool             // view=appends
	indexes   *indexRange      // nil for all messages
}

// parseReadQuery parses the parameters of §5.6 to §5.8. It ignores unknown parameters.
func parseReadQuery(r *http.Request) (q readQuery, err error) {
	var offset, live, indexes parameter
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
		case "indexes":
			err = indexes.set(key, value)
		case "ticket":
			q.wantsTicket = value == "new"
		case "cursor":
			q.cursor, err = unescapeParameter(key, value)
		}
		if err != nil {
			return q, err
		}
	}
	if q.Mode, err = parseReadMode(live); err != nil {
		return q, err
	}
	if indexes.isSet {
		if q.indexes, err = parseIndexRange(indexes.value); err != nil {
			return q, err
		}
	}
	switch {
	case indexes.isSet && (page.before.isSet || q.Mode != replica.CatchUp):
		err = problem.Invalid("the parameter indexes", "excludes before and live", "combine it only with offset")
	case page.before.isSet:
		err = q.parsePage(page, offset)
	case offset.isSet:
		err = q.parseFrom(offset.value)
	case q.Mode != replica.CatchUp:
		err = problem.Invalid("the parameter offset", "is missing", "add it to the live read: -1, now, or a Stream-Next-Offset")
	}
	q.hasOffset = offset.isSet
	if err == nil && q.Mode == replica.SSE {
		err = q.parseLastEventID(r.Header)
	}
	return q, err
}

// parseLastEventID replaces the offset of the URL, which an EventSource repeats when it reconnects.
func (q *readQuery) parseLastEventID(h http.Header) error {
	id, _, err := header.Single(h, header.LastEventID)
	if err != nil || id == "" {
		return err
	}
	offset, err := stream.ParseOffset(id)
	if err != nil {
		return problem.Invalid("Last-Event-ID", "is not an offset", "send the id of the last event, or omit the header")
	}
	q.From, q.position, q.resumed = stream.FromOffset(offset), nil, true
	return nil
}

func parseReadMode(live parameter) (replica.Mode, error) {
	switch {
	case !live.isSet:
		return replica.CatchUp, nil
	case live.value == "long-poll":
		return replica.LongPoll, nil
	case live.value == "sse":
		return replica.SSE, nil
	}
	return 0, problem.Invalid("the parameter live", "is invalid", "use long-poll or sse, or omit it")
}

// parameter is a query parameter that must not be repeated or empty.
type parameter struct {
	value string
	isSet bool
}

func (p *parameter) set(name, escaped string) (err error) {
	if p.isSet {
		return problem.Invalid("the parameter "+name, "is repeated", "send it once")
	}
	p.isSet = true
	if p.value, err = unescapeParameter(name, escaped); err == nil && p.value == "" {
		err = problem.Invalid("the parameter "+name, "is empty", "send a value, or omit the parameter")
	}
	return err
}

func unescapeParameter(name, escaped string) (string, error) {
	if !strings.ContainsAny(escaped, "%+") {
		return escaped, nil
	}
	value, err := url.QueryUnescape(escaped)
	if err != nil {
		return "", problem.Invalid("the parameter "+name, "has an invalid escape sequence", "write a percent sign as %25")
	}
	return value, nil
}

// indexRange is the value of the parameter indexes, with which a consumer downloads only its leased messages.
type indexRange struct{ first, end uint64 }

func parseIndexRange(value string) (*indexRange, error) {
	from, to, _ := strings.Cut(value, "-")
	first, hasFirst := stream.ParseInteger(from)
	end, hasEnd := stream.ParseInteger(to)
	if !hasFirst || !hasEnd || end <= first {
		return nil, problem.Invalid("the parameter indexes", "is not a range", "use the index and next_index of a batch, such as indexes=20-30")
	}
	return &indexRange{first, end}, nil
}

// cut removes the messages outside the range. No offset points into an append, so a chunk that loses its end does not
// advance the offset.
func (r *indexRange) cut(source *replica.Replica, chunk *stream.Chunk) {
	if !chunk.ContentType.JSON() || !chunk.FromIndex.IsSet() || !chunk.NextIndex.IsSet() {
		return
	}
	from, next := chunk.FromIndex.Number(), chunk.NextIndex.Number()
	first, end := min(max(r.first, from), next), min(max(r.end, from), next)
	body := source.Messages(chunk, first-from, end-first)
	chunk.Body, chunk.Memo, chunk.FromIndex, chunk.NextIndex = body, nil, stream.IndexOf(first), stream.IndexOf(end)
	if end < next {
		chunk.Next = chunk.From
	}
}
