package cli

import (
	"cmp"
	"strings"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/doctor/triage"
)

// subscriptionHealth has the status fields that both the list and a single subscription report.
type subscriptionHealth struct {
	State         string // "" from a node older than 0.9.0
	Problems      []triage.Problem
	Pending       uint64 `json:"pending_streams"`
	Waiting       uint64 `json:"waiting_streams"`
	AbsentWorkers int    `json:"absent_workers"`
}

func (h subscriptionHealth) state() string {
	return cellText(strings.ReplaceAll(cmp.Or(h.State, "unknown"), "_", " "))
}

func (h subscriptionHealth) backlog() string {
	if h.Waiting == 0 {
		return withUnit(h.Pending, "stream")
	}
	return withUnit(h.Pending, "stream") + " (and " + withUnit(h.Waiting, "timer") + ")"
}

func ageOf(unixMilli int64) string { return cluster.FormatAge(time.Since(time.UnixMilli(unixMilli))) }
