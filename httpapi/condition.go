package httpapi

import (
	"errors"
	"net/http"
	"strconv"
	"strings"

	problemjson "mainstem/httpapi/problem"
	"mainstem/stream"
)

// This file has the conditions of requests (RFC 9110 §13). Each one is evaluated or refused. A request that
// changes a stream carries its condition in its command, so that the check and the change are atomic.

const (
	headerIncarnation       = "Stream-Incarnation"
	headerIfUnmodifiedSince = "If-Unmodified-Since"
)

// errUnexpectedOffset is the form of the rejection TailMoved for Stream-Expected-Offset. Status 412 is
// only for the conditional headers of HTTP.
var errUnexpectedOffset = &problem{
	problemType: problemType{http.StatusConflict, codeConflict, rejectionTypes[stream.TailMoved].reason},
	detail: "the tail of the stream is not the offset in Stream-Expected-Offset; " +
		"read up to Stream-Next-Offset, then try again with this offset",
}

// streamAndCondition returns the stream of a request and its condition, which is nil if there is none.
func (c *requestContext) streamAndCondition() (stream.Name, *stream.Condition, error) {
	name, err := c.streamName()
	if err != nil {
		return "", nil, err
	}
	condition, err := parseConditionHeaders(c.Request())
	return name, optionalCondition(condition), err
}

func optionalCondition(c stream.Condition) *stream.Condition {
	if c == (stream.Condition{}) {
		return nil
	}
	kept := c // Only a request with a condition allocates.
	return &kept
}

// parseAppendCondition sets the condition of an append. An offset and * need no stream.Condition, so they are
// atomic at each feature level: an append to a missing stream fails anyway, unless submitByRule lets it create one.
// appendRequest.parse handles the offset of a heartbeat.
func parseAppendCondition(r *http.Request, cmd *stream.Append) error {
	c, err := parseConditionHeaders(r)
	if c.Match.Kind == stream.OffsetTag {
		tail := c.Match.Tail
		cmd.IfMatch = &tail
	}
	if c.Match.Kind != stream.EntityTag {
		c.Match = stream.Tag{}
	}
	cmd.If = optionalCondition(c)
	return err
}

