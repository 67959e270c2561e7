package stream

// Limits limits the stored data. The leader adds them to each batch, so that all replicas use the
// same limits, whatever their settings are. 0 means no limit.
type Limits struct {
	StreamBytes uint64 // of one stream
	TotalBytes  uint64 // of all streams together
}

// ForkSourcesMax is the maximum number of streams from which a fork inherits data. The state of a
// fork lists them all, so the memory for a chain of forks would otherwise grow with the square of
// its length. A change of this value requires a new feature level.
const ForkSourcesMax = 128

// StoredBytes returns the number of bytes that the stream stores itself: without inherited data and
// without removed data. If data is retained for forks, the result is computed from positions and
// can be too high: by a part of a record, and by data that was trimmed between two forks.
func (s *State) StoredBytes() uint64 {
	if s == nil {
		return 0
	}
	if s.IsCompacted() {
		return s.RetainedBytes() + s.Compaction.Bytes + s.Compaction.ForkRecordBytes
	}
	low := max(s.FreedTo, s.OwnStart)
	return s.End - low + min(s.RetainedForForks.To, low) - min(s.RetainedForForks.From, low)
}

// checkLimits rejects n more bytes for s if they exceed a limit. It never rejects 0 bytes.
func (d *decision) checkLimits(s *State, n uint64, limits Limits) *Rejection {
	switch {
	case n == 0:
		return nil
	case limits.StreamBytes > 0 && s.StoredBytes()+n > limits.StreamBytes:
		return &Rejection{Code: StreamFull}
	case limits.TotalBytes > 0 && d.storedBytes()+n > limits.TotalBytes:
		return &Rejection{Code: StoreFull}
	}
	return nil
}

// storedBytes returns the number of bytes of all streams, including the changes of this decision.
func (d *decision) storedBytes() uint64 {
	total := d.view.StoredBytes()
	for i := range d.change.Streams {
		c := &d.change.Streams[i]
		total -= d.view.Stream(c.Name).StoredBytes()
		if !c.Removed {
			total += c.State.StoredBytes()
		}
	}
	return total
}
