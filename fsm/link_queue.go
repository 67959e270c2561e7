package fsm

import (
	"cmp"
	"slices"

	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// Queue merges the stored queue of a subscription with the uncommitted changes.
func (s *subscriptionState) Queue(number, after, upTo uint64, limit int) (entries []subs.QueueEntry) {
	must(s.txn.engine.Queue(number, after, upTo, func(rank uint64, name stream.Name) bool {
		if s.changedLinks[linkKey{number, name}] == nil {
			entries = append(entries, subs.QueueEntry{Rank: rank, Name: name})
		}
		return len(entries) < limit
	}))
	for key, change := range s.changedLinks {
		if rank := change.rank(); key.number == number && after < rank && rank <= upTo {
			entries = append(entries, subs.QueueEntry{Rank: rank, Name: key.name})
		}
	}
	slices.SortFunc(entries, func(a, b subs.QueueEntry) int { return cmp.Compare(a.Rank, b.Rank) })
	return entries[:min(limit, len(entries))]
}

// rank returns the rank of the link after the change, or 0 if it has none.
func (c *linkChange) rank() uint64 {
	if c.removed {
		return 0
	}
	return c.link.QueueRank()
}

// stageRank makes the stored queue follow the link.
func (c *linkChange) stageRank(b *storage.Batch, key linkKey) {
	rank, stored := c.rank(), c.storedLink.QueueRank()
	if rank == stored {
		return
	}
	if stored != 0 {
		b.DeleteQueueEntry(key.number, stored)
	}
	if rank != 0 {
		b.PutQueueEntry(key.number, rank, key.name)
	}
}
