package tier

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"mainstem/stream"
)

// Limits of reads.
const (
	loadBytesMax     = 256 << 20 // of the extents of running loads; further loads wait
	cachedBytesMax   = 64 << 20  // the same for loads that need no request, and for reads of cache files
	loadsMax         = 1024      // that run or wait; further loads fail
	loadExtentsMax   = 32        // of one load; a span with more extents is returned in part
	earlyEndBytesMin = 128 << 10 // of a load that ends early; see locate
	readAheadExtents = 4
	// farAheadExtents replaces readAheadExtents for a reader that is faster than the store. It reaches into
	// the next object, so that two downloads run at the same time.
	farAheadExtents = 16
)

// reader loads archived data. A load can need several extents.
type reader struct {
	*fetcher
	loads       atomic.Int64
	cachedLoads atomic.Int64
	loadBytes   *semaphore.Weighted
	cachedBytes *semaphore.Weighted
}

func newReader(r *replica, c *cache) *reader {
	return &reader{fetcher: newFetcher(r, c),
		cachedBytes: semaphore.NewWeighted(cachedBytesMax), loadBytes: semaphore.NewWeighted(loadBytesMax)}
}

func (r *reader) load(ctx context.Context, s stream.Span) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	needed, ahead, err := r.locate(s)
	if err != nil {
		return nil, err
	}
	weight := int64(min(needed[len(needed)-1].To-needed[0].From, loadBytesMax))
	loads, budget := &r.loads, r.loadBytes
	if !slices.ContainsFunc(needed, r.needsRequest) { // Loads that wait for the store must not delay this one.
		loads, budget, weight = &r.cachedLoads, r.cachedBytes, min(weight, cachedBytesMax)
	}
	defer loads.Add(-1)
	if loads.Add(1) > loadsMax {
		return nil, errBusy
	}
	if err := budget.Acquire(ctx, weight); err != nil {
		return nil, err
	}
	defer budget.Release(weight)
	if !r.isFetching(needed[0]) || r.memory.isHalfUnread() {
		ahead = ahead[:min(len(ahead), readAheadExtents)]
	}
	fetches := make([]*fetch, len(needed))
	for i, e := range needed {
		if fetches[i] = r.start(e); fetches[i] == nil {
			return nil, errBusy
		}
	}
	for _, e := range ahead {
		if r.cache.accepts(e.Span) && r.needsRequest(e) {
			r.start(e)
		}
	}
	pieces := make([][]byte, len(needed))
	for i, f := range fetches {
		select {
		case <-f.done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		if f.err != nil {
			return nil, f.err
		}
		e := needed[i]
		r.memory.markRead(e.Span)
		pieces[i] = f.data[max(s.From, e.From)-e.From : min(s.To, e.To)-e.From]
	}
	// A whole extent needs no copy. A part is copied, so that it does not keep the extent in memory.
	if len(pieces) == 1 && uint64(len(pieces[0])) == needed[0].Len() {
		return slices.Clip(pieces[0]), nil
	}
	return bytes.Join(pieces, nil), nil
}

// locate returns adjacent extents that contain the start of a span, and some that follow them.
func (r *reader) locate(s stream.Span) (needed, ahead []stream.Extent, err error) {
	pos := s.From
	err = r.tables.Extents(s.Incarnation, pos, func(e stream.Extent) bool {
		// A long load ends before a partly needed extent. The next load then needs the whole extent and no copy.
		startsNextLoad := e.To > s.To && e.From >= s.From+earlyEndBytesMin
		switch {
		case e.From > pos:
			return false
		case e.From < s.To && len(needed) < loadExtentsMax && !startsNextLoad:
			needed = append(needed, e)
		default:
			ahead = append(ahead, e)
		}
		pos = e.To
		return len(ahead) < farAheadExtents
	})
	if err == nil && len(needed) == 0 {
		err = errMoved
	}
	return needed, ahead, err
}
