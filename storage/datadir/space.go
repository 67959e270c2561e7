package datadir

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/diskspace"
)

// SpaceConfig configures a Space. Zero values mean the documented defaults.
type SpaceConfig struct {
	Dir  Dir       // on the disk
	Soft Watermark // 10 % of the disk, at least 512 MiB, at most a quarter of the disk; but at least 1.5 times Hard
	Hard Watermark // 3 % of the disk, at least 256 MiB, at most an eighth of the disk

	// BallastBytes is the size of the ballast file. The default is 64 MiB, and at most 1/32 of the
	// disk. A negative value means no ballast.
	BallastBytes int64

	User SpaceUser

	Log *slog.Logger // nil: no messages

	// Usage measures the disk of a directory. nil: the operating system is asked.
	Usage func(dir string) (vfs.DiskUsage, error)

	disks []Disk // nil: those of Dir
}

// SpaceUser is the node that writes to the disk.
type SpaceUser interface {
	// PendingBytes returns the number of bytes that two stores still have to write for accepted data.
	// Each measurement calls it.
	PendingBytes() (database, log int64)
	// LevelChanged is called by OpenSpace and Run after each change of the level.
	LevelChanged(status SpaceStatus)
}

// Validate returns an error that names the first invalid field.
func (c SpaceConfig) Validate() error {
	if c.Dir == "" {
		return errors.New("storage: Dir of the disk is empty")
	}
	if err := c.Soft.validate(); err != nil {
		return fmt.Errorf("storage: Soft: %w", err)
	}
	if err := c.Hard.validate(); err != nil {
		return fmt.Errorf("storage: Hard: %w", err)
	}
	return nil
}

