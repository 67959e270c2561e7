package harness

import (
	"sync"
	"testing"
)

// Group is a kind of end-to-end tests that may run at the same time. Tests of different groups never
// do.
type Group int

const (
	// Waiting tests send few requests, and spend most of their time waiting for timers of the nodes.
	Waiting Group = iota
	// Busy tests use all processors, but do not depend on how fast the nodes are.
	Busy
	// Conformance tests mostly wait, but each case of the npm suite has a limit of five seconds. One case
	// needs half of this time for its own computation, so each test needs a processor.
	Conformance
)

// runningMax is the number of tests of a group that run at the same time. It suits two processors.
func (g Group) runningMax() int {
	if g == Waiting {
		return 4
	}
	return 2
}

// running counts the parallel tests that have started and not ended.
var running = struct {
	*sync.Cond
	group Group
	tests int
}{Cond: sync.NewCond(new(sync.Mutex))}

// Parallel is Require for a test that may run together with other tests of its group. The time that go
// test prints includes the wait for other tests. Subtests must not be parallel.
//
// A test must call Require instead, and so run alone, if it measures time, has a limit of a few seconds,
// mounts a disk, writes hundreds of megabytes, or uses a port that is not from FreeAddr.
func Parallel(t *testing.T, g Group) {
	t.Helper()
	Require(t)
	t.Parallel()
	running.L.Lock()
	defer running.L.Unlock()
	for running.tests > 0 && (running.group != g || running.tests == g.runningMax()) {
		running.Wait()
	}
	running.group = g
	running.tests++
	t.Cleanup(func() { // the first cleanup runs last, after the nodes have ended
		running.L.Lock()
		defer running.L.Unlock()
		running.tests--
		running.Broadcast()
	})
}
