// Package header has the names of the headers of the protocol, their constant values, and their plain forms.
// Fields and Lines hold the headers of an append and of its response without a map.
package header

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// Names in the canonical form of package http, so that they can index http.Header directly.
const (
	AccelBuffering   = "X-Accel-Buffering"
	AcceptEncoding   = "Accept-Encoding"
	Allow            = "Allow"
	Authorization    = "Authorization"
	CacheControl     = "Cache-Control"
	Connection       = "Connection"
	ContentEncoding  = "Content-Encoding"
	ContentLength    = "Content-Length"
	ContentSecurity  = "Content-Security-Policy"
	ContentType      = "Content-Type"
	ETag             = "Etag"
	ForwardedProto   = "X-Forwarded-Proto"
	IfMatch          = "If-Match"
	LastEventID      = "Last-Event-Id"
	IfNoneMatch      = "If-None-Match"
	Location         = "Location"
	Origin           = "Origin"
	RetryAfter       = "Retry-After"
	ServerTiming     = "Server-Timing"
	Vary             = "Vary"
	WWWAuthenticate  = "Www-Authenticate"
	Closed           = "Stream-Closed"
	Consistency      = "Stream-Read-Consistency"
	Cursor           = "Stream-Cursor"
	Erase            = "Stream-Erase"
	ExpectedOffset   = "Stream-Expected-Offset"
	ExpiresAt        = "Stream-Expires-At"
	ForkedFrom       = "Stream-Forked-From"
	ForkOffset       = "Stream-Fork-Offset"
	ForkSubOffset    = "Stream-Fork-Sub-Offset"
	Lease            = "Stream-Lease"
	Will             = "Stream-Will"
	NextOffset       = "Stream-Next-Offset"
	Compact          = "Stream-Compact"
	RetentionAge     = "Stream-Retention-Age"
	RetentionBytes   = "Stream-Retention-Bytes"
	EarliestOffset   = "Stream-Earliest-Offset"
	DeleteIfEmpty    = "Stream-Delete-If-Empty"
	Seq              = "Stream-Seq"
	SSEEncoding      = "Stream-Sse-Data-Encoding"
	Staleness        = "Stream-Staleness"
	Timing           = "Stream-Timing"
	TTL              = "Stream-Ttl"
	TTLAfterClose    = "Stream-Ttl-After-Close"
	Rules            = "Stream-Rules"
	UpToDate         = "Stream-Up-To-Date"
	ProducerID       = "Producer-Id"
	ProducerEpoch    = "Producer-Epoch"
	ProducerSeq      = "Producer-Seq"
	ProducerExpected = "Producer-Expected-Seq"
	ProducerReceived = "Producer-Received-Seq"
	Incarnation      = "Stream-Incarnation"
	Index            = "Stream-Index"
	NextIndex        = "Stream-Next-Index"
	StartOffset      = "Stream-Start-Offset"
	Checkpoint       = "Stream-Checkpoint"
	Extensions       = "Stream-Extensions"
	Ticket           = "Stream-Ticket"
	DirectTicket     = "Stream-Direct"
	Create           = "Stream-Create"
	Labels           = "Stream-Labels"
	CloseReason      = "Stream-Close-Reason"
	CloseCause       = "Stream-Close-Cause"
	CloseWill        = "Stream-Close-Will"
	MessageID        = "Stream-Message-Id"
	MessageIDs       = "Stream-Message-Ids"
	Duplicate        = "Stream-Duplicate"
)

// None is the value of a header that removes or disables something.
const None = "none"

// Constant values. All responses share them, so they must not be modified. Appending to a value is safe, because its
// capacity equals its length.
var (
	Zero    = []string{"0"}
	True    = []string{"true"}
	Sandbox = []string{"sandbox; default-src 'none'"}
	NoStore = []string{"no-store"}
	Close   = []string{"close"}
	JSON    = []string{"application/json"}
)

// Headers of the protocol that web pages of other origins may send and read.
var (
	CORSRequest = strings.Join([]string{
		"Content-Type", "Authorization", "If-Match", "If-None-Match", "Last-Event-ID", "Cache-Control", "Content-Encoding",
		"Stream-TTL", "Stream-Expires-At", "Stream-Seq", "Stream-Closed", "Stream-Forked-From",
		"Stream-Fork-Offset", "Stream-Fork-Sub-Offset", "Stream-Read-Consistency",
		"Producer-Id", "Producer-Epoch", "Producer-Seq", "Traceparent", "Tracestate",
		"Stream-Retention-Bytes", "Stream-Retention-Age", "Stream-Earliest-Offset", "Stream-Erase", "Stream-Timing",
		"Stream-Lease", "Stream-Will", "Stream-Compact", "Stream-Expected-Offset", "Stream-Delete-If-Empty",
		"Stream-TTL-After-Close", "Stream-Rules", "Stream-Create", "Stream-Message-Id", "Stream-Message-Ids",
		"Stream-Checkpoint", "Stream-Incarnation", "Stream-Ticket", "Stream-Labels", "Stream-Close-Reason", "Stream-Close-Cause",
		"Stream-Close-Will",
	}, ", ")
	CORSResponse = strings.Join([]string{
		"Content-Type", "Content-Length", "ETag", "Location", "Retry-After", "Allow",
		"Stream-Next-Offset", "Stream-Up-To-Date", "Stream-Closed", "Stream-Cursor",
		"Stream-TTL", "Stream-Expires-At", "Stream-SSE-Data-Encoding", "Stream-Staleness",
		"Producer-Epoch", "Producer-Seq", "Producer-Expected-Seq", "Producer-Received-Seq",
		"Stream-Retention-Bytes", "Stream-Retention-Age", "Stream-Earliest-Offset", "Server-Timing",
		"Stream-Lease", "Stream-Will", "Stream-Compact", "Stream-TTL-After-Close",
		"Stream-Index", "Stream-Next-Index", "Stream-Start-Offset", "Stream-Extensions", "Stream-Incarnation",
		"Stream-Ticket", "Stream-Labels", "Stream-Close-Reason", "Stream-Close-Cause", "Stream-Close-Will", "Stream-Duplicate",
	}, ", ")
)

