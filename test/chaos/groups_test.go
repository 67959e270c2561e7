package chaos

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"mainstem/test/groups"
	"mainstem/test/harness"
)

const (
	workerPause = 50 * time.Millisecond
	drainWithin = 3 * time.Minute // longer than a stream's backoff
)

// startGroup starts the round's consumer group, and its writers with message IDs.
func (c *clients) startGroup(round int) *groups.Load {
	l := groups.Start(groups.Config{
		Name: fmt.Sprint("group-", round), Seed: c.seed, Pause: workerPause,
		Send: func(r *rand.Rand, method, target string, header map[string]string, body string) groups.Reply {
			h := http.Header{}
			for name, value := range header {
				h.Set(name, value)
			}
			a, _ := c.any(r).client.Do(c.t.Context(), method, "/v1/stream/"+target, h, strings.NewReader(body)) // It is zero after an error.
			return groups.Reply{Status: a.Status, Header: a.Header, Body: string(a.Body)}
		},
	})
	c.t.Cleanup(l.Close)
	return l
}

// finishGroup waits until the group has handled all messages, and validates its history.
func finishGroup(l *groups.Load) *validation {
	r, v := l.Finish(harness.Limit(drainWithin)), newValidation()
	v.leases, v.timers, v.patternChanges, v.repeatedIDs = r.Leases, r.Timers, r.PatternChanges, r.Duplicates
	for _, text := range r.Errors {
		v.fail(faultGroup, "%s", text)
	}
	return v
}
