package sim

import (
	"errors"
	mrand "math/rand/v2"
	"path/filepath"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"mainstem/internal/faultfs"
	"mainstem/storage/datadir"
)

// disk has the data of a node, also while the node does not run. The Raft log, the term and the
// vote are real files, which are synced before they are acknowledged. The other files are in a file
// system in memory, which loses unsynced data in a power cut. A power cut also removes each write
// whose fsync has failed, from this file system and from the segments of the log.
//
// With Options.OnDisk, all files are real, and no fsync fails.
type disk struct {
	dir  datadir.Dir
	mem  *faultfs.Mem // nil: the operating system
	pace *pace

	memCache, logCache faultfs.PageCache
	// The goroutines of a process continue after a failed fsync, but must not change what the next process finds. They
	// therefore keep mem, whose copy atFailure replaces it later, and the log refuses their changes.
	hasFailed atomic.Bool
	atFailure *faultfs.Mem
}

func newDisk(dir, id string) *disk {
	d := newRealDisk(dir, id)
	d.mem = faultfs.NewMem()
	return d
}

func newRealDisk(dir, id string) *disk {
	return &disk{dir: datadir.Dir(filepath.Join(dir, id)), pace: &pace{}}
}

// fs returns the file system for all files except the Raft log, the term and the vote.
func (d *disk) fs() vfs.FS {
	if d.mem == nil {
		return vfs.Default
	}
	return d.memCache.FS(d.mem)
}

// segments returns raftlog.Config.FS.
func (d *disk) segments() types.VFS {
	if d.mem == nil {
		return nil
	}
	return d.logCache.Segments(walfs.New())
}

// failSync lets the next fsync of a matching file fail, and then closes the channel.
func (d *disk) failSync(matches func(path string) bool) <-chan struct{} {
	failed := make(chan struct{})
	fail := func() {
		if !d.hasFailed.Swap(true) {
			d.atFailure = d.mem.Clone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: mrand.New(mrand.NewPCG(0, 0))})
			close(failed)
		}
	}
	d.logCache.FailSync(matches, func() error { fail(); return errFailedSync })
	// The database and the snapshots answer a failed fsync with Fatal, which must not return. Here it has to, because its
	// goroutine has locks that the close needs, and Pebble would then panic. The process therefore ends without the error.
	// TestEveryFailedFsyncIsFatal in package storage returns it for each of their fsyncs.
	d.memCache.FailSync(matches, func() error { fail(); return nil })
	return failed
}

// endProcess prepares the disk for the next process after failSync, and reports whether an fsync has failed.
func (d *disk) endProcess() (hasFailed bool) {
	d.logCache.FailSync(nil, nil)
	d.memCache.FailSync(nil, nil)
	if hasFailed = d.hasFailed.Swap(false); hasFailed {
		d.mem, d.atFailure = d.atFailure, nil
	}
	return hasFailed
}

// powerCut loses some or all unsynced data, except that of real files. No node may use the disk.
func (d *disk) powerCut(rng *mrand.Rand) error {
	if d.mem == nil {
		return nil
	}
	d.mem = d.mem.Clone(vfs.CrashCloneCfg{UnsyncedDataPercent: []int{0, 50, 100}[rng.IntN(3)], RNG: rng})
	return errors.Join(d.memCache.PowerCut(d.mem), d.logCache.PowerCut(vfs.Default))
}