func parseConditionHeaders(r *http.Request) (c stream.Condition, err error) {
	h := r.Header
	if c.Incarnation, err = parseIncarnation(h); err != nil {
		return c, err
	}
	if c.Match, err = parseRequiredState(h); err != nil {
		return c, err
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead { // If-None-Match selects between 200 and 304.
		return c, nil
	}
	if c.Match.Kind == stream.NoTag && len(h[headerIfUnmodifiedSince]) > 0 {
		return c, malformed(headerIfUnmodifiedSince, "is not supported", "send the ETag of the stream in If-Match")
	}
	c.NoneMatch, err = parseTag(h, headerIfNoneMatch)
	return c, err
}

func parseIncarnation(h http.Header) (uint64, error) {
	value, ok, err := singleHeader(h, headerIncarnation)
	if !ok {
		return 0, err
	}
	n, ok := stream.ParseInteger(value)
	if !ok || n == 0 {
		return 0, malformed(headerIncarnation, "is invalid", "send the value from the response to PUT or HEAD")
	}
	return n, nil
}

func setIncarnation(h http.Header, incarnation uint64) {
	if incarnation != 0 {
		h[headerIncarnation] = []string{strconv.FormatUint(incarnation, 10)}
	}
}

// parseRequiredState returns the tag of If-Match or Stream-Expected-Offset.
func parseRequiredState(h http.Header) (stream.Tag, error) {
	match, err := parseTag(h, headerIfMatch)
	if err != nil {
		return match, err
	}
	value, ok, err := singleHeader(h, headerExpectedOffset)
	if !ok {
		return match, err
	}
	expected, ok := parseOffsetTag(value)
	switch {
	case !ok:
		return match, malformed(headerExpectedOffset, "is not an offset",
			"send a Stream-Next-Offset of this stream without quotes, or -1 for an empty stream")
	case match.Kind != stream.NoTag && match.Kind != stream.AnyTag && match != expected:
		return match, malformed(headerExpectedOffset, "differs from If-Match", "send only one of these headers")
	}
	return expected, nil
}

// parseTag parses If-Match or If-None-Match. Unlike RFC 9110 §13.1.1, it accepts a weak ETag: only the bytes of a
// compressed read can vary, and its tag states the stream exactly. A browser cannot ask for another one.
func parseTag(h http.Header, name string) (stream.Tag, error) {
	value, ok, err := singleHeader(h, name)
	switch {
	case !ok:
		return stream.Tag{}, err
	case value == "*":
		return stream.Tag{Kind: stream.AnyTag}, nil
	}
	const remedy = `send one offset of this stream in quotes, such as "0000000000000001_0000000000000042", ` +
		`"-1" for an empty stream, the ETag that HEAD returns, or *`
	value, isWeak := strings.CutPrefix(value, "W/")
	text, hasOpening := strings.CutPrefix(value, `"`)
	text, hasClosing := strings.CutSuffix(text, `"`)
	if !hasOpening || !hasClosing || strings.Contains(text, `"`) {
		return stream.Tag{}, malformed(name, "is not one tag in quotes", remedy)
	}
	if tag, ok := parseOffsetTag(text); ok && !isWeak {
		return tag, nil
	}
	if tag, ok := parseETag(text); ok {
		return tag, nil
	}
	return stream.Tag{}, malformed(name, "contains neither an offset nor an ETag of this server", remedy)
}

// parseOffsetTag parses an offset, or "-1" for an empty stream.
func parseOffsetTag(text string) (tag stream.Tag, ok bool) {
	from, err := stream.ParseFrom(text)
	at, _ := from.Offset()
	return stream.Tag{Kind: stream.OffsetTag, Tail: at}, err == nil && !from.Now()
}

// checkCondition returns an error if a condition is false. condition can be nil, and info is nil for a missing stream.
func checkCondition(condition *stream.Condition, info *stream.Info) error {
	if condition == nil {
		return nil
	}
	if rej := condition.Check(info); rej != nil {
		return rej
	}
	return nil
}

// checkCondition evaluates the condition of a read with its chunk. The ETag of this chunk matches too.
func (r *readRequest) checkCondition(chunk *stream.Chunk) error {
	condition := *r.condition
	match, own := r.Request().Header[headerIfMatch], r.query.chunkETag(chunk)
	if condition.Match.Kind == stream.EntityTag && (matchesETag(match, own) || matchesETag(match, r.query.coding.etag(own))) {
		condition.Match = stream.Tag{}
	}
	return checkCondition(&condition, &chunk.Info)
}

// refuseCondition returns an error if a request that cannot evaluate conditions has one.
func refuseCondition(r *http.Request) error {
	if detail := problemjson.UnsupportedCondition(r); detail != "" {
		return &stream.Rejection{Code: stream.Malformed, Detail: detail}
	}
	return nil
}

// submitWithCondition proposes a command that can have a condition.
//
// While a member has a version without conditions, this node evaluates the condition and then proposes the
// command without it. Another change can come between the two steps. But a refusal would stop the programs
// whose conditions the older version has ignored.
func (c *requestContext) submitWithCondition(cmd stream.Command) (stream.Outcome, error) {
	out, err := c.submitWithTiming(cmd)
	if p, ok := err.(*problem); !ok || p.reason != reasonUpgradeUnfinished || stream.ConditionOf(cmd) == nil {
		return out, err
	}
	if err := c.checkConditionLocally(cmd); err != nil {
		return out, err
	}
	out, err = c.submitWithTiming(stream.WithCondition(cmd, nil))
	create, isCreate := cmd.(stream.Create)
	if err == nil && isCreate && !out.Created && create.If.NoneMatch.Kind == stream.AnyTag { // Only one client wins.
		return out, &stream.Rejection{Code: stream.ConditionFailed}
	}
	return out, err
}

// checkConditionLocally evaluates the condition of a command with the current state of this replica.
func (c *requestContext) checkConditionLocally(cmd stream.Command) error {
	session := readSession{server: c.server}
	info, err := session.checkedInfo(c.Request().Context(), c.name, nil)
	_, creates := cmd.(stream.Create)
	if a, ok := cmd.(stream.Append); ok {
		creates = a.Create != nil
		if err == nil && a.IsHeartbeat() {
			err = checkHeartbeatOffset(c.server.database, &a)
			creates = false
		}
	}
	_, erases := cmd.(stream.Erase)
	switch {
	case err == nil, erases && info.SoftDeleted:
		return checkCondition(stream.ConditionOf(cmd), &info)
	case creates && errors.As(err, new(*stream.Rejection)):
		return checkCondition(stream.ConditionOf(cmd), nil)
	}
	return err
}

// checkHeartbeatOffset leaves the rejection of a missing or closed stream to the log.
func checkHeartbeatOffset(database Database, heartbeat *stream.Append) error {
	s, err := listedState(database, heartbeat.Name)
	if err != nil || s == nil || s.Closed {
		return err
	}
	if rej := heartbeat.CheckHeartbeatOffset(s); rej != nil {
		return rej
	}
	return nil
}

// explainCondition replaces a rejection whose usual form does not suit Stream-Expected-Offset or
// Stream-Incarnation. It returns other errors unchanged.
func (c *requestContext) explainCondition(err error) error {
	rej, ok := errors.AsType[*stream.Rejection](err)
	switch h := c.Request().Header; {
	case ok && rej.Code == stream.TailMoved && len(h[headerExpectedOffset]) > 0:
		setRejectionHeaders(c.Response().Header(), rej)
		return errUnexpectedOffset
	case ok && rej.Code == stream.NotFound && len(h[headerIncarnation]) > 0 && c.Request().Method != http.MethodPut:
		return &stream.Rejection{Code: stream.NotFound,
			Detail: "the stream that Stream-Incarnation names was deleted or has expired; stop using it"}
	}
	return err
}
