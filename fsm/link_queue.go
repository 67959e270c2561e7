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
	must(s.txn.engine.Queue(number, after, upTo, func(turn uint64, name stream.Name) bool {
		if s.changedLinks[linkKey{number, name}] == nil {
			entries = append(entries, subs.QueueEntry{Turn: turn, Name: name})
		}
		return len(entries) < limit
	}))
	for key, change := range s.changedLinks {
		if turn := change.turn(); key.number == number && after < turn && turn <= upTo {
			entries = append(entries, subs.QueueEntry{Turn: turn, Name: key.name})
		}
	}
	slices.SortFunc(entries, func(a, b subs.QueueEntry) int { return cmp.Compare(a.Turn, b.Turn) })
	return entries[:min(limit, len(entries))]
}

// turn returns the turn of the link after the change, or 0 if it has none.
func (c *linkChange) turn() uint64 {
	if c.removed {
		return 0
	}
	return c.link.Turn
}

// stageTurn makes the stored queue follow the link.
func (c *linkChange) stageTurn(b *storage.Batch, key linkKey) {
	turn := c.turn()
	if turn == c.storedTurn {
		return
	}
	if c.storedTurn != 0 {
		b.DeleteQueueEntry(key.number, c.storedTurn)
	}
	if turn != 0 {
		b.PutQueueEntry(key.number, turn, key.name)
	}
}
