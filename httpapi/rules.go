package httpapi

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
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

func (r StreamRule) compile() (replica.Rule, error) {
	pattern, err := stream.ParseCredentialPattern(r.Pattern)
	if err != nil {
		return replica.Rule{}, err
	}
	for _, d := range []time.Duration{r.TTL, r.TTLAfterClose, r.RetentionAge} {
		if d < 0 || d%time.Second != 0 || d/time.Second > stream.TTLSecondsMax {
			return replica.Rule{}, fmt.Errorf("%s is not a whole number of seconds from 1 to %d", d, stream.TTLSecondsMax)
		}
	}
	if r.RetentionBytes < 0 || r.RetentionBytes > stream.IntegerMax {
		return replica.Rule{}, fmt.Errorf("the retention of %d bytes is not between 1 and %d", r.RetentionBytes, stream.IntegerMax)
	}
	defaults := stream.Policy{
		Lifetime: stream.TTLOf(r.TTL), TTLAfterClose: uint64(r.TTLAfterClose / time.Second),
		Retention: stream.Retention{Bytes: uint64(r.RetentionBytes), Age: uint64(r.RetentionAge / time.Second)},
	}
	return replica.Rule{Pattern: pattern, Defaults: defaults, CreateOnAppend: r.CreateOnAppend, WaitForCreation: r.WaitForCreation}, nil
}

func compileRules(given []StreamRule) (rules []replica.Rule, err error) {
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

// ignoresRules reports whether a request has Stream-Rules: none.
func ignoresRules(h *header.Fields) (bool, error) {
	value, ok, err := h.Single(header.RulesField)
	if ok && !strings.EqualFold(value, header.None) {
		err = problem.Invalid(header.Rules, "is invalid", "send none to ignore the rules of the server, or omit the header")
	}
	return ok, err
}

// folderQuotasMax limits the patterns that one write is compared with.
const folderQuotasMax = 1000

// FolderQuota limits what each folder that matches Folders stores. 0 means no limit.
type FolderQuota struct {
	Folders    string // such as users/*/
	BytesMax   int64  // of data and state
	StreamsMax int
}

// Validate returns an error that describes an invalid value.
func (q FolderQuota) Validate() error {
	_, err := q.compile()
	return err
}

func (q FolderQuota) compile() (replica.Quota, error) {
	text, isFolder := strings.CutSuffix(q.Folders, "/")
	switch {
	case strings.Contains(text, "**"):
		return replica.Quota{}, fmt.Errorf("the folders %q contain **; a quota includes all streams below its folder, "+
			"as in users/*/", q.Folders)
	case strings.ContainsAny(text, "{}"):
		return replica.Quota{}, fmt.Errorf("the folders %q contain a brace; a quota has no claims, so write * for the segment "+
			"of each user, as in users/*/", q.Folders)
	case strings.HasPrefix(q.Folders, "/"):
		return replica.Quota{}, fmt.Errorf("the folders %q begin with a slash; use the start of the names of streams, "+
			"as in users/*/", q.Folders)
	case !isFolder:
		return replica.Quota{}, fmt.Errorf("the folders %q do not end with a slash; write them as in users/*/", q.Folders)
	case q.BytesMax < 0 || q.StreamsMax < 0 || q.BytesMax == 0 && q.StreamsMax == 0:
		return replica.Quota{}, fmt.Errorf("the quota of %q needs a positive limit for bytes, for streams, or for both", q.Folders)
	}
	pattern, err := stream.ParsePattern(text)
	return replica.Quota{Pattern: pattern, BytesMax: q.BytesMax, StreamsMax: q.StreamsMax}, err
}

func compileQuotas(given []FolderQuota) (all replica.Quotas, err error) {
	if len(given) > folderQuotasMax {
		return nil, errors.New("there are more than 1000 quotas; use patterns with *")
	}
	for i, g := range given {
		q, err := g.compile()
		if err != nil {
			return nil, fmt.Errorf("quota %d: %w", i+1, err)
		}
		if j := slices.IndexFunc(all, func(earlier replica.Quota) bool { return earlier.Pattern.Covers(q.Pattern) }); j >= 0 {
			return nil, fmt.Errorf("quota %d (%q) never applies, because quota %d (%q) matches all its folders; "+
				"move it before that quota, or join the two", i+1, g.Folders, j+1, given[j].Folders)
		}
		all = append(all, q)
	}
	return replica.NewQuotas(all), nil
}
