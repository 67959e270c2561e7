package tier

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"mainstem/stream"
)

// An orphan stays for Config.DeleteAfter after a leader has found it. The log records this time, because leaders that
// change more often would otherwise never delete it, and no erase would complete.
const (
	// orphanSlots limits the recorded times. A further orphan gets a slot when an earlier one is gone.
	orphanSlots = 16
	// orphanFormat has the hash of the name, and the time of the log.
	orphanFormat = "%016x-%016x"
)

// orphanSlot is a key in the table of confirmations. No node has such an ID.
func orphanSlot(slot int) string { return fmt.Sprintf("/orphan/%d", slot) }

func hashOf(name string) uint64 {
	hash := fnv.New64a()
	hash.Write([]byte(name))
	return hash.Sum64()
}

// deleteOrphans deletes the orphans that a leader has found at least Config.DeleteAfter ago. A copy of this
// cluster has this time to write a receipt. A failed deletion does not prevent the others.
func (c *collector) deleteOrphans(ctx context.Context, s stream.TierState) error {
	var names []string
	listedAt := time.Now()
	err := c.eachOrphan(ctx, s, func(name string) error {
		names = append(names, name)
		return nil
	})
	if err != nil {
		return err
	}
	failure := c.scheduleOrphans(ctx, names)
	for _, name := range names {
		if !c.mayDelete.Load() || listedAt.Before(c.orphans[name]) && !strings.HasPrefix(name, MarkerName(s.Owner, "")) {
			continue
		}
		err := c.store.Delete(ctx, name)
		if failure = cmp.Or(failure, err); err == nil {
			delete(c.orphans, name)
		}
	}
	return failure
}

// scheduleOrphans replaces c.orphans with the given ones, and records the times of new ones.
func (c *collector) scheduleOrphans(ctx context.Context, names []string) error {
	due, unrecorded := map[string]time.Time{}, map[uint64]string{}
	for _, name := range names {
		unrecorded[hashOf(name)], due[name] = name, time.Now().Add(c.cfg.DeleteAfter)
		if known, ok := c.orphans[name]; ok {
			due[name] = known
		}
	}
	c.orphans = due
	var free []string
	for slot := range orphanSlots {
		token, err := c.tables.ConfirmedToken(orphanSlot(slot))
		if err != nil {
			return err
		}
		var hash uint64
		var foundAt stream.Time
		_, _ = fmt.Sscanf(token, orphanFormat, &hash, &foundAt) // An unused slot has no token.
		name, ok := unrecorded[hash]
		if !ok {
			free = append(free, orphanSlot(slot))
			continue
		}
		delete(unrecorded, hash)
		now := c.now()
		age := time.Duration(now-c.engine.Globals().ClockRepairs.Adjust(foundAt, now)) * time.Millisecond
		due[name] = slices.MinFunc([]time.Time{due[name], time.Now().Add(c.cfg.DeleteAfter - age)}, time.Time.Compare)
	}
	for _, name := range names {
		if _, ok := unrecorded[hashOf(name)]; !ok || len(free) == 0 {
			continue
		}
		record := stream.ConfirmStore{Node: free[0], Token: fmt.Sprintf(orphanFormat, hashOf(name), c.now())}
		if _, err := c.submit(ctx, record); err != nil {
			return err
		}
		free = free[1:]
	}
	return nil
}
