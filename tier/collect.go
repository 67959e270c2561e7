package tier

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mainstem/stream"
)

// collector deletes unused objects while its node is the leader.
type collector struct {
	*replica
	listedEpoch uint64 // of the last complete search for orphans; 0 requests a search
	listedAt    time.Time
}

// listingIntervals is the number of upkeep intervals between two searches for orphans in one epoch. A
// store can complete an upload long after its request has failed.
const listingIntervals = 60

// reclaim proposes one ReclaimExtents command if there are freed ranges.
func (r *replica) reclaim(ctx context.Context) (time.Duration, error) {
	queue, err := r.tables.Freed(1)
	if err != nil || len(queue) == 0 {
		return pollInterval, err
	}
	_, err = r.submit(ctx, stream.ReclaimExtents{})
	return pollInterval / 20, err
}

func (c *collector) step(ctx context.Context) (time.Duration, error) {
	pause := c.cfg.upkeepInterval()
	s, err := c.tables.State()
	if err != nil || s.Owner == "" || s.Owner != c.cluster.Membership().ClusterID {
		return pause, err
	}
	if s.Mode == stream.TierPaused || s.Mode == stream.TierResuming {
		return pause, nil
	}
	if s.Mode == stream.TierOff && s.Objects == 0 {
		return pause, c.dropClaim(ctx, s)
	}
	expired, err := c.expired(ctx)
	if err != nil {
		return pause, err
	}
	for objects := range slices.Chunk(expired, stream.ForgetObjectsMax) {
		if err := c.forget(ctx, s, objects); err != nil {
			c.listedEpoch = 0
			return pause, err
		}
	}
	if c.listedEpoch == s.Last.Epoch && time.Since(c.listedAt) < listingIntervals*pause {
		return pause, nil
	}
	if err = c.eachOrphan(ctx, s, func(name string) error { return c.store.Delete(ctx, name) }); err == nil {
		c.listedEpoch, c.listedAt = s.Last.Epoch, time.Now()
	}
	return pause, err
}

// forget removes objects from the table, and then from the store.
func (c *collector) forget(ctx context.Context, s stream.TierState, objects []stream.Object) error {
	var cmd stream.ForgetObjects
	for _, o := range objects {
		cmd.IDs = append(cmd.IDs, o.ID)
	}
	if _, err := c.submit(ctx, cmd); err != nil {
		return err
	}
	for _, o := range objects {
		name := ObjectName(o.Owner, o.ID)
		orphan, err := c.isOrphan(s, name)
		if err == nil && orphan {
			err = c.store.Delete(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// expired returns the released objects that no member and no backup can need.
func (r *replica) expired(ctx context.Context) (objects []stream.Object, err error) {
	applied := slices.Sorted(maps.Values(r.cluster.Membership().Applied))
	holds, err := r.tables.Holds()
	if err != nil || len(applied) == 0 {
		return nil, err
	}
	err = r.eachObject(ctx, func(o stream.Object) error {
		if o.IsReleased() && o.ReleasedIndex <= applied[0] && o.ReleasedAt.Add(r.cfg.DeleteAfter) <= r.now() &&
			!slices.ContainsFunc(holds, o.IsHeldBy) {
			objects = append(objects, o)
		}
		return nil
	})
	return objects, err
}

func (r *replica) eachOrphan(ctx context.Context, s stream.TierState, visit func(name string) error) error {
	return r.store.Walk(ctx, s.Owner, func(name string) error {
		if orphan, err := r.isOrphan(s, name); err != nil || !orphan {
			return err
		}
		return visit(name)
	})
}

// isOrphan reports whether this cluster has written an object and will never use it. A result of true
// is also correct if the replica is outdated.
func (r *replica) isOrphan(s stream.TierState, name string) (bool, error) {
	if token, ok := strings.CutPrefix(name, MarkerName(s.Owner, "")); ok {
		// A token begins with its epoch. The marker of a later claim has a later epoch.
		return token != s.Token && token < fmt.Sprintf("%016x", s.Last.Epoch), nil
	}
	var id stream.ObjectID
	_, _ = fmt.Sscanf(strings.TrimPrefix(name, s.Owner), "/objects/%16x-%16x", &id.Epoch, &id.Sequence) // checked next
	suffix, ok := strings.CutPrefix(name, ObjectName(s.Owner, id))
	isTemporary := strings.HasPrefix(suffix, ".part") // of an interrupted upload to a folder
	if !ok || suffix != "" && !isTemporary {
		return false, nil
	}
	fenced, recorded, err := r.tables.Fate(id)
	return err == nil && fenced && (!recorded || isTemporary), err
}
