package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"mainstem/internal/durable"
	"mainstem/internal/resources"
)

const (
	// blockBytes is what a read of one small append loads and decompresses. Larger blocks would favour long reads.
	blockBytes = 8 << 10
	// indexBlockBytes keeps the index of most tables in one block. A second level would cost each lookup another one.
	indexBlockBytes = 64 << 10
	// blockFillMin is the percentage of blockBytes from which a block ends before a value that does not fit.
	// A read of a small value thus rarely loads a large append of another stream.
	blockFillMin    = 1
	tableBytesL0    = 4 << 20
	tableBytesBase  = 8 << 20 // in the first level below L0; twice as much in each further level
	splitFlushAt    = 384 << 10
	baseLevelBytes  = 128 << 20 // about the size of one compaction from L0
	bloomBitsPerKey = 10
	l0Compaction    = 32 // Pebble compacts L0 when half as many flushes overlap.
	l0UseReserve    = 64 // see mayCompact
	l0StopWrites    = 96
	// l0FilesMax also starts a compaction. A flush can add a file for each cell, so with Pebble's default of 500, two
	// flushes of a few bytes for each stream would rewrite all cells.
	l0FilesMax     = 8 * cellsMax
	compactionsMin = 1
	compactionsMax = 2
	// denseTombstones in a block make Pebble compact its table early. Its default of 100 is for blocks of 4 KiB. In ours,
	// the tombstones of ordinary retention would reach it, and double the bytes that compactions write.
	denseTombstones = 100 * blockBytes / (4 << 10)
	// manifestBytesMin replaces Pebble's default of 128 MiB, so that only the number of changes decides when a new MANIFEST
	// begins. Each snapshot copies this file, and an erase must replace it; see manifest.go.
	manifestBytesMin = 1

	memTablesMin    = 4        // All memtables together have memTablesMin * Config.MemTableBytes.
	memTablesMax    = 64       // a read may have to search all of them
	memTableOptimum = 16 << 20 // see memTables
)

// databaseFormat is the format of pebble. It is set explicitly, because an upgrade of pebble must
// not change it: older versions of Mainstem could then not read the database.
const databaseFormat = pebble.FormatValueSeparation

// options returns the options of pebble. Value separation is off, because its files would keep
// erased data. docs/design/storage.md has the reasons for the sizes, and the rejected alternatives.
func (e *Engine) options() *pebble.Options {
	size, count := memTables(e.cfg.MemTableBytes)
	o := &pebble.Options{
		// A pointer, because pebble compares file systems.
		FS:                          &tableFS{e.cfg.FS, e.mayCompact, &e.flushDelay, &e.compactionDelay},
		Cache:                       e.cache,
		DisableWAL:                  true, // the Raft log replaces it
		FormatMajorVersion:          databaseFormat,
		MemTableSize:                uint64(size),
		MemTableStopWritesThreshold: count,
		L0CompactionThreshold:       l0Compaction,
		L0CompactionFileThreshold:   l0FilesMax,
		L0StopWritesThreshold:       l0StopWrites,
		LBaseMaxBytes:               baseLevelBytes,
		MaxManifestFileSize:         manifestBytesMin,
		MaxOpenFiles:                cmp.Or(e.cfg.OpenTablesMax, resources.Available().TablesMax()),
		Logger:                      pebbleLogger{&e.cfg},
		EventListener: &pebble.EventListener{
			BackgroundError: e.backgroundError,
			FlushBegin:      func(pebble.FlushInfo) { e.cfg.CountJob(1) },
			FlushEnd:        func(info pebble.FlushInfo) { e.jobEnded(&e.flushDelay, info.Err) },
			CompactionBegin: func(pebble.CompactionInfo) { e.cfg.CountJob(1) },
			CompactionEnd:   e.compactionEnded,
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				e.cfg.reportDamage(durable.Corruptf(info.Path, "%v", info.Details))
			},
		},
		CompactionConcurrencyRange: func() (int, int) { return compactionsMin, compactionsMax },
	}
	// An append changes only the end of a stream. A compaction rewrites whole tables. With small
	// tables, which contain few streams, it rewrites less unchanged data.
	o.TargetFileSizes[0], o.TargetFileSizes[1] = tableBytesL0, tableBytesBase
	o.FlushSplitBytes = splitFlushAt
	o.Experimental.NumDeletionsThreshold = denseTombstones
	o.Experimental.MultiLevelCompactionHeuristic = pebble.NoMultiLevel{} // It would multiply the cost of a slice.
	o.Experimental.CompactionScheduler = newCompactionScheduler()
	o.BlockPropertyCollectors = append(o.BlockPropertyCollectors, newReplacedCollector)
	for i := range o.Levels {
		o.Levels[i].BlockSize, o.Levels[i].BlockSizeThreshold = blockBytes, blockFillMin
		o.Levels[i].IndexBlockSize = indexBlockBytes
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(bloomBitsPerKey)
	}
	return o
}

