package stream

import (
	"slices"
	"time"
)

// ClockRepairMin is the time by which the log must be ahead before RepairClock has an effect. The clocks
// catch up with a smaller difference.
const ClockRepairMin = 10 * time.Second

// RepairClock sets the time of the log back to the time of its envelope. It is the only way in which
// this time decreases. It changes no stream.
//
// Bound: SessionsMax sessions.
type RepairClock struct{}

func (RepairClock) kind() commandKind { return kindRepairClock }
func (RepairClock) streamName() Name  { return "" }

// EnvelopeRepairsClock reports whether an envelope contains RepairClock.
func EnvelopeRepairsClock(envelope []byte) bool {
	_, rest, err := ParseHeader(envelope)
	for err == nil && len(rest) > 0 {
		var command []byte
		if command, rest, err = cutCommand(rest); len(command) > 0 && commandKind(command[0]) == kindRepairClock {
			return true
		}
	}
	return false
}

// EarlierClockRepairs is the number of steps that ClockRepairs keeps in addition to the last one.
const EarlierClockRepairs = 3

// ClockRepair is one step back of the time of the log.
type ClockRepair struct{ From, To Time }

// ClockRepairs contains the steps back of the time of the log. The zero value means that there was none.
//
// A node cannot tell whether the clocks were ahead before the step, or are behind since then. Adjust
// gives stored times a meaning with which nothing expires early in both cases.
type ClockRepairs struct {
	From, To Time                             // the last step
	Earlier  [EarlierClockRepairs]ClockRepair // oldest first; unused elements are zero
}

// Then returns r with a further step. The earlier steps remain separate: one step with the highest From
// would protect nothing from a slow clock for as long as a fast clock was once ahead.
func (r ClockRepairs) Then(from, to Time) ClockRepairs {
	steps := append(r.Earlier[:], ClockRepair{r.From, r.To})
	// The oldest step that the log has passed is dropped, or else the shortest one.
	drop := slices.IndexFunc(steps, func(s ClockRepair) bool { return s.From <= to })
	if drop < 0 {
		drop = 0
		for i, s := range steps {
			if s.From-s.To < steps[drop].From-steps[drop].To {
				drop = i
			}
		}
	}
	next := ClockRepairs{From: from, To: to}
	for i, s := range slices.Delete(steps, drop, drop+1) {
		// A clock that jumps to s.From also skips the times since the new step.
		next.Earlier[i] = ClockRepair{s.From, min(s.To, to)}
	}
	return next
}

// Peak returns the latest time from which the log was set back.
func (r ClockRepairs) Peak() Time {
	peak := r.From
	for _, s := range r.Earlier {
		peak = max(peak, s.From)
	}
	return peak
}

// Adjust returns the time from which the age of an event counts, given its stored time.
//
//   - A time after now was stored before the step. The event is at least as old as the step.
//   - When the log has reached From again, the clocks may have been behind and have jumped forward.
//     A time between To and From then counts as From, so that the jump does not add to the age.
//     This applies to each step.
//
// Stored times of appends can decrease at a step. An append is nevertheless at least as old as each
// later one, so that retention can remove all appends before one that is old enough.
func (r ClockRepairs) Adjust(stored, now Time) Time {
	switch {
	case r == ClockRepairs{}:
		return stored
	case stored > now:
		return r.To
	}
	for _, s := range r.Earlier {
		stored = s.skip(stored, now)
	}
	return ClockRepair{r.From, r.To}.skip(stored, now)
}

// skip returns From for a time within the step, once the log has reached From again.
func (s ClockRepair) skip(stored, now Time) Time {
	if now >= s.From && stored >= s.To {
		return max(stored, s.From)
	}
	return stored
}

// AdjustState returns s, or a copy with adjusted times. It only postpones a deadline: nodes serve a
// stream without the log until its stored deadline.
func (r ClockRepairs) AdjustState(s *State, now Time) *State {
	if s == nil || r == (ClockRepairs{}) {
		return s
	}
	if s.Lifetime.kind == lifetimeTTL && s.Deadline != 0 {
		usedAt := s.Deadline - Time(s.Lifetime.ttl)*1000
		if at := r.Adjust(usedAt, now); at > usedAt {
			next := *s
			next.Deadline, s = s.Lifetime.deadline(at), &next
		}
	}
	if s.IDs != nil {
		next := *s
		next.IDs, s = s.IDs.adjusted(r, now), &next
	}
	if s.IsCompacted() && s.Compaction.RetentionStart > now {
		next := *s
		next.editCompaction().RetentionStart, s = r.To, &next
	}
	return s
}

// Reschedule returns the commands that bring forward what a stream has scheduled before a clock repair:
// the end of its TTL, the next trim, and the next step of compaction.
func (s *State) Reschedule(name Name, now Time, compact Compact) (commands []Command) {
	if s.Lifetime.kind == lifetimeTTL && s.Deadline > s.Lifetime.deadline(now) &&
		(s.Deadline != s.HeldUntil || s.HeldUntil > s.Lifetime.deadline(now).Add(s.Lifetime.ReadMargin())) {
		commands = append(commands, Touch{name})
	}
	if s.TrimAt > now+s.Retention.maxAge()+s.Retention.trimPeriod() || s.IDs != nil && max(s.IDs.OpenFirst.At, s.IDs.SealedLast.At) > now {
		commands = append(commands, Trim{Name: name})
	}
	if s.IsCompacted() && s.Compaction.DueAt > now+compactDelayMax {
		compact.Name = name
		commands = append(commands, compact)
	}
	return commands
}
