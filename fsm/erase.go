package fsm

import "mainstem/stream"

// A fork with a sub-offset stores a copy of data of its source, and other forks can inherit or copy it
// again. An index lists these copies by their original. An erase marks each of them as erased, and
// overwrites it with zeros, because its record can also contain own data of the fork. The tier does not
// archive such records.
//
// The index exists from the start of the census, which adds the older forks.

// A step of an erase ends after the copy that reaches one of these limits. A change of these values
// requires a new feature level.
const (
	eraseCopiesMax = 64
	eraseBytesMax  = 1 << 20
)

// markErased marks the data of an incarnation up to end, so that forks do not look for it. The state of a
// fork is updated when it is used.
func (t *transaction) markErased(incarnation, end uint64) {
	if t.engine.ErasedTo(incarnation) < end {
		t.erasures++
	}
	t.batch.PutErased(incarnation, end)
	t.streams.erases++
}

// indexOldCopy adds the copy of a stream that the census has found.
func (t *transaction) indexOldCopy(name stream.Name, s *stream.State) {
	if !s.HasCopy() || t.ErasedTo(s.Incarnation) != 0 {
		return
	}
	c := s.Copy(name, t.Stream(s.Origin.SourceName(t.Stream)))
	t.batch.ChangeCopy(stream.CopyChange{Copy: c})
	if t.ErasedTo(c.Holder) > c.Pos {
		t.batch.QueueErasure(stream.Copy{Holder: c.Holder})
	}
}

// executeErase executes an Erase or a ContinueErase, and one step of the removal of copies.
func (t *transaction) executeErase(c stream.Command) stream.Result {
	erasedBefore := t.erasures
	result := t.executeStream(c)
	if result.Rejection != nil || !t.globals.Census.IsStarted() {
		return result
	}
	var work []stream.Copy
	if t.erasures > erasedBefore { // For a repeated erase, the queue has the remaining work.
		work = append(work, stream.Copy{Holder: t.change.ErasedIncarnation})
	}
	if !t.eraseCopies(work) || !t.globals.Census.IsComplete() {
		return stream.Result{Rejection: &stream.Rejection{Code: stream.EraseUnfinished, Next: result.Outcome.Next}}
	}
	return result
}

// eraseCopies erases the copies that follow each element of work, and then those of the queue. It reports
// whether none remain, and queues the rest.
func (t *transaction) eraseCopies(work []stream.Copy) (done bool) {
	t.batch.Index()
	for count, size := 0, 0; count < eraseCopiesMax && size < eraseBytesMax; count++ {
		if len(work) == 0 {
			after, ok, err := t.batch.TakeErasure()
			if must(err); !ok {
				return true
			}
			work = append(work, after)
		}
		last := len(work) - 1
		c, ok, err := t.batch.NextCopy(work[last], t.ErasedTo(work[last].Holder))
		if must(err); !ok {
			work = work[:last]
			continue
		}
		t.batch.ChangeCopy(stream.CopyChange{Copy: c, Removed: true})
		if work[last] = c; t.ErasedTo(c.Fork) == 0 {
			size += t.eraseCopy(c)
			work = append(work, stream.Copy{Holder: c.Fork})
		}
	}
	for _, after := range work {
		t.batch.QueueErasure(after)
	}
	return false
}

// eraseCopy erases one copy. It returns the size of the record that it has written again.
func (t *transaction) eraseCopy(c stream.Copy) (size int) {
	end := c.Pos + 1 // If a trim has removed the record, the mark only selects the copies of this copy.
	if i := t.findRecord(c.Fork); i >= 0 && t.records[i].start == c.Pos {
		first := &t.records[i].appends[0]
		size = int(first.Len())
		first.Data, first.Packed, end = make([]byte, size), nil, c.Pos+uint64(size)
	}
	span := stream.Span{Incarnation: c.Fork, From: c.Pos, To: c.Pos + 1}
	var zeroed []byte
	must(t.batch.Tier().Records(span, func(r stream.Record) bool {
		if end = r.ChunkEnd(c.Pos, 0); !r.IsArchived() {
			zeroed = r.Without(stream.Range{From: c.Pos, To: end})
		}
		return false
	}))
	if zeroed != nil {
		t.batch.ReplaceRecords(span, []uint64{c.Pos}, [][]byte{zeroed})
	}
	t.tier.queueFreed(span, true) // A version before stream.BoundsFeatureLevel can have archived it.
	t.markErased(c.Fork, end)
	t.executeStream(stream.Trim{Name: stream.CurrentName(c.Name, c.Fork, t.Stream)})
	return size + len(zeroed)
}
