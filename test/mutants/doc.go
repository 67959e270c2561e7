// Package mutants checks that the tests find bugs. Each mutant is a deliberate bug: a small change
// of the source code that at least one test must detect. The go tool builds the changed files with
// -overlay, so the files themselves do not change.
//
// `make mutants` runs the tests with each mutant.
// `go test` only checks that the changes still match the code and compile.
package mutants
