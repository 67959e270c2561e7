package stream

// A late write arrives after its stream was erased or its folder was blocked. The rules reject it, but the log would
// keep its bytes. Nodes use this file to reject it before they propose it, and to find it in the log.

// NamedStream returns the stream that a command names, or "". A name can be personal too, like the hash of an attachment.
func NamedStream(c Command) Name { return c.streamName() }

// ForkSource returns the source of a fork, and "" for all other commands.
func ForkSource(c Command) Name {
	if c, ok := c.(Create); ok && c.Fork != nil {
		return c.Fork.Source
	}
	return ""
}

// CanBeLate reports whether a command can be late for a stream with a state, which can be nil.
func CanBeLate(c Command, s *State) bool {
	switch c.(type) {
	case Erase, ClearUnreadable: // They work on deleted streams.
		return s == nil
	}
	return s == nil || s.SoftDeleted
}

// RejectLateFork returns the rejection that the rules give a fork with a free name. source is nil or soft-deleted.
func RejectLateFork(c Create, source *State) *Rejection {
	if rej := c.If.checkState(nil); rej != nil {
		return rej
	}
	if source != nil && source.ForkCount > 0 {
		return &Rejection{Code: ForkSourceDeleted}
	}
	return &Rejection{Code: ForkSourceNotFound}
}

// RejectLate returns the rejection that the rules give a command of a client if CanBeLate is true for its NamedStream.
// It returns nil if the command can create the stream. blocked is a result of RejectBlocked.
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
