// Package tiers selects tests by the environment variable TIER. Each tier includes those below it. A test is quick
// unless it calls Require, or starts processes with package harness.
//
// Without the variable, go test runs the tier CI, or Quick with -short. With -run, it runs Release, so that a test
// which you name is not skipped.
package tiers

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
)

// Tier is a set of tests.
type Tier int

// The tiers, from the smallest to the largest. CONTRIBUTING.md says what belongs in each.
const (
	Quick Tier = iota
	CI
	Release
	Soak
)

var names = []string{"quick", "ci", "release", "soak"}

func (t Tier) String() string { return names[t] }

// Require skips a test or subtest unless this run includes its tier. Call it first, before Parallel.
func Require(t testing.TB, tier Tier) {
	t.Helper()
	if !Includes(tier) {
		t.Skipf("this test runs with TIER=%s", tier)
	}
}

// Includes reports whether this run includes a tier. A test can use it to choose its size.
func Includes(tier Tier) bool {
	return tier <= selected(os.Getenv("TIER"), testing.Short(), hasPattern())
}

// Explicit reports whether the user has selected tests, with TIER or -run.
func Explicit() bool { return os.Getenv("TIER") != "" || hasPattern() }

func hasPattern() bool { return flag.Lookup("test.run").Value.String() != "" }

func selected(name string, short, hasPattern bool) Tier {
	switch {
	case slices.Contains(names, name):
		return Tier(slices.Index(names, name))
	case name != "":
		panic(fmt.Sprintf("TIER is %q; use quick, ci, release or soak", name))
	case short:
		return Quick
	case hasPattern:
		return Release
	}
	return CI
}
