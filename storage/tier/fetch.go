package tier

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"mainstem/internal/loglimit"
	"mainstem/stream"
)

const (
	// fetchesMax limits the fetches that run or wait.
	fetchesMax = 8192
	// budgetBytes limits the extents that the node receives, and separately those that it reads from files.
	budgetBytes     = 64 << 20
	warningInterval = 10 * time.Second
)

// fetcher gets verified extents from the memory cache, the disk cache or the store. All loads of an extent
// share one fetch. The fetch continues even if all these loads end.
type fetcher struct {
	*replica
	cache         *cache
	memory        *memoryCache
	receiveBudget *semaphore.Weighted
	fileBudget    *semaphore.Weighted
	running       sync.WaitGroup
	warnings      loglimit.Limiter

	mu          sync.Mutex // guards the following fields, fetch.previous and fetch.isWanted
	fetches     map[stream.Span]*fetch
	wantedBytes int64 // size of the extents of all wanted fetches
	downloads   int   // number of running downloads
	closed      bool
}

// fetch gets one extent. Its results are valid when done is closed.
type fetch struct {
	extent   stream.Extent
	cancel   context.CancelFunc
	previous *fetch        // the preceding fetch of the download; want sets it to nil
	wanted   chan struct{} // closed when a load needs the extent or reads ahead to it
	isWanted bool
	done     chan struct{}
	data     []byte
	err      error
}

func newFetcher(r *replica, c *cache) *fetcher {
	return &fetcher{replica: r, cache: c, memory: newMemoryCache(min(memoryBytesMax, r.cfg.CacheBytes)),
		receiveBudget: semaphore.NewWeighted(budgetBytes), fileBudget: semaphore.NewWeighted(budgetBytes),
		fetches: map[stream.Span]*fetch{}, warnings: loglimit.Limiter{Interval: warningInterval}}
}

func (r *fetcher) needsRequest(e stream.Extent) bool {
	return !r.cache.has(e.Span) && r.memory.get(e.Span) == nil
}

// hasWantedFetch reports whether another load has wanted an extent that has not arrived yet.
func (r *fetcher) hasWantedFetch(e stream.Extent) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.fetches[e.Span]
	return f != nil && f.isWanted
}

// hasSpareMemory reports whether the unread extents will fit into half of the memory cache after the wanted
// ones have arrived.
func (r *fetcher) hasSpareMemory() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.memory.unreadFillsHalf(r.wantedBytes)
}

// startOrJoin returns the fetch of an extent and marks it as wanted. It returns nil if the fetcher is closed or
// has too many fetches.
func (r *fetcher) startOrJoin(e stream.Extent) *fetch {
	r.mu.Lock()
	f := r.want(e)
	r.mu.Unlock()
	if f != nil {
		return f
	}
	extents := r.planDownload(e) // This reads the database, so it must not hold the lock.
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fetches[e.Span] == nil && !r.closed && len(r.fetches) < fetchesMax {
		r.start(r.limitDownload(extents))
	}
	return r.want(e)
}

// want marks the fetch of an extent and the earlier ones of its download as wanted. It returns the fetch, or nil
// if there is none. The caller holds the lock.
func (r *fetcher) want(e stream.Extent) *fetch {
	for f := r.fetches[e.Span]; f != nil && !f.isWanted; {
		f.isWanted = true
		r.wantedBytes += int64(f.extent.Len())
		close(f.wanted)
		previous := f.previous
		f.previous = nil
		f = previous
	}
	return r.fetches[e.Span]
}

// start creates the fetches for adjacent extents, and one goroutine for them. The caller holds the lock.
func (r *fetcher) start(extents []stream.Extent) {
	ctx, cancel := context.WithCancel(context.Background())
	var fetches []*fetch
	var last *fetch
	for _, e := range extents {
		last = &fetch{extent: e, cancel: cancel, previous: last, wanted: make(chan struct{}), done: make(chan struct{})}
		r.fetches[e.Span], fetches = last, append(fetches, last)
	}
	if len(fetches) > 1 {
		r.downloads++
	}
	r.running.Go(func() {
		defer cancel()
		if len(fetches) > 1 {
			r.download(ctx, fetches)
		} else {
			r.fetchAlone(ctx, fetches[0])
		}
	})
}

