package sim

import (
	"errors"
	"path/filepath"
	"strings"
	"time"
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

// failedSync lets an fsync fail, starts the node again, and cuts its power when it has written more.
func (f *Faults) failedSync() func() {
	id := f.anyID()
	if f.cluster.FailSync(id, []string{".wal", ".wal", "MANIFEST", ".sst", ".json"}[f.rng.IntN(5)]) {
		f.counts["fsyncs that have failed"]++
	}
	f.startAll()
	f.pause(time.Second)
	f.cluster.Crash(id)
	f.startAll()
	return func() {}
}
