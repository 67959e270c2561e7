package tier

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"mainstem/stream"
)

const (
	fetchesMax      = 8192     // that run or wait
	fetchBytesMax   = 64 << 20 // of the extents that are being received; each counts as at least extentBytes
	warningInterval = 10 * time.Second
)

// fetcher gets verified extents from the memory, the disk cache or the store. All loads of an extent
// share one fetch, which continues if they end.
type fetcher struct {
	*replica
	cache      *cache
	memory     *memoryCache
	fetchBytes *semaphore.Weighted
	fileBytes  *semaphore.Weighted
	running    sync.WaitGroup

	mu            sync.Mutex // guards the following fields, and fetch.isWanted
	fetches       map[stream.Span]*fetch
	longDownloads int // that have more than one extent
	closed        bool
	warnedAt      time.Time
}

// fetch gets one extent. Its results are valid when done is closed.
type fetch struct {
	extent   stream.Extent
	cancel   context.CancelFunc
	previous *fetch        // of the same download, until this fetch is wanted
	wanted   chan struct{} // closed when a load needs the extent or reads ahead to it
	isWanted bool
	done     chan struct{}
	data     []byte
	err      error
}

func newFetcher(r *replica, c *cache) *fetcher {
	return &fetcher{replica: r, cache: c, memory: newMemoryCache(min(memoryBytesMax, r.cfg.CacheBytes)),
		fetchBytes: semaphore.NewWeighted(fetchBytesMax), fileBytes: semaphore.NewWeighted(cachedBytesMax),
		fetches: map[stream.Span]*fetch{}}
}

func (r *fetcher) needsRequest(e stream.Extent) bool {
	return !r.cache.has(e.Span) && r.memory.get(e.Span) == nil
}

// isFetching reports whether an earlier load has started the fetch of an extent, and the fetch still runs.
func (r *fetcher) isFetching(e stream.Extent) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.fetches[e.Span]
	return f != nil && f.isWanted
}

// start returns the fetch of an extent, or nil if it cannot start one.
func (r *fetcher) start(e stream.Extent) *fetch {
	r.mu.Lock()
	f := r.fetches[e.Span].want()
	r.mu.Unlock()
	if f != nil {
		return f
	}
	extents := r.planDownload(e) // reads the database, so it must not hold the lock
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fetches[e.Span] == nil && !r.closed && len(r.fetches) < fetchesMax {
		r.register(extents)
	}
	return r.fetches[e.Span].want()
}

// register creates fetches for the first extent and for as many following ones as the limits permit. It
// starts one goroutine for them. The caller holds the lock.
func (r *fetcher) register(extents []stream.Extent) {
	ctx, cancel := context.WithCancel(context.Background())
	var fetches []*fetch
	var last *fetch
	for _, e := range extents {
		if last != nil && (r.fetches[e.Span] != nil || r.longDownloads >= longDownloadsMax) {
			break
		}
		last = &fetch{extent: e, cancel: cancel, previous: last, wanted: make(chan struct{}), done: make(chan struct{})}
		r.fetches[e.Span], fetches = last, append(fetches, last)
	}
	long := min(len(fetches)-1, 1)
	r.longDownloads += long
	r.running.Go(func() {
		defer cancel()
		r.run(ctx, fetches)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.longDownloads -= long
	})
}

// want marks a fetch and the earlier ones of its download as wanted. It returns f, which can be nil.
func (f *fetch) want() *fetch {
	for next := f; next != nil && !next.isWanted; {
		current := next
		next, current.previous, current.isWanted = current.previous, nil, true
		close(current.wanted)
	}
	return f
}

// run finishes or removes all fetches.
func (r *fetcher) run(ctx context.Context, fetches []*fetch) {
	if len(fetches) == 1 {
		if data, err := r.readCached(ctx, fetches[0].extent); data != nil || err != nil {
			r.finish(fetches[0], data, err)
			return
		}
	}
	r.download(ctx, fetches)
}

// readCached returns nil if neither the memory nor the disk has the extent.
func (r *fetcher) readCached(ctx context.Context, e stream.Extent) ([]byte, error) {
	if data := r.memory.get(e.Span); data != nil {
		r.metrics.cacheHits.Inc()
		return data, nil
	}
	if !r.cache.has(e.Span) {
		return nil, nil
	}
	release, err := r.acquire(ctx, r.fileBytes, cachedBytesMax, e)
	if err != nil {
		return nil, err
	}
	defer release()
	return r.cache.read(e), nil
}

// acquire waits until a budget with a size has space for an extent.
func (r *fetcher) acquire(
	ctx context.Context, budget *semaphore.Weighted, size uint64, e stream.Extent,
) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	weight := int64(min(max(e.Len(), extentBytes), size))
	if budget.Acquire(ctx, weight) != nil {
		return nil, errBusy
	}
	return func() { budget.Release(weight) }, nil
}

// finish publishes the result of a fetch.
func (r *fetcher) finish(f *fetch, data []byte, err error) {
	if f.data, f.err = data, err; err == nil {
		r.memory.add(f.extent.Span, data)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.fetches, f.extent.Span)
	close(f.done)
	if err != nil && !r.closed && time.Since(r.warnedAt) >= warningInterval {
		r.warnedAt = time.Now()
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