// fetchAlone finishes a fetch with data from a cache, or with its own request.
func (r *fetcher) fetchAlone(ctx context.Context, f *fetch) {
	data, err := r.readCached(ctx, f.extent)
	if data == nil && err == nil {
		data, err = r.requestAlone(ctx, f.extent.Span)
	}
	r.finish(f, data, err)
}

// readCached returns nil if neither cache has the extent.
func (r *fetcher) readCached(ctx context.Context, e stream.Extent) ([]byte, error) {
	if data := r.memory.get(e.Span); data != nil {
		r.metrics.cacheHits.Inc()
		return data, nil
	}
	if !r.cache.has(e.Span) {
		return nil, nil
	}
	release, err := r.reserve(ctx, r.fileBudget, e.Span)
	if err != nil {
		return nil, err
	}
	defer release()
	data := r.cache.read(e)
	if data != nil {
		r.metrics.cacheHits.Inc()
	}
	return data, nil
}

// requestAlone reads an extent from the store. It finds the extent in the table again, because a rewrite can
// have moved it to another object.
func (r *fetcher) requestAlone(ctx context.Context, s stream.Span) ([]byte, error) {
	release, err := r.reserve(ctx, r.receiveBudget, s)
	if err != nil {
		return nil, err
	}
	defer release()
	data, _, err := r.readCurrent(ctx, s)
	if err == nil {
		r.keepOnDisk(s, data)
	}
	return data, err
}

// readCurrent reads an extent from the object in which the table has it now.
func (r *replica) readCurrent(ctx context.Context, s stream.Span) ([]byte, stream.ObjectID, error) {
	e, _, err := r.tables.FirstExtent(s)
	if err != nil || e.Span != s {
		return nil, e.Object, cmp.Or(err, errMoved)
	}
	o, ok, err := r.tables.Object(e.Object)
	if err != nil || !ok {
		return nil, e.Object, cmp.Or(err, errMoved)
	}
	data, err := ReadExtent(ctx, r.store, o.Owner, e)
	return data, e.Object, r.countDamage(err)
}

// keepOnDisk writes received data to the disk cache if the write rate permits it. It ignores the rate if the
// memory cache will probably evict extents before a load reads them. The file then prevents a second request.
func (r *fetcher) keepOnDisk(s stream.Span, data []byte) {
	if r.cache.writeRate.AllowN(time.Now(), len(data)) || r.memory.unreadFillsHalf(0) {
		r.cache.write(s, data)
	}
}

// reserve waits until a budget has space for an extent, and returns errBusy after the timeout. A small extent
// counts as extentBytes, so the budget also limits the number of requests.
func (r *fetcher) reserve(ctx context.Context, budget *semaphore.Weighted, s stream.Span) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	weight := int64(min(max(s.Len(), extentBytes), budgetBytes))
	if budget.Acquire(ctx, weight) != nil {
		return nil, errBusy
	}
	return func() { budget.Release(weight) }, nil
}

// finish publishes the result of a wanted fetch.
func (r *fetcher) finish(f *fetch, data []byte, err error) {
	if f.data, f.err = data, err; err == nil {
		r.memory.add(f.extent.Span, data)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.fetches, f.extent.Span)
	r.wantedBytes -= int64(f.extent.Len())
	close(f.done)
	if err != nil && !r.closed && r.warnings.Allow("") {
		r.cfg.Log.Warn("archived data cannot be read", "err", err)
	}
}

// close ends all fetches and waits for them.
func (r *fetcher) close() {
	r.mu.Lock()
	r.closed = true
	for _, f := range r.fetches {
		f.cancel()
	}
	r.mu.Unlock()
	r.running.Wait()
}
