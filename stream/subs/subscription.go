package subs

import (
	"cmp"
	"math"
	"time"

	"mainstem/stream"
)

// Phase is the state of the current wake. It is stored: only add phases at the end.
type Phase uint8

const (
	Idle      Phase = iota // no wake is in flight
	Sending                // webhook: the leader sends the wake
	Retrying               // webhook: the leader sends the wake again at NextAttempt
	Accepted               // webhook: the handler has accepted the wake and may call back
	Announced              // pull-wake: the event is in the wake stream
	Claimed                // pull-wake: a worker holds the lease
)

// Subscription is the state of a subscription without its links. A published Subscription is never
// changed, only replaced.
type Subscription struct {
	ID        ID
	Number    uint64 // allocated by Create and never reused
	Config    Config // without Streams, which are stored as links
	Hash      string // hash of the complete configuration at the creation
	FirstURL  string `json:",omitempty"` // the URL in Hash, if SetWebhook has changed it
	BaseURL   string // base URL of the streams that the creator used
	CreatedAt stream.Time
	Owner     string `json:",omitempty"` // the client that created it, if a quota applied

	RequiresSubscribe bool        `json:",omitempty"` // has no effect, but is part of what older releases stored
	PausedAt          stream.Time `json:",omitempty"`
	LeaseChange       LeaseChange `json:",omitzero"`

	Generation  uint64      // number of the last wake; lower generations are fenced
	WakeID      string      `json:",omitempty"` // ID of the wake in flight; "" for none
	Phase       Phase       `json:",omitempty"`
	Holder      string      `json:",omitempty"` // the worker that holds the claim
	LeaseUntil  stream.Time `json:",omitempty"` // 0 for no lease
	Retries     uint32      `json:",omitempty"` // consecutive failed deliveries
	NextAttempt stream.Time `json:",omitempty"` // after a failure; 0 means now
	Failed      bool        `json:",omitempty"` // the last delivery failed, and another one is scheduled
	NotBefore   stream.Time `json:",omitempty"` // start of the last wake plus Config.MinInterval; 0 without one

	Pending      uint64      `json:",omitempty"` // number of links with data after their cursor
	PendingSince stream.Time `json:",omitempty"` // no link has waited longer; see Rounds
	Trigger      stream.Name `json:",omitempty"` // the stream that became pending last
	OfferedSince stream.Time `json:",omitempty"` // see offersWork
	Lost         Loss        `json:",omitzero"`
	Queue        Queue       `json:",omitzero"`
	Rounds       Rounds      `json:",omitzero"`
	Group        Group       `json:",omitzero"`
	Names        NameIndex   `json:",omitzero"`

	Linking    bool        `json:",omitempty"` // existing streams are still being linked by pattern
	LinkedUpTo stream.Name `json:",omitempty"` // the last stream that was checked for this
	FromStart  bool        `json:",omitempty"` // while Linking: the existing streams are linked at their start
	Deleted    bool        `json:",omitempty"` // the links are still being removed
	Visited    uint64      `json:",omitempty"` // streams that the current steps have processed

	Changing       *PatternChange `json:",omitempty"` // never changed, only replaced
	FormerPatterns []string       `json:",omitempty"` // their hashes, latest first
}

// hasConfig reports whether c is the configuration of the subscription. The hash cannot follow a new
// URL, because it also covers the streams of the creation. Once an operator has changed the lease period, any period matches:
// workers repeat theirs at each start. After a change of the patterns, old and new workers must both start, and neither can
// compare the rest with the subscription itself, so only what they get must match.
func (s *Subscription) hasConfig(c Config) bool {
	isSameURL := c.URL == s.Config.URL
	if len(s.FormerPatterns) > 0 {
		return isSameURL && c.WakeOn == s.Config.WakeOn && s.HasHadPatterns(c.Patterns())
	}
	c.URL = cmp.Or(s.FirstURL, c.URL)
	c.LeaseTTL = cmp.Or(s.LeaseChange.FirstTTL, c.LeaseTTL)
	return isSameURL && c.Hash() == s.Hash
}

// hasSteps reports whether the subscription needs a Continue.
func (s *Subscription) hasSteps() bool {
	return s.Deleted || s.Linking || s.Changing != nil || s.Queue.IsWalking()
}

// Status returns the status of §6.3.
func (s *Subscription) Status() string {
	if s.Failed {
		return "failed"
	}
	return "active"
}

// FailureReason returns why the last delivery failed, or "" if it did not. webhookError is the error
// that the leader has recorded, or "".
func (s *Subscription) FailureReason(webhookError string) string {
	switch {
	case !s.Failed:
		return ""
	case s.Config.Kind == PullWake:
		return "the wake stream is missing, closed or not JSON"
	}
	return webhookError
}

// Task is a command that the leader must propose for a subscription.
type Task uint8

const (
	NoTask           Task = iota
	TaskContinue          // Continue
	TaskWake              // StartWake
	TaskRetry             // RetryDelivery
	TaskExpireLease       // ExpireLease
	TaskRunDeadlines      // RunDeadlines
)

