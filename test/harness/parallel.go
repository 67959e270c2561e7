package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"mainstem/test/tiers"
)

// Group is a kind of end-to-end tests. Each group has slots, and a running test occupies one.
type Group int

const (
	// Waiting tests send few requests, and spend most of their time waiting for timers of the nodes.
	Waiting Group = iota
	// Busy tests use a processor for half of their time or more.
	Busy
)

// slots returns how many tests of the group run at the same time. The memory and the disk of a large
// machine are often no larger than those of one with four processors. More slots make a run slower:
// the nodes, browsers and loads of a test use CPU time as long as it runs.
func (g Group) slots() int {
	processors := min(runtime.NumCPU(), 4)
	if g == Waiting {
		return 2 * processors
	}
	return processors
}

// searching is held by the test of each group that gets the next slot of this process.
var searching [Busy + 1]sync.Mutex

// Parallel is Require for a test that runs beside other tests, except in the soak tier. It waits for a slot of
// the group. All suites of a checkout share the slots, so they can run at the same time without overloading
// the machine. A test with parallel subtests calls Parallel only in the subtests.
//
// The time that go test prints includes the wait. The last message of the test has the time without it.
func Parallel(t *testing.T, g Group) {
	t.Helper()
	Require(t)
	g.enter(t)
}

// Quick is Parallel for the few end-to-end tests of the quick tier. They must work for each user on Linux and macOS,
// with bash, git, curl, Node.js and the packages of test/conformance.
func Quick(t *testing.T, g Group) {
	t.Helper()
	requireExplicit(t)
	g.enter(t)
}

func (g Group) enter(t *testing.T) {
	t.Helper()
	if tiers.Includes(tiers.Soak) {
		return
	}
	t.Parallel()
	slot, err := g.lockSlot(filepath.Join(Root(t), "bin", ".slots"))
	if err != nil {
		t.Fatalf("wait for other tests: %v", err)
	}
	start := time.Now()
	t.Cleanup(func() { // The first cleanup runs last, after the nodes have ended.
		slot.Close()
		t.Logf("%s ran for %.1f s", t.Name(), time.Since(start).Seconds())
	})
}

// lockSlot waits until it can lock one of the files of the group in dir. The lock ends when the file is
// closed, or with the process.
func (g Group) lockSlot(dir string) (*os.File, error) {
	searching[g].Lock()
	defer searching[g].Unlock()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	for ; ; time.Sleep(100 * time.Millisecond) {
		for i := range g.slots() {
			f, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(g, "-", i)), os.O_CREATE|os.O_RDONLY, 0o644)
			if err != nil {
				return nil, err
			}
			err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
			if err == nil {
				return f, nil
			}
			f.Close()
			if !errors.Is(err, syscall.EWOULDBLOCK) {
				return nil, err
			}
		}
	}
}
