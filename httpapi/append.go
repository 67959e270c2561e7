package httpapi

import (
	"errors"
	"net/http"
	"strconv"
	"strings"

	"mainstem/stream"
)

// seqBytesMax limits the length of Stream-Seq, because the last value is stored with the stream.
const seqBytesMax = 1024

// errUnexpectedOffset is the form of the rejection TailMoved for Stream-Expected-Offset. Status 412 is
// only for the conditional headers of HTTP.
var errUnexpectedOffset = &problem{
	problemType: problemType{http.StatusConflict, codeConflict, rejectionTypes[stream.TailMoved].reason},
	detail: "the tail of the stream is not the offset in Stream-Expected-Offset; " +
		"read up to Stream-Next-Offset, then try again with this offset",
}

// append responds to POST of a stream (§5.2, §5.2.1, §5.3). docs/ARCHITECTURE.md describes the way
// of an append to the readers on all nodes.
func (s *Server) append(c *requestContext) error {
	defer c.recycleBody()
	cmd, err := c.parseAppend()
	if err != nil {
		return err
	}
	out, err := c.submitAppend(cmd)
	if cmd.Producer != nil {
		s.metrics.producerAppend(out, err)
	}
	if err != nil {
		return c.explainTypeMismatch(c.explainUnexpectedOffset(err), cmd.Name, cmd.ContentType)
	}
	h := c.Response().Header()
	setTailHeaders(h, &out)
	if out.Closed {
		h[headerClosed] = valTrue
	}
	if cmd.Lease != nil {
		c.setEffectiveLease(cmd.Lease, out.Closed, out.Duplicate)
	}
	status := http.StatusNoContent
	if p := out.Producer; p != nil {
		h[headerProducerEpoch] = []string{strconv.FormatUint(p.Epoch, 10)}
		h[headerProducerSeq] = []string{strconv.FormatUint(p.LastSeq, 10)}
		if !out.Duplicate && !cmd.Body.Empty() {
			status = http.StatusOK           // §5.2.1: 204 means a duplicate.
			h[headerContentLength] = valZero // The fast path takes a connection over only after an empty response.
		}
	}
	c.Response().WriteHeader(status)
	return nil
}

// explainUnexpectedOffset returns errUnexpectedOffset if Stream-Expected-Offset has caused a rejection, and
// other errors unchanged.
func (c *requestContext) explainUnexpectedOffset(err error) error {
	var rej *stream.Rejection
	if !errors.As(err, &rej) || rej.Code != stream.TailMoved || len(c.Request().Header[headerExpectedOffset]) == 0 {
		return err
	}
	setRejectionHeaders(c.Response().Header(), rej)
	return errUnexpectedOffset
}

// explainTypeMismatch adds both content types to the rejection of an append with a wrong one, and returns other
// errors unchanged. Only a client that may read the stream receives its type.
func (c *requestContext) explainTypeMismatch(err error, name stream.Name, sent stream.ContentType) error {
	if !errors.Is(err, &stream.Rejection{Code: stream.ContentTypeMismatch}) {
		return err
	}
	advice := err.Error()
	info, ok, readErr := c.server.database.Info(name) // This replica may not have the stream yet.
	if own := string(info.ContentType); readErr == nil && ok && info.ContentType != sent && c.canRead(name) {
		advice = "the content type of this stream is " + own + "; send it as Content-Type"
		if sent == "application/x-www-form-urlencoded" { // the default of curl
			advice += ", with curl: -H 'Content-Type: " + strings.ReplaceAll(own, "'", `'\''`) + "'"
		}
	}
	return &stream.Rejection{Code: stream.ContentTypeMismatch, Detail: "you sent " + string(sent) + "; " + advice}
}

