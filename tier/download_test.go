package tier

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/storage"
	"mainstem/stream"
)

const (
	testExtentBytes   = 8 << 10
	testObjectExtents = 16
	testIndexBytes    = 100
)

// archive has one stream in several objects. It is also the store and the cluster of its tier.
type archive struct {
	Store
	Cluster
	tier    *Tier
	extents []stream.Extent
	data    []byte
	objects map[string][]byte
	wrap    func(ctx context.Context, body io.Reader) io.Reader // injects a fault; may be nil

	requests, open, received atomic.Int64
}

func withArchive(t *testing.T, objects int, test func(t *testing.T, a *archive)) {
	synctest.Test(t, func(t *testing.T) {
		engine, err := storage.Open(storage.Config{Dir: "database", FS: vfs.NewMem(), MemTableBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		defer engine.Close()
		a := &archive{data: make([]byte, objects*testObjectExtents*testExtentBytes), objects: map[string][]byte{}}
		rand.NewChaCha8([32]byte{}).Read(a.data)
		batch := engine.NewBatch()
		for i := range uint64(objects) {
			a.addObject(batch, i)
		}
		if err := engine.Commit(batch, storage.Globals{Applied: 1}); err != nil {
			t.Fatal(err)
		}
		if a.tier, err = Open(Config{Store: a, FS: vfs.NewMem(), CacheDir: "cache"}, engine, a); err != nil {
			t.Fatal(err)
		}
		test(t, a)
		if a.tier.Close(); a.open.Load() != 0 || len(a.tier.reader.fetches) != 0 || a.tier.reader.longDownloads != 0 {
			t.Fatalf("Close has left %d requests and %d fetches", a.open.Load(), len(a.tier.reader.fetches))
		}
	})
}

func (a *archive) addObject(batch *storage.Batch, number uint64) {
	const size = testObjectExtents * testExtentBytes
	id, data := stream.ObjectID{Epoch: 1, Sequence: number + 1}, a.data[number*size:][:size]
	batch.PutObject(stream.Object{ID: id, Owner: "c", Bytes: size + testIndexBytes, DataBytes: size, UsedBytes: size})
	a.objects[ObjectName("c", id)] = append(bytes.Clone(data), make([]byte, testIndexBytes)...)
	for at := uint64(0); at < size; at += testExtentBytes {
		from := number*size + at
		e := stream.Extent{Span: stream.Span{Incarnation: 1, From: from, To: from + testExtentBytes}, Object: id,
			Offset: at, Checksum: stream.ExtentChecksum(0, data[at:][:testExtentBytes]), UsedBytes: testExtentBytes}
		batch.PutExtent(e)
		a.extents = append(a.extents, e)
	}
}

func (a *archive) DiskIsLow() bool { return false }

func (a *archive) OpenRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	a.requests.Add(1)
	content := a.objects[name]
	if offset >= int64(len(content)) {
		return nil, fs.ErrNotExist
	}
	body := io.MultiReader(io.NewSectionReader(bytes.NewReader(content), offset, length), iotest.ErrReader(fs.ErrNotExist))
	if a.wrap != nil {
		body = a.wrap(ctx, body)
	}
	a.open.Add(1)
	return countedBody{a, body}, nil
}

type countedBody struct {
	archive *archive
	body    io.Reader
}

func (b countedBody) Read(into []byte) (int, error) {
	n, err := b.body.Read(into)
	b.archive.received.Add(int64(n))
	return n, err
}

func (b countedBody) Close() error {
	b.archive.open.Add(-1)
	return nil
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(into []byte) (int, error) { return f(into) }

// wantLoads loads the extents from first to before end, one at a time. Each load must return the error want.
func (a *archive) wantLoads(t *testing.T, first, end int, want error) {
	t.Helper()
	for i, e := range a.extents[first:end] {
		data, err := a.tier.Load(t.Context(), e.Span)
		if !errors.Is(err, want) || err == nil && !bytes.Equal(data, a.data[e.From:e.To]) {
			t.Errorf("extent %d: got %d bytes and %v, want its data or %v", first+i, len(data), err, want)
			return
		}
	}
}

func wantCount(t *testing.T, what string, got *atomic.Int64, want int) {
	t.Helper()
	if synctest.Wait(); got.Load() != int64(want) {
		t.Fatalf("got %d %s, want %d", got.Load(), what, want)
	}
}

func TestReadersShareOneRequestForEachObject(t *testing.T) {
	withArchive(t, 3, func(t *testing.T, a *archive) {
		var readers sync.WaitGroup
		for range 20 {
			readers.Go(func() { a.wantLoads(t, 0, len(a.extents), nil) })
		}
		readers.Wait()
		wantCount(t, "requests", &a.requests, 3)
		wantCount(t, "bytes", &a.received, len(a.data)+3*testIndexBytes)
		wantCount(t, "open requests", &a.open, 0)
	})
}

func TestADownloadWaitsForItsReaderAndThenEnds(t *testing.T) {
	withArchive(t, 1, func(t *testing.T, a *archive) {
		a.wantLoads(t, 0, 1, nil)
		wantCount(t, "bytes", &a.received, (1+readAheadExtents)*testExtentBytes)
		wantCount(t, "open requests", &a.open, 1)
		time.Sleep(downloadIdleMax)
		wantCount(t, "open requests", &a.open, 0)
		a.wantLoads(t, 1, len(a.extents), nil) // The slow reader gets one request for each extent.
		wantCount(t, "requests", &a.requests, testObjectExtents-readAheadExtents)
		wantCount(t, "bytes", &a.received, len(a.data))
	})
}

func TestALoadCanSkipExtentsOfADownload(t *testing.T) {
	withArchive(t, 1, func(t *testing.T, a *archive) {
		began := time.Now()
		a.wantLoads(t, 0, 1, nil)
		a.wantLoads(t, 10, 11, nil)
		if wantCount(t, "requests", &a.requests, 1); time.Since(began) != 0 {
			t.Fatal("the load has waited for a timer")
		}
	})
}

func TestAReaderThatWaitsForTheStoreGetsTwoDownloads(t *testing.T) {
	withArchive(t, 3, func(t *testing.T, a *archive) {
		a.wrap = func(_ context.Context, body io.Reader) io.Reader {
			return readerFunc(func(into []byte) (int, error) { time.Sleep(time.Millisecond); return body.Read(into) })
		}
		a.wantLoads(t, 0, 1, nil)
		wantCount(t, "open requests", &a.open, 1)
		a.wantLoads(t, 1, 2, nil)
		wantCount(t, "open requests", &a.open, 2)
	})
}

func TestWaitingDownloadsAreLimited(t *testing.T) {
	withArchive(t, 2*longDownloadsMax, func(t *testing.T, a *archive) {
		for i := 0; i < len(a.extents); i += testObjectExtents {
			a.wantLoads(t, i, i+1, nil)
		}
		wantCount(t, "open requests", &a.open, longDownloadsMax)
	})
}

func TestADownloadContinuesAfterALostConnection(t *testing.T) {
	withArchive(t, 1, func(t *testing.T, a *archive) {
		a.wrap = func(_ context.Context, body io.Reader) io.Reader { return io.LimitReader(body, 4*testExtentBytes+1) }
		a.wantLoads(t, 0, len(a.extents), nil)
		wantCount(t, "requests", &a.requests, testObjectExtents/4)
	})
}

func TestDamageAffectsOnlyItsExtents(t *testing.T) {
	withArchive(t, 1, func(t *testing.T, a *archive) {
		name := ObjectName("c", a.extents[0].Object)
		a.objects[name] = a.objects[name][:10*testExtentBytes+1]
		a.objects[name][2*testExtentBytes] ^= 1
		a.wantLoads(t, 0, 2, nil)
		a.wantLoads(t, 2, 3, ErrDamaged)
		a.wantLoads(t, 3, 10, nil)
		a.wantLoads(t, 10, len(a.extents), ErrDamaged)
	})
}

func TestADownloadEndsIfTheStoreSendsSingleBytes(t *testing.T) {
	withArchive(t, 1, func(t *testing.T, a *archive) {
		a.wrap = func(ctx context.Context, body io.Reader) io.Reader {
			return readerFunc(func(into []byte) (int, error) {
				select {
				case <-time.After(time.Second):
					return body.Read(into[:1])
				case <-ctx.Done():
					return 0, context.Cause(ctx)
				}
			})
		}
		a.wantLoads(t, 0, 1, context.DeadlineExceeded)
		wantCount(t, "open requests", &a.open, 0)
		a.wrap = nil
		a.wantLoads(t, 0, len(a.extents), nil)
	})
}
