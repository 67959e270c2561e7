package storage

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

const (
	defaultCacheBytes    = 64 << 20
	defaultMemTableBytes = 32 << 20
	memTableBytesMin     = 64 << 10
	memTableBytesMax     = 1 << 30
)

// Config configures an Engine. Zero values mean the documented defaults.
type Config struct {
	Dir        string // contains only the database; created if it is missing
	FS         vfs.FS // nil: the file system of the operating system
	CacheBytes int64  // size of the block cache; 0: 64 MiB
	// MemTableBytes is a quarter of the memory for data that is not in a table on disk yet. 0: 32
	// MiB.
	MemTableBytes int64
	OpenTablesMax int          // 0: as many as fit beside the default limit of connections
	Log           *slog.Logger // nil: no messages
	Metrics       *Metrics     // nil: not counted
	// RaftLog has the entries that Batch.PutReferences receives. It must be on the same file system. nil:
	// the database copies all appends.
	RaftLog RaftLog
	// Room returns the number of bytes that compactions may still write. nil: no limit. See datadir.Space.Room.
	Room func(withReserve bool) int64
	// CountJob receives 1 when a flush or a compaction begins, and -1 when it ends, so that tests can
	// count them. It must not block, because locks are held. It may be nil.
	CountJob func(delta int)
	// CountWork receives the work of each read and of each commit, so that tests can check the bounds of
	// commands. It may be nil.
	CountWork func(Work)
	// Fatal is called after an error that makes the database unusable: a failed fsync, or a flush
	// or compaction that failed for another reason than a full disk. It must end the process, must
	// not return and must not call the Engine. nil: panic.
	Fatal func(error)
	// Damaged is called each time a part of the database cannot be read because it is damaged. The
	// Engine continues to work with the other parts. Damaged must not call the Engine, because
	// locks may be held. nil: an error is logged.
	Damaged func(error)
}

// Validate returns an error that names the first invalid field.
func (c Config) Validate() error {
	switch {
	case c.Dir == "":
		return errors.New("storage: Dir is empty")
	case c.CacheBytes < 0:
		return fmt.Errorf("storage: CacheBytes is %d; use a positive number or 0 for 64 MiB", c.CacheBytes)
	case c.MemTableBytes != 0 && (c.MemTableBytes < memTableBytesMin || c.MemTableBytes > memTableBytesMax):
		return fmt.Errorf("storage: MemTableBytes is %d; use 64 KiB to 1 GiB or 0 for 32 MiB", c.MemTableBytes)
	}
	return nil
}

// reportDamage counts damaged data and calls Damaged.
func (c *Config) reportDamage(err error) { c.Damaged(c.Metrics.countDamage(storeDatabase, err)) }

func (c Config) withDefaults() Config {
	if c.FS == nil {
		c.FS = vfs.Default
	}
	if c.CacheBytes == 0 {
		c.CacheBytes = defaultCacheBytes
	}
	if c.MemTableBytes == 0 {
		c.MemTableBytes = defaultMemTableBytes
	}
	if c.Room == nil {
		c.Room = func(bool) int64 { return math.MaxInt64 }
	}
	if c.CountJob == nil {
		c.CountJob = func(int) {}
	}
	c.Log, c.Metrics = cmp.Or(c.Log, slog.New(slog.DiscardHandler)), c.Metrics.orUncounted()
	if c.Fatal == nil {
		c.Fatal = func(err error) { panic(err) }
	}
	c.FS = durable.StrictFS(c.FS, c.Fatal)
	if c.Damaged == nil {
		log := c.Log
		c.Damaged = func(err error) { log.Error("database is damaged", "err", err) }
	}
	return c
}
