package bench

import (
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
	"mainstem/test/heavy"
)

// The servers for heavy users.
const (
	withLogins       = "Mainstem, three nodes with logins"
	withLoginsFar    = "Mainstem, three nodes with logins, 30 ms apart"
	withoutShares    = "version 0.1.0"
	withoutSharesFar = withoutShares + ", 30 ms apart"
)

func heavySection() section {
	s := section{title: "Heavy users", text: "Each program sends all its requests to a follower, with one login token, while " +
		"another user reads.\nVersion 0.1.0 (commit " + heavy.Release + ") has no limits for users. A program should take at most " +
		"1.2 times as long as with that version."}
	for _, p := range heavy.Programs() {
		run := func(t *testing.T, r running, _ bench.Config) (*bench.Result, error) {
			took, err := r.app.Run(t, p)
			return &bench.Result{OK: true, Rates: map[string]float64{"ms": took.Seconds() * 1000}}, err
		}
		s.rows = append(s.rows, row{name: "heavy user: " + p.Name, run: run, values: []value{rate("ms")}, ownBaseline: true,
			servers: []string{withLogins, withoutShares, withLoginsFar, withoutSharesFar}})
	}
	return s
}

// appStarter starts a release, or today's program for "".
func appStarter(release string, roundTrip time.Duration) startFunc {
	return func(t *testing.T) running {
		program := ""
		if release != "" {
			_, program = harness.BuildRelease(t, release)
		}
		return running{app: heavy.Start(t, program, roundTrip)}
	}
}
