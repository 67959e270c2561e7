package wire

import (
	"time"

	"mainstem/cluster/doctor"
	"mainstem/cluster/vitals"
)

// Overview has the totals and the recent history of all members.
type Overview struct {
	Streams     *int64  `json:"streams"` // nil until the first count has ended
	StoredBytes int64   `json:"stored_bytes"`
	StepSeconds float64 `json:"step_seconds"` // between two points of History
	History     []Point `json:"history"`      // oldest first

	Events       []Event            `json:"events"`                // newest first
	Backups      []Backup           `json:"backups"`               // the last one of each member, newest first
	ClockOffsets map[string]float64 `json:"clock_offsets_seconds"` // of the other members
	JoinAddress  string             `json:"join_address,omitempty"`
	JoinFlags    []string           `json:"join_flags,omitempty"` // that a new node needs to admit clients and members like this one
	Missing      []string           `json:"missing"`              // members that did not respond

	Failing *doctor.FailingSubscriptions `json:"failing_subscriptions"`

	Limits  []vitals.Use   `json:"limits"`       // of the member with the highest use
	Refused []vitals.Tally `json:"most_refused"` // by limits, of all members, the highest count first
}

// Top has the busiest and the most refused clients, streams and folders of all members.
type Top struct {
	vitals.Top
	Missing []string `json:"missing"` // members that did not respond, or are older than version 0.9.0
}

// Point is the activity of all members during one step.
type Point struct {
	AppendsPerSecond float64 `json:"appends_per_second"`
	LiveReaders      float64 `json:"live_readers"`
	P99Seconds       float64 `json:"p99_seconds,omitempty"` // of appends; 0 if there were none
}

// Event is a change of a member.
type Event struct {
	At   time.Time `json:"at"`
	Node string    `json:"node"`
	Kind string    `json:"kind"`
	Term uint64    `json:"term,omitempty"` // of EventElected
}

// The kinds of events.
const (
	EventStarted     = "started"
	EventElected     = "elected"
	EventUnreachable = "unreachable"
	EventReachable   = "reachable"
)

// Backup is a complete backup.
type Backup struct {
	ID      string    `json:"id"`
	Node    string    `json:"node"`
	Index   uint64    `json:"index"`
	TakenAt time.Time `json:"taken_at"`
}
