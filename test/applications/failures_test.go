package applications

const (
	ownFiles   = "without a list of URLs, the package refuses or drops a file whose address is a key of the application"
	numericID  = "the package refuses a part whose ID is not a string"
	teamPolls  = "the package takes a prefix for one user, and gives it only 32 live reads"
	graphState = "the package stores the state of a graph where the user's token can read it"
	toolImages = "the package keeps the hidden images of tools for later turns, within the user's quota"
)

// expectedFailures has the checks that pass with their own release, but fail today. An entry whose check passes fails
// the test. An entry can stay beyond the next release only for a loss that docs/releases.md lists.
var expectedFailures = []failure{
	{"0.3.0/helpdesk.mjs", "the model gets a key", "400", ownFiles},
	{"0.3.0/helpdesk.mjs", "the model gets a bare ID", "400", ownFiles},
	{"0.3.0/helpdesk.mjs", "the widget sends a key in its last message", `"I have read nothing."`, ownFiles},
	{"0.3.0/helpdesk.mjs", "the widget sends a key in an earlier message", `"I have read nothing."`, ownFiles},
	{"0.3.0/helpdesk.mjs", "the model gets a numeric ID", "400", numericID},
	{"0.3.0/helpdesk.mjs", "48 idle tabs of a team do not poll", "false", teamPolls},
	{"0.3.0/support.py", "the model gets a key", "400", ownFiles},
	{"0.3.0/support.py", "the model gets a bare ID", "400", ownFiles},
	{"0.3.0/support.py", "the model gets a numeric ID", "400", numericID},
	{"0.3.0/support.py", "48 idle tabs of a team do not poll", "false", teamPolls},
	{"0.3.0/bank.py", "a user cannot read the state of the graph", "false", graphState},
	{"0.3.0/screens.py", "screenshots leave room for a photo", "413", toolImages},
}