// Single returns the value of a header that must not be repeated or empty. ok is false if
// there is none.
func Single(h http.Header, name string) (value string, ok bool, err error) {
	return single(name, h[name])
}

func single(name string, values []string) (value string, ok bool, err error) {
	switch {
	case len(values) == 0:
		return "", false, nil
	case len(values) > 1:
		return "", false, problem.Invalid(name, "is repeated", "send it once")
	case values[0] == "":
		return "", false, problem.Invalid(name, "is empty", "send a value, or omit the header")
	}
	return values[0], true, nil
}

// Optional returns the value of a header that must not be repeated, or nil if there is none.
// It is for parsers that decide about empty values themselves.
func Optional(h http.Header, name string) (*string, error) { return optional(name, h[name]) }

func optional(name string, values []string) (*string, error) {
	switch len(values) {
	case 0:
		return nil, nil
	case 1:
		return &values[0], nil
	}
	return nil, problem.Invalid(name, "is repeated", "send it once")
}

// ParseLabels returns the change in Stream-Labels, or "" if there is none.
func ParseLabels(h *Fields) (stream.Labels, error) {
	query, ok, err := h.Single(LabelsField)
	if !ok {
		return "", err
	}
	return stream.ParseLabels(query)
}

// ParseCloseReason returns the reason that a request states in Stream-Close-Reason, Stream-Close-Cause and Stream-Close-Will.
// It is stream.NoCloseReason for an ordinary close, which all feature levels support.
func ParseCloseReason(h *Fields, closes bool) (stream.CloseReason, error) {
	reason, err := parseReasonAndCause(h, closes)
	if err != nil {
		return reason, err
	}
	mark, ok, err := h.Single(CloseWillField)
	switch {
	case !ok:
		return reason, err
	case !strings.EqualFold(mark, "true"):
		return reason, problem.Invalid(CloseWill, "has an unknown value", "send true, or omit the header")
	case reason.WithWill() == stream.NoCloseReason:
		return reason, problem.Invalid(CloseWill, "needs a close with the cause failure or expiry",
			"send the Stream-Close-Reason and Stream-Close-Cause of the original, or omit the header")
	}
	return reason.WithWill(), nil
}

func parseReasonAndCause(h *Fields, closes bool) (stream.CloseReason, error) {
	text, ok, err := h.Single(CloseReasonField)
	switch {
	case !ok:
	case !closes:
		err = problem.Invalid(CloseReason, "was sent without a close", "add Stream-Closed: true, or omit the header")
	case text == stream.ClosedByLease.String():
		return parseCloseCause(h)
	case text != stream.ClosedByRequest.String():
		err = problem.Invalid(CloseReason, "has an unknown value", "send request or lease_expired")
	}
	if err == nil && len(h[CloseCauseField]) > 0 {
		err = problem.Invalid(CloseCause, "was sent without its reason", "add Stream-Close-Reason: lease_expired, or omit the header")
	}
	return stream.NoCloseReason, err
}

// parseCloseCause returns a failure by default, because only the copy of a stream states another cause.
func parseCloseCause(h *Fields) (stream.CloseReason, error) {
	cause, ok, err := h.Single(CloseCauseField)
	if !ok {
		return stream.ClosedByFailure, err
	}
	reason := stream.ReasonWithCause(cause)
	if reason == stream.NoCloseReason {
		err = problem.Invalid(CloseCause, "has an unknown value", "send failure, expiry or unknown")
	}
	return reason, err
}

// SetLabels sets the labels of a stream, if it has any. The caller has set all other headers that pages can read.
//
// Labels can take 3 KiB of the 4 KiB that nginx accepts by default, so the response then exposes only headers that it has.
func SetLabels(h http.Header, labels stream.Labels) {
	const expose = "Access-Control-Expose-Headers"
	if labels == "" {
		return
	}
	h[Labels] = []string{labels.Query()}
	if exposed := h.Get(expose); exposed != "" {
		isMissing := func(name string) bool { return h.Get(name) == "" }
		h.Set(expose, strings.Join(slices.DeleteFunc(strings.Split(exposed, ", "), isMissing), ", "))
	}
}

// SetClosed marks the end of a closed stream for a reader, with the reason if the stream has recorded one.
func SetClosed(h http.Header, reason stream.CloseReason) {
	h[Closed] = True
	if reason != stream.NoCloseReason {
		h[CloseReason] = []string{reason.String()}
	}
	if cause := reason.Cause(); cause != "" {
		h[CloseCause] = []string{cause}
	}
	if reason.EndsWithWill() {
		h[CloseWill] = True
	}
}

// SetEarliestOffset sets the earliest retained offset.
func SetEarliestOffset(h http.Header, earliest stream.Offset) {
	h[EarliestOffset] = []string{earliest.String()}
}

// SetIndex sets a header with the number of a message, if the stream has numbers.
func SetIndex(h http.Header, name string, index stream.Index) {
	if index.IsSet() {
		h[name] = []string{index.String()}
	}
}

func SetIncarnation(h http.Header, incarnation uint64) {
	if incarnation != 0 {
		h[Incarnation] = []string{strconv.FormatUint(incarnation, 10)}
	}
}
