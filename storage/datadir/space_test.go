package datadir

import (
	"context"
	"errors"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"mainstem/internal/diskspace"
	"mainstem/internal/tasks"
)

const mib = int64(1 << 20)

// fakeDisk simulates a disk. The ballast reduces its free space.
type fakeDisk struct {
	t     *testing.T
	dir   Dir
	mu    sync.Mutex
	total int64
	free  int64 // without a ballast
	pend  int64 // see PendingBytes
	err   error
	seen  []diskspace.Level // of the calls of LevelChanged
}

func newFakeDisk(t *testing.T, total, free int64) *fakeDisk {
	return &fakeDisk{t: t, dir: Dir(t.TempDir()), total: total, free: free}
}

func (d *fakeDisk) set(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
}

func (d *fakeDisk) usage(string) (vfs.DiskUsage, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	ballast := ballast{d.dir.ballast()}.size()
	return vfs.DiskUsage{TotalBytes: uint64(d.total), AvailBytes: uint64(max(0, d.free-ballast))}, d.err
}

func (d *fakeDisk) config() SpaceConfig {
	return SpaceConfig{Dir: d.dir, Usage: d.usage, User: d}
}

func (d *fakeDisk) PendingBytes() (_, _ int64) { d.mu.Lock(); defer d.mu.Unlock(); return d.pend, 0 }

func (d *fakeDisk) LevelChanged(r SpaceStatus) { d.set(func() { d.seen = append(d.seen, r.Level) }) }

func (d *fakeDisk) open() *Space {
	d.t.Helper()
	s, err := OpenSpace(d.config())
	if err != nil {
		d.t.Fatal(err)
	}
	return s
}

func TestWatermarksDependOnTheDisk(t *testing.T) {
	const gib = 1 << 10 * mib
	for name, test := range map[string]struct {
		cfg   SpaceConfig
		total int64
		want  watermarks
	}{
		"tiny":           {total: 64 * mib, want: watermarks{16 * mib, 8 * mib, 2 * mib}},
		"small":          {total: 512 * mib, want: watermarks{128 * mib, 64 * mib, 16 * mib}},
		"some gigabytes": {total: 8 * gib, want: watermarks{8 * gib / 10, 256 * mib, 64 * mib}},
		"large":          {total: 1000 * gib, want: watermarks{100 * gib, 30 * gib, 64 * mib}},
		"in bytes": {
			cfg:   SpaceConfig{Soft: Watermark{Bytes: 9 * mib}, Hard: Watermark{Bytes: 5 * mib}, BallastBytes: mib},
			total: gib, want: watermarks{9 * mib, 5 * mib, mib},
		},
		"in percent, no ballast": {
			cfg:   SpaceConfig{Soft: Watermark{Percent: 50}, Hard: Watermark{Percent: 25}, BallastBytes: -1},
			total: gib, want: watermarks{gib / 2, gib / 4, 0},
		},
		"soft below hard": {
			cfg:   SpaceConfig{Soft: Watermark{Bytes: mib}, Hard: Watermark{Bytes: 5 * mib}},
			total: 512 * mib, want: watermarks{5 * mib, 5 * mib, 16 * mib},
		},
		"soft follows hard": {
			cfg:   SpaceConfig{Hard: Watermark{Percent: 20}},
			total: 1000 * gib, want: watermarks{300 * gib, 200 * gib, 64 * mib},
		},
		"soft stays above a low hard": {
			cfg:   SpaceConfig{Hard: Watermark{Bytes: 50 * gib}},
			total: 1000 * gib, want: watermarks{100 * gib, 50 * gib, 64 * mib},
		},
		"large ballast": {
			cfg:   SpaceConfig{BallastBytes: gib},
			total: 512 * mib, want: watermarks{128 * mib, 64 * mib, 16 * mib},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := test.cfg.watermarks(test.total); got != test.want {
				t.Fatalf("got %+v, want %+v", got, test.want)
			}
		})
	}
}

func TestLevelsHaveHysteresis(t *testing.T) {
	m := watermarks{soft: 200, hard: 100}
	now := diskspace.OK
	for i, step := range []struct {
		left int64
		want diskspace.Level
	}{
		{200, diskspace.OK}, {199, diskspace.Low}, {224, diskspace.Low}, {225, diskspace.OK}, {150, diskspace.Low}, {100, diskspace.Low}, {99, diskspace.Full},
		{124, diskspace.Full}, {125, diskspace.Low}, {99, diskspace.Full}, {1000, diskspace.OK}, {-5, diskspace.Full}, {124, diskspace.Full}, {210, diskspace.Low},
	} {
		if now = m.level(now, step.left); now != step.want {
			t.Fatalf("step %d, %d left: got %v, want %v", i, step.left, now, step.want)
		}
	}
}

func TestInvalidWatermarksAreRejected(t *testing.T) {
	for name, w := range map[string]Watermark{
		"bytes and percent": {Bytes: 1, Percent: 1},
		"whole disk":        {Percent: 100},
		"negative":          {Bytes: -1},
	} {
		t.Run(name, func(t *testing.T) {
			d := newFakeDisk(t, 512*mib, 512*mib)
			cfg := d.config()
			cfg.Hard = w
			if _, err := OpenSpace(cfg); err == nil {
				t.Fatal("accepted")
			}
		})
	}
}

