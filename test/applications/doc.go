// Package applications runs whole applications of each release with today's program and packages. Their options are
// those of an ordinary user, so they meet each new default and each new limit.
//
// Each release has a folder, such as 0.3.0. In it, an application is a file NAME.mjs, a file NAME.py or a Go program
// in a folder NAME. It ends with a scenario, which reports its results through the folder scenario. Each application
// gets a node of its own with the settings in node.toml, the address in DS_URL and the key of a backend in DS_TOKEN.
// The program mainstem is on its PATH. The file private.pem in its working directory signs the tokens of users,
// and node/admin-token is the token of an operator.
//
// TestToday uses today's code. TestOwnRelease is the control: it uses the program and the packages of the release,
// and all checks must pass. It needs the flag -release. Both have the subtests javascript, python and go:
//
//	go test ./test/applications -e2e -run TestToday/python
//
// The folder of a release is frozen once it is committed. If an application fails with today's code, mend the product.
// Until then, expectedFailures lists the check. The frameworks are the installed ones, so a new version of one can
// fail the control too. Only then may an application change, and only in its calls of that framework.
//
// To add a release, put its commit into releases, and create its folder. Write the applications from the manual of
// that release, with public names only. Prefer what the release has added, and what real applications have but the
// guides omit. Check results and counts, never times.
package applications