// parseAppend returns a command that uses the buffer of the body.
func (c *requestContext) parseAppend() (cmd stream.Append, err error) {
	h := c.Request().Header
	if cmd.Name, err = c.streamName(); err != nil {
		return cmd, err
	}
	if cmd.Close, err = parseClosed(h); err != nil {
		return cmd, err
	}
	if cmd.Seq, err = parseSeq(h); err != nil {
		return cmd, err
	}
	if cmd.Producer, err = parseProducer(h); err != nil {
		return cmd, err
	}
	if cmd.IfMatch, err = parseRequiredTail(h); err != nil {
		return cmd, err
	}
	if cmd.Checkpoint, err = parseCheckpoint(h); err != nil {
		return cmd, err
	}
	if cmd.Lease, err = c.parseLease(cmd.Name); err != nil {
		return cmd, err
	}
	body, err := c.readBody()
	if err != nil {
		return cmd, err
	}
	if len(body) == 0 {
		if !cmd.Close && cmd.Lease == nil {
			return cmd, &stream.Rejection{Code: stream.EmptyBody}
		}
		return cmd, nil // §5.3: Without data, Content-Type is ignored.
	}
	if cmd.ContentType, err = parseContentType(h); err != nil {
		return cmd, err
	}
	if cmd.ContentType == "" {
		return cmd, &stream.Rejection{Code: stream.MissingContentType}
	}
	if cmd.Body, err = frameBody(cmd.ContentType, body); err != nil {
		return cmd, err
	}
	if cmd.Body.Empty() {
		return cmd, &stream.Rejection{Code: stream.EmptyArray}
	}
	return cmd, nil
}

func parseSeq(h http.Header) (string, error) {
	value, _, err := singleHeader(h, headerSeq)
	if err == nil && len(value) > seqBytesMax {
		err = malformed(headerSeq, "is longer than 1024 bytes", "send a shorter value")
	}
	return value, err
}

func parseProducer(h http.Header) (*stream.Producer, error) {
	id, err := optionalHeader(h, headerProducerID)
	if err != nil {
		return nil, err
	}
	epoch, err := optionalHeader(h, headerProducerEpoch)
	if err != nil {
		return nil, err
	}
	seq, err := optionalHeader(h, headerProducerSeq)
	if err != nil {
		return nil, err
	}
	return stream.ParseProducer(id, epoch, seq)
}

// parseRequiredTail returns the offset of If-Match or Stream-Expected-Offset, or nil if any offset is allowed.
func parseRequiredTail(h http.Header) (*stream.Offset, error) {
	ifMatch, err := parseIfMatch(h)
	if err != nil {
		return nil, err
	}
	value, ok, err := singleHeader(h, headerExpectedOffset)
	if err != nil || !ok {
		return ifMatch, err
	}
	expected := parseTail(value)
	switch {
	case expected == nil:
		return nil, malformed(headerExpectedOffset, "is not an offset",
			"send a Stream-Next-Offset of this stream without quotes, or -1 for an empty stream")
	case ifMatch != nil && *ifMatch != *expected:
		return nil, malformed(headerExpectedOffset, "differs from If-Match", "send only one of these headers")
	}
	return expected, nil
}

// parseIfMatch returns the offset at which the stream must end for the append, or nil if any offset
// is allowed. The value is an offset in quotes, "-1" for an empty stream, or an asterisk for any
// offset (RFC 9110 §13.1.1).
func parseIfMatch(h http.Header) (*stream.Offset, error) {
	value, ok, err := singleHeader(h, headerIfMatch)
	if err != nil || !ok || value == "*" {
		return nil, err
	}
	const remedy = `send one offset of this stream in quotes, such as "0000000000000001_0000000000000042", ` +
		`or "-1" for an empty stream`
	text, hasOpening := strings.CutPrefix(value, `"`)
	text, hasClosing := strings.CutSuffix(text, `"`)
	if !hasOpening || !hasClosing {
		return nil, malformed(headerIfMatch, "is not an offset in quotes", remedy)
	}
	at := parseTail(text)
	if at == nil {
		return nil, malformed(headerIfMatch, "does not contain an offset", remedy)
	}
	return at, nil
}

// parseTail returns the offset in text, the zero offset for "-1", and nil for any other text.
func parseTail(text string) *stream.Offset {
	from, err := stream.ParseFrom(text)
	if err != nil || from.Now() {
		return nil
	}
	at, _ := from.Offset()
	return &at
}
