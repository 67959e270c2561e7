package storage

import "github.com/cockroachdb/pebble/v2"

// Work is the number and the size of the keys that the database has visited. Reads include deleted keys
// and old values that no compaction has removed yet. A range of deleted keys is one written key.
type Work struct {
	KeysRead, BytesRead       int
	BlockBytes                int // compressed, of the table blocks that iterators have loaded from the disk
	KeysWritten, BytesWritten int
}

func (c *Config) countWork(w Work) {
	if c.CountWork != nil {
		c.CountWork(w)
	}
}

// countReads counts the work of an iterator since the last call.
func (c *Config) countReads(it *pebble.Iterator) {
	if c.CountWork != nil {
		s := it.Stats().InternalStats
		c.CountWork(Work{KeysRead: int(s.PointCount), BytesRead: int(s.KeyBytes + s.ValueBytes),
			BlockBytes: int(s.BlockBytes - s.BlockBytesInCache)})
		it.ResetStats()
	}
}

// closeIterator counts the work of an iterator and closes it.
func (c *Config) closeIterator(it *pebble.Iterator) error {
	c.countReads(it)
	return it.Close()
}