// NextTask returns the next task and the time at which it is due. While a delivery is in progress,
// only the end of the lease is due, because the node that started the delivery reports its result.
func (s *Subscription) NextTask() (task Task, at stream.Time) {
	task, at = s.nextWakeTask()
	if task == NoTask && s.Names.IsFilling {
		return TaskContinue, 0
	}
	if g := &s.Group; g.Held+g.Busy > 0 && (task == NoTask || g.Due < at) {
		return TaskRunDeadlines, g.Due
	}
	return task, at
}

func (s *Subscription) nextWakeTask() (task Task, at stream.Time) {
	switch {
	case s.hasSteps():
		return TaskContinue, 0
	case s.WakeID == "":
		if s.needsWake() {
			return TaskWake, max(s.NextAttempt, s.NotBefore)
		}
	case s.Phase == Retrying:
		return TaskRetry, s.NextAttempt
	case s.LeaseUntil != 0:
		return TaskExpireLease, s.LeaseUntil
	}
	return NoTask, 0
}

// startWake starts a new generation.
func (s *Subscription) startWake(now stream.Time, wakeID string, phase Phase) {
	if s.Config.MinInterval > 0 {
		s.NotBefore = now.Add(s.Config.MinInterval)
	}
	s.Generation++
	s.WakeID, s.Phase, s.Holder = wakeID, phase, ""
	s.LeaseUntil, s.NextAttempt, s.LeaseChange.WakeTTL = 0, 0, 0
}

// endWake removes the wake, its worker and its lease.
func (s *Subscription) endWake() {
	s.WakeID, s.Phase, s.Holder = "", Idle, ""
	s.LeaseUntil, s.NextAttempt, s.LeaseChange.WakeTTL = 0, 0, 0
}

// extendLease starts or extends the lease.
func (s *Subscription) extendLease(now stream.Time) { s.LeaseUntil = now.Add(s.wakeTTL()) }

// limitTimes brings forward the times that were computed before a clock repair. It changes nothing
// while the time of the log does not decrease.
func (s *Subscription) limitTimes(now stream.Time) {
	s.LeaseChange.Until = min(s.LeaseChange.Until, now.Add(LeaseTTLMax))
	s.LeaseUntil = min(s.LeaseUntil, now.Add(s.wakeTTL()))
	s.PausedAt, s.OfferedSince, s.Group.FetchedAt = min(s.PausedAt, now), min(s.OfferedSince, now), min(s.Group.FetchedAt, now)
	s.NotBefore = min(s.NotBefore, now.Add(s.Config.MinInterval))
	s.PendingSince, s.Rounds.Since, s.Rounds.NextSince = min(s.PendingSince, now), min(s.Rounds.Since, now), min(s.Rounds.NextSince, now)
	if s.NextAttempt > now.Add(Backoff(math.MaxUint32, JitterMax)) {
		s.NextAttempt = now
	}
}

// resetFailures is called after a successful delivery.
func (s *Subscription) resetFailures() { s.Failed, s.Retries, s.NextAttempt = false, 0, 0 }

// scheduleRetry schedules the next delivery after a failure.
func (s *Subscription) scheduleRetry(now stream.Time, jitter int) {
	s.NextAttempt = now.Add(Backoff(s.Retries, jitter))
	s.Failed, s.LeaseUntil = true, 0
	s.Retries++
}

// expireLease ends a wake whose lease has expired. If the webhook has not accepted the wake, this
// counts as a failed delivery, so that a receiver that does not respond is not called without a
// delay.
func (s *Subscription) expireLease(now stream.Time, jitter int) {
	unsent := s.Phase == Sending
	s.endWake()
	if unsent {
		s.scheduleRetry(now, jitter)
	}
}

func (s *Subscription) leaseExpired(now stream.Time) bool {
	return s.LeaseUntil != 0 && now >= s.LeaseUntil
}

// addPending is called when a link becomes pending.
func (s *Subscription) addPending(now stream.Time, name stream.Name) {
	if s.Pending == 0 {
		s.PendingSince = now
	}
	s.Pending++
	s.Trigger = name
}

// removePending is called when a link is no longer pending.
func (s *Subscription) removePending() {
	s.Pending--
	if s.Pending == 0 {
		s.PendingSince, s.Trigger, s.Queue.Head = 0, "", s.Queue.Last
	}
}

// Limits of the delay between deliveries (§7.1).
const (
	backoffMin = time.Second
	backoffMax = time.Minute
	// JitterMax is the maximum change of a delay in thousandths.
	JitterMax = 200
)

// Backoff returns the delay before the next delivery after a number of earlier failures. jitter is
// in thousandths and is part of the command. The result is replicated, so it must not change with package backoff.
func Backoff(failures uint32, jitter int) time.Duration {
	pause := backoffMax
	if failures < 6 { // 1 s, 2 s, … 32 s
		pause = backoffMin << failures
	}
	jitter = max(-JitterMax, min(JitterMax, jitter))
	return pause + pause*time.Duration(jitter)/1000
}
