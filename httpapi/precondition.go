package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// This file has the conditions of requests (RFC 9110 §13). Each one is evaluated or refused. A request that
// changes a stream carries its condition in its command, so that the check and the change are atomic.
// If-Unmodified-Since is ignored, because a stream has no Last-Modified (§13.1.4).

// streamAndPrecondition returns the stream of a request and its condition, which is nil if there is none.
func (s *Server) streamAndPrecondition(c *request.Context) (stream.Name, *stream.Precondition, error) {
	name, err := c.StreamName()
	if err != nil {
		return "", nil, err
	}
	condition, err := s.parsePrecondition(c, name)
	return name, optionalPrecondition(condition), err
}

func optionalPrecondition(c stream.Precondition) *stream.Precondition {
	if c == (stream.Precondition{}) {
		return nil
	}
	kept := c // Only a request with a condition allocates.
	return &kept
}

// parseAppendPrecondition sets the condition of an append. An offset and * need no stream.Precondition, so they are
// atomic at each feature level: an append to a missing stream fails anyway, unless a rule lets it create one.
// performAppend handles the offset of a heartbeat.
func (s *Server) parseAppendPrecondition(r *request.Context, cmd *stream.Append) error {
	c, err := s.parsePrecondition(r, cmd.Name)
	if c.Match.Kind == stream.OffsetTag {
		tail := c.Match.Tail
		cmd.IfMatch = &tail
	}
	if c.Match.Kind != stream.EntityTag {
		c.Match = stream.Tag{}
	}
	cmd.If = optionalPrecondition(c)
	return err
}

// parsePrecondition returns the condition of a request for a stream.
//
// A command has one tag for each header. Of a list, the tag that matches the current state decides. The others
// describe earlier states or other streams, so they cannot become true before the command is applied.
func (s *Server) parsePrecondition(c *request.Context, name stream.Name) (condition stream.Precondition, err error) {
	r, h := c.Request(), c.Fields()
	if condition.Incarnation, err = parseIncarnation(h); err != nil {
		return condition, err
	}
	match, err := parseRequiredStates(h)
	if err != nil {
		return condition, err
	}
	var noneMatch []stream.Tag
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !isRead { // For a read, If-None-Match selects between 200 and 304.
		if noneMatch, err = parseTags(h, header.IfNoneMatchField); err != nil {
			return condition, err
		}
	}
	var current *stream.Info
	if len(match) > 1 || len(noneMatch) > 1 {
		current, err = s.currentInfo(c, name, isRead)
	}
	condition.Match, condition.NoneMatch = decidingTag(match, current), decidingTag(noneMatch, current)
	return condition, err
}

// currentInfo returns the state of a stream on a current replica, or nil if there is no such stream.
func (s *Server) currentInfo(c *request.Context, name stream.Name, isRead bool) (_ *stream.Info, err error) {
	if isRead {
		err = c.WaitAsRequested()
	} else {
		err = s.replica.WaitBeforeWrite(c.Ctx())
	}
	if err != nil {
		return nil, err
	}
	info, exists, err := s.replica.Info(name)
	if !exists {
		return nil, err
	}
	return &info, err
}

// decidingTag returns the tag of a list that matches a state, or else the first one. current can be nil.
func decidingTag(tags []stream.Tag, current *stream.Info) stream.Tag {
	for _, tag := range tags {
		if current != nil && tag.Matches(current) {
			return tag
		}
	}
	if len(tags) == 0 {
		return stream.Tag{}
	}
	return tags[0]
}

func parseIncarnation(h *header.Fields) (uint64, error) {
	value, ok, err := h.Single(header.IncarnationField)
	if !ok {
		return 0, err
	}
	return parseIncarnationValue(value)
}

func parseIncarnationValue(value string) (uint64, error) {
	n, ok := stream.ParseInteger(value)
	if !ok || n == 0 {
		return 0, problem.Invalid(header.Incarnation, "is invalid", "send the value from the response to PUT or HEAD")
	}
	return n, nil
}

// noState matches no stream, because incarnations begin at 1.
var noState = stream.Tag{Kind: stream.EntityTag}

