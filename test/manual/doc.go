// Package manual tests the README and the manual: their commands, names and links, and a new user's first steps. It also
// runs the samples of the previous release's manual.
package manual
