// Package source checks the source code without running it: the direction of its imports, its types on macOS, and the
// scripts and reviews that depend on go.mod. It also tests test/run.sh.
package source
