package fsm

import "mainstem/stream"

const (
	// prefetchMax is the number of commands that are decoded before the first of them is executed.
	prefetchMax = 32
	// prefetchStreamsMin is the number of cached streams from which they do not fit into the caches of a processor.
	prefetchStreamsMin = 4096
)

// nextCommands decodes checked commands until the list has reached its capacity.
func nextCommands(list []stream.Command, encoded []byte) (_ []stream.Command, rest []byte, err error) {
	for rest = encoded; len(rest) > 0 && len(list) < cap(list); {
		var c stream.Command
		if c, rest, err = stream.NextCheckedCommand(rest); err != nil {
			return nil, nil, err
		}
		list = append(list, c)
	}
	return list, rest, nil
}

// prefetch reads the cached streams and producers of appends, and changes none of them. An append to one of
// many streams follows a chain of pointers, and waits for the main memory at each. Here, each loop follows one
// link for all appends, so that the waits overlap.
func (c *writerCache) prefetch(commands []stream.Command) {
	if len(commands) < 2 || len(c.byName) < prefetchStreamsMin {
		return
	}
	streams := make([]*cachedStream, 0, prefetchMax)
	for _, command := range commands {
		if a, ok := command.(stream.Append); ok {
			if s := c.byName[a.Name]; s != nil && s.current != nil {
				streams = append(streams, s)
			}
		}
	}
	var sum uint64
	for _, s := range streams {
		state := s.current // These fields are spread over its memory.
		sum += state.Incarnation + state.End + uint64(len(state.Inherited)) + state.ForkCount + state.Earliest +
			state.ErasedTo + uint64(state.HeldUntil)
		if len(s.producers) > 0 {
			sum += s.producers[0].Incarnation
		}
	}
	for _, s := range streams {
		if len(s.producers) > 0 && s.producers[0].ID != "" {
			sum += uint64(s.producers[0].ID[0])
		}
	}
	c.prefetched = sum
}
