// Package applications runs one application for each language with today's program. The applications follow the manual
// of the previous release, and use the options of an ordinary user, so they meet each new default and each new limit.
//
// The folders javascript, python and go each have one application, which reports its results through the folder scenario.
// It gets a node of its own with the settings in node.toml, the address in DS_URL and the key of a backend in DS_TOKEN.
// The program mainstem is on its PATH. The file private.pem in its working directory signs the tokens of users,
// and node/admin-token is the token of an operator.
//
// TestNewServer uses the libraries of the previous release, and TestNewServerAndLibraries uses today's. TestOwnRelease is
// the control, and is in the release tier. Each has the subtests javascript, python and go:
//
//	go test ./test/applications -run TestNewServer/python
//
// Between two releases, the applications do not change. If one fails, mend the product. If users gain from the break,
// write its upgrade step into the changelog, and add the same edit to steps. The frameworks are the installed ones, so
// a new version of one can fail the control too. Only then may an application change, and only in its calls of that framework.
//
// After a release, apply the steps to the files, empty the list, and add what the release's manual newly teaches.
// Use public names only. Check results and counts, never times.
package applications
