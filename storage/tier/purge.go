package tier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"mainstem/stream"
)

// A stream.Purge has four steps in the tier. The leader clears the unreadable parts of the extents that remain, marks
// the objects with unused data, rewrites them, and completes the purge when the collector has deleted them.

// unreadable lists the extents that the leader must clear before it marks a purge.
type unreadable struct {
	purge  uint64
	ranges map[stream.Span][]stream.Range
	// Each key of ranges is in queue, or waits in postponed until its object may be rewritten again.
	queue     []stream.Span
	postponed map[stream.ObjectID][]stream.Span
	// cleared spares later purges the download of an extent. It has at most clearedPartsMax elements.
	cleared map[clearedPart]bool
	retryAt time.Time
	problem error // of the last attempt to mark a purge
}

const clearedPartsMax = 1 << 18

// clearedPart is a range that has only zeros while its extent has the checksum.
type clearedPart struct {
	extent   stream.Span
	zeros    stream.Range
	checksum uint32
}

func partOf(extent stream.Span, gap stream.Range, checksum uint32) clearedPart {
	return clearedPart{extent, stream.Range{From: max(gap.From, extent.From), To: min(gap.To, extent.To)}, checksum}
}

// openPurges returns the purges that are not complete in the tier, oldest first.
func (r *replica) openPurges() ([]stream.PurgeState, error) {
	purges, err := r.tables.Purges()
	return slices.DeleteFunc(purges, func(p stream.PurgeState) bool { return p.TierIndex != 0 }), err
}

func (r *replica) markedPurges() ([]stream.PurgeState, error) {
	purges, err := r.openPurges()
	return slices.DeleteFunc(purges, func(p stream.PurgeState) bool { return p.MarkedIndex == 0 }), err
}

// isMarked reports whether the last of the purges marks an object. It marks all that the others mark.
func (r *replica) isMarked(o stream.Object, purges []stream.PurgeState) bool {
	return len(purges) > 0 && purges[len(purges)-1].Marks(o, r.engine.Globals().ClockRepairs, r.now())
}

// tryToMarkPurges reports a failure, which delays only the purges.
func (u *uploader) tryToMarkPurges(ctx context.Context) {
	if time.Now().Before(u.unreadable.retryAt) {
		return
	}
	u.unreadable.problem = nil
	if err := u.markPurges(ctx); err != nil {
		u.unreadable.problem, u.unreadable.retryAt = fmt.Errorf("begin an erase: %w", err), time.Now().Add(retryPause)
		if ctx.Err() == nil && u.rewrites.warnings.Allow("purge") {
			u.cfg.Log.Warn("an erase has not begun in the tier", "err", err)
		}
	}
}

// markPurges is called between two uploads, because an upload can contain data that was deleted meanwhile.
func (u *uploader) markPurges(ctx context.Context) error {
	purges, err := u.openPurges()
	if err != nil || len(purges) == 0 || purges[len(purges)-1].MarkedIndex != 0 {
		return err
	}
	isSearched := func(p stream.PurgeState) bool { return p.ID <= u.unreadable.purge && p.MarkedIndex == 0 }
	if !slices.ContainsFunc(purges, isSearched) {
		found := unreadable{purge: purges[len(purges)-1].ID,
			ranges: map[stream.Span][]stream.Range{}, cleared: map[clearedPart]bool{}, postponed: map[stream.ObjectID][]stream.Span{}}
		if err := u.findUnreadable(ctx, &found); err != nil {
			return err
		}
		found.queue = slices.Collect(maps.Keys(found.ranges))
		u.unreadable = found
	}
	if len(u.unreadable.ranges) > 0 {
		return nil
	}
	u.rewrites.searchAt = time.Time{}
	_, err = u.cluster.Submit(ctx, stream.AdvancePurge{ID: u.unreadable.purge})
	return err
}

// findUnreadable adds the extents that are unreadable only in part to found.
func (u *uploader) findUnreadable(ctx context.Context, found *unreadable) error {
	if u.cfg.ClearLeftovers == nil {
		return nil
	}
	if err := u.cfg.ClearLeftovers(ctx); err != nil {
		return err
	}
	return u.engine.EachStreamInPages(ctx, func(_ stream.Name, s *stream.State) error {
		for edge, gap := range s.UnreadableEdges(stream.Range{To: s.End}) {
			e, ok, err := u.tables.FirstExtent(stream.Span{Incarnation: s.Incarnation, From: edge, To: edge})
			if err != nil {
				return err
			}
			if part := partOf(e.Span, gap, e.Checksum); ok && u.unreadable.cleared[part] {
				found.cleared[part] = true
			} else if ok {
				found.ranges[e.Span] = append(found.ranges[e.Span], gap)
			}
		}
		return nil
	})
}

