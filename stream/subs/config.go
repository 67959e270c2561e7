package subs

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"mainstem/stream"
)

// Limits of the values that a client can choose.
const (
	LeaseTTLMin     = time.Second
	LeaseTTLMax     = 10 * time.Minute
	LeaseTTLDefault = 30 * time.Second
	MinIntervalMax  = 24 * time.Hour
	// StreamsMax is the maximum number of streams, or of cursors, in one request.
	StreamsMax = 1000
	// SubscriptionsMax is the maximum number of subscriptions. All are kept in memory.
	SubscriptionsMax    = 100_000
	urlBytesMax         = 2048
	descriptionBytesMax = 4096
	workerBytesMax      = 256
)

// Kind determines how a subscription notifies its workers. It is stored: only add kinds at the end.
type Kind uint8

const (
	_ Kind = iota
	Webhook
	PullWake
	FetchOnly // has no wakes
)

// String returns the name of the kind in requests.
func (k Kind) String() string {
	switch k {
	case Webhook:
		return "webhook"
	case PullWake:
		return "pull-wake"
	case FetchOnly:
		return "fetch"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// ParseKind parses the type of a subscription in a request.
func ParseKind(s string) (Kind, *Rejection) {
	switch s {
	case "webhook":
		return Webhook, nil
	case "pull-wake":
		return PullWake, nil
	case "fetch":
		return FetchOnly, nil
	}
	return 0, invalid("the type " + quote(s) + ` is unknown; use "fetch", "webhook" or "pull-wake"`)
}

// Config is the configuration that a client requested.
type Config struct {
	Kind        Kind
	Pattern     string        `json:",omitempty"`
	Streams     []stream.Name `json:",omitempty"` // explicit links; sorted, without duplicates
	URL         string        `json:",omitempty"` // for Webhook
	WakeStream  stream.Name   `json:",omitempty"` // for PullWake
	LeaseTTL    time.Duration
	Description string        `json:",omitempty"`
	WakeOn      WakeOn        `json:",omitempty"`
	MinInterval time.Duration `json:",omitempty"` // between the starts of two wakes

	MorePatterns []string `json:",omitempty"` // after Pattern
	Exclude      []string `json:",omitempty"`
}

// Patterns returns all patterns and exclusions.
func (c *Config) Patterns() Patterns {
	if c.Pattern == "" {
		return Patterns{c.MorePatterns, c.Exclude}
	}
	return Patterns{append([]string{c.Pattern}, c.MorePatterns...), c.Exclude}
}

// SetPatterns replaces them with normalised ones.
func (c *Config) SetPatterns(p Patterns) {
	c.Pattern, c.MorePatterns, c.Exclude = "", nil, p.Exclude
	if len(p.Include) > 0 {
		c.Pattern, c.MorePatterns = p.Include[0], append(c.MorePatterns, p.Include[1:]...)
	}
}

// HasPatternList reports whether Pattern alone does not describe the patterns.
func (c *Config) HasPatternList() bool { return len(c.MorePatterns)+len(c.Exclude) > 0 }

// Normalise validates c and converts it to its canonical form, so that equal configurations have
// equal hashes. It sets defaults and clears the fields of the other kind.
func (c *Config) Normalise() *Rejection {
	patterns, rej := c.Patterns().Normalised()
	if rej != nil {
		return rej
	}
	c.SetPatterns(patterns)
	slices.Sort(c.Streams)
	c.Streams = slices.Compact(c.Streams)
	if c.LeaseTTL == 0 {
		c.LeaseTTL = LeaseTTLDefault
	}
	switch {
	case c.Pattern == "" && len(c.Streams) == 0:
		return invalid("the request has neither a pattern nor streams; send pattern, streams, or both")
	case len(c.Streams) > StreamsMax:
		return invalid("the request has more than 1000 streams; add the others with POST to /streams")
	case !isLeaseTTL(c.LeaseTTL):
		return invalid("lease_ttl_ms is not an integer from 1000 to 600000")
	case c.MinInterval < 0 || c.MinInterval > MinIntervalMax || c.MinInterval%time.Millisecond != 0:
		return invalid("min_interval_ms is not an integer from 0 to 86400000")
	case c.WakeOn > OnClose:
		return invalid(`wake_on is unknown; use "append", "close", or both`)
	case len(c.Description) > descriptionBytesMax || !utf8.ValidString(c.Description):
		return invalid("the description is longer than 4096 bytes or not valid UTF-8")
	}
	switch c.Kind {
	case Webhook:
		c.WakeStream = ""
		return CheckURL(c.URL)
	case PullWake:
		c.URL = ""
		if c.WakeStream == "" {
			return invalid("a pull-wake subscription requires wake_stream, the name of a JSON stream that " +
				"you create")
		}
		if slices.Contains(c.Streams, c.WakeStream) {
			return ownWakeStreamError()
		}
	case FetchOnly:
		c.URL, c.WakeStream = "", ""
		if c.Pattern == "" || c.MinInterval != 0 {
			return invalid("a subscription of type fetch needs a pattern, and has no min_interval_ms; correct this, or use pull-wake")
		}
	default:
		return invalid(`the type is missing; use "fetch", "webhook" or "pull-wake"`)
	}
	return nil
}

func isLeaseTTL(d time.Duration) bool {
	return LeaseTTLMin <= d && d <= LeaseTTLMax && d%time.Millisecond == 0
}

// CheckURL checks that the URL of a webhook can be stored.
func CheckURL(url string) *Rejection {
	switch {
	case url == "":
		return invalid("a webhook subscription requires webhook.url")
	case len(url) > urlBytesMax || !utf8.ValidString(url):
		return invalid("webhook.url is longer than 2048 bytes or not valid UTF-8")
	}
	return nil
}

func ownWakeStreamError() *Rejection {
	return invalid("streams contains the wake stream of the subscription, so each wake would cause another " +
		"one; remove it from streams")
}

// Hash returns a hash of a normalised configuration. Create compares it with the existing one
// (§6.2).
func (c *Config) Hash() string {
	b, err := json.Marshal(c)
	if err != nil { // strings and numbers always encode
		panic(err)
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// ParseWorker checks the name of a worker in a claim or a fetch.
func ParseWorker(s string) (string, *Rejection) {
	if s == "" || len(s) > workerBytesMax || !utf8.ValidString(s) {
		return "", invalid("worker is not a UTF-8 string of 1 to 256 bytes; send the name of the worker")
	}
	return s, nil
}
