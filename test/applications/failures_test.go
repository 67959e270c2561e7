package applications

// expectedFailures has the checks that pass with their own release, but fail today. An entry whose check passes fails
// the test. An entry can stay beyond the next release only for a loss or a correction that docs/releases.md lists.
var expectedFailures = []failure{{
	application: "0.5.0/invoices.py", check: "an operator skips an append of a running consumer",
	// The application stops after the first message, which races with the fetch of the next append.
	got:    []string{`["same append","valid"]`, `["same append"]`},
	reason: "a skip no longer drops the valid messages that a writer has batched with the failed one",
}}