// parseRequiredStates returns the tags that If-Match and Stream-Expected-Offset permit, or nil without these headers.
func parseRequiredStates(h *header.Fields) ([]stream.Tag, error) {
	tags, err := parseTags(h, header.IfMatchField)
	if err != nil {
		return nil, err
	}
	if len(tags) == 0 && len(h[header.IfMatchField]) > 0 {
		tags = []stream.Tag{noState}
	}
	value, ok, err := h.Single(header.ExpectedOffsetField)
	if !ok {
		return tags, err
	}
	expected, ok := parseOffsetTag(value)
	if !ok {
		return nil, problem.Invalid(header.ExpectedOffset, "is not an offset",
			"send a Stream-Next-Offset of this stream without quotes, or -1 for an empty stream")
	}
	if len(tags) == 0 || tags[0].Kind == stream.AnyTag {
		return []stream.Tag{expected}, nil
	}
	tags = slices.DeleteFunc(tags, func(tag stream.Tag) bool { return tag.Tail != expected.Tail })
	if len(tags) == 0 {
		return nil, problem.Invalid(header.ExpectedOffset, "differs from If-Match", "send only one of these headers")
	}
	return tags, nil
}

// parseTags parses If-Match or If-None-Match. It omits the tags that are neither an offset nor an ETag of this
// server, because they match nothing.
//
// Unlike RFC 9110 §13.1.1, it accepts a weak ETag in If-Match: only the bytes of a compressed read can vary, and its
// tag states the stream exactly. A browser cannot ask for another one.
func parseTags(h *header.Fields, field header.Field) (tags []stream.Tag, err error) {
	if len(h[field]) == 0 {
		return nil, nil
	}
	list := strings.Join(h[field], ",")
	if list == "*" {
		return []stream.Tag{{Kind: stream.AnyTag}}, nil
	}
	if list == "" && field == header.IfMatchField { // probably an unset variable
		return nil, problem.Invalid(field.String(), "is empty", "send a value, or omit the header")
	}
	const tagsMax = 100
	for range tagsMax + 1 {
		list = strings.TrimLeft(list, " \t,")
		if list == "" {
			return tags, nil
		}
		text, isWeak, rest, ok := cutTag(list)
		if !ok {
			return nil, problem.Invalid(field.String(), "is not a list of tags in quotes", `send an offset of this stream in quotes, such as `+
				`"0000000000000001_0000000000000042", "-1" for an empty stream, the ETag that HEAD returns, or *`)
		}
		if tag, ok := parseOffsetTag(text); ok && (!isWeak || field == header.IfNoneMatchField) {
			tags = append(tags, tag)
		} else if tag, ok := parseETag(text); ok {
			tags = append(tags, tag)
		}
		list = rest
	}
	return nil, problem.Invalid(field.String(), "has more than 100 tags", "send the one that you expect")
}

// cutTag returns the first entity tag of a list without its quotes (RFC 9110 §8.8.3). A tag can contain commas.
func cutTag(list string) (text string, isWeak bool, rest string, ok bool) {
	list, isWeak = strings.CutPrefix(list, "W/")
	list, hasOpening := strings.CutPrefix(list, `"`)
	text, rest, hasClosing := strings.Cut(list, `"`)
	rest = strings.TrimLeft(rest, " \t")
	return text, isWeak, rest, hasOpening && hasClosing && (rest == "" || rest[0] == ',')
}

// parseOffsetTag parses an offset, or "-1" for an empty stream.
func parseOffsetTag(text string) (tag stream.Tag, ok bool) {
	from, err := stream.ParseFrom(text)
	at, _ := from.Offset()
	return stream.Tag{Kind: stream.OffsetTag, Tail: at}, err == nil && !from.Now()
}

// readPrecondition returns the function that evaluates the condition of a read with its chunk. The ETag of this chunk
// matches too.
func readPrecondition(h http.Header, condition stream.Precondition, t tagging) func(stream.Chunk) error {
	return func(chunk stream.Chunk) error {
		match, own, remaining := h[header.IfMatch], t.chunkETag(&chunk), condition
		if len(h[header.ExpectedOffset]) == 0 && (matchesETag(match, own) || matchesETag(match, t.codings.of(&chunk).etag(own))) {
			remaining.Match = stream.Tag{}
		}
		return replica.CheckPrecondition(&remaining, &chunk.Info)
	}
}
