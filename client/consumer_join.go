package client

// With StreamsPerCall, queued batches join the last call of a running batch.

import "slices"

// join starts the queued batches that fit into a call of b with count messages, and returns them. It takes consumer.mu.
func (w *worker) join(b *batch, count uint64) []*batch {
	if w.options.StreamsPerCall == 1 {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if b.isCancelled || w.isWindingDown() || !w.mayShareCall(b) {
		return nil
	}
	room := w.callSize - int(count)
	w.queue = slices.DeleteFunc(w.queue, func(other *batch) bool {
		fits := other.Offset == "" && len(other.messages) <= room && len(b.joined)+1 < w.options.StreamsPerCall
		if !fits || !w.mayShareCall(other) || !w.slots.join(other, b) {
			return false
		}
		b.joined, other.since = append(b.joined, other), w.now()
		room -= len(other.messages)
		w.started++
		return true
	})
	w.gatherer = nil
	w.dispatch(w.now())
	return b.joined
}

// split queues the joined batches of a failed call again, each for a call of its own. It takes consumer.mu.
func (w *worker) split(b *batch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if b.isCancelled {
		return
	}
	for _, other := range b.joined {
		count := uint64(len(other.messages))
		w.suspects.narrow(other.KeyPrefix, other.Index, count, count)
		w.slots.release(other)
		w.queue, other.since = append(w.queue, other), w.now()
		w.started--
	}
	b.joined = nil
	w.dispatch(w.now())
}

// mayShareCall is false if the next message has failed, crashed a worker or been in a failed call. Such a message must
// not affect other streams. The caller holds consumer.mu.
func (w *worker) mayShareCall(b *batch) bool {
	size := uint64(w.callSize)
	return (b.next > b.Index || b.Attempt == 1) && w.suspects.limit(b.KeyPrefix, b.next, size) == size
}

// members returns b and the batches that have joined its call. The caller holds consumer.mu.
func (b *batch) members() []*batch { return append([]*batch{b}, b.joined...) }
