package stream

// A late write arrives after its stream was erased or its folder was blocked. The rules reject it, but the log would
// keep its bytes. Nodes use this file to reject it before they propose it, and to find it in the log.

// WrittenStream returns the stream for which a command carries the data of a client. ok is false for other commands.
func WrittenStream(c Command) (name Name, ok bool) {
	switch c.(type) {
	case Create, Append, SetLabels:
		return c.streamName(), true
	}
	return "", false
}

// RejectLate returns the rejection that the rules give a command with a WrittenStream that is missing or deleted. It
// returns nil if the command can create the stream. s is nil or soft-deleted, and blocked is a result of BlockOver.
func RejectLate(c Command, s *State, isErased bool, blocked *Rejection) *Rejection {
	isKept := s != nil && s.ForkCount > 0
	_, creates := c.(Create)
	if a, ok := c.(Append); ok {
		creates = a.Create != nil && a.CanBeFirst() && (!isKept || isErased)
	}
	switch {
	case creates:
		return blocked
	case isKept:
		return &Rejection{Code: Gone}
	}
	return &Rejection{Code: NotFound}
}
