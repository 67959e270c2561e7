package folders

import (
	"mainstem/auth"
	"mainstem/cluster/doctor/triage"
	"mainstem/httpapi/replica"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const (
	detailEntriesMax = 1000     // producers, and subscriptions
	recentBytes      = 64 << 10 // between the recent offset and the tail
)

// streamDetails describes one stream. A list is nil if the client may not see it.
type streamDetails struct {
	listedStream
	RecentOffset      string               `json:"recent_offset"`
	HasForks          bool                 `json:"has_forks"`
	Producers         []listedProducer     `json:"producers"`
	MoreProducers     bool                 `json:"more_producers,omitempty"`
	Subscriptions     []linkedSubscription `json:"subscriptions"`
	MoreSubscriptions bool                 `json:"more_subscriptions,omitempty"`
}

type listedProducer struct {
	ID      string `json:"id"`
	Epoch   uint64 `json:"epoch"`
	LastSeq uint64 `json:"last_seq"`
}

type linkedSubscription struct {
	ID          subs.ID `json:"id"`
	Status      string  `json:"status"`
	AckedOffset string  `json:"acked_offset"`
	LagBytes    uint64  `json:"lag_bytes"`
	Attempts    uint64  `json:"attempts,omitempty"`

	PausedAt        stream.Time `json:"paused_at,omitempty"`
	UnattendedSince stream.Time `json:"unattended_since,omitempty"`
	State           triage.Kind `json:"state"`
}

// details returns the body of GET /v1/streams?name=NAME. Like the listing, it treats a stream that the client may not
// read as missing.
func (l *listRequest) details() (d streamDetails, err error) {
	name := l.query.name
	state, err := replica.StateOf(l.database, name)
	if err != nil {
		return d, err
	}
	if state == nil || !l.CanRead(name) {
		return d, &stream.Rejection{Code: stream.NotFound}
	}
	p := l.Principal
	d = streamDetails{listedStream: l.describeStream(name, state), HasForks: state.ForkCount > 0}
	d.Actions = permittedActions(p, name)
	if d.RecentOffset, err = recentOffset(l.database, state); err != nil {
		return d, err
	}
	isAdmin := p == nil || p.Can(auth.Admin, "")
	// A writer that has the ID of a producer can block this producer. The IDs are only for clients that could also
	// stop it by closing the stream, which the scope append permits. With RequestOnly, an authorisation service has
	// permitted only this request, so the permission to close is unknown.
	if isAdmin || !p.RequestOnly() && p.Can(auth.Close, name) {
		if err := d.addProducers(l.database, state); err != nil {
			return d, err
		}
	}
	if isAdmin && l.api.Subscriptions != nil {
		if err := d.addSubscriptions(l.api.Subscriptions, state, l.api.Replica.LatestLogTime()); err != nil {
			return d, err
		}
	}
	return d, nil
}

// recentOffset returns an offset shortly before the tail. Clients cannot compute one, because offsets are opaque.
func recentOffset(database replica.Database, s *stream.State) (string, error) {
	if s.End-s.Earliest <= recentBytes {
		return "-1", nil
	}
	start, err := database.AppendStart(s.StoredOffsetAt(s.End - recentBytes))
	if err != nil || start <= s.Earliest {
		return "-1", err
	}
	return s.OffsetAt(start).String(), nil
}

func (d *streamDetails) addProducers(database replica.Database, s *stream.State) error {
	d.Producers = []listedProducer{}
	return database.EachProducer(s.Incarnation, func(id string, p stream.ProducerState) bool {
		if d.MoreProducers = len(d.Producers) == detailEntriesMax; d.MoreProducers {
			return false
		}
		d.Producers = append(d.Producers, listedProducer{id, p.Epoch, p.LastSeq})
		return true
	})
}

func (d *streamDetails) addSubscriptions(all Subscriptions, s *stream.State, now stream.Time) error {
	d.Subscriptions = []linkedSubscription{}
	return all.EachLinkOf(d.Name, func(sub *subs.Subscription, l subs.Link) bool {
		if d.MoreSubscriptions = len(d.Subscriptions) == detailEntriesMax; d.MoreSubscriptions {
			return false
		}
		acked, at := s.Locate(l.Acked)
		switch at {
		case stream.InStream:
		case stream.BeyondTail: // The link is newer than s.
			acked = s.End
		default:
			acked = 0
		}
		state := triage.StateIn(sub, l, now)
		if !l.IsFailing() {
			l.Attempts = 0
		}
		d.Subscriptions = append(d.Subscriptions,
			linkedSubscription{sub.ID, sub.Status(), l.Acked.String(), s.End - acked, l.Attempts, sub.PausedAt, sub.UnattendedSince(now), state})
		return true
	})
}
