package stream

import (
	"regexp"
	"strconv"
	"time"
)

// Time is the time of the replicated log in milliseconds since 1970. The leader adds it to each
// batch. Only RepairClock decreases it.
type Time int64

// TimeOf converts t to a Time.
func TimeOf(t time.Time) Time { return Time(t.UnixMilli()) }

// Add returns t+d.
func (t Time) Add(d time.Duration) Time { return t + Time(d.Milliseconds()) }

// TTLSecondsMax is the largest Stream-TTL. With it, no deadline overflows.
const TTLSecondsMax = 9_007_199_254

// Lifetime determines when a stream expires: never (the zero value), when it was not used for the
// duration of its TTL, or at a fixed time (§5.1).
type Lifetime struct {
	kind lifetimeKind
	ttl  uint64 // seconds
	at   Time
	text string // Stream-Expires-At as the client sent it, or in rfc3339Format
}

type lifetimeKind uint8

const (
	lifetimeNone lifetimeKind = iota
	lifetimeTTL
	lifetimeExpiresAt
)

// ParseLifetime parses Stream-TTL and Stream-Expires-At. nil means that the header is absent.
func ParseLifetime(ttl, expiresAt *string) (Lifetime, error) {
	switch {
	case ttl != nil && expiresAt != nil:
		return Lifetime{}, malformed("Stream-TTL", "cannot be combined with Stream-Expires-At",
			"send one of the two")
	case ttl != nil:
		n, ok := parseCount(*ttl)
		if !ok {
			return Lifetime{}, malformed("Stream-TTL",
				"is not a number of seconds without sign, fraction or leading zeros",
				"send a value like 3600")
		}
		if n > TTLSecondsMax {
			return Lifetime{}, malformed("Stream-TTL", "is greater than 9007199254",
				"for a stream that does not expire, omit the header in a PUT, or send none in a PATCH")
		}
		return Lifetime{kind: lifetimeTTL, ttl: n}, nil
	case expiresAt != nil:
		text := *expiresAt
		at, ok := parseWellFormedTime(text)
		if !ok {
			return Lifetime{}, malformed("Stream-Expires-At", "is not a time", "send "+TimeExamples)
		}
		if !rfc3339Format.MatchString(text) {
			text = at.Format(time.RFC3339Nano)
		}
		return Lifetime{kind: lifetimeExpiresAt, at: TimeOf(at), text: text}, nil
	}
	return Lifetime{}, nil
}

// rfc3339Format is the form of a time that all clients can parse. Responses repeat only such a text unchanged.
var rfc3339Format = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:[0-5]\d(\.\d+)?(Z|[+-]\d\d:\d\d)$`)

// parseCount parses ^(0|[1-9][0-9]*)$ up to IntegerMax.
func parseCount(s string) (uint64, bool) {
	if len(s) > 1 && s[0] == '0' {
		return 0, false
	}
	return ParseInteger(s)
}

// IsNone reports whether the stream never expires.
func (l Lifetime) IsNone() bool { return l.kind == lifetimeNone }

// TTL returns the TTL. ok is false if the lifetime has none.
func (l Lifetime) TTL() (ttl time.Duration, ok bool) {
	return time.Duration(min(l.ttl, uint64(ttlMax/time.Second))) * time.Second, l.kind == lifetimeTTL
}

const ttlMax = time.Duration(1<<63 - 1)

// TTLText returns the value of Stream-TTL, or "" if the lifetime has none.
func (l Lifetime) TTLText() string {
	if l.kind != lifetimeTTL {
		return ""
	}
	return strconv.FormatUint(l.ttl, 10)
}

// ExpiresAtText returns the value of Stream-Expires-At, or "".
func (l Lifetime) ExpiresAtText() string { return l.text }

// Equal reports whether two lifetimes are equal. It compares expiry times by value, not by their
// text.
func (l Lifetime) Equal(m Lifetime) bool { return l.kind == m.kind && l.ttl == m.ttl && l.at == m.at }

// deadline returns the time at which a stream expires that is used at now. 0 means never, so a real
// deadline is at least 1.
func (l Lifetime) deadline(now Time) Time {
	switch l.kind {
	case lifetimeTTL:
		return max(now+Time(l.ttl)*1000, 1)
	case lifetimeExpiresAt:
		return max(l.at, 1)
	}
	return 0
}
