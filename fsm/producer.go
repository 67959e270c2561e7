package fsm

import (
	"cmp"
	"slices"

	"mainstem/stream"
)

// Producer returns the state of a producer of a stream. ok is false if this replica has no such producer.
// A temporary producer has the same state for all streams.
func (m *Machine) Producer(name stream.Name, id string) (p stream.ProducerState, ok bool, err error) {
	if stream.IsTemporaryProducer(id) {
		if last, ok, err := m.lastAppend(id); ok || err != nil {
			return stream.ProducerState{Epoch: last.Epoch}, ok, m.reportCorruption(err)
		}
	}
	s, err := m.cache.state(name)
	if err != nil || s == nil {
		return p, false, m.reportCorruption(err)
	}
	encoded, ok, err := m.engine.Producer(s.Incarnation, id)
	if err != nil || !ok {
		return p, false, m.reportCorruption(err)
	}
	p, err = stream.DecodeProducerState(encoded)
	return p, err == nil, m.reportCorruption(err)
}

// lastAppend reads a temporary producer from the database. It begins with the journal, which producers leave for their keys.
func (m *Machine) lastAppend(id string) (last stream.LastAppend, ok bool, err error) {
	g, genErr := m.engine.Generations()
	journal, err := m.engine.Journal(g.Current)
	if err = cmp.Or(genErr, err); err != nil {
		return last, false, err
	}
	for _, page := range slices.Backward(journal) {
		if !page.MayHave(id) {
			continue
		}
		changes, err := page.Changes()
		if err != nil {
			return last, false, err
		}
		if i := slices.IndexFunc(changes, func(c stream.LastAppendChange) bool { return c.Producer == id }); i >= 0 {
			return changes[i].LastAppend, true, nil
		}
	}
	return m.engine.LastAppend(g.Current, id)
}

// EachProducer calls visit with the producers of an incarnation until visit returns false.
func (m *Machine) EachProducer(incarnation uint64, visit func(id string, p stream.ProducerState) bool) error {
	return m.reportCorruption(m.engine.EachProducer(incarnation, visit))
}
