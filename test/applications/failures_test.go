package applications

const (
	teamPolls  = "the package takes a prefix for one user, and gives it only 32 live reads"
	graphState = "the package stores the state of a graph where the user's token can read it"
)

// expectedFailures has the checks that pass with their own release, but fail today. An entry whose check passes fails
// the test. An entry can stay beyond the next release only for a loss that docs/releases.md lists.
var expectedFailures = []failure{
	{"0.3.0/helpdesk.mjs", "48 idle tabs of a team do not poll", "false", teamPolls},
	{"0.3.0/support.py", "48 idle tabs of a team do not poll", "false", teamPolls},
	{"0.3.0/bank.py", "a user cannot read the state of the graph", "false", graphState},
}
