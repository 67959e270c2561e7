package stream

import "cmp"

// StatedReasonFeatureLevel lets a command state why it closes its stream.
const StatedReasonFeatureLevel = 9

// CloseReason is why a stream was closed. States contain it: only add values at the end.
type CloseReason uint8

const (
	// NoCloseReason belongs to an open stream, and to one that was closed below LabelsFeatureLevel. In a command that
	// closes a stream, it stands for ClosedByRequest.
	NoCloseReason CloseReason = iota
	ClosedByRequest
	// ClosedByLease means that the writer has not finished: its lease has expired, or it has reported a failure.
	ClosedByLease
	closeReasonEnd
)

// String returns the value for clients, which is "" for NoCloseReason.
func (r CloseReason) String() string {
	return [closeReasonEnd]string{"", "request", "lease_expired"}[r]
}

// StatedReasonOf returns the reason with which a command closes its stream, or NoCloseReason if it states none.
func StatedReasonOf(c Command) CloseReason {
	switch c := c.(type) {
	case Create:
		return c.CloseReason
	case Append:
		return c.CloseReason
	}
	return NoCloseReason
}

// WithoutStatedReason returns a command that closes its stream like any other request.
func WithoutStatedReason(c Command) Command {
	switch c := c.(type) {
	case Create:
		c.CloseReason = NoCloseReason
		return c
	case Append:
		c.CloseReason = NoCloseReason
		return c
	}
	return c
}

// recordedReason returns the reason that a state keeps at the current feature level.
func (d *decision) recordedReason(r CloseReason) CloseReason {
	if d.view.FeatureLevel() < LabelsFeatureLevel {
		return NoCloseReason
	}
	return cmp.Or(r, ClosedByRequest)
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
