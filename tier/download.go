package tier

import (
	"cmp"
	"context"
	"io"
	"time"

	"mainstem/stream"
)

const (
	longDownloadsMax   = 32 // Further downloads have only one extent.
	downloadExtentsMax = 64
	// downloadIdleMax is the time for which a download waits until its next extent is wanted.
	downloadIdleMax = 2 * time.Second
	// A download of all data of an object includes the index if the data is at least this many times as large.
	// A store can send a whole object faster than a part of it.
	dataPerIndexMin = 64
)

// response is an open request for adjacent extents.
type response struct {
	io.ReadCloser
	name       string
	indexBytes uint64 // follow the last extent
}

// planDownload returns e and the following extents that the same request can read. Only the first extent of
// a stream in an object gets following ones. A slow reader therefore abandons at most one request for each object.
func (r *fetcher) planDownload(e stream.Extent) []stream.Extent {
	extents := []stream.Extent{e}
	if !r.needsRequest(e) {
		return extents
	}
	// The first extent does not need the table, so the plan can end at an error.
	_ = r.tables.Extents(e.Incarnation, max(e.From, 1)-1, func(next stream.Extent) bool {
		if next.From <= e.From {
			return !adjoins(next, e)
		}
		if !adjoins(extents[len(extents)-1], next) || !r.needsRequest(next) {
			return false
		}
		extents = append(extents, next)
		return len(extents) < downloadExtentsMax
	})
	return extents
}

// adjoins reports whether b follows a directly, in the stream and in an object.
func adjoins(a, b stream.Extent) bool {
	return a.To == b.From && a.Object == b.Object && a.Offset+a.Len() == b.Offset
}

// download reads adjacent extents, usually with one request. If a request fails after it has delivered an
// extent, the next one continues, because a store can close a connection that was idle.
func (r *fetcher) download(ctx context.Context, fetches []*fetch) {
	for len(fetches) > 0 {
		rest, err := r.request(ctx, fetches)
		if len(rest) == len(fetches) {
			err = r.countDamage(err)
			for _, f := range rest {
				r.finish(f, nil, err)
			}
			return
		}
		fetches = rest
	}
}

// request sends one request, and receives each extent when it is wanted. The flow control of the connection
// stops the store meanwhile. After an error, request returns the unfinished fetches.
func (r *fetcher) request(ctx context.Context, fetches []*fetch) (rest []*fetch, err error) {
	var res *response
	for ; len(fetches) > 0; fetches = fetches[1:] {
		f := fetches[0]
		if !r.awaitWanted(ctx, fetches) {
			return nil, nil
		}
		release, err := r.acquire(ctx, r.fetchBytes, fetchBytesMax, f.extent)
		if err != nil {
			return fetches, err
		}
		if res == nil {
			if res, err = r.open(ctx, f.extent, fetches[len(fetches)-1].extent); err == nil {
				defer res.Close()
			}
		}
		if err == nil {
			err = r.receive(res, f)
		}
		if release(); err != nil {
			return fetches, missingAsDamage(err)
		}
		fetches[0] = nil // The memory cache decides how long the data stays.
	}
	if res.indexBytes > 0 { // The connection can be used again only after the end of the response.
		_, _ = io.ReadFull(res, make([]byte, res.indexBytes))
	}
	return nil, nil
}

// awaitWanted reports whether the first fetch becomes wanted in time. If not, it removes all fetches.
func (r *fetcher) awaitWanted(ctx context.Context, fetches []*fetch) bool {
	select {
	case <-fetches[0].wanted:
		return true
	case <-time.After(downloadIdleMax):
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if fetches[0].isWanted {
		return true
	}
	for _, f := range fetches {
		delete(r.fetches, f.extent.Span)
	}
	return false
}

func (r *fetcher) open(ctx context.Context, first, last stream.Extent) (*response, error) {
	o, ok, err := r.tables.Object(first.Object)
	if err != nil || !ok {
		return nil, cmp.Or(err, errMoved)
	}
	res := &response{name: ObjectName(o.Owner, o.ID)}
	length := last.Offset + last.Len() - first.Offset
	if index := o.Bytes - o.DataBytes; length == o.DataBytes && index <= length/dataPerIndexMin {
		res.indexBytes = index
	}
	res.ReadCloser, err = r.store.OpenRange(ctx, res.name, int64(first.Offset), int64(length+res.indexBytes))
	return res, err
}

// receive finishes a fetch unless the request fails. A wrong checksum affects only this fetch.
func (r *fetcher) receive(res *response, f *fetch) error {
	data := make([]byte, f.extent.Len())
	if _, err := io.ReadFull(res, data); err != nil {
		return err
	}
	if err := checkExtent(res.name, f.extent, data); err != nil {
		r.finish(f, nil, r.countDamage(err))
		return nil
	}
	// With many readers, an extent can leave the memory before it is read. A file then saves a second download.
	if r.cache.writeRate.AllowN(time.Now(), len(data)) || r.memory.isHalfUnread() {
		r.cache.write(f.extent.Span, data)
	}
	r.finish(f, data, nil)
	return nil
}
