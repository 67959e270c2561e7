package storage

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"golang.org/x/sync/errgroup"

	"mainstem/internal/faultfs"
)

func TestSnapshotsAreMeasured(t *testing.T) {
	fs := vfs.NewMem()
	e := openTest(t, fs)
	history(t, e, 1, 3)
	m := NewMetrics(prometheus.NewRegistry())
	open := func(m *Metrics) *Snapshots {
		s, err := OpenSnapshots(SnapshotsConfig{Dir: "snapshots", FS: fs, Metrics: m})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := open(m)
	if err := createSink(t, s, 1).Cancel(); err != nil {
		t.Fatal(err)
	}
	if got := testutil.ToFloat64(m.snapshotLatest); got != 0 {
		t.Fatalf("a cancelled snapshot was counted: %v", got)
	}
	take(t, s, e)
	size := testutil.ToFloat64(m.snapshotBytes)
	if list, err := s.List(); err != nil || size == 0 || size != float64(list[0].Size) {
		t.Fatalf("got size %v of %v, %v", size, list, err)
	}
	if testutil.ToFloat64(m.snapshotLatest) == 0 {
		t.Fatal("the time of the snapshot is missing")
	}
	again := NewMetrics(prometheus.NewRegistry())
	open(again)
	if got := testutil.ToFloat64(again.snapshotBytes); got != size {
		t.Fatalf("after a restart: got size %v, want %v", got, size)
	}
}

// Prometheus can scrape a node while it stops.
func TestClosedDatabaseHasNoMetrics(t *testing.T) {
	e, err := Open(Config{Dir: t.TempDir(), FS: vfs.Default})
	if err != nil {
		t.Fatal(err)
	}
	c := NewDatabaseMetrics(e)
	if got := testutil.CollectAndCount(c); got != 8 {
		t.Errorf("got %d metrics, want 8", got)
	}
	if got := testutil.CollectAndCount(c, "mainstem_database_disk_bytes"); got != 1 {
		t.Errorf("got %d metrics of the size, want 1", got)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if got := testutil.CollectAndCount(c); got != 0 {
		t.Errorf("got %d metrics of a closed database", got)
	}
}

func TestMetricsDoNotWaitForAFrozenDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isFrozen atomic.Bool
		thawed := make(chan struct{})
		e := must1[*Engine](t)(Open(testConfig(faultfs.Hook(vfs.NewMem(), func(op errorfs.Op) error {
			if isFrozen.Load() && strings.Contains(op.Path, manifestPrefix) {
				<-thawed
			}
			return nil
		}))))
		defer e.Close()
		registry := prometheus.NewRegistry()
		registry.MustRegister(NewDatabaseMetrics(e))
		before, _ := registry.Gather()
		history(t, e, 1, 5)
		isFrozen.Store(true)
		var flush errgroup.Group
		flush.Go(e.Flush)
		synctest.Wait()
		frozen, err := registry.Gather()
		close(thawed)
		if err := errors.Join(err, flush.Wait()); err != nil || len(frozen) == 0 || len(frozen) != len(before) {
			t.Fatalf("got %d metrics and %v, want %d", len(frozen), err, len(before))
		}
	})
}