func TestCompactionsLeaveALimitedMargin(t *testing.T) {
	for hard, margin := range map[int64]int64{64 * mib: 16 * mib, 30_000 * mib: 64 * mib} {
		cfg := newFakeDisk(t, 1_000_000*mib, hard+100*mib).config()
		cfg.Hard, cfg.BallastBytes = Watermark{Bytes: hard}, -1
		s, err := OpenSpace(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Room(false); got != 100*mib-margin {
			t.Errorf("100 MiB above %d MiB: got %d MiB of room, want a margin of %d MiB", hard/mib, got/mib, margin/mib)
		}
	}
}

func TestPendingDataCountsAsUsed(t *testing.T) {
	d := newFakeDisk(t, 512*mib, 200*mib)
	s := d.open()
	if got := s.Status().Level; got != diskspace.OK {
		t.Fatalf("got %v with 200 MiB left", got)
	}
	d.set(func() { d.pend = 137 * mib })
	s.measure()
	if got := s.Status().Level; got != diskspace.Full {
		t.Fatalf("got %v with 200 MiB free and 137 MiB pending", got)
	}
}

func TestBallastIsRemovedOnlyWhenDiskIsFull(t *testing.T) {
	d := newFakeDisk(t, 512*mib, 300*mib)
	s := d.open()
	if got := diskUsage(t, string(d.dir)); got != 16*mib || s.Status().Ballast != 16*mib {
		t.Fatalf("got a ballast of %d bytes on disk, %+v", got, s.Status())
	}
	for i, step := range []struct {
		free    int64
		level   diskspace.Level
		ballast int64
	}{
		{70 * mib, diskspace.Low, 16 * mib}, // 54 MiB are available, because 16 MiB are in the ballast
		{60 * mib, diskspace.Full, 16 * mib},
		{47 * mib, diskspace.Full, 0}, // 31 MiB are available, less than half of the hard watermark
		{95 * mib, diskspace.Full, 0}, // 79 MiB are available, because the ballast is missing
		{96 * mib, diskspace.Low, 0},  // 80 MiB are available
		{159 * mib, diskspace.Low, 0}, // the ballast is created only on the level diskspace.OK
		{300 * mib, diskspace.OK, 16 * mib},
	} {
		if i == 0 {
			step.free += 16 * mib
		}
		d.set(func() { d.free = step.free })
		s.measure()
		if got := s.Status(); got.Level != step.level || got.Ballast != step.ballast {
			t.Fatalf("step %d, %d MiB free: got %+v, want %v with a ballast of %d",
				i, step.free/mib, got, step.level, step.ballast)
		}
		if got := s.Status(); step.free == 95*mib && got.Required != 96*mib {
			t.Fatalf("got %+v, want the free space of the next step as Required", got)
		}
	}
	want := []diskspace.Level{diskspace.Low, diskspace.Full, diskspace.Low, diskspace.OK}
	if len(d.seen) != len(want) {
		t.Fatalf("got changes %v, want %v", d.seen, want)
	}
	for i := range want {
		if d.seen[i] != want[i] {
			t.Fatalf("got changes %v, want %v", d.seen, want)
		}
	}
}

// If the disk became full while the node was stopped, the stores need the space to open.
func TestBallastIsRemovedAtStart(t *testing.T) {
	d := newFakeDisk(t, 512*mib, 300*mib)
	d.open()
	d.set(func() { d.free = 17 * mib })
	s := d.open()
	if got := s.Status(); got.Level != diskspace.Full || got.Ballast != 0 || diskUsage(t, string(d.dir)) != 0 {
		t.Fatalf("got %+v", got)
	}
}

func TestRemovedBallastIsCreatedAgain(t *testing.T) {
	d := newFakeDisk(t, 512*mib, 300*mib)
	s := d.open()
	if err := os.Remove(d.dir.ballast()); err != nil {
		t.Fatal(err)
	}
	s.measure()
	if got := s.Status().Ballast; got != 16*mib {
		t.Fatalf("got a ballast of %d bytes", got)
	}
}

func TestCreationOfBallastIsRetriedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 512*mib, 300*mib)
		blocked := d.dir.ballast()
		if err := unix.Mkdir(blocked, 0o755); err != nil { // the name is in use
			t.Fatal(err)
		}
		s := d.open()
		if s.Status().Level != diskspace.OK {
			t.Fatalf("got %+v", s.Status())
		}
		if err := os.RemoveAll(blocked); err != nil {
			t.Fatal(err)
		}
		s.measure()
		if got := s.Status().Ballast; got != 0 {
			t.Fatalf("got a ballast of %d bytes before the delay", got)
		}
		time.Sleep(ballastRetryDelay)
		s.measure()
		if got := s.Status().Ballast; got != 16*mib {
			t.Fatalf("got a ballast of %d bytes after the delay", got)
		}
	})
}

// The level does not change while measurements fail.
func TestRunUpdatesLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 512*mib, 500*mib)
		s := d.open()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { s.Run(ctx, tasks.Sleep); close(ended) }()
		for i, step := range []struct {
			free  int64
			err   error
			after time.Duration
			want  diskspace.Level
		}{
			{200 * mib, nil, slowInterval, diskspace.OK},
			{60 * mib, nil, fastInterval, diskspace.Full},
			{500 * mib, errors.New("no such device"), time.Second, diskspace.Full},
			{500 * mib, nil, fastInterval, diskspace.OK},
		} {
			d.set(func() { d.free, d.err = step.free, step.err })
			time.Sleep(step.after)
			synctest.Wait()
			if got := s.Status().Level; got != step.want {
				t.Fatalf("step %d: got %v, want %v", i, got, step.want)
			}
		}
		cancel()
		<-ended
	})
}
