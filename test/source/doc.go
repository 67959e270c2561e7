// Package source checks the source code without running it: the direction of its imports, its types on macOS, and the
// scripts and reviews that depend on go.mod. It also checks the inputs of the suites, and the scripts that skip a suite.
package source