// memTables returns the size and the number of the tables in memory. An insertion searches its
// position in a table. In a large table, nearly every step of the search misses the processor
// caches, which was the largest part of the time of an append. Therefore many small tables are used
// instead of a few large ones.
func memTables(bytes int64) (size int64, count int) {
	size = max(min(bytes, memTableOptimum), memTablesMin*bytes/memTablesMax)
	return size, int(memTablesMin * bytes / size)
}

// jobEnded is called after each flush and each compaction.
func (e *Engine) jobEnded(delay *retryDelay, err error) {
	e.cfg.CountJob(-1)
	if err == nil {
		delay.reset()
	}
}

func (e *Engine) compactionEnded(info pebble.CompactionInfo) {
	e.jobEnded(&e.compactionDelay, info.Err)
	if info.Err != nil || info.Reason == "move" {
		return
	}
	for _, level := range info.Input {
		for _, table := range level.Tables {
			e.superseded.Add(int64(table.Size))
		}
	}
}

// mayCompact lets compactions use the reserve of the disk only before Pebble stops all writes. A refused append is
// better than a node that hangs.
func (e *Engine) mayCompact() bool {
	return e.cfg.Room(false) >= compactionStride || e.metrics().Levels[0].Sublevels >= l0UseReserve && e.cfg.Room(true) > 0
}

// backgroundError handles an error of a flush or a compaction. Pebble would retry it, but after a
// failed fsync, a retry can report success for lost data. Therefore the process must end. There are
// two exceptions: a full disk, and a damaged table that a compaction has read. pebble calls
// backgroundError with its lock held.
func (e *Engine) backgroundError(err error) {
	select {
	case <-e.closing:
		e.cfg.Log.Warn("error while the database was closing", "err", err.Error())
		return
	default:
	}
	if errors.Is(err, errNoSpace) {
		e.cfg.Log.Warn("table not written", "err", err.Error()) // without the stack that pebble adds
		return
	}
	err = wrapError("flush or compact the database", e.cfg.Dir, err)
	if errors.Is(err, ErrCorrupt) {
		e.cfg.reportDamage(err)
		return
	}
	e.cfg.Fatal(err)
}

// pebbleLogger forwards the messages of pebble to Config.Log.
type pebbleLogger struct{ cfg *Config }

func (l pebbleLogger) Infof(format string, args ...any) {
	if log := l.cfg.Log; log.Enabled(context.Background(), slog.LevelDebug) {
		log.Debug("pebble", "message", fmt.Sprintf(format, args...))
	}
}

func (l pebbleLogger) Errorf(format string, args ...any) {
	l.cfg.Log.Warn("pebble", "message", fmt.Sprintf(format, args...))
}

func (l pebbleLogger) Fatalf(format string, args ...any) {
	l.cfg.Fatal(fmt.Errorf("database %s: "+format, append([]any{l.cfg.Dir}, args...)...))
}
