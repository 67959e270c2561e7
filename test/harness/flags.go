package harness

import (
	"flag"
	"testing"
)

// The flags that all end-to-end tests share.
var (
	endToEnd = flag.Bool("e2e", false, "run the end-to-end tests; they need make build and make test-tools")
	soak     = flag.Bool("soak", false, "with -e2e: run the long form of each test, and check speeds")
	keep     = flag.Bool("keep", false, "keep the data directories and logs of failed tests")
	binary   = flag.String("program", "", "absolute path of the program under test (default bin/mainstem)")
)

// EndToEnd reports whether the flag -e2e is set.
func EndToEnd() bool { return *endToEnd }

// Soak reports whether the flag -soak is set.
func Soak() bool { return *soak }

// Require skips the test unless the flag -e2e is set.
func Require(t testing.TB) {
	t.Helper()
	if !EndToEnd() {
		t.Skip("this test runs with the flag -e2e")
	}
}
