package fsm

import (
	"mainstem/storage"
	"mainstem/stream"
)

// The official Yjs server adds 1 to the position of an offset, and expects all appends after the original one. Reads accept
// such an offset unless a stream can have returned it. docs/design/streams.md has the cases.

// errInsideAppend is the rejection of a position in the stream at which no append ends.
var errInsideAppend = &stream.Rejection{Code: stream.InvalidOffset}

// decrement returns the offset to which a client can have added 1. from must be an offset after the start.
func decrement(from stream.From) stream.From {
	o, _ := from.Offset()
	o.Pos--
	return stream.FromOffset(o)
}

// withoutIncrementOfTail returns the tail in place of the tail plus 1. A replica that is behind can lack an append of one
// byte, so the caller of a read must reject the result unless the replica is current.
func withoutIncrementOfTail(engine *storage.Engine, s *stream.State, from stream.From) (stream.From, error) {
	o, named := from.Offset()
	if !named || o.Pos != s.End+1 {
		return from, nil
	}
	if _, at := s.Locate(o); at != stream.BeyondTail {
		return from, nil
	}
	branchedAt, err := engine.BranchedAt()
	if err != nil || s.NeedsAlias(branchedAt) { // A recovery can have lost an append of one byte.
		return from, err
	}
	return decrement(from), nil
}
