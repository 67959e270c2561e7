package harness

import (
	"flag"
	"testing"
)

var releaseTier = flag.Bool("release", false, "also run the tests of the release tier, which CI skips")

// WithReleaseTier reports whether this run includes the release tier.
func WithReleaseTier() bool { return *releaseTier || Soak() }

// ReleaseTier moves a test or subtest from CI to make release-check. Call it before Parallel.
func ReleaseTier(t testing.TB) {
	t.Helper()
	const reason = "release-tier tests need the flag -release"
	switch {
	case WithReleaseTier():
	case EndToEnd() && !testing.Short():
		skipVisibly(t, reason)
	default:
		t.Skip(reason)
	}
}
