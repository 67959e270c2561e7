package tier

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"mainstem/stream"
)

// A stream.Purge has four steps in the tier. The leader clears the unreadable parts of the extents that remain, marks
// the objects with unused data, rewrites them at once, and completes the purge when the collector has deleted them.

// unreadable lists the extents that the leader must clear before it marks a purge.
type unreadable struct {
	purge  uint64
	ranges map[stream.Span][]stream.Range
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
	return len(purges) > 0 && purges[len(purges)-1].Marks(o, r.engine.Globals().Rewind, r.now())
}

// markPurges is called between two uploads, because an upload can contain data that was deleted meanwhile.
func (u *uploader) markPurges(ctx context.Context) error {
	purges, err := u.openPurges()
	if err != nil || len(purges) == 0 || purges[len(purges)-1].MarkedIndex != 0 {
		return err
	}
	isSearched := func(p stream.PurgeState) bool { return p.ID == u.unreadable.purge && p.MarkedIndex == 0 }
	if !slices.ContainsFunc(purges, isSearched) {
		ranges, err := u.findUnreadable(ctx)
		if err != nil {
			return err
		}
		u.unreadable = unreadable{purges[len(purges)-1].ID, ranges}
	}
	if len(u.unreadable.ranges) > 0 {
		return nil
	}
	u.rewrites.searchAt = time.Time{}
	_, err = u.cluster.Submit(ctx, stream.AdvancePurge{ID: u.unreadable.purge})
	return err
}

// findUnreadable returns the extents that are unreadable only in part.
func (r *replica) findUnreadable(ctx context.Context) (map[stream.Span][]stream.Range, error) {
	if r.cfg.ClearLeftovers == nil {
		return nil, nil
	}
	if ok, err := r.cfg.ClearLeftovers(ctx); err != nil || !ok {
		return nil, err
	}
	ranges := map[stream.Span][]stream.Range{}
	return ranges, r.engine.EachStreamInPages(ctx, func(_ stream.Name, s *stream.State) error {
		for _, gap := range s.Unreadable(stream.Range{To: s.End}) {
			for _, edge := range [...]uint64{gap.From, gap.To} {
				e, ok, err := r.tables.FirstExtent(stream.Span{Incarnation: s.Incarnation, From: edge, To: edge})
				if err != nil {
					return err
				}
				if ok {
					ranges[e.Span] = append(ranges[e.Span], gap)
				}
			}
		}
		return nil
	})
}

// clearNext rewrites the object of one extent in u.unreadable, unless an earlier rewrite has cleared the extent. It skips
// damaged data, which would delay the purge for all other objects.
func (u *uploader) clearNext(ctx context.Context, s stream.TierState) error {
	var span stream.Span
	for span = range u.unreadable.ranges {
		break
	}
	data, object, err := u.readCurrent(ctx, span)
	if err == nil && stream.Clear(data, span.From, u.unreadable.ranges[span]...) {
		err = u.rewrite(ctx, s, object)
	}
	if errors.Is(err, errMoved) {
		err = nil
	}
	if err == nil || errors.Is(err, ErrDamaged) && u.last.Epoch != 0 { // A failed upload has reset u.last.
		delete(u.unreadable.ranges, span)
	}
	return err
}

func (c *collector) stepAndCompletePurges(ctx context.Context) (time.Duration, error) {
	pause, err := c.step(ctx)
	if err == nil && len(c.orphans) == 0 {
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
	if found, err := c.hasOrphanedData(ctx); err != nil || found {
		return err
	}
	_, err = c.cluster.Submit(ctx, stream.AdvancePurge{ID: purges[len(purges)-1].ID, IsComplete: true})
	return err
}

// hasOrphanedData reports whether a failed upload or deletion has left an object in the store.
func (c *collector) hasOrphanedData(ctx context.Context) (found bool, err error) {
	s, err := c.tables.State()
	if err != nil || s.Owner == "" {
		return false, err
	}
	err = c.eachOrphan(ctx, s, func(name string) error {
		found = found || strings.HasPrefix(name, ObjectName(s.Owner, parseID(name)))
		return nil
	})
	if found {
		c.listedEpoch = 0
	}
	// A folder that is not mounted has no orphans either.
	return found, errors.Join(err, c.checkMarker(ctx, s))
}

// PurgeCaches removes the extents without records from the caches of this node. It needs no leader.
func (t *Tier) PurgeCaches() error {
	if t.reader == nil {
		return nil
	}
	t.reader.memory.clear()
	return t.reader.cache.sweep(t.tables)
}
