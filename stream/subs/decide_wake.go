package subs

import (
	"encoding/json"

	"mainstem/stream"
)

// startWake starts a wake, or changes nothing if none is due.
func (d *decision) startWake(c StartWake) Outcome {
	s := d.edit(c.Number)
	if s == nil || s.WakeID != "" || !s.needsWake() || s.Queue.State == Rewinding || max(s.NextAttempt, s.NotBefore) > d.now {
		return Outcome{Number: c.Number}
	}
	if s.Config.Kind == Webhook {
		s.startWake(d.now, c.WakeID, Sending)
		s.extendLease(d.now)
		d.rotateQueue(s)
	} else if !d.announce(s, c.WakeID) {
		if !s.Group.IsFetched && s.Group.Workers == 0 {
			s.scheduleRetry(d.now, c.Jitter)
			return Outcome{Number: c.Number}
		}
		s.startWake(d.now, c.WakeID, Announced) // Workers that fetch need no event.
	}
	d.change.WakesStarted++
	return Outcome{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID, WakeStarted: true}
}

// announce starts a wake of a pull-wake subscription and appends its event to the wake stream. Both
// happen in one command, so each generation has exactly one event. It returns false and changes
// nothing if the wake stream does not accept the event.
func (d *decision) announce(s *Subscription, wakeID string) bool {
	state := d.view.Stream(s.Config.WakeStream)
	if state == nil || !state.Exists(d.now) || state.Closed || !state.ContentType.JSON() || state.IsCompacted() {
		return false
	}
	body, err := d.wakeEvent(s)
	if err != nil {
		return false
	}
	s.startWake(d.now, wakeID, Announced)
	s.resetFailures()
	d.change.Event = &Event{Stream: s.Config.WakeStream, Body: body}
	return true
}

// wakeEvent returns the message that the next wake appends to the wake stream (§7.2).
func (d *decision) wakeEvent(s *Subscription) (stream.Payload, error) {
	pending, closed := d.pendingStream(s), false
	if d.seesCloses() {
		state := d.view.Stream(pending)
		closed = state != nil && state.Closed
	}
	message, err := json.Marshal(struct {
		Type           string      `json:"type"`
		SubscriptionID ID          `json:"subscription_id"`
		Stream         stream.Name `json:"stream"`
		Generation     uint64      `json:"generation"`
		TS             stream.Time `json:"ts"`
		Closed         bool        `json:"closed,omitempty"`
	}{"wake", s.ID, pending, s.Generation + 1, d.now, closed})
	if err != nil {
		return stream.Payload{}, err
	}
	return stream.Frame("application/json", message)
}

// claim implements the claim of §7.2. If no wake is in flight, the claim starts one.
func (d *decision) claim(c Claim) (Outcome, *Rejection) {
	s, rej := d.editByID(c.ID)
	if rej != nil {
		return Outcome{}, rej
	}
	if s.Config.Kind == FetchOnly {
		return Outcome{}, invalid("a subscription of type fetch has no wakes; use the request fetch")
	}
	if s.Config.Kind != PullWake {
		return Outcome{}, invalid("webhook subscriptions cannot be claimed; answer their deliveries, or " +
			"create a subscription of type pull-wake")
	}
	d.expireIfDue(s)
	if s.Group.Version != 0 && s.Phase == Announced && !s.needsWake() {
		s.endWake() // A Fetch has taken the work of its event, so this worker needs another event.
	}
	switch {
	case s.Group.Leased > 0:
		return Outcome{}, &Rejection{Code: AlreadyClaimed, Generation: s.Generation,
			Detail: "workers have leased streams with fetch; wait for the next wake"}
	case s.Holder != "":
		return Outcome{}, &Rejection{Code: AlreadyClaimed, Holder: s.Holder, Generation: s.Generation,
			Detail: "worker " + quote(s.Holder) + " has claimed the subscription; wait until its lease ends"}
	case s.IsPaused():
		return Outcome{}, &Rejection{Code: NoPendingWork, Detail: "the subscription is paused; wait for the next wake"}
	case s.Queue.State == Rewinding:
		return Outcome{}, &Rejection{Code: NoPendingWork, Detail: "the subscription is being rewound; wait for the next wake"}
	case s.ReadyLinks() == 0:
		return Outcome{}, &Rejection{Code: NoPendingWork}
	case s.WakeID == "" && s.NotBefore > d.now:
		return Outcome{}, &Rejection{Code: NoPendingWork,
			Detail: "min_interval_ms has not passed since the last wake; wait for the next wake"}
	}
	if s.WakeID == "" {
		if !d.announce(s, c.WakeID) {
			s.startWake(d.now, c.WakeID, Announced) // the worker does not need the event
		}
		d.change.WakesStarted++
	}
	s.Phase, s.Holder, s.Group.IsFetched = Claimed, c.Worker, false
	s.extendLease(d.now)
	d.rotateQueue(s)
	return Outcome{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID, WakeStarted: true}, nil
}

