package node

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"mainstem/storage/datadir"
	"mainstem/test/harness"
)

func TestScrubReadsLinkedFilesOnceAndCopiesAgain(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := datadir.Dir(t.TempDir())
	cfg := Config{ID: "a", Dir: dir}
	cfg.RaftLog.SegmentBytes = 4 << 20
	data, err := OpenStorage(cfg)
	must(err)
	defer data.Close()
	n, err := Open(data)
	must(err)
	defer n.Close()
	harness.Eventually(t, time.Minute, "readiness", n.Cluster.Ready)
	large := make([]byte, 1<<20)
	rand.Read(large)
	for i, body := range [][]byte{nil, large} {
		w, r := httptest.NewRecorder(), httptest.NewRequest([]string{"PUT", "POST"}[i], "/v1/stream/s", bytes.NewReader(body))
		r.Header.Set("Content-Type", "application/octet-stream")
		n.Streams.ServeHTTP(w, r)
		if w.Code > http.StatusNoContent {
			t.Fatal(w.Code, w.Body)
		}
	}
	n.Cluster.RequestSnapshot()
	harness.Eventually(t, time.Minute, "a snapshot", func() error {
		if got, want := data.snapshots.OldestIndex(), data.Engine.Globals().Applied; got < want {
			return fmt.Errorf("it has index %d of %d", got, want)
		}
		return nil
	})
	pass := func() map[string]int {
		read := map[string]int{}
		for _, store := range data.files {
			must(store.Verify(t.Context(), func(_ context.Context, n int) error { read[store.Name] += n; return nil }))
		}
		return read
	}
	linked := pass()
	if (linked["database"]+linked["raft log"])/len(large) != 1 {
		t.Fatalf("got %v bytes, want the append once", linked)
	}
	tables, _ := filepath.Glob(filepath.Join(dir.Snapshots(), "*", "*", "*.sst"))
	segments, _ := filepath.Glob(filepath.Join(dir.Database(), "*", "*.seg"))
	for _, path := range append(tables, segments...) {
		content, err := os.ReadFile(path)
		must(err)
		must(os.WriteFile(path+".copy", content, 0o600))
		must(os.Rename(path+".copy", path))
	}
	if copied := pass(); copied["snapshots"] <= linked["snapshots"] || copied["database"] < len(large) {
		t.Fatalf("got %v bytes with links and %v with copies, want more in the snapshots and the database", linked, copied)
	}
}
