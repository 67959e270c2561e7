package stream

import "cmp"

// CloseReason is why a stream was closed. States contain it: only add values at the end.
type CloseReason uint8

const (
	// NoCloseReason belongs to an open stream, and to one that was closed below LabelsFeatureLevel. In a command that
	// closes a stream, it stands for ClosedByRequest.
	NoCloseReason CloseReason = iota
	ClosedByRequest
	// ClosedByLease means that the writer has not finished, and stands for one of the next two values.
	ClosedByLease
	// ClosedByFailure means that a request has reported the failure of the writer.
	ClosedByFailure
	// ClosedByExpiry means that the lease of the writer has expired.
	ClosedByExpiry
	// These two are ClosedByFailure and ClosedByExpiry of a stream whose last message is the will. A command has them
	// only if it closes the copy of such a stream.
	closedByFailureWithWill
	closedByExpiryWithWill
	closeReasonEnd
)

// String returns the value for clients, which is "" for NoCloseReason. Clients accept no further value.
func (r CloseReason) String() string {
	return [...]string{"", "request", "lease_expired"}[min(r, ClosedByLease)]
}

// IsFailure reports whether the writer has not finished.
func (r CloseReason) IsFailure() bool { return r >= ClosedByLease }

// EndsWithWill reports whether the last message of the stream already shows its readers the failure.
func (r CloseReason) EndsWithWill() bool { return r >= closedByFailureWithWill }

// Cause returns the value for clients that tells apart the reasons with the text lease_expired. It is "" for the others.
func (r CloseReason) Cause() string {
	return [closeReasonEnd]string{ClosedByLease: "unknown", ClosedByFailure: "failure", ClosedByExpiry: "expiry",
		closedByFailureWithWill: "failure", closedByExpiryWithWill: "expiry"}[r]
}

// WithWill returns the same reason for a stream that ends with its will, or NoCloseReason if there is none.
func (r CloseReason) WithWill() CloseReason {
	return [closeReasonEnd]CloseReason{ClosedByFailure: closedByFailureWithWill, ClosedByExpiry: closedByExpiryWithWill}[r]
}

// ReasonWithCause returns the reason that has a cause, or NoCloseReason if there is none.
func ReasonWithCause(cause string) CloseReason {
	for r := ClosedByLease; r < closeReasonEnd; r++ {
		if r.Cause() == cause {
			return r
		}
	}
	return NoCloseReason
}

// ReasonForReaders is CloseReason, with the cause of an older failure if it is certain: an expiry has no producer.
func (s *State) ReasonForReaders() CloseReason {
	if s.CloseReason == ClosedByLease && s.ClosedBy != nil {
		return ClosedByFailure
	}
	return s.CloseReason
}

// featureLevel returns the level of a command that states the reason.
func (r CloseReason) featureLevel() byte {
	if r.EndsWithWill() {
		return CloseWillFeatureLevel
	}
	if r > ClosedByLease {
		return CloseCauseFeatureLevel
	}
	return StatedReasonFeatureLevel
}

// recordedReason returns the reason that a state keeps at the current feature level.
func (d *decision) recordedReason(r CloseReason) CloseReason {
	switch level := d.view.FeatureLevel(); {
	case level < LabelsFeatureLevel:
		return NoCloseReason
	case level < CloseCauseFeatureLevel:
		r = min(r, ClosedByLease)
	}
	return cmp.Or(r, ClosedByRequest)
}

// recordedReasonOfAppend is recordedReason for an append that closes a stream with this lease. A writer that has a will
// and reports a failure sends the will as its last message, or a more specific message in its place.
func (d *decision) recordedReasonOfAppend(c *Append, lease Lease) CloseReason {
	hasWill := lease.Will != "" && !c.Body.Empty() && d.view.FeatureLevel() >= CloseWillFeatureLevel
	if marked := c.CloseReason.WithWill(); hasWill && marked != NoCloseReason {
		return marked
	}
	return d.recordedReason(c.CloseReason)
}

func appendCloseReason(b []byte, r CloseReason) []byte {
	if r == NoCloseReason {
		return b
	}
	return append(b, tagCloseReason, byte(r))
}

func (d *decoder) closeReason() CloseReason {
	if !d.hasTag(tagCloseReason) {
		return NoCloseReason
	}
	r := CloseReason(d.byte())
	if r == NoCloseReason || r >= closeReasonEnd {
		d.fail()
	}
	return r
}
