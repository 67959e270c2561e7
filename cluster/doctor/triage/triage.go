// Package triage decides what is wrong with a subscription, and puts it into words. The HTTP API sends the
// result, so the CLI, the doctor and the console show the same state and the same advice.
package triage

import (
	"cmp"
	"fmt"
	"time"

	"mainstem/cluster"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const (
	// RecentLoss is how long a loss of unhandled messages is a warning.
	RecentLoss = 24 * time.Hour
	// slowCall is the age from which a handler call is a problem. The alert MainstemStreamsStuck uses the same value.
	slowCall = 5 * time.Minute
)

// Kind names a problem, or the state of a subscription.
type Kind string

// The kinds, in the order in which problems are listed.
const (
	Paused      Kind = "paused"
	Failed      Kind = "failed" // a wake cannot be delivered
	NoWorkers   Kind = "no_workers"
	Failing     Kind = "failing" // the handler has reported an error
	WorkersDied Kind = "workers_died"
	Slow        Kind = "slow"
	Deferred    Kind = "deferred" // the handler waits, and has given a reason
	Lost        Kind = "lost"     // never a state
	Active      Kind = "active"   // never a problem
)

// Severity says how urgent a problem is. A Notice needs no action.
type Severity string

const (
	Notice   Severity = "notice"
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

// Problem is one finding about a subscription. It has neither stream names nor handler errors, because the overview
// of a cluster can be public.
type Problem struct {
	Kind     Kind     `json:"kind"`
	Severity Severity `json:"severity"`
	Text     string   `json:"text"`
	Fix      string   `json:"fix"` // Commands are in backticks.
}

// IsFailure reports whether the problem is one of attempts that are being retried.
func (p Problem) IsFailure() bool {
	return p.Kind == Failing || p.Kind == WorkersDied || p.Kind == Failed && p.Severity != Notice
}

// Source reads the consumer groups in the local database. *fsm.Machine implements it and documents the methods.
type Source interface {
	EachWorker(number uint64, visit func(*subs.Worker) bool) error
	EachLinkError(number uint64, prefix string, visit func(name stream.Name, text string) bool) error
	Link(number uint64, name stream.Name) (link subs.LinkInfo, ok bool, err error)
}

// Diagnosis is the result for one subscription.
type Diagnosis struct {
	State    Kind      // the first problem that affects the processing now, or Active
	Problems []Problem // most urgent first
	Workers  subs.Attendance
}

// Of examines a subscription. It reads the workers of a busy subscription, and up to sampledStreamsMax failing
// streams. source is nil without consumer groups. webhookError is the leader's last error, or "" if it is unknown.
func Of(s *subs.Subscription, source Source, webhookError string, now stream.Time) (d Diagnosis, err error) {
	var causes failureCauses
	if source != nil {
		if d.Workers, err = s.Attendance(source.EachWorker, now); err != nil {
			return d, err
		}
		if causes, err = sampleFailures(s, source); err != nil {
			return d, err
		}
	}
	if s.IsPaused() {
		d.add(Paused, Notice, "Paused for "+formatAge(s.PausedAt, now)+".",
			"Workers wait until you resume it, for example with `mainstem subscription resume ID`. TTLs and retention keep removing data.")
	}
	if s.Failed {
		d.addFailedDelivery(s, webhookError)
	}
	d.addMissingWorkers(s, now)
	d.addFailures(causes)
	if since := d.Workers.RunningSince; since != 0 && age(since, now) >= slowCall {
		d.add(Slow, Warning, "A handler call has been running for "+formatAge(since, now)+".",
			"If it hangs, restart its worker. The messages of its running calls are then delivered again.")
	}
	if n := s.Group.DeferredLinks; n > 0 {
		d.State, d.Problems = cmp.Or(d.State, Deferred), append(d.Problems, Deferral(n))
	}
	d.State = cmp.Or(d.State, Active)
	if s.Lost.At != 0 {
		d.Problems = append(d.Problems, Loss(s.Lost.Bytes, age(s.Lost.At, now)))
	}
	return d, nil
}

// StateIn returns the state of a subscription as far as it concerns one of its streams. It reads nothing.
func StateIn(s *subs.Subscription, l subs.Link, now stream.Time) Kind {
	switch {
	case s.IsPaused():
		return Paused
	case s.Failed:
		return Failed
	case s.UnattendedSince(now) != 0:
		return NoWorkers
	case l.Hold == subs.Leased && !l.IsFailing() && age(l.At, now) >= slowCall:
		return Slow
	case l.IsDeferred:
		return Deferred
	}
	return cmp.Or(CauseOf(l.Work), Active)
}

// Deferral describes the streams that wait with a reason. It is a Notice, because the handler has chosen to wait.
func Deferral(streams int) Problem {
	return Problem{Kind: Deferred, Severity: Notice,
		Text: "The handler has deferred " + countStreams(streams) + " because of an error.",
		Fix:  "Later messages wait too. If the error persists, remove its cause."}
}

// Loss describes the unhandled data that a TTL or retention has removed, most recently some time ago.
func Loss(bytes uint64, ago time.Duration) Problem {
	p := Problem{Kind: Lost, Severity: Warning,
		Text: fmt.Sprintf("A TTL or retention removed %s of unhandled data, most recently %s ago.",
			cluster.FormatBytes(int64(bytes)), cluster.FormatAge(ago)),
		Fix: "Let the workers catch up, and raise the TTL or the retention above their longest outage."}
	if ago >= RecentLoss {
		p.Severity = Notice
	}
	return p
}

// DeliveryFails reports whether a wake is being retried. Without work, no delivery would end an earlier failure.
func DeliveryFails(s *subs.Subscription) bool { return s.Failed && (s.Pending > 0 || s.WakeID != "") }

func (d *Diagnosis) add(kind Kind, severity Severity, text, fix string) {
	d.State = cmp.Or(d.State, kind)
	d.Problems = append(d.Problems, Problem{kind, severity, text, fix})
}

func (d *Diagnosis) addFailedDelivery(s *subs.Subscription, webhookError string) {
	severity := Notice
	if DeliveryFails(s) {
		severity = Critical
	}
	reason := cmp.Or(s.FailureReason(webhookError), "the leader reports the reason after its next attempt")
	d.add(Failed, severity, fmt.Sprintf("Delivery is failing (attempt %d): %s", s.Retries, reason),
		"Repair the receiver or the wake stream. Mainstem keeps retrying until you run `mainstem subscription pause ID`.")
}

func (d *Diagnosis) addMissingWorkers(s *subs.Subscription, now stream.Time) {
	switch since := s.WithoutWorkersSince(now); {
	case since == 0:
	case s.IsPaused():
		d.add(NoWorkers, Warning, "It has no workers, so its backlog will still wait after a resume.",
			"Start the workers before you resume it.")
	default:
		d.add(NoWorkers, Critical, "No worker has taken work for "+formatAge(since, now)+".", "Check that the workers are running.")
	}
}

func age(since, now stream.Time) time.Duration { return time.Duration(now-since) * time.Millisecond }

func formatAge(since, now stream.Time) string { return cluster.FormatAge(age(since, now)) }
