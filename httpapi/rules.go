package httpapi

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"mainstem/stream"
)

// streamRulesMax limits the patterns that one request is compared with.
const streamRulesMax = 1000

// StreamRule applies to the streams whose names match Pattern. It gives a new stream the values that its
// request omits, and never changes an existing stream. Durations are whole seconds, and 0 means none.
type StreamRule struct {
	Pattern string // such as runs/**; see stream.Pattern

	// A request with a lifetime of its own gets neither TTL nor TTLAfterClose.
	TTL            time.Duration
	TTLAfterClose  time.Duration // replaces TTL when the stream is closed
	RetentionBytes int64
	RetentionAge   time.Duration

	CreateOnAppend  bool // The first append creates the stream, if the client may create it.
	WaitForCreation bool // A reader waits for the stream instead of getting 404.
}

// Validate returns an error that describes an invalid value.
func (r StreamRule) Validate() error {
	_, err := r.compile()
	return err
}

// rule is a valid StreamRule.
type rule struct {
	pattern         stream.Pattern
	defaults        stream.Policy
	createOnAppend  bool
	waitForCreation bool
}

func (r StreamRule) compile() (rule, error) {
	pattern, err := stream.ParseCredentialPattern(r.Pattern)
	if err != nil {
		return rule{}, err
	}
	for _, d := range []time.Duration{r.TTL, r.TTLAfterClose, r.RetentionAge} {
		if d < 0 || d%time.Second != 0 || d/time.Second > stream.TTLSecondsMax {
			return rule{}, fmt.Errorf("%s is not a whole number of seconds from 1 to %d", d, stream.TTLSecondsMax)
		}
	}
	if r.RetentionBytes < 0 || r.RetentionBytes > stream.IntegerMax {
		return rule{}, fmt.Errorf("the retention of %d bytes is not between 1 and %d", r.RetentionBytes, stream.IntegerMax)
	}
	defaults := stream.Policy{
		Lifetime: stream.TTLOf(r.TTL), TTLAfterClose: uint64(r.TTLAfterClose / time.Second),
		Retention: stream.Retention{Bytes: uint64(r.RetentionBytes), Age: uint64(r.RetentionAge / time.Second)},
	}
	return rule{pattern, defaults, r.CreateOnAppend, r.WaitForCreation}, nil
}

func compileRules(given []StreamRule) (rules []rule, err error) {
	if len(given) > streamRulesMax {
		return nil, errors.New("there are more than 1000 rules; use patterns with *")
	}
	for i, g := range given {
		r, err := g.compile()
		if err != nil {
			return nil, fmt.Errorf("rule %d: %w", i+1, err)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// ruleFor returns the first rule that matches a name. It returns the zero rule if there is none, or if the
// request has Stream-Rules: none.
func (c *requestContext) ruleFor(name stream.Name) (rule, error) {
	value, ok, err := singleHeader(c.Request().Header, headerRules)
	if ok && !strings.EqualFold(value, valueNone) {
		err = malformed(headerRules, "is invalid", "send none to ignore the rules of the server, or omit the header")
	}
	if ok || err != nil {
		return rule{}, err
	}
	for _, r := range c.server.rules {
		if r.pattern.Match(name) {
			return r, nil
		}
	}
	return rule{}, nil
}
