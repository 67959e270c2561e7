package applications

// expectedFailures has the checks that pass with their own release, but fail today. An entry whose check passes fails
// the test. An entry can stay beyond the next release only for a loss that docs/releases.md lists.
var expectedFailures []failure
