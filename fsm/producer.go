package fsm

import (
	"cmp"

	"mainstem/stream"
)

// Producer returns the state of a producer of a stream. ok is false if this replica has no such producer.
// A temporary producer has the same state for all streams.
func (m *Machine) Producer(name stream.Name, id string) (p stream.ProducerState, ok bool, err error) {
	if stream.IsTemporaryProducer(id) {
		g, genErr := m.engine.Generations()
		last, ok, err := m.engine.LastAppend(g.Current, id)
		if err = cmp.Or(genErr, err); ok || err != nil {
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

// EachProducer calls visit with the producers of an incarnation until visit returns false.
func (m *Machine) EachProducer(incarnation uint64, visit func(id string, p stream.ProducerState) bool) error {
	return m.reportCorruption(m.engine.EachProducer(incarnation, visit))
}
