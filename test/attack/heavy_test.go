package attack

import (
	"fmt"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/heavy"
)

// TestOrdinaryHeavyUsersSucceed is the counterpart of the attacks: the limits that stop a greedy user must refuse nothing
// that worked before they existed. With the flag -soak, a run with the release shows that the programs did work.
func TestOrdinaryHeavyUsersSucceed(t *testing.T) {
	harness.Require(t)
	t.Parallel()
	programs := map[string]string{"today": harness.Binary(t)}
	if harness.Soak() { // The release does not change.
		_, programs[heavy.Release] = harness.BuildRelease(t, heavy.Release)
	}
	for version, program := range programs {
		for _, roundTrip := range []time.Duration{0, heavy.Distance} {
			t.Run(fmt.Sprint(version, ", ", roundTrip), func(t *testing.T) {
				harness.Parallel(t, harness.Busy)
				app := heavy.Start(t, program, roundTrip)
				for _, p := range heavy.Programs() {
					took, err := app.Run(t, p)
					if err != nil {
						t.Errorf("%s: %v", p.Name, err)
					}
					t.Logf("%s took %v", p.Name, took.Round(time.Millisecond))
				}
			})
		}
	}
}