// expireIfDue ends the lease of a subscription if its time has passed. Every command that depends
// on the lease calls it, so the result does not depend on when ExpireLease is proposed.
func (d *decision) expireIfDue(s *Subscription) {
	if s.leaseExpired(d.now) {
		s.expireLease(d.now, 0)
		d.change.LeasesExpired++
	}
}

// expireLease implements the end of a lease (§7.3). The wake is fenced, and pending links start
// another one.
func (d *decision) expireLease(c ExpireLease) Outcome {
	s := d.edit(c.Number)
	if s == nil || s.Generation != c.Generation || !s.leaseExpired(d.now) {
		return Outcome{Number: c.Number}
	}
	s.expireLease(d.now, c.Jitter)
	d.change.LeasesExpired++
	return Outcome{Number: s.Number, Generation: s.Generation, Pending: s.ReadyLinks() > 0}
}

// editWake is like edit for commands about a wake. It rejects the command unless the wake is in
// flight.
func (d *decision) editWake(number, generation uint64, wakeID string) (*Subscription, *Rejection) {
	s := d.edit(number)
	if s == nil {
		return nil, &Rejection{Code: SubscriptionNotFound}
	}
	d.expireIfDue(s)
	if s.WakeID == "" || s.Generation != generation || s.WakeID != wakeID {
		return nil, &Rejection{Code: Fenced, Generation: s.Generation}
	}
	return s, nil
}

// retryDelivery allows one more delivery of a wake. The leader sends the request only after the
// command was committed, so a leader that has lost its quorum does not send.
func (d *decision) retryDelivery(c RetryDelivery) (Outcome, *Rejection) {
	s, rej := d.editWake(c.Number, c.Generation, c.WakeID)
	switch {
	case rej != nil:
		return Outcome{}, rej
	case s.Phase == Retrying && s.NextAttempt > d.now, s.Phase != Retrying && s.Phase != Sending:
		return Outcome{}, &Rejection{Code: Fenced, Generation: s.Generation}
	case s.IsPaused():
		s.endWake()
		s.resetFailures()
		return Outcome{}, &Rejection{Code: Fenced, Generation: s.Generation}
	}
	s.Phase, s.NextAttempt = Sending, 0
	s.extendLease(d.now)
	d.rotateQueue(s)
	return Outcome{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID, WakeStarted: true}, nil
}

// delivered records that the webhook accepted the wake.
func (d *decision) delivered(c Delivered) (Outcome, *Rejection) {
	s, rej := d.editWake(c.Number, c.Generation, c.WakeID)
	if rej != nil {
		return Outcome{}, rej
	}
	if s.Phase == Sending {
		s.Phase = Accepted
		s.resetFailures()
	}
	return Outcome{Number: s.Number, Generation: s.Generation}, nil
}

// deliveryFailed schedules another delivery of the same wake.
func (d *decision) deliveryFailed(c DeliveryFailed) (Outcome, *Rejection) {
	s, rej := d.editWake(c.Number, c.Generation, c.WakeID)
	if rej != nil {
		return Outcome{}, rej
	}
	if s.Phase == Sending { // the handler may have called back in the meantime
		s.Phase = Retrying
		s.scheduleRetry(d.now, c.Jitter)
	}
	return Outcome{Number: s.Number, Generation: s.Generation}, nil
}