func (c SpaceConfig) withDefaults() SpaceConfig {
	if c.Usage == nil {
		c.Usage = vfs.Default.GetDiskUsage
	}
	if c.disks == nil {
		c.disks = c.Dir.Disks()
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return c
}

// SpaceStatus is the result of a measurement. It describes the first of Dir.Disks that has the worst level.
type SpaceStatus struct {
	Path    string // see Disk
	Level   diskspace.Level
	Free    int64 // bytes that any process can use
	Total   int64 // size of the disk
	Ballast int64 // size of the ballast file

	// Required is the value of Free at which the level improves. It is 0 at diskspace.OK.
	Required int64
}

const (
	slowInterval       = 100 * time.Millisecond // between measurements, if much space is available
	fastInterval       = 20 * time.Millisecond  // otherwise
	muchSpace          = 2                      // times the soft watermark
	ballastRetryDelay  = time.Minute            // after an error
	ballastShareOfHard = 2                      // below 1/2 of the hard watermark, the ballast is removed
	compactShareOfHard = 4                      // below 1/4 of the hard watermark, all compactions stop
	compactMarginMax   = 64 << 20               // limits the space above the hard watermark that compactions leave
)

// Space watches the free space on each disk of a data directory.
//
// The available space is the free space without the data that the stores still have to write, and
// without the missing part of the ballast. Therefore the hard watermark is reached before a write
// fails, and the removal of the ballast does not increase the available space.
type Space struct {
	cfg        SpaceConfig
	disks      []*watchedDisk
	database   *watchedDisk
	ballast    ballast     // on the first disk
	isBorrowed atomic.Bool // see Borrow

	status atomic.Pointer[SpaceStatus]

	// Only measure uses the following field.
	ballastRetryAt time.Time // after an error
}

type watchedDisk struct {
	Disk
	status        atomic.Pointer[SpaceStatus]
	measureFailed bool // the last time; only measure uses it
}

// OpenSpace measures the disk for the first time. It must be called before the stores are opened:
// on a full disk, they need the space of the ballast.
func OpenSpace(cfg SpaceConfig) (*Space, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	s := &Space{cfg: cfg, ballast: ballast{path: cfg.Dir.ballast()}}
	s.status.Store(&SpaceStatus{Level: diskspace.OK})
	for _, disk := range cfg.disks {
		if _, err := cfg.Usage(disk.Path); err != nil {
			return nil, fmt.Errorf("measure the disk of %s: %w", disk.Path, err)
		}
		d := &watchedDisk{Disk: disk}
		d.status.Store(s.status.Load())
		if s.disks = append(s.disks, d); d.hasDatabase {
			s.database = d
		}
	}
	s.measure()
	return s, nil
}

// Status returns the result of the last measurement.
func (s *Space) Status() SpaceStatus { return *s.status.Load() }

// Room returns the number of bytes that compactions may write. They leave a margin above the hard watermark, so that
// they cause no refused append. With withReserve or on a full disk, they may use most of the space below it. Room measures
// the disk of the database, because compactions write faster than Run measures.
func (s *Space) Room(withReserve bool) int64 {
	usage, err := s.cfg.Usage(s.database.Path)
	if err != nil {
		return 0
	}
	w, available, _ := s.available(s.database, usage)
	if withReserve || s.database.status.Load().Level == diskspace.Full {
		return available - w.hard/compactShareOfHard
	}
	return available - min(w.toLeave(diskspace.Full), w.hard+compactMarginMax)
}

// available returns the watermarks of a disk, its available space, and the size of its ballast.
func (s *Space) available(d *watchedDisk, usage vfs.DiskUsage) (w watermarks, available, ballast int64) {
	cfg, total := s.cfg, int64(usage.TotalBytes)
	if d == s.disks[0] {
		ballast = s.ballast.size()
	} else { // A watermark in bytes is chosen for the disk of the directory, and can exceed a smaller one.
		cfg.Soft.Bytes, cfg.Hard.Bytes = min(cfg.Soft.Bytes, total/softShareMax), min(cfg.Hard.Bytes, total/hardShareMax)
		cfg.BallastBytes = -1
	}
	w = cfg.watermarks(total)
	available = int64(usage.AvailBytes) - (w.ballast - ballast)
	database, log := s.cfg.User.PendingBytes()
	if d.hasLog {
		available -= log
	}
	if d.hasDatabase {
		available -= database
	}
	if d.hasDatabase && s.isBorrowed.Load() {
		w.hard /= 2
	}
	return w, available, ballast
}

// Run measures the disk periodically until rest returns an error. rest waits for at least its duration.
func (s *Space) Run(ctx context.Context, rest func(context.Context, time.Duration) error) {
	for rest(ctx, s.measure()) == nil {
	}
}

// Borrow halves the hard watermark of the database until the result is called, unless the disk is full. Compactions then have room
// on a disk that is just above the watermark, and the space that they use for a moment refuses no append.
func (s *Space) Borrow() (giveBack func()) {
	s.isBorrowed.Store(s.database.status.Load().Level != diskspace.Full)
	return func() { s.isBorrowed.Store(false) }
}

// measure updates the status and the ballast, and returns the time until the next measurement.
func (s *Space) measure() time.Duration {
	interval := slowInterval
	var worst SpaceStatus
	for i, d := range s.disks {
		interval = min(interval, s.measureDisk(d))
		if status := *d.status.Load(); i == 0 || watermarkValues[status.Level] > watermarkValues[worst.Level] {
			worst = status
		}
	}
	worst.Ballast = s.disks[0].status.Load().Ballast
	if before := s.status.Swap(&worst); before.Level != worst.Level {
		s.cfg.User.LevelChanged(worst)
	}
	return interval
}

func (s *Space) measureDisk(d *watchedDisk) time.Duration {
	usage, err := s.cfg.Usage(d.Path)
	if err != nil {
		if !d.measureFailed { // The level does not change.
			s.cfg.Log.Warn("free disk space cannot be measured", "dir", d.Path, "err", err)
		}
		d.measureFailed = true
		return fastInterval
	}
	w, available, ballast := s.available(d, usage)
	before := d.status.Load().Level
	level := w.level(before, available)
	switch {
	case available < w.hard/ballastShareOfHard && ballast > 0:
		ballast = s.removeBallast(ballast, available)
	case level == diskspace.OK && ballast < w.ballast && !time.Now().Before(s.ballastRetryAt):
		ballast = s.createBallast(w.ballast)
	}
	status := SpaceStatus{Path: d.Path, Level: level, Free: int64(usage.AvailBytes), Total: int64(usage.TotalBytes), Ballast: ballast}
	if level != diskspace.OK {
		status.Required = w.toLeave(level) + status.Free - available
	}
	d.status.Store(&status)
	d.measureFailed = false
	if level != before {
		s.logLevel(status, available)
	}
	if available > muchSpace*w.soft {
		return slowInterval
	}
	return fastInterval
}

func (s *Space) logLevel(status SpaceStatus, available int64) {
	attrs := []any{
		"dir", status.Path, "available_bytes", available, "free_bytes", status.Free, "total_bytes", status.Total,
	}
	switch status.Level {
	case diskspace.Full:
		s.cfg.Log.Error("disk full: free space on this node; if it is a voter that has caught up, the cluster rejects new data", attrs...)
	case diskspace.Low:
		s.cfg.Log.Warn("disk space is low", attrs...)
	default:
		s.cfg.Log.Info("disk space is sufficient again", attrs...)
	}
}

// removeBallast gives its space to the stores. They need it for accepted data, and for compactions
// that remove deleted data.
func (s *Space) removeBallast(size, available int64) int64 {
	if err := s.ballast.remove(); err != nil {
		s.cfg.Log.Warn("ballast not removed", "file", s.ballast.path, "err", err)
		return size
	}
	s.cfg.Log.Warn("ballast removed because the disk is full; it is created again when there is space",
		"file", s.ballast.path, "bytes", size, "available_bytes", available)
	return 0
}

func (s *Space) createBallast(size int64) int64 {
	if err := s.ballast.create(size); err != nil {
		s.cfg.Log.Warn("ballast not created", "file", s.ballast.path, "bytes", size, "err", err)
		s.ballastRetryAt = time.Now().Add(ballastRetryDelay)
	}
	return s.ballast.size()
}

// Watermark is an amount of free disk space, either in bytes or in percent of the disk. The zero
// value means the default of the field that has it.
type Watermark struct {
	Bytes   int64
	Percent float64
}

func (w Watermark) validate() error {
	if w.Bytes < 0 || w.Percent < 0 || w.Percent >= 100 || w.Bytes > 0 && w.Percent > 0 {
		return fmt.Errorf("%d bytes and %g %% of the disk; use one of them, and less than 100 %%", w.Bytes, w.Percent)
	}
	return nil
}

// bytesOf returns the watermark in bytes for a disk of a size.
func (w Watermark) bytesOf(total, defaultBytes int64) int64 {
	switch {
	case w.Bytes > 0:
		return w.Bytes
	case w.Percent > 0:
		return int64(float64(total) * w.Percent / 100)
	}
	return defaultBytes
}

// watermarks are the limits of one disk in bytes.
type watermarks struct{ soft, hard, ballast int64 }

const (
	softPercent, hardPercent   = 10, 3
	softBytesMin, hardBytesMin = 512 << 20, 256 << 20
	softShareMax, hardShareMax = 4, 8 // at most 1/4 and 1/8 of the disk
	ballastBytes               = 64 << 20
	ballastShareMax            = 32 // at most 1/32 of the disk
)

// watermarks returns the limits for a disk of a size. The size can change while the node is
// running.
func (c SpaceConfig) watermarks(total int64) watermarks {
	hard := c.Hard.bytesOf(total, min(max(total*hardPercent/100, hardBytesMin), total/hardShareMax))
	soft := c.Soft.bytesOf(total, max(min(max(total*softPercent/100, softBytesMin), total/softShareMax), hard+hard/2))
	w := watermarks{soft: max(soft, hard), hard: hard}
	switch {
	case c.BallastBytes == 0:
		w.ballast = min(ballastBytes, total/ballastShareMax)
	case c.BallastBytes > 0:
		w.ballast = min(c.BallastBytes, total/ballastShareMax)
	}
	return w
}

// level returns the level for an amount of available space. The level improves only when the space
// exceeds the watermark by a quarter of the hard watermark, so that it does not change with each
// write.
func (w watermarks) level(current diskspace.Level, available int64) diskspace.Level {
	switch {
	case available < w.hard, current == diskspace.Full && available < w.toLeave(diskspace.Full):
		return diskspace.Full
	case available < w.soft, current != diskspace.OK && available < w.toLeave(diskspace.Low):
		return diskspace.Low
	}
	return diskspace.OK
}

// toLeave returns the available space at which a disk leaves the level diskspace.Full or diskspace.Low.
func (w watermarks) toLeave(level diskspace.Level) int64 {
	margin := w.hard / 4
	if level == diskspace.Full {
		return w.hard + margin
	}
	return w.soft + margin
}
