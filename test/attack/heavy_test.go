package attack

import (
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/heavy"
)

// TestOrdinaryHeavyUsersSucceed is the counterpart of the attacks: the limits that stop a greedy user must refuse no
// ordinary program.
func TestOrdinaryHeavyUsersSucceed(t *testing.T) {
	harness.Require(t)
	t.Parallel()
	for _, roundTrip := range []time.Duration{0, heavy.Distance} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			harness.Parallel(t, harness.Busy)
			app := heavy.Start(t, harness.Binary(t), roundTrip)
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
