package datadir

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/diskspace"
)

func TestStoresOnOneDeviceShareADisk(t *testing.T) {
	d := Dir("data")
	devices := map[string]uint64{"data": 1, d.Stable(): 2, d.Log(): 2, d.Snapshots(): 1} // The database is missing.
	got := d.disksBy(func(path string) (uint64, bool) { return devices[path], devices[path] != 0 })
	if want := []Disk{{Path: "data", hasDatabase: true}, {Path: d.Stable(), hasLog: true}}; !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestTheWorstDiskGivesTheStatus(t *testing.T) {
	d := newFakeDisk(t, 100_000*mib, 50_000*mib)
	d.pend = 200 * mib // of the database
	cfg, logFree := d.config(), 200*mib
	cfg.Hard = Watermark{Bytes: 1000 * mib} // more than the disk of the log has
	cfg.disks = []Disk{{Path: string(d.dir), hasDatabase: true}, {Path: d.dir.Log(), hasLog: true}}
	cfg.Usage = func(path string) (vfs.DiskUsage, error) {
		if path == d.dir.Log() {
			return vfs.DiskUsage{TotalBytes: uint64(400 * mib), AvailBytes: uint64(logFree)}, nil
		}
		return d.usage(path)
	}
	s, err := OpenSpace(cfg)
	if err != nil {
		t.Fatal(err)
	}
	room := s.Room(false)
	for _, step := range []struct {
		free int64
		want SpaceStatus
	}{
		{90 * mib, SpaceStatus{d.dir.Log(), diskspace.Low, 90 * mib, 400 * mib, 64 * mib, 112*mib + mib/2}},
		{1 * mib, SpaceStatus{d.dir.Log(), diskspace.Full, 1 * mib, 400 * mib, 64 * mib, 62*mib + mib/2}},
		{200 * mib, SpaceStatus{string(d.dir), diskspace.OK, 49_936 * mib, 100_000 * mib, 64 * mib, 0}},
	} {
		logFree = step.free
		if s.measure(); s.Status() != step.want || s.Room(false) != room {
			t.Fatalf("got %+v and the room %d, want %+v and %d", s.Status(), s.Room(false), step.want, room)
		}
	}
	if want := []diskspace.Level{diskspace.Low, diskspace.Full, diskspace.OK}; !slices.Equal(d.seen, want) {
		t.Fatalf("got the changes %v, want %v", d.seen, want)
	}
}

func TestTheDiskOfAStoreLimitsOnlyWatermarksInBytes(t *testing.T) {
	for name, c := range map[string]struct {
		soft, hard Watermark
		want       watermarks
	}{
		"defaults":            {want: watermarks{soft: 1000 * mib, hard: 300 * mib}},
		"percent":             {Watermark{Percent: 40}, Watermark{Percent: 20}, watermarks{soft: 4000 * mib, hard: 2000 * mib}},
		"hard in percent":     {hard: Watermark{Percent: 30}, want: watermarks{soft: 4500 * mib, hard: 3000 * mib}},
		"few bytes":           {Watermark{Bytes: 2000 * mib}, Watermark{Bytes: 50 * mib}, watermarks{soft: 2000 * mib, hard: 50 * mib}},
		"more than the disk":  {Watermark{Bytes: 40_000 * mib}, Watermark{Bytes: 20_000 * mib}, watermarks{soft: 2500 * mib, hard: 1250 * mib}},
		"only hard, too high": {hard: Watermark{Bytes: 20_000 * mib}, want: watermarks{soft: 1875 * mib, hard: 1250 * mib}},
	} {
		t.Run(name, func(t *testing.T) {
			d := newFakeDisk(t, 100_000*mib, 50_000*mib)
			s := &Space{cfg: d.config(), disks: []*watchedDisk{{}, {}}}
			s.cfg.Soft, s.cfg.Hard = c.soft, c.hard
			if got, _, _ := s.available(s.disks[1], vfs.DiskUsage{TotalBytes: uint64(10_000 * mib)}); got != c.want {
				t.Fatalf("got %+v, want %+v", got, c.want)
			}
		})
	}
}
