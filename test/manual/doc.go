// Package manual tests the README and the manual: their commands, names and links, and a new user's first steps. The
// tests that start the program need the flag -e2e.
package manual
