package applications

const (
	graphState = "the package stores the state of a graph where the user's token can read it"
)

// expectedFailures has the checks that pass with their own release, but fail today. An entry whose check passes fails
// the test. An entry can stay beyond the next release only for a loss that docs/releases.md lists.
var expectedFailures = []failure{
	{"0.3.0/bank.py", "a user cannot read the state of the graph", "false", graphState},
}
