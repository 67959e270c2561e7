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

// stageQueues makes the stored queues follow the links. The deletions come first, because one link can take the rank of another.
func (s *subscriptionState) stageQueues(b *storage.Batch) {
	for key, c := range s.changedLinks {
		if stored := c.storedLink.QueueRank(); stored != 0 && stored != c.rank() {
			b.DeleteQueueEntry(key.number, stored)
		}
	}
	for key, c := range s.changedLinks {
		if rank := c.rank(); rank != 0 && rank != c.storedLink.QueueRank() {
			b.PutQueueEntry(key.number, rank, key.name)
		}
	}
}
