package client

// slots limits the calls that run at once: Concurrency in all, and one for each stream. The requests of a webhook
// share it. consumer.mu guards it.
type slots struct {
	concurrency int
	running     map[string]*batch // by stream
	joined      int               // the running batches that have joined the call of another, and so occupy no slot
	// A stray is a batch that has ended although its call still runs. It keeps its slot unless its message was skipped.
	strays map[string]*batch
}

func newSlots(concurrency int) *slots {
	return &slots{concurrency: concurrency, running: map[string]*batch{}, strays: map[string]*batch{}}
}

func (s *slots) free() int {
	free := s.concurrency - len(s.running) + s.joined
	for stream, stray := range s.strays {
		if !stray.isSkipped && s.running[stream] == nil {
			free--
		}
	}
	return free
}

// isFull reports whether no batch can start, not even in the slot of a stray.
func (s *slots) isFull() bool { return len(s.running)-s.joined >= s.concurrency }

// hasRoomFor lets a batch share the slot of its stream's stray, for which it must then wait.
func (s *slots) hasRoomFor(b *batch) bool {
	stray := s.strays[b.Stream]
	return s.running[b.Stream] == nil && (s.free() > 0 || stray != nil && !stray.isSkipped)
}

// join reports whether a batch can join the call of another. No other call for its stream may be running.
func (s *slots) join(b, caller *batch) bool {
	if s.running[b.Stream] != nil || s.strays[b.Stream] != nil {
		return false
	}
	s.running[b.Stream], b.caller = b, caller
	s.joined++
	return true
}

func (s *slots) release(b *batch) {
	if b.caller != nil {
		b.caller = nil
		s.joined--
	}
	delete(s.running, b.Stream)
	if stray := s.strays[b.Stream]; stray != nil && b.isSkipped {
		stray.isSkipped = true
	}
}

// onGrant forgets a stray whose message the cursor has passed.
func (s *slots) onGrant(g grant) {
	if stray := s.strays[g.Stream]; stray != nil && g.Index > stray.next {
		delete(s.strays, g.Stream)
	}
}
