package sim

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"mainstem/storage/raftlog"
)

// errFailedSync is the result of the fsync that a fault lets fail, and of all later changes of the Raft log.
var errFailedSync = errors.New("sim: an fsync has failed")

// syncTimeout limits the wait for the fsync that is to fail. A node flushes its database with each snapshot.
const syncTimeout = 4 * time.Second

// FailSync ends a node by a failed fsync of a file whose name contains a text. The machine keeps running, so the next
// process reads the data that the disk lacks. If the node syncs no such file in time, it is killed, and the result is false.
func (c *Cluster) FailSync(id, file string) (hasFailed bool) {
	c.t.Helper()
	d := c.disks[id]
	select {
	case <-d.failSync(func(path string) bool { return strings.Contains(filepath.Base(path), file) }):
	case <-time.After(syncTimeout):
	}
	if n := c.remove(id); n != nil {
		if err := n.crash(); err != nil {
			c.t.Errorf("close %s after a failed fsync: %v", id, err)
		}
	}
	return d.endProcess()
}

// failedSync lets an fsync fail, starts the node again, and cuts its power when it has written more. Each second failure
// is in the log. A node does not notice a hole in a complete segment that it never reads, so the fault reads all of them.
func (f *Faults) failedSync() func() {
	const failures = "fsyncs that have failed"
	id, file := f.anyID(), ".wal"
	if f.counts[failures]%2 == 1 {
		file = []string{"MANIFEST", ".sst", ".json"}[f.rng.IntN(3)]
	}
	if f.cluster.FailSync(id, file) {
		f.counts[failures]++
	}
	f.startAll()
	f.pause(time.Second)
	f.cluster.Crash(id)
	if _, err := raftlog.Inspect(f.cluster.DataDir(id).Log(), func(_, _ int64) {}); err != nil {
		f.cluster.t.Errorf("the log of %s after a failed fsync, a restart and a power cut: %v", id, err)
	}
	f.startAll()
	return func() {}
}
