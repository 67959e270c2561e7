package harness

import (
	"errors"
	"flag"
	"testing"
	"time"
)

// patience is the shortest time limit of an end-to-end test that does not check speeds.
const patience = 5 * time.Minute

// The flags that all end-to-end tests share.
var (
	endToEnd, onlyRest bool // -e2e and -e2e=rest

	soak   = flag.Bool("soak", false, "with -e2e: run the long form of each test alone, and check speeds")
	keep   = flag.Bool("keep", false, "keep the data directories and logs of failed tests")
	binary = flag.String("program", "", "absolute path of the program under test (default bin/mainstem)")
)

func init() {
	const usage = "run the end-to-end tests, which need make build; with -short, those of make test; -e2e=rest runs all others"
	flag.BoolFunc("e2e", usage, func(value string) error {
		endToEnd, onlyRest = true, value == "rest"
		if value != "true" && !onlyRest {
			return errors.New("use -e2e or -e2e=rest")
		}
		return flag.Set("test.parallel", "1000") // Parallel sets the limit.
	})
}

// EndToEnd reports whether the flag -e2e is set.
func EndToEnd() bool { return endToEnd }

// Soak reports whether the flag -soak is set.
func Soak() bool { return *soak }

// Require skips the test unless the flag -e2e is set, and with -short.
func Require(t testing.TB) {
	t.Helper()
	if !EndToEnd() || testing.Short() {
		t.Skip("this test runs with the flag -e2e, and without -short")
	}
}

// Limit returns the time limit for a step that takes less than usual on an idle machine. Only a run with -soak
// checks this time. In other end-to-end runs, the limit only ends a test that hangs.
func Limit(usual time.Duration) time.Duration {
	if Soak() || !EndToEnd() {
		return usual
	}
	return max(usual, patience)
}
