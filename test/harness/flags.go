package harness

import (
	"flag"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/tiers"
)

// patience is the shortest time limit of an end-to-end test that shares the machine with others.
const patience = 5 * time.Minute

// The flags that all end-to-end tests share.
var (
	keep   = flag.Bool("keep", false, "keep the data directories and logs of failed tests")
	binary = flag.String("program", "", "absolute path of the program under test (default bin/mainstem)")
)

// endToEnd is true if this package has end-to-end tests, and they run.
var endToEnd atomic.Bool

// Require begins an end-to-end test, whose tier is at least CI. A plain go test skips it, because it needs make build.
func Require(t testing.TB) {
	t.Helper()
	requireExplicit(t)
	tiers.Require(t, tiers.CI)
}

func requireExplicit(t testing.TB) {
	t.Helper()
	if !tiers.Explicit() {
		t.Skip("this test needs make build, and runs with the variable TIER or the flag -run")
	}
	endToEnd.Store(true)
}

// Limit returns the time limit for a step that takes less than usual on an idle machine. The soak tier keeps this
// limit, because its tests run alone. In other end-to-end runs, the limit only ends a test that hangs.
func Limit(usual time.Duration) time.Duration {
	if tiers.Includes(tiers.Soak) || !endToEnd.Load() {
		return usual
	}
	return max(usual, patience)
}
