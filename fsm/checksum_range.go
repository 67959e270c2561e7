package fsm

// passChecksumRanges calls the RangeHandler for the ChecksumRange commands of the entry at index. It
// commits first, so that the view contains this entry and no later entry of the same batch.
func (m *Machine) passChecksumRanges(index uint64) {
	ranges := m.txn.checksumRanges
	if len(ranges) == 0 {
		return
	}
	m.txn.checksumRanges = ranges[:0]
	if m.ranges == nil {
		return
	}
	m.commit()
	for _, r := range ranges {
		v, err := m.engine.View()
		if err != nil { // the database is being closed
			m.log.Warn("checksum range skipped", "index", index, "err", err)
			return
		}
		m.ranges.HandleRange(index, r, v)
	}
}
