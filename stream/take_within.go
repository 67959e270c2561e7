package stream

import "time"

// TakeWithinLabel has the seconds after the close of a stream in which a client should delete it. No rule depends on it.
const TakeWithinLabel = "take_within"

// takeWithinSecondsMax is the highest value of TakeWithinLabel that counts.
const takeWithinSecondsMax = 24 * 60 * 60

// TakeWithin returns the time in TakeWithinLabel of a closed stream. It returns 0 for all other streams, and for nil.
func (s *State) TakeWithin() time.Duration {
	if s == nil || !s.Closed {
		return 0
	}
	seconds, ok := ParseInteger(s.Labels.Get(TakeWithinLabel))
	if !ok || seconds > takeWithinSecondsMax {
		return 0
	}
	return time.Duration(seconds) * time.Second
}

// UsedAt returns the time of the last use of a stream with a TTL, or a later one. ok is false without a TTL.
func (s *State) UsedAt() (at Time, ok bool) {
	ttl, ok := s.Lifetime.TTL()
	return s.Deadline - Time(ttl.Milliseconds()), ok
}
