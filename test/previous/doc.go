// Package previous checks that today's code behaves like the previous release, the last one in
// test/releases/commits.txt. Package test/promises checks the names and the stored data of all releases.
//
// Each suite yields differences as lines of text. test/releases/differences.txt must list exactly these lines.
//
//	previous_test.go     the suites, and the pair of versions
//	differences_test.go  the list of differences, and the notes of the release that follow from it
//
// Some suites run the release's own tests with today's code:
//
//	tests_test.go        turns their results into differences, and makes a copy of the release
//	packages_test.go     the public tests of both packages
//	go_test.go           those of client and embed
//	program_test.go      the end-to-end tests, and those of the manual and the examples
//	changes_test.go      finds the files that differ today; all other tests are in today's suites
//	changes_go_test.go   finds the files that a test in Go uses
//	tiers_test.go        narrows this selection for CI, unless the flag -release is set
//	selection_test.go    tests this selection
//
// bodies_test.go and consumers_test.go compare the requests that both versions of a package send. operator_test.go pauses
// and reconfigures the workers of released libraries.
//
// The others replay scenarios with both programs:
//
//	replay_test.go       runs a scenario, and compares the transcripts
//	transcript_test.go   turns responses and output into lines, without what is random or a time
//	requests_test.go     requests, commands and settings
//	groups_test.go       a consumer group
//	restores_test.go     a restore beside old nodes
//	live_test.go         live reads in which time passes
//	container_test.go    loads in a small container
//	slow_test.go         slow clients beside fast ones
//	signals_test.go      signals to a node with open requests
//	cluster_test.go      three nodes, which lose their leader and their majority
package previous
