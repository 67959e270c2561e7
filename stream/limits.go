package stream

// Limits limits the stored data. The leader adds them to each batch, so that all replicas use the
// same limits, whatever their settings are. 0 means no limit.
type Limits struct {
	StreamBytes uint64 // of one stream
	TotalBytes  uint64 // of all streams together; from BoundsFeatureLevel on, with Usage.Bytes
}

// CountLimits limits the number of objects that clients can create. The leader adds them to each log
// entry from BoundsFeatureLevel on. 0 means no limit.
type CountLimits struct {
	Streams   uint64 // including deleted streams that are kept for their forks
	Forks     uint64 // of one stream
	Producers uint64 // of one stream
}

// ForkSourcesMax is the maximum number of streams in the chain of sources of a fork. The state of a
// fork lists them, and its deletion can remove them all. A change of this value requires a new
// feature level.
const ForkSourcesMax = 128

// StoredBytes returns the number of bytes that the stream stores itself: without inherited data and
// without removed data. If data is retained for forks, the result is computed from positions and
// can differ by parts of records, and by data that was trimmed between two forks that share a Pin.
func (s *State) StoredBytes() uint64 {
	if s == nil {
		return 0
	}
	switch {
	case s.IsCompacted() && s.Pins == nil:
		return s.RetainedBytes() + s.Compaction.Bytes + s.Compaction.ForkRecordBytes
	case s.IsCompacted():
		return s.RetainedBytes() + s.Compaction.Bytes + s.keptForForks(s.Earliest)
	}
	low := max(s.FreedTo, s.OwnStart)
	return s.End - low + s.keptForForks(low)
}

// streamBytes returns the bytes that count for Limits.StreamBytes: the own data that readers of s get.
// Data that is kept for forks does not count, because a client that may only read s can create them.
func (d *decision) streamBytes(s *State) uint64 {
	switch {
	case !d.isBounded():
		return s.StoredBytes()
	case s.IsCompacted():
		return s.RetainedBytes() + s.Compaction.Bytes - min(s.Compaction.HiddenBytes, s.Compaction.Bytes)
	}
	return s.End - max(s.Earliest, s.OwnStart)
}

// checkStream rejects n more bytes for s if they exceed the limit for one stream. It never rejects 0 bytes.
func (d *decision) checkStream(s *State, n, limit uint64) *Rejection {
	if n > 0 && limit > 0 && d.streamBytes(s)+n > limit {
		return &Rejection{Code: StreamFull}
	}
	return nil
}

// checkNewStream rejects the new stream s with n bytes of data if it exceeds a limit.
func (d *decision) checkNewStream(name Name, s *State, n uint64) *Rejection {
	if rej := d.checkStream(s, n, d.view.Limits().StreamBytes); rej != nil {
		return rej
	}
	if !d.isBounded() {
		return d.checkTotal(n, 0)
	}
	limits := d.view.CountLimits()
	added, removed := d.usageChange()
	switch {
	case limits.Streams > 0 && d.view.Usage().Count+added.Count >= limits.Streams+removed.Count:
		return &Rejection{Code: TooManyStreams}
	case limits.Forks > 0 && s.Origin != nil && d.stream(s.Origin.Source).ForkCount >= limits.Forks:
		return &Rejection{Code: TooManyForks}
	}
	return d.checkTotal(n+s.Usage(name).Bytes, 0)
}

// checkGrowth rejects an append to s if the store has no room for its data and its state. next has the lease
// and the labels after the append. State.ClosedBy needs no room, so that a known producer can close a stream in a
// full store.
func (d *decision) checkGrowth(c *Append, s, next *State, isNewProducer bool) *Rejection {
	if !d.isBounded() {
		return d.checkTotal(c.Body.Len(), 0)
	}
	added, removed := c.Body.Len()+uint64(len(next.Labels)), uint64(len(s.Lease.Will)+len(s.Labels))
	if !c.Close {
		added += uint64(len(next.Lease.Will))
	}
	if c.Seq != "" {
		added, removed = added+uint64(len(c.Seq)), removed+uint64(len(s.Seq))
	}
	if isNewProducer {
		if limit := d.view.CountLimits().Producers; limit > 0 && d.view.ProducerUsage(s.Incarnation).Count >= limit {
			return &Rejection{Code: TooManyProducers}
		}
		added += UsageOfProducer(c.Producer.ID).Bytes
	}
	rej := d.checkTotal(added, removed)
	if rej != nil && d.mayUseReserve(c, s) {
		// The reserve is only a tenth of the limit, because the limit protects the disks.
		limit := d.view.Limits().TotalBytes
		rej = d.checkTotalAgainst(limit+limit/10, added, removed)
	}
	return rej
}

// mayUseReserve reports whether an append may exceed Limits.TotalBytes, because it ends a stream or lets it shrink.
func (d *decision) mayUseReserve(c *Append, s *State) bool {
	if c.OnlyCloses() {
		return d.view.FeatureLevel() >= roomForClosesFeatureLevel
	}
	return d.view.FeatureLevel() >= roomForDeletesFeatureLevel && !c.Body.Empty() && c.OnlyDeletesRows(s)
}

// OnlyCloses reports whether the append is a close without data. It can change labels.
func (c *Append) OnlyCloses() bool { return c.Close && c.Body.Empty() }

// checkTotal rejects a command that adds more bytes than it removes if the store has no room for them.
func (d *decision) checkTotal(added, removed uint64) *Rejection {
	return d.checkTotalAgainst(d.view.Limits().TotalBytes, added, removed)
}

func (d *decision) checkTotalAgainst(limit, added, removed uint64) *Rejection {
	if limit == 0 || added <= removed {
		return nil
	}
	added += d.storedBytes()
	if d.isBounded() {
		more, less := d.usageChange()
		added, removed = added+d.view.Usage().Bytes+more.Bytes, removed+less.Bytes
	}
	if added > limit+removed {
		return &Rejection{Code: StoreFull}
	}
	return nil
}

// usageChange returns the state that this decision has added and removed so far. The caller must not
// subtract removed from View.Usage, which can be too low.
func (d *decision) usageChange() (added, removed Usage) {
	for i := range d.change.Streams {
		c := &d.change.Streams[i]
		removed.Add(d.view.Stream(c.Name).Usage(c.Name))
		if !c.Removed {
			added.Add(c.State.Usage(c.Name))
		}
	}
	for _, incarnation := range d.change.Dropped {
		removed.Bytes += d.view.ProducerUsage(incarnation).Bytes
	}
	return added, removed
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
