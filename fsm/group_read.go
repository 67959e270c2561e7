package fsm

import (
	"mainstem/stream"
	"mainstem/stream/subs"
)

// This file serves the readers of consumer groups.

// Worker returns a worker of a subscription, or nil.
func (m *Machine) Worker(number uint64, name string) (*subs.Worker, error) {
	return loadWorker(m.engine, number, name)
}

// EachWorker visits the workers of a subscription in the order of their names, until visit returns false.
func (m *Machine) EachWorker(number uint64, visit func(*subs.Worker) bool) error {
	return m.engine.EachWorker(number, func(encoded []byte) (bool, error) {
		w, err := subs.DecodeWorker(encoded)
		return err == nil && visit(w), err
	})
}

// EachLinkError visits the failing streams of a subscription whose names have a prefix, with their last errors, until visit
// returns false.
func (m *Machine) EachLinkError(number uint64, prefix string, visit func(name stream.Name, text string) bool) error {
	return m.engine.EachLinkError(number, prefix, visit)
}

// EachWaitReason is EachLinkError for the streams that wait with a reason.
func (m *Machine) EachWaitReason(number uint64, prefix string, visit func(name stream.Name, text string) bool) error {
	return m.engine.EachWaitReason(number, prefix, visit)
}

// ReuseIterators speeds up reads of many streams; see storage.Engine.ReuseIterators.
func (m *Machine) ReuseIterators() (stop func()) { return m.engine.ReuseIterators() }

// IndexAt returns the index of the message after an offset. Its errors are those of Resolve.
func (m *Machine) IndexAt(name stream.Name, o stream.Offset) (index uint64, err error) {
	err = m.search(name, func(q *search) error {
		pos, err := startPosition(q.State, stream.FromOffset(o))
		if err != nil {
			return err
		}
		b, err := q.numberedBoundary(pos)
		index = b.index.Number()
		return err
	})
	return index, err
}

// FindMessage returns the start of the append that contains a message, and the number of messages between the two. Its errors
// are those of Resolve.
func (m *Machine) FindMessage(name stream.Name, index uint64) (o stream.Offset, before uint64, err error) {
	if s, _ := m.cache.state(name); s != nil && s.NextIndex == stream.IndexOf(index) {
		return s.Tail(), 0, nil
	}
	err = m.search(name, func(q *search) error {
		pos, err := q.resolve(stream.Position{Kind: stream.IndexPosition, Number: index}, 0)
		if err != nil {
			return err
		}
		b, err := q.numberedBoundary(pos)
		o, before = q.OffsetAt(pos), index-b.index.Number()
		return err
	})
	return o, before, err
}

// IndexAfterAppend returns the index that follows the append with a message. Its errors are those of Resolve.
func (m *Machine) IndexAfterAppend(name stream.Name, index uint64) (next uint64, err error) {
	err = m.search(name, func(q *search) error {
		pos, err := q.resolve(stream.Position{Kind: stream.IndexPosition, Number: index}, 0)
		if err != nil || pos == q.End {
			next = index
			return err
		}
		a, err := q.appendAt(pos)
		next = a.index.Number() + a.messages
		return err
	})
	return next, err
}