// clearNext rewrites the object of one extent in u.unreadable, unless an earlier rewrite has cleared the extent. It skips
// damaged data, which would delay the purge for all other objects.
func (u *uploader) clearNext(ctx context.Context, s stream.TierState) error {
	span := u.unreadable.queue[0]
	u.unreadable.queue = u.unreadable.queue[1:]
	data, object, err := u.readCurrent(ctx, span)
	if err == nil && stream.Clear(data, span.From, u.unreadable.ranges[span]...) {
		if u.rewrites.resting[object] {
			u.unreadable.postponed[object] = append(u.unreadable.postponed[object], span)
			return nil
		}
		err = u.rewrite(ctx, s, object)
	}
	for _, gap := range u.unreadable.ranges[span] {
		if err == nil && len(u.unreadable.cleared) < clearedPartsMax {
			u.unreadable.cleared[partOf(span, gap, stream.ExtentChecksum(0, data))] = true
		}
	}
	if errors.Is(err, errMoved) {
		err = nil
	}
	if err == nil || errors.Is(err, ErrDamaged) && u.last.Epoch != 0 { // A failed upload has reset u.last.
		delete(u.unreadable.ranges, span)
	} else {
		u.unreadable.queue = append(u.unreadable.queue, span)
	}
	return err
}

func (c *collector) stepAndCompletePurges(ctx context.Context) (time.Duration, error) {
	pause, err := c.step(ctx)
	if err == nil {
		err = c.completePurges(ctx)
	}
	return pause, err
}

// completePurges completes the purges whose objects have left the store, except for those that backups hold.
func (c *collector) completePurges(ctx context.Context) error {
	purges, err := c.markedPurges()
	if err != nil || len(purges) == 0 {
		return err
	}
	holds, err := c.tables.Holds()
	if err != nil {
		return err
	}
	err = c.eachObject(ctx, func(o stream.Object) error {
		for c.isMarked(o, purges) && !(o.IsReleased() && slices.ContainsFunc(holds, o.IsHeldBy)) {
			purges = purges[:len(purges)-1]
		}
		return nil
	})
	if err != nil || len(purges) == 0 {
		return err
	}
	if purges, err = c.withoutOrphanedData(ctx, purges); err != nil || len(purges) == 0 {
		return err
	}
	_, err = c.cluster.Submit(ctx, stream.AdvancePurge{ID: purges[len(purges)-1].ID, IsComplete: true})
	return err
}

// withoutOrphanedData returns the purges whose data no failed upload or deletion has left in the store.
func (c *collector) withoutOrphanedData(ctx context.Context, purges []stream.PurgeState) ([]stream.PurgeState, error) {
	s, err := c.tables.State()
	if err != nil || s.Owner == "" {
		return purges, err
	}
	purges, err = c.markedBefore(ctx, s, purges, slices.Collect(maps.Keys(c.orphans))) // This spares most listings.
	if err != nil || len(purges) == 0 {
		return nil, err
	}
	var unknown []string
	err = c.eachOrphan(ctx, s, func(name string) error {
		if _, ok := c.orphans[name]; !ok {
			unknown, c.listedEpoch = append(unknown, name), 0
		}
		return nil
	})
	// A folder that is not mounted has no orphans either.
	if err = errors.Join(err, c.checkMarker(ctx, s)); err != nil {
		return nil, err
	}
	return c.markedBefore(ctx, s, purges, unknown)
}

// markedBefore returns the purges that were marked before the uploads of all orphans began. The proof is an object with a
// lower ID that was recorded after the mark, because the leader uploads one object at a time, and the IDs increase.
func (c *collector) markedBefore(
	ctx context.Context, s stream.TierState, purges []stream.PurgeState, orphans []string,
) ([]stream.PurgeState, error) {
	orphans = slices.DeleteFunc(orphans, func(name string) bool { return !strings.HasPrefix(name, ObjectName(s.Owner, parseID(name))) })
	if len(orphans) == 0 {
		return purges, nil
	}
	oldest, recordedIndex := slices.Min(orphans), uint64(0)
	err := c.eachObject(ctx, func(o stream.Object) error {
		if ObjectName(s.Owner, o.ID) < oldest {
			recordedIndex = max(recordedIndex, o.RecordedIndex)
		}
		return nil
	})
	return slices.DeleteFunc(purges, func(p stream.PurgeState) bool { return p.MarkedIndex >= recordedIndex }), err
}

// ReleaseCache empties the cache in memory. The copies on disk remain.
func (t *Tier) ReleaseCache() {
	if t.reader != nil {
		t.reader.memory.clear()
	}
}

// PurgeCaches removes the extents without records from the caches of this node. It needs no leader.
func (t *Tier) PurgeCaches() error {
	if t.reader == nil {
		return nil
	}
	t.reader.memory.clear()
	return t.reader.cache.sweep(t.tables)
}
