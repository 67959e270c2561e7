package fsm

import "mainstem/stream"

// ProducerEpoch returns the epoch of a producer of a stream, or 0 if this replica has no such producer.
func (m *Machine) ProducerEpoch(name stream.Name, id string) (uint64, error) {
	s, err := m.cache.state(name)
	if err != nil || s == nil {
		return 0, m.reportCorruption(err)
	}
	encoded, ok, err := m.engine.Producer(s.Incarnation, id)
	if err != nil || !ok {
		return 0, m.reportCorruption(err)
	}
	p, err := stream.DecodeProducerState(encoded)
	return p.Epoch, m.reportCorruption(err)
}

// EachProducer calls visit with the producers of an incarnation until visit returns false.
func (m *Machine) EachProducer(incarnation uint64, visit func(id string, p stream.ProducerState) bool) error {
	return m.reportCorruption(m.engine.EachProducer(incarnation, visit))
}
