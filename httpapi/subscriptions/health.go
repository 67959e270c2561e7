package subscriptions

import (
	"mainstem/cluster/doctor/triage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// lagsMax limits the pending streams whose position one response has. Each needs a search.
const lagsMax = 1000

// healthBody has the members that show whether a subscription needs attention, in its description and in the listing.
type healthBody struct {
	State    triage.Kind      `json:"state"`
	Problems []triage.Problem `json:"problems,omitempty"`

	PausedAt        stream.Time `json:"paused_at,omitempty"`
	UnattendedSince stream.Time `json:"unattended_since,omitempty"`
	AbsentWorkers   int         `json:"absent_workers,omitempty"`
	StuckStreams    int         `json:"stuck_streams,omitempty"`
	WaitingStreams  int         `json:"waiting_streams,omitempty"`
	DeferredStreams int         `json:"deferred_streams,omitempty"`
	RunningSince    stream.Time `json:"running_since,omitempty"`
	LostStreams     uint64      `json:"lost_streams,omitempty"`
	LostBytes       uint64      `json:"lost_bytes,omitempty"`
	LostAt          stream.Time `json:"lost_at,omitempty"`
}

// lagBody has the members that view=lag adds to a stream.
type lagBody struct {
	Pending bool        `json:"pending,omitempty"`
	Index   *uint64     `json:"index,omitempty"`
	Lag     *uint64     `json:"lag,omitempty"`
	RetryAt stream.Time `json:"retry_at,omitempty"` // the end of a wait
}

func (a *API) describeHealth(s *subs.Subscription, webhookError string) (healthBody, error) {
	now := a.Replica.LatestLogTime()
	d, err := triage.Of(s, a.Groups, webhookError, now)
	return healthBody{
		State: d.State, Problems: d.Problems, PausedAt: s.PausedAt, UnattendedSince: s.UnattendedSince(now),
		AbsentWorkers: d.Workers.Absent, RunningSince: d.Workers.RunningSince,
		StuckStreams: s.Group.StuckLinks, WaitingStreams: s.Group.WaitingLinks, DeferredStreams: s.Group.DeferredLinks,
		LostStreams: s.Lost.Streams, LostBytes: s.Lost.Bytes, LostAt: s.Lost.At,
	}, err
}

func (a *API) describeLags(links []subs.LinkInfo, into []linkBody) {
	searches := 0
	for i, l := range links {
		into[i].Pending = l.Pending
		if l.Work.Hold == subs.Waiting {
			into[i].RetryAt = l.Work.At
		}
		if l.Resume != l.Tail {
			searches++
		}
		if l.Resume == l.Tail || searches <= lagsMax {
			into[i].Index, into[i].Lag = a.lagOf(l)
		}
	}
}

// lagOf returns the index of the first message that is not done, and the number of such messages. Both are nil without indexes.
func (a *API) lagOf(l subs.LinkInfo) (index, lag *uint64) {
	if !l.TailIndex.IsSet() {
		return nil, nil
	}
	tail := l.TailIndex.Number()
	if l.Resume == l.Tail {
		return &tail, new(uint64)
	}
	if next, ok := a.nextIndex(l); ok {
		return &next, new(tail - min(next, tail))
	}
	return nil, nil
}
