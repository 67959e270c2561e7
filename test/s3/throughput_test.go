package s3

import (
	"context"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// downloader downloads an object, discards it, and returns its size.
type downloader func(ctx context.Context, name string) (int64, error)

// throughput downloads all objects and returns the bytes per second.
func (s *store) throughput(t *testing.T, download downloader) float64 {
	t.Helper()
	keys, size := s.objects("objects/*")
	var received atomic.Int64
	began := time.Now()
	must(t, each(keys, func(key string) error {
		n, err := download(t.Context(), key)
		received.Add(n)
		return err
	}))
	if received.Load() != size {
		t.Fatalf("got %d bytes, want %d", received.Load(), size)
	}
	return float64(size) / time.Since(began).Seconds()
}

// download is a downloader that sends one request.
func (s *store) download(ctx context.Context, name string) (int64, error) {
	return discard(s.open(ctx, name))
}

func (s *store) open(ctx context.Context, name string) (io.ReadCloser, error) {
	body, _, _, err := minio.Core{Client: s.client}.GetObject(ctx, bucket, name, minio.GetObjectOptions{})
	return body, err
}

// discard reads and closes the body of a request that has returned err.
func discard(body io.ReadCloser, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	defer body.Close()
	return io.Copy(io.Discard, body)
}

// startRelay starts a server that only receives whole objects, computes their checksums, and sends them on.
// A node has to do more, so the relay shows which throughput the machine permits. The CPU limits both, because they
// share it with the store and the readers, and the data crosses two connections instead of one.
func (s *store) startRelay(t *testing.T) downloader {
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := s.open(r.Context(), strings.TrimPrefix(r.URL.Path, "/"))
		if err == nil {
			defer body.Close()
			checksum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
			_, err = io.CopyBuffer(io.MultiWriter(checksum, w), body, make([]byte, appendBytes))
		}
		if err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(relay.Close)
	return func(_ context.Context, name string) (int64, error) {
		res, err := relay.Client().Get(relay.URL + "/" + name)
		if err != nil {
			return 0, err
		}
		return discard(res.Body, nil)
	}
}
