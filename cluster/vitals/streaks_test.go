package vitals

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

func ofKey(name string) Failure {
	return Failure{Who: "with " + name, Cause: "forbidden", Owner: name, Source: name, Severity: conditions.Warning}
}

func claim(origin, address string) Failure {
	return Failure{Who: "from " + origin, Cause: "foreign", Source: address, IsClaim: true, Severity: conditions.Advice}
}

// each calls step once per second.
func each(seconds int, step func(second int)) {
	for i := range seconds {
		step(i)
		pass(time.Second)
	}
}

func (w *watcher) subjects() string {
	var all []string
	for _, c := range conditionstest.Checked(w.list)() {
		all = append(all, string(c.Severity)+" "+c.Subject)
	}
	return strings.Join(all, ", ")
}

func (w *watcher) wantSubjects(t *testing.T, want string) {
	t.Helper()
	if got := w.subjects(); got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestAStreakNeedsNearlyAllAttempts(t *testing.T) {
	appends, deepAppends, creates := Operation{Verb: "append"}, Operation{Verb: "append", Depth: 3}, Operation{Verb: "create"}
	for name, c := range map[string]struct {
		only, succeeds      Operation
		failures, successes int // per second
		isShared, stands    bool
	}{
		"all":                        {failures: 1, stands: true},
		"19 of 20":                   {failures: 19, successes: 1, stands: true},
		"four of five":               {failures: 4, successes: 1},
		"few":                        {failures: 1, successes: 50},
		"all appends":                {only: appends, succeeds: creates, failures: 1, successes: 2, stands: true},
		"half of the appends":        {only: appends, succeeds: appends, failures: 1, successes: 1},
		"an operation that is rare":  {only: creates, succeeds: appends, failures: 1, successes: 100, stands: true},
		"a rare operation of a user": {only: creates, succeeds: appends, failures: 1, successes: 10, isShared: true},
		"one of two uses":            {only: deepAppends, succeeds: appends, failures: 1, successes: 1, stands: true},
		"a use that is rare":         {only: deepAppends, succeeds: appends, failures: 1, successes: 10},
		"a cause for all operations": {succeeds: creates, failures: 1, successes: 1},
	} {
		watch(t, func(t *testing.T, w *watcher) {
			each(90, func(second int) {
				f := ofKey("a")
				f.Operation = c.only
				if c.isShared {
					f.Source = "a user"
				}
				for range c.failures {
					w.CountFailure(f)
				}
				for range c.successes {
					w.CountSuccess("a", c.succeeds)
				}
				w.CountSuccess("b", Operation{})
				if got, want := w.subjects() != "", c.stands && second >= 15; got != want {
					t.Fatalf("%s: after %d s, the condition stands: %v", name, second, got)
				}
			})
		})
	}
}

func TestAStreakBeginsAndEndsSoonAtAModestRate(t *testing.T) {
	for seed := range uint64(20) {
		watch(t, func(t *testing.T, w *watcher) {
			random := rand.New(rand.NewPCG(seed, 0))
			onOneOfThreeNodes := func(seconds int, attempt func()) {
				each(seconds, func(int) {
					if random.IntN(3) == 0 {
						attempt()
					}
				})
			}
			for range 100_000 {
				w.CountSuccess("a", Operation{})
			}
			onOneOfThreeNodes(55, func() { w.CountFailure(ofKey("a")); w.CountFailure(claim("site", "proxy")) })
			w.wantSubjects(t, "warning with a, advice from site")
			onOneOfThreeNodes(25, func() { w.CountSuccess("a", Operation{}) })
			w.wantSubjects(t, "")
		})
	}
}

func TestASlowClaimStandsAtItsFifthFailure(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		for range sightsMin - 1 { // These are forgotten.
			w.CountFailure(claim("site", "proxy"))
		}
		pass(time.Hour)
		for range lastingFailures {
			pass(10 * time.Second)
			w.wantSubjects(t, "")
			w.CountFailure(claim("site", "proxy"))
		}
		w.wantSubjects(t, "advice from site")
	})
}

func TestAStreakOutlastsThePausesBetweenBursts(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		for burst := range 5 {
			for range 4 {
				w.CountFailure(claim("site", "proxy"))
			}
			pass(25 * time.Second)
			if burst > 0 {
				w.wantSubjects(t, "advice from site")
			}
		}
	})
}

func TestAStreakEndsWithASuccessOrInSilence(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		fail := func() { each(3600, func(int) { w.CountFailure(ofKey("a")) }) }
		repair := func() {
			each(3, func(int) { w.CountSuccess("a", Operation{}) })
			w.wantSubjects(t, "")
		}
		conditionstest.Cycle(t, conditions.AttemptsFail, w.list.Current, fail, repair)
		conditionstest.Cycle(t, conditions.AttemptsFail, w.list.Current, fail, func() { pass(silenceMin); w.wantSubjects(t, "") })
		for range 1000 {
			w.CountFailure(ofKey("a"))
		}
		each(60, func(int) { w.wantSubjects(t, "") })
	})
}

func TestStrangersNeitherRaiseNorHideAStreak(t *testing.T) {
	watch(t, func(t *testing.T, w *watcher) {
		each(45, func(second int) {
			for i := range 300 {
				w.CountFailure(claim(fmt.Sprint("invented ", second, " ", i), "proxy"))
				w.CountFailure(claim(fmt.Sprint("from a list ", i%20), "neighbour"))
				remote := claim(fmt.Sprint("botnet ", i), fmt.Sprint("public ", i))
				remote.Severity = conditions.Notice
				w.CountFailure(remote)
			}
			if second > 5 {
				w.CountFailure(ofKey("a"))
				w.CountFailure(claim("site", "proxy"))
			}
		})
		if got := w.subjects(); !strings.HasPrefix(got, "warning with a, advice from site, notice") || strings.Count(got, "advice") > 1 {
			t.Fatalf("got %q", got)
		}
		s := w.streaks
		size := func() int {
			s.mu.Lock()
			defer s.mu.Unlock()
			return max(len(s.byID), len(s.byOwner), len(s.bySource))
		}
		if got, want := size(), 2+claimsMax+streaksMax; got > want {
			t.Fatalf("got %d entries, want at most %d", got, want)
		}
		pass(silenceMax + time.Second)
		if got := size(); got != 0 {
			t.Fatalf("%d entries are left", got)
		}
	})
}

func TestASuccessAllocatesNothing(t *testing.T) {
	m := &Monitor{streaks: newStreaks(nil)}
	m.CountFailure(ofKey("b"))
	if n := testing.AllocsPerRun(100, func() { m.CountSuccess("a", Operation{Verb: "append"}) }); n != 0 {
		t.Fatalf("got %v allocations", n)
	}
}

func TestOwnersWhoseHashesCollideAreBothRemembered(t *testing.T) {
	m := &Monitor{streaks: newStreaks(conditions.New(conditions.Config{}))}
	other := "0"
	for i := 1; m.streaks.hash(other)%servedSlots != m.streaks.hash("ann")%servedSlots; i++ {
		other = fmt.Sprint(i)
	}
	m.CountSuccess("ann", Operation{})
	if m.HasServed(other) {
		t.Error("an unknown owner counts as served")
	}
	m.CountSuccess(other, Operation{})
	if !m.HasServed("ann") || !m.HasServed(other) {
		t.Error("one owner has replaced the other")
	}
}
