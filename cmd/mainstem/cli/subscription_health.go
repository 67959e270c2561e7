package cli

import (
	"fmt"
	"time"

	"mainstem/cluster"
)

// slowCall is the age from which a handler call is reported as a problem. The console uses the same value.
const slowCall = 5 * time.Minute

// subscriptionHealth has the status fields that both the list and a single subscription report. Times are Unix
// milliseconds, and 0 if they do not apply.
type subscriptionHealth struct {
	Status          string
	LastError       string `json:"last_error"`
	Pending         uint64 `json:"pending_streams"`
	Failing         uint64 `json:"failing_streams"`
	Waiting         uint64 `json:"waiting_streams"`
	AbsentWorkers   int    `json:"absent_workers"`
	PausedAt        int64  `json:"paused_at"`
	UnattendedSince int64  `json:"unattended_since"`
	RunningSince    int64  `json:"running_since"`
	LostBytes       int64  `json:"lost_bytes"`
	LostAt          int64  `json:"lost_at"`
}

// state adds the state of the workers to the protocol's status, which covers only the delivery of wakes.
func (h subscriptionHealth) state() string {
	switch {
	case h.PausedAt != 0:
		return "paused"
	case h.Status != "active":
		return h.Status
	case h.UnattendedSince != 0:
		return "no workers"
	case h.Failing > 0:
		return "failing"
	case h.hasSlowCall():
		return "slow"
	}
	return h.Status
}

// problems returns what needs an operator's attention, most urgent first.
func (h subscriptionHealth) problems() (lines []string) {
	add := func(applies bool, format string, args ...any) {
		if applies {
			lines = append(lines, fmt.Sprintf(format, args...))
		}
	}
	add(h.PausedAt != 0, "Paused for %s. Continue with `mainstem subscription resume`.", ageOf(h.PausedAt))
	add(h.LastError != "", "Delivery is failing: %s", cellText(h.LastError))
	add(h.UnattendedSince != 0, "No worker has taken work for %s. Check that the workers are running.", ageOf(h.UnattendedSince))
	add(h.hasSlowCall(), "A handler call has been running for %s, and may be hanging.", ageOf(h.RunningSince))
	add(h.LostAt != 0, "A TTL or retention removed %s of unhandled data, most recently %s ago.",
		cluster.FormatBytes(h.LostBytes), ageOf(h.LostAt))
	failing := "The handler is failing on %s."
	if h.UnattendedSince != 0 { // Expired leases count too.
		failing = "The last attempt failed or lost its worker on %s."
	}
	add(h.Failing > 0, failing, withUnit(h.Failing, "stream"))
	return lines
}

func (h subscriptionHealth) backlog() string {
	if h.Waiting == 0 {
		return withUnit(h.Pending, "stream")
	}
	return withUnit(h.Pending, "stream") + " (and " + withUnit(h.Waiting, "timer") + ")"
}

func (h subscriptionHealth) hasSlowCall() bool {
	return h.RunningSince != 0 && time.Since(time.UnixMilli(h.RunningSince)) >= slowCall
}

func ageOf(unixMilli int64) string { return cluster.FormatAge(time.Since(time.UnixMilli(unixMilli))) }
