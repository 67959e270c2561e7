package tier

import (
	"cmp"
	"context"
	"errors"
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
	orphans     map[string]time.Time // when each one may be deleted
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
	if err == nil && s.Owner == "" && s.Mode == stream.TierOff {
		return pause, c.deleteMarkers(ctx, s)
	}
	if err != nil || s.Owner == "" || s.Owner != c.cluster.Membership().ClusterID {
		return pause, err
	}
	if s.Mode == stream.TierPaused || s.Mode == stream.TierResuming {
		return pause, nil
	}
	expired, err := c.expired(ctx)
	ends := s.Mode == stream.TierOff && s.Objects == 0
	lists := c.listedEpoch != s.Last.Epoch || time.Since(c.listedAt) >= listingIntervals*pause ||
		slices.ContainsFunc(slices.Collect(maps.Values(c.orphans)), time.Now().After)
	if err != nil || len(expired) == 0 && !ends && !lists && c.conflict.get() == nil {
		return pause, err
	}
	receipts, err := c.checkReceipts(ctx, s)
	if err != nil {
		return pause, err
	}
	if ends {
		if !c.mayDelete.Load() {
			return pause, nil
		}
		c.listedEpoch = 0
		return pause, c.dropClaim(ctx, s)
	}
	if lists {
		if err = errors.Join(c.deleteOrphans(ctx, s), c.completeReceipts(ctx, s.Owner, receipts)); err == nil {
			c.listedEpoch, c.listedAt = s.Last.Epoch, time.Now()
		}
	}
	for objects := range slices.Chunk(expired, stream.ForgetObjectsMax) {
		if !c.mayDelete.Load() {
			break
		}
		if failure := c.forget(ctx, s, objects); failure != nil {
			c.listedEpoch, err = 0, cmp.Or(err, failure)
		}
	}
	return pause, err
}

// deleteMarkers deletes the leader receipts after DropClaim, and the markers that remain if a leader fails
// at that time.
func (c *collector) deleteMarkers(ctx context.Context, s stream.TierState) error {
	if s.Owner = c.cluster.Membership().ClusterID; s.Owner == "" || c.listedEpoch == s.Last.Epoch {
		return nil
	}
	own, foreign, err := c.listLeaderReceipts(ctx, s.Owner)
	if err == nil {
		err = c.deleteLeaderReceipts(ctx, own, "")
	}
	if err != nil || foreign != "" { // A copy of this cluster can use the markers.
		return err
	}
	err = c.eachOrphan(ctx, s, func(name string) error {
		if !strings.HasPrefix(name, MarkerName(s.Owner, "")) {
			return nil // The receipts were not checked, so a copy of this cluster can use the object.
		}
		return c.store.Delete(ctx, name)
	})
	if err == nil {
		c.listedEpoch = s.Last.Epoch
	}
	return err
}

// forget deletes the receipts of objects, removes the objects from the table, and deletes them. A failed
// deletion does not prevent the others.
func (c *collector) forget(ctx context.Context, s stream.TierState, objects []stream.Object) (failure error) {
	var cmd stream.ForgetObjects
	for _, o := range objects {
		err := c.store.Delete(ctx, ReceiptName(s.Owner, o.ID))
		if failure = cmp.Or(failure, err); err == nil {
			cmd.IDs = append(cmd.IDs, o.ID)
		}
	}
	// A deletion also succeeds in a folder that is not mounted.
	if err := c.checkMarker(ctx, s); err != nil || len(cmd.IDs) == 0 {
		return cmp.Or(err, failure)
	}
	if _, err := c.submit(ctx, cmd); err != nil {
		return err
	}
	for _, o := range objects {
		name := ObjectName(o.Owner, o.ID)
		// This check skips objects that are still in the table, and objects of another cluster.
		orphan, err := c.isOrphan(s, name)
		if err == nil && orphan {
			err = c.store.Delete(ctx, name)
		}
		failure = cmp.Or(failure, err)
	}
	return failure
}

// expired returns the released objects that no member and no backup can need.
func (r *replica) expired(ctx context.Context) (objects []stream.Object, err error) {
	applied := r.cluster.Membership().Applied
	holds, err := r.tables.Holds()
	if err != nil {
		return nil, err
	}
	err = r.eachObject(ctx, func(o stream.Object) error {
		if o.IsReleased() && o.ReleasedIndex <= applied && r.hasPassed(r.cfg.DeleteAfter, o.ReleasedAt) &&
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
	id := parseID(name)
	if strings.HasPrefix(name, ReceiptName(s.Owner, id)+".part") {
		return true, nil
	}
	suffix, ok := strings.CutPrefix(name, ObjectName(s.Owner, id))
	isTemporary := strings.HasPrefix(suffix, ".part") // of an interrupted upload to a folder
	if !ok || suffix != "" && !isTemporary {
		return false, nil
	}
	fenced, recorded, err := r.tables.Fate(id)
	return err == nil && fenced && (!recorded || isTemporary), err
}
