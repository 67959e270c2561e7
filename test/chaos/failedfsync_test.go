package chaos

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	failureWithin = 5 * time.Minute
	exitWithin    = 30 * time.Second // after the failure
)

// failedCallMax limits which call of a thread fails. The node calls fdatasync for each write to the
// Raft log, and fsync only for new segments, directories and snapshots.
var failedCallMax = map[string]int{"fsync": 6, "fdatasync": 40}

// failedIn finds a failed call in the data directory, and its store, in the output of strace. A call can also fail in the
// folder of the tier, which does not stop the node.
var failedIn = regexp.MustCompile(`<[^>]*\.disk/data(?:/(database|snapshots|log|stable|node\.json))?[^>]*>\).*INJECTED`)

// TestFailedFsyncStopsNode makes one fsync of a node fail, and then the power. After a failed
// fsync, the kernel discards the data, and a later fsync of the same file can succeed. The process
// must therefore exit after the first failure, and must not acknowledge what waited for it.
func TestFailedFsyncStopsNode(t *testing.T) {
	p := require(t)
	harness.NeedLinux(t)
	harness.Need(t, "strace")
	for _, call := range []string{"fsync", "fdatasync"} {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s with %d nodes", call, nodes), func(t *testing.T) {
				rig := newPowerRig(t, p, nodes, diskMegabytes)
				for n := range p.pick(1, 5) {
					rig.suite.round(n, func(c *clients) { rig.failFsync(c, call) })
				}
			})
		}
	}
}

// failFsync makes one call of a node fail.
func (r *powerRig) failFsync(c *clients, call string) {
	s := r.suite
	s.t.Helper()
	n := s.any(1)[0]
	defer s.away(n)()
	when := 1 + s.plan.rand.IntN(failedCallMax[call])
	trace := filepath.Join(s.t.TempDir(), "trace")
	tracer, err := harness.StartProcess(n.LogPath, nil, "strace", "-f", "-y", "-qqq", "-e", "signal=none", "-e",
		"trace="+call, "-e", "status=failed", // With this filter, another thread cannot split the line of a call.
		"-e", fmt.Sprintf("inject=%s:error=EIO:when=%d", call, when), "-o", trace, "-p", strconv.Itoa(n.Pid()))
	if err != nil {
		s.t.Fatal(err)
	}
	defer tracer.Kill() // It usually exits with the node.
	// strace counts the calls of each thread, so a slow node needs long to reach the failing one.
	var found [][]byte
	harness.Eventually(s.t, failureWithin, "the failed "+call, func() error {
		calls, _ := os.ReadFile(trace)
		if found = failedIn.FindSubmatch(calls); found == nil {
			return fmt.Errorf("no thread of %s has made %d calls", n.ID, when)
		}
		return nil
	})
	code := n.Exit(exitWithin)
	s.fault("failed " + call + " in " + cmp.Or(string(found[1]), "a directory"))
	if code <= 0 || !strings.Contains(n.Log(), "input/output error") {
		s.t.Fatalf("%s number %d of a thread of %s failed; the node exited with code %d and this log:\n%s", call,
			when, n.ID, code, n.Log())
	}
	if len(s.cluster.Nodes) > 1 {
		c.waitAcks(acksBetween) // The other nodes must continue.
	}
	r.powerOff([]*harness.Node{n})
	r.powerOn([]*harness.Node{n})
}
