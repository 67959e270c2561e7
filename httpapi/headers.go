package httpapi

import (
	"net/http"

	problemjson "mainstem/httpapi/problem"
	"mainstem/stream"
)

// Header names in the canonical form of package http, so that they can index http.Header directly.
const (
	headerAccelBuffering   = "X-Accel-Buffering"
	headerAcceptEncoding   = "Accept-Encoding"
	headerAllow            = "Allow"
	headerAuthorization    = "Authorization"
	headerCacheControl     = "Cache-Control"
	headerConnection       = "Connection"
	headerContentEncoding  = "Content-Encoding"
	headerContentLength    = "Content-Length"
	headerContentSecurity  = "Content-Security-Policy"
	headerContentType      = "Content-Type"
	headerETag             = "Etag"
	headerForwardedProto   = "X-Forwarded-Proto"
	headerIfMatch          = "If-Match"
	headerLastEventID      = "Last-Event-Id"
	headerIfNoneMatch      = "If-None-Match"
	headerLocation         = "Location"
	headerOrigin           = "Origin"
	headerRetryAfter       = "Retry-After"
	headerServerTiming     = "Server-Timing"
	headerVary             = "Vary"
	headerWWWAuthenticate  = "Www-Authenticate"
	headerClosed           = "Stream-Closed"
	headerConsistency      = "Stream-Read-Consistency"
	headerCursor           = "Stream-Cursor"
	headerErase            = "Stream-Erase"
	headerExpectedOffset   = "Stream-Expected-Offset"
	headerExpiresAt        = "Stream-Expires-At"
	headerForkedFrom       = "Stream-Forked-From"
	headerForkOffset       = "Stream-Fork-Offset"
	headerForkSubOffset    = "Stream-Fork-Sub-Offset"
	headerLease            = "Stream-Lease"
	headerWill             = "Stream-Will"
	headerNextOffset       = "Stream-Next-Offset"
	headerCompact          = "Stream-Compact"
	headerRetentionAge     = "Stream-Retention-Age"
	headerRetentionBytes   = "Stream-Retention-Bytes"
	headerEarliestOffset   = "Stream-Earliest-Offset"
	headerRetentionHorizon = "Stream-Retention-Horizon" // older name of Stream-Earliest-Offset
	headerSeq              = "Stream-Seq"
	headerSSEEncoding      = "Stream-Sse-Data-Encoding"
	headerStaleness        = "Stream-Staleness"
	headerTiming           = "Stream-Timing"
	headerTTL              = "Stream-Ttl"
	headerTTLAfterClose    = "Stream-Ttl-After-Close"
	headerRules            = "Stream-Rules"
	headerUpToDate         = "Stream-Up-To-Date"
	headerProducerID       = "Producer-Id"
	headerProducerEpoch    = "Producer-Epoch"
	headerProducerSeq      = "Producer-Seq"
	headerProducerExpected = "Producer-Expected-Seq"
	headerProducerReceived = "Producer-Received-Seq"
)

// Constant header values. All responses share them, so they must not be modified. Appending to a
// value is safe, because its capacity equals its length.
var (
	valZero        = []string{"0"}
	valTrue        = []string{"true"}
	valSandbox     = []string{"sandbox; default-src 'none'"}
	valNoStore     = []string{"no-store"}
	valIdentity    = []string{"identity"}
	valClose       = []string{"close"}
	valNo          = []string{"no"}
	valBase64      = []string{"base64"}
	valProblem     = []string{problemjson.ContentType}
	valEventStream = []string{"text/event-stream"}
	valJSON        = []string{"application/json"}
	valBearer      = []string{`Bearer realm="mainstem"`}
	valRetryAfter  = []string{"1"}
	valRetryLater  = []string{"5"} // for problems that last for minutes, such as a full disk
)

// singleHeader returns the value of a header that must not be repeated or empty. ok is false if
// there is none.
func singleHeader(h http.Header, name string) (value string, ok bool, err error) {
	values := h[name]
	switch {
	case len(values) == 0:
		return "", false, nil
	case len(values) > 1:
		return "", false, malformed(name, "is repeated", "send it once")
	case values[0] == "":
		return "", false, malformed(name, "is empty", "send a value, or omit the header")
	}
	return values[0], true, nil
}

// optionalHeader returns the value of a header that must not be repeated, or nil if there is none.
// It is for parsers that decide about empty values themselves.
func optionalHeader(h http.Header, name string) (*string, error) {
	values := h[name]
	switch len(values) {
	case 0:
		return nil, nil
	case 1:
		return &values[0], nil
	}
	return nil, malformed(name, "is repeated", "send it once")
}

// setEarliestOffset sets the earliest retained offset under its current and its older name.
func setEarliestOffset(h http.Header, earliest stream.Offset) {
	value := []string{earliest.String()}
	h[headerEarliestOffset], h[headerRetentionHorizon] = value, value
}
