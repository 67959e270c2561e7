package stream

import "cmp"

// requestedLease returns the lease that a stream has after a request. r can be nil.
func requestedLease(s *State, r *LeaseRequest) (Lease, *Rejection) {
	if r == nil {
		return s.Lease, nil
	}
	next := s.Lease.ended()
	if r.Seconds > 0 {
		next.Seconds, next.Will = r.Seconds, cmp.Or(r.Will, s.Lease.Will)
	}
	switch {
	case next == s.Lease:
		return next, nil
	case r.RenewOnly:
		return Lease{}, &Rejection{Code: LeaseNotAllowed}
	}
	will, err := Frame(s.ContentType, []byte(next.Will))
	if err != nil || next.Will != "" && will.Empty() {
		return Lease{}, &Rejection{Code: InvalidJSON,
			Detail: "Stream-Will is not valid JSON, or is an empty array; send it like the body of an append"}
	}
	if rej := s.checkMessages(will); rej != nil {
		rej.Detail = "Stream-Will: " + rej.Detail
		return Lease{}, rej
	}
	next.Number++
	return next, nil
}

// heartbeat executes an Append without data that does not close the stream. It renews, starts,
// changes or ends the lease, and can change labels. It changes neither the state of a producer nor Stream-Seq.
func (d *decision) heartbeat(c Append, s State) (out Outcome, rej *Rejection) {
	if s.Closed {
		return out, &Rejection{Code: Closed, Next: s.Tail()}
	}
	if rej := d.checkEpoch(&s, c.Producer); rej != nil {
		return out, rej
	}
	lease, rej := requestedLease(&s, c.Lease)
	if rej != nil {
		return out, rej
	}
	if rej := d.checkHeartbeatTags(&c, &s); rej != nil {
		return out, rej
	}
	next := s
	next.Lease = lease
	if rej := next.changeLabels(c.Labels); rej != nil {
		return out, rej
	}
	if rej := d.checkGrowth(&Append{}, &s, &next, false); rej != nil {
		d.renewLease(c.Name) // The writer is alive.
		return out, rej
	}
	next.renewDeadline(d.now)
	d.put(c.Name, next)
	d.renewLease(c.Name)
	return Outcome{Next: s.Tail(), NextIndex: s.NextIndex}, nil
}

// checkHeartbeatTags rejects a heartbeat with a false precondition.
func (d *decision) checkHeartbeatTags(c *Append, s *State) *Rejection {
	if d.view.FeatureLevel() >= PreconditionsFeatureLevel {
		if rej := c.checkHeartbeatOffset(s); rej != nil {
			return rej
		}
	}
	return c.If.checkState(s)
}

// IsHeartbeat reports whether an append only concerns the lease.
func (c *Append) IsHeartbeat() bool { return c.Lease != nil && c.Body.Empty() && !c.Close }

// checkHeartbeatOffset evaluates IfMatch of a heartbeat. A heartbeat that only renews the lease may name an
// earlier offset of the stream, because appends of its writer can overtake it.
func (c *Append) checkHeartbeatOffset(s *State) *Rejection {
	if c.IfMatch == nil || s.isTail(*c.IfMatch) {
		return nil
	}
	lease, rej := requestedLease(s, c.Lease)
	if _, at := s.Locate(*c.IfMatch); rej == nil && (at != InStream || lease != s.Lease || c.Labels != "") {
		return &Rejection{Code: TailMoved, Next: s.Tail()}
	}
	return rej
}

// checkEpoch rejects a producer that another instance has replaced. p can be nil.
func (d *decision) checkEpoch(s *State, p *Producer) *Rejection {
	if p == nil {
		return nil
	}
	if last, known := d.view.Producer(s.Incarnation, p.ID); known && p.Epoch < last.Epoch {
		return &Rejection{Code: ProducerFenced, Epoch: last.Epoch}
	}
	return nil
}

// renewLease renews the lease of a stream, if it has one. An append with data does not need this,
// because the new tail already renews the lease.
func (d *decision) renewLease(name Name) {
	if s := d.stream(name); s != nil && s.Lease.Active() {
		next := *s
		next.Lease.Number++
		d.put(name, next)
	}
}

// expireLease appends the will and closes the stream, unless the lease was renewed or has ended. It
// omits a will that exceeds a limit.
func (d *decision) expireLease(c ExpireLease) (Outcome, *Rejection) {
	s, rej := d.existing(c.Name)
	if rej != nil {
		return Outcome{}, rej
	}
	if !s.Lease.Active() || s.LeaseVersion() != c.Version {
		return Outcome{Next: s.Tail(), Closed: s.Closed}, nil
	}
	will, err := Frame(s.ContentType, []byte(s.Lease.Will))
	last := Append{Name: c.Name, Body: will, Close: true}
	if err != nil || d.checkSize(&last, s, s, false) != nil {
		last.Body = Payload{}
	}
	last.CloseReason = ClosedByExpiry
	return d.accept(last, *s, false), nil
}
