package groups

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// clockTolerance covers the error with which the nodes agree on the time.
const clockTolerance = 20 * time.Millisecond

// Report has the violations in a run, and counts that show what the run has exercised.
type Report struct {
	Errors     []string
	Leases     int
	Retries    int // leases that follow an error or an expiry
	Duplicates int // messages that the cluster has dropped for their IDs

	Timers         int // waits whose end was checked
	PatternChanges int
}

type history struct {
	folder  string         // of the streams that always match
	fetches []fetch        // those of one worker are in order
	stored  map[string]int // the number of acknowledged messages in each stream
	report  Report
}

type fetch struct {
	request
	response
	sentAt, answeredAt time.Time // answeredAt is zero if the request has failed
	isTimed            bool      // all clocks were right until the response
}

type request struct {
	Worker      string `json:"worker"`
	Seq         int    `json:"seq"`
	Acks        []ack  `json:"acks,omitempty"`
	MaxStreams  int    `json:"max_streams"`
	MaxMessages int    `json:"max_messages"`
	WaitMS      int    `json:"wait_ms"`
	Stop        bool   `json:"stop"`
}

type ack struct {
	Stream    string `json:"stream"`
	Lease     uint64 `json:"lease"`
	NextIndex int    `json:"next_index"`
	Error     string `json:"error,omitempty"`
	Keep      bool   `json:"keep"`

	RetryAfterMS int64 `json:"retry_after_ms,omitempty"`
}

type response struct {
	Streams  []batch
	Revoked  []uint64
	WaitedMS int `json:"waited_ms"`
}

type batch struct {
	Stream, Offset string
	Lease          uint64
	Index, Attempt int
	NextIndex      int `json:"next_index"`
	Messages       []int
}

// lease is all that the history says about one fencing token.
type lease struct {
	batch
	grant      *fetch    // the first response with this lease
	renewedAt  time.Time // when the worker sent the last request that the cluster confirmed the lease for
	validUntil time.Time // the promised deadline
	returnedAt time.Time // when the worker first gave the lease back, if it did
	dueAt      time.Time // the end of the wait that the cluster has confirmed, if there is one
	handled    int       // the highest index that the worker has acknowledged
	confirmed  int       // the highest one that it acknowledged while the lease was certainly valid
}

func (r *Report) errorf(format string, args ...any) {
	r.Errors = append(r.Errors, fmt.Sprintf(format, args...))
}

func (h *history) check() Report {
	leases, byStream := h.leases(), map[string][]*lease{}
	for _, token := range slices.Sorted(maps.Keys(leases)) {
		l := leases[token]
		byStream[l.Stream] = append(byStream[l.Stream], l)
		if l.Attempt > 1 {
			h.report.Retries++
		}
	}
	h.report.Leases = len(leases)
	for stream, stored := range h.stored {
		if !strings.HasPrefix(stream, h.folder) {
			continue
		}
		if handled := h.checkStream(byStream[stream]); handled < stored {
			h.report.errorf("%s has %d messages, but only %d were delivered", stream, stored, handled)
		}
	}
	return h.report
}

// leases collects the leases by their tokens, and checks that each token has one stream and one worker.
func (h *history) leases() map[uint64]*lease {
	leases := map[uint64]*lease{}
	for _, f := range h.fetches {
		for _, a := range f.Acks {
			leases[a.Lease].acknowledge(&f, a)
		}
		for _, b := range f.Streams {
			if leases[b.Lease] == nil {
				leases[b.Lease] = &lease{batch: b, grant: &f, confirmed: b.Index}
			}
			l := leases[b.Lease]
			if l.Stream != b.Stream || l.grant.Worker != f.Worker {
				h.report.errorf("%v was granted again, to %s for %s", l, f.Worker, b.Stream)
			}
			l.renew(&f)
		}
		if f.Stop {
			for _, l := range leases {
				if l.grant.Worker == f.Worker && l.returnedAt.IsZero() {
					l.returnedAt = f.sentAt
				}
			}
		}
	}
	return leases
}

// checkStream checks one stream's leases in the order of their tokens, and returns the number of handled messages.
func (h *history) checkStream(leases []*lease) (handled int) {
	for i, l := range leases {
		if l.Index > handled {
			h.report.errorf("%v skips messages: only %d were handled", l, handled)
		}
		handled = max(handled, l.handled)
		if i == 0 {
			continue
		}
		switch before, at := leases[i-1], l.grant.answeredAt; {
		case l.Index < before.confirmed:
			h.report.errorf("%v repeats acknowledged messages: %v had reached %d", l, before, before.confirmed)
		case before.renewedAt.After(at):
			h.report.errorf("%v was not fenced by %v", before, l)
		case l.grant.isTimed && at.Before(before.validUntil) && (before.returnedAt.IsZero() || at.Before(before.returnedAt)):
			h.report.errorf("%v overlaps %v, which was valid for another %v", l, before, before.validUntil.Sub(at))
		case l.grant.isTimed && at.Add(clockTolerance).Before(before.dueAt):
			h.report.errorf("%v began %v before the timer of %v", l, before.dueAt.Sub(at), before)
		case !before.dueAt.IsZero():
			h.report.Timers++
		}
	}
	return handled
}

func (l *lease) acknowledge(f *fetch, a ack) {
	l.handled = max(l.handled, a.NextIndex)
	if !a.Keep && l.returnedAt.IsZero() {
		l.returnedAt = f.sentAt
	}
	switch {
	case f.answeredAt.IsZero():
	case a.Keep && !slices.Contains(f.Revoked, a.Lease):
		l.confirmed = a.NextIndex
		l.renew(f)
	case f.isTimed && f.answeredAt.Before(l.validUntil):
		l.confirmed = a.NextIndex
		if a.RetryAfterMS > 0 {
			l.dueAt = l.returnedAt.Add(time.Duration(a.RetryAfterMS) * time.Millisecond)
		}
	}
}

func (l *lease) renew(f *fetch) {
	l.renewedAt, l.validUntil = f.sentAt, f.sentAt.Add(time.Duration(f.WaitedMS)*time.Millisecond+leasePeriod)
}

func (l *lease) String() string {
	return fmt.Sprintf("lease %d of %s on %s from index %d", l.Lease, l.grant.Worker, l.Stream, l.Index)
}
