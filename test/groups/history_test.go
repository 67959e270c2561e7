package groups

import (
	"strings"
	"testing"
	"time"
)

// Worker a acknowledges one message and freezes. Worker b takes over and finishes, before a learns of its loss.
func takeover() []fetch {
	at := func(second int64, worker string, acks []ack, res response) fetch {
		return fetch{request{Worker: worker, Acks: acks}, res, time.Unix(second, 0), time.Unix(second, 1), true}
	}
	return []fetch{
		at(0, "a", nil, response{Streams: []batch{{Stream: "s", Lease: 1}}}),
		at(1, "a", []ack{{Lease: 1, NextIndex: 1, Keep: true}}, response{}),
		at(4, "b", nil, response{Streams: []batch{{Stream: "s", Lease: 2, Index: 1}}}),
		at(5, "b", []ack{{Lease: 2, NextIndex: 3}}, response{}),
		at(6, "a", []ack{{Lease: 1, NextIndex: 1, Keep: true}}, response{Revoked: []uint64{1}}),
	}
}

func TestViolationsAreFound(t *testing.T) {
	for want, change := range map[string]func([]fetch){
		"":                      func([]fetch) {},
		"skips messages":        func(f []fetch) { f[2].Streams[0].Index = 2 },
		"repeats acknowledged":  func(f []fetch) { f[2].Streams[0].Index = 0 },
		"was not fenced":        func(f []fetch) { f[4].Revoked = nil },
		"overlaps":              func(f []fetch) { f[1].WaitedMS = 1500 },
		"was granted again":     func(f []fetch) { f[4].Streams = f[2].Streams },
		"only 2 were delivered": func(f []fetch) { f[3].Acks[0].NextIndex = 2 },
	} {
		h := history{fetches: takeover(), stored: map[string]int{"s": 3}}
		change(h.fetches)
		if got := strings.Join(h.check().Errors, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got the errors %q, want %q", got, want)
		}
	}
}
