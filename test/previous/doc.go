// Package previous checks that today's code behaves like the previous release, the last one in
// test/releases/commits.txt. TestPromises in package test checks the names and the stored data of all releases.
//
// Each suite yields differences as lines of text. test/releases/differences.txt must list exactly these lines.
//
//	previous_test.go     the suites, and the pair of versions
//	differences_test.go  the list of differences, and the notes of the release that follow from it
//	replay_test.go       runs a scenario with both programs, and compares the transcripts
//	transcript_test.go   turns responses and output into lines, without what is random or a time
//	requests_test.go     scenarios with requests, commands and settings
//	live_test.go         scenarios with live reads in which time passes
//	container_test.go    scenarios with loads in a small container
//	tests_test.go        runs the release's own tests of both packages and of its examples
//	go_test.go           does so for client and embed
//
// sdk/js/test/previous and sdk/python/tests/previous.py select the tests of the packages that use only public names.
package previous
