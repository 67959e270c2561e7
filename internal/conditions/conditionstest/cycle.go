// Package conditionstest checks that a condition starts and ends. Each kind needs a test that calls Cycle.
package conditionstest

import (
	"slices"
	"testing"
	"time"

	"mainstem/internal/conditions"
)

// patience is what a machine under load may need in addition to the times of a kind.
const patience = 2 * time.Minute

// Cycle checks that a kind does not stand, stands after damage, and ends after repair. It returns the condition. It calls
// current repeatedly, which can therefore also repeat the request that fails. Use synctest for a kind with After or Lasts.
func Cycle(t testing.TB, k *conditions.Kind, current func() []conditions.Condition, damage, repair func()) conditions.Condition {
	t.Helper()
	await(t, k, current, false, "before the damage")
	damage()
	c := await(t, k, current, true, "after the damage")
	repair()
	await(t, k, current, false, "after the repair")
	return c
}

// Checked returns the function for Cycle that reads a list without a running List.Run.
func Checked(l *conditions.List) func() []conditions.Condition {
	return func() []conditions.Condition {
		l.Check()
		return l.Current()
	}
}

func await(t testing.TB, k *conditions.Kind, current func() []conditions.Condition, stands bool, when string) conditions.Condition {
	t.Helper()
	start := time.Now()
	for {
		all := current()
		i := slices.IndexFunc(all, func(c conditions.Condition) bool { return c.Kind == k.Name })
		switch {
		case i >= 0 && stands:
			return all[i]
		case i < 0 && !stands:
			return conditions.Condition{}
		case time.Since(start) > k.After+k.Lasts+patience:
			t.Fatalf("%s: got the conditions %+v, want that %s stands: %v", when, all, k.Name, stands)
		}
		time.Sleep(min(max(time.Since(start)/10, 5*time.Millisecond), time.Second))
	}
}
