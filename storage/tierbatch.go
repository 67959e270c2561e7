package storage

import (
	"mainstem/stream"
)

// PutTierState sets the state of the tier.
func (b *Batch) PutTierState(s stream.TierState) {
	b.key = tierKey(tableState)
	b.put(stream.AppendTierState(nil, s))
}

// PutPurges sets the result of Tier.Purges.
func (b *Batch) PutPurges(purges []stream.PurgeState) {
	b.key = append(b.key[:0], prefixPurges)
	b.put(stream.AppendPurges(nil, purges))
}

// PutExtent adds or replaces an extent.
func (b *Batch) PutExtent(e stream.Extent) {
	b.key = tierKey(tableExtents, e.Incarnation, e.To)
	b.put(stream.AppendExtent(nil, e))
}

// DeleteExtent removes an extent.
func (b *Batch) DeleteExtent(e stream.Extent) {
	b.key = tierKey(tableExtents, e.Incarnation, e.To)
	b.delete()
}

// PutObject adds or replaces an object.
func (b *Batch) PutObject(o stream.Object) {
	b.key = tierKey(tableObjects, o.ID.Epoch, o.ID.Sequence)
	b.put(stream.AppendObject(nil, o))
}

// DeleteObject removes an object.
func (b *Batch) DeleteObject(id stream.ObjectID) {
	b.key = tierKey(tableObjects, id.Epoch, id.Sequence)
	b.delete()
}

// PutHold adds or replaces a hold.
func (b *Batch) PutHold(h stream.Hold) {
	b.key = append(tierKey(tableHolds), h.ID...)
	b.put(stream.AppendHold(nil, h))
}

// DeleteHold removes a hold.
func (b *Batch) DeleteHold(id string) {
	b.key = append(tierKey(tableHolds), id...)
	b.delete()
}

// PutConfirmedToken sets the token of the marker that a node has read.
func (b *Batch) PutConfirmedToken(node, token string) {
	b.key = append(tierKey(tableNodes), node...)
	b.put([]byte(token))
}

// PutFreed queues a range.
func (b *Batch) PutFreed(f Freed) {
	b.key = f.key()
	b.put()
}

// DeleteFreed removes a range from the queue.
func (b *Batch) DeleteFreed(f Freed) {
	b.key = f.key()
	b.delete()
}

// replacedRangeBytesMin is the size from which ReplaceRecords adds a range tombstone. For its cost, see
// singleDeletesMax.
const replacedRangeBytesMin = 256 << 10

// ReplaceRecords replaces the values of the records in a span. starts must list all of these records.
func (b *Batch) ReplaceRecords(s stream.Span, starts []uint64, values [][]byte) {
	b.engine.replaced.Add(s.Len())
	b.releaseBodies(s)
	// Pebble and a Round look for deleted data, but not for overwritten data.
	if s.Len() >= replacedRangeBytesMin {
		b.key, b.end = appendDataKey(b.key[:0], s.Incarnation, s.From), appendDataKey(b.end[:0], s.Incarnation, s.To)
		must(b.open().DeleteRange(b.key, b.end, nil))
	}
	for i, start := range starts {
		b.key = appendDataKey(b.key[:0], s.Incarnation, start)
		if s.Len() < replacedRangeBytesMin {
			b.delete()
		}
		b.put(values[i])
	}
}

// ClearRecord writes zeros to ranges of the record at start, unless it is missing or archived. It returns the size of
// the data that it has read.
func (b *Batch) ClearRecord(incarnation, start uint64, ranges ...stream.Range) (size int, err error) {
	b.Index()
	var cleared []byte
	span := stream.Span{Incarnation: incarnation, From: start, To: start + 1}
	err = b.Tier().Records(span, func(r stream.Record) bool {
		if size = len(r.Data); !r.IsArchived() {
			cleared = r.Without(ranges...)
		}
		return false
	})
	if cleared != nil {
		b.ReplaceRecords(span, []uint64{start}, [][]byte{cleared})
	}
	return size, err
}

// key sorts an erase before the other ranges of its incarnation, so that it finds all their extents.
func (f Freed) key() []byte {
	if f.Erased {
		return tierKey(tableFreed, f.Incarnation, 0, f.From, f.To)
	}
	return tierKey(tableFreed, f.Incarnation, 1, f.From, f.To)
}
