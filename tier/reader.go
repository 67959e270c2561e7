package tier

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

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
	fetchesMax       = 8192     // that run or wait
	fetchBytesMax    = 64 << 20 // of the running requests; each counts as at least extentBytes
	warningInterval  = 10 * time.Second
)

// reader loads archived data. All loads of an extent share one fetch, which continues if they end.
type reader struct {
	*replica
	cache       *cache
	loads       atomic.Int64
	cachedLoads atomic.Int64
	loadBytes   *semaphore.Weighted
	fetchBytes  *semaphore.Weighted
	cachedBytes *semaphore.Weighted
	fileBytes   *semaphore.Weighted
	memory      *memoryCache
	running     sync.WaitGroup

	mu       sync.Mutex // guards the following fields
	fetches  map[stream.Span]*fetch
	closed   bool
	warnedAt time.Time
}

// fetch reads one extent. Its results are valid when done is closed.
type fetch struct {
	cancel context.CancelFunc
	done   chan struct{}
	data   []byte
	err    error
}

func newReader(r *replica, c *cache) *reader {
	return &reader{replica: r, cache: c, fetches: map[stream.Span]*fetch{},
		memory:      newMemoryCache(min(memoryBytesMax, r.cfg.CacheBytes)),
		cachedBytes: semaphore.NewWeighted(cachedBytesMax), fileBytes: semaphore.NewWeighted(cachedBytesMax),
		loadBytes: semaphore.NewWeighted(loadBytesMax), fetchBytes: semaphore.NewWeighted(fetchBytesMax)}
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

func (r *reader) needsRequest(e stream.Extent) bool {
	return !r.cache.has(e.Span) && r.memory.get(e.Span) == nil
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
		return len(ahead) < readAheadExtents
	})
	if err == nil && len(needed) == 0 {
		err = errMoved
	}
	return needed, ahead, err
}

// start returns the fetch of an extent, or nil if it cannot start one.
func (r *reader) start(e stream.Extent) *fetch {
	r.mu.Lock()
	defer r.mu.Unlock()
	if f := r.fetches[e.Span]; f != nil || r.closed || len(r.fetches) >= fetchesMax {
		return f
	}
	ctx, cancel := context.WithCancel(context.Background())
	f := &fetch{cancel: cancel, done: make(chan struct{})}
	r.fetches[e.Span] = f
	r.running.Go(func() {
		defer cancel()
		if f.data, f.err = r.read(ctx, e); f.err == nil {
			r.memory.add(e.Span, f.data)
		}
		r.finish(e, f)
	})
	return f
}

func (r *reader) finish(e stream.Extent, f *fetch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.fetches, e.Span)
	close(f.done)
	if f.err != nil && !r.closed && time.Since(r.warnedAt) >= warningInterval {
		r.warnedAt = time.Now()
		r.cfg.Log.Warn("archived data cannot be read", "err", f.err)
	}
}

func (r *reader) read(ctx context.Context, e stream.Extent) ([]byte, error) {
	if data := r.memory.get(e.Span); data != nil {
		r.metrics.cacheHits.Inc()
		return data, nil
	}
	queued, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	if r.cache.has(e.Span) {
		weight := int64(min(max(e.Len(), extentBytes), cachedBytesMax))
		if r.fileBytes.Acquire(queued, weight) != nil {
			return nil, errBusy
		}
		data := r.cache.read(e)
		if r.fileBytes.Release(weight); data != nil {
			return data, nil
		}
	}
	weight := int64(min(max(e.Len(), extentBytes), fetchBytesMax))
	if r.fetchBytes.Acquire(queued, weight) != nil {
		return nil, errBusy
	}
	defer r.fetchBytes.Release(weight)
	o, ok, err := r.tables.Object(e.Object)
	if err != nil || !ok {
		return nil, cmp.Or(err, errMoved)
	}
	data, err := ReadExtent(ctx, r.store, o.Owner, e)
	// With many readers, an extent can leave the memory before it is read. A file then saves a second download.
	if err == nil && (r.cache.writeRate.AllowN(time.Now(), len(data)) || r.memory.isHalfUnread()) {
		r.cache.write(e.Span, data)
	}
	return data, r.countDamage(err)
}

// close ends all fetches and waits for them.
func (r *reader) close() {
	r.mu.Lock()
	r.closed = true
	for _, f := range r.fetches {
		f.cancel()
	}
	r.mu.Unlock()
	r.running.Wait()
}
