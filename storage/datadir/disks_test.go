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
