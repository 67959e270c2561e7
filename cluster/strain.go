package cluster

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"mainstem/internal/conditions"
)

const (
	// strainWindow is the time for which an event counts.
	strainWindow = 2 * time.Minute
	// pauseMin is the delay of a timer from which the process counts as paused. It is half of the default election timeout.
	pauseMin = 250 * time.Millisecond

	// The numbers of events in strainWindow that are a notice. A rolling restart stays below them.
	pausesNotice, electionsNotice, crashesNotice = 5, 5, 3
	// The numbers that are an advice. A process with so many pauses has missed half of its timers.
	pausesAdvice, electionsAdvice, crashesAdvice = 60, 20, 10
)

// strain counts events that are harmless alone, and a cause of trouble if they repeat. A busy machine or a test of
// failures also causes them, so they never make the cluster unhealthy.
type strain struct {
	mu        sync.Mutex // guards the fields below
	pauses    events
	elections events
	term      uint64            // of the last known leader
	crashes   map[string]events // by member
}

// events has the times of the events in strainWindow, in ascending order.
type events []time.Time

func (e events) recent() events {
	for len(e) > 0 && time.Since(e[0]) > strainWindow {
		e = e[1:]
	}
	return e
}

func (e events) plusNow() events { return append(e.recent(), time.Now()) }

// faults returns f, with the number of events after its cause, if there are enough of them.
func (e events) faults(notice, advice int, f conditions.Fault) []conditions.Fault {
	n := len(e.recent())
	if n < notice {
		return nil
	}
	if n >= advice {
		f.Severity = conditions.Advice
	}
	f.Cause = fmt.Sprintf("%s %d times in the last %.0f minutes", f.Cause, n, strainWindow.Minutes())
	return []conditions.Fault{f}
}

// observeTimer records by how much a timer was late.
func (s *strain) observeTimer(delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delay >= pauseMin {
		s.pauses = s.pauses.plusNow()
	}
}

// observeLeader records the leader of a term, which can be "".
func (s *strain) observeLeader(leader string, term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if leader == "" || term == s.term {
		return
	}
	if s.term != 0 {
		s.elections = s.elections.plusNow()
	}
	s.term = term
}

// observeReport records a crash if a member has a new process, and the previous one had not announced its stop.
// A process at another address can be a clone, whose reports alternate with those of the original.
func (s *strain) observeReport(before, next report) {
	if before.Started.IsZero() || next.Started.IsZero() || next.Started.Equal(before.Started) || before.leaving() ||
		next.PeerAddr != before.PeerAddr {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.crashes == nil {
		s.crashes = map[string]events{}
	}
	s.crashes[next.NodeID] = s.crashes[next.NodeID].plusNow()
}

func (s *strain) watch(list *conditions.List) {
	watch := func(k *conditions.Kind, find func() []conditions.Fault) {
		list.Watch(k, func() []conditions.Fault {
			s.mu.Lock()
			defer s.mu.Unlock()
			return find()
		})
	}
	watch(conditions.ProcessStarved, func() []conditions.Fault {
		return s.pauses.faults(pausesNotice, pausesAdvice, conditions.Fault{Cause: fmt.Sprintf("it has paused for more than %s", pauseMin)})
	})
	watch(conditions.ElectionsRepeat, func() []conditions.Fault {
		return s.elections.faults(electionsNotice, electionsAdvice, conditions.Fault{Cause: "a leader was elected", IsOfCluster: true})
	})
	watch(conditions.MemberRestarts, func() (faults []conditions.Fault) {
		maps.DeleteFunc(s.crashes, func(_ string, e events) bool { return len(e.recent()) == 0 })
		for _, id := range slices.Sorted(maps.Keys(s.crashes)) {
			f := conditions.Fault{Subject: id, Cause: id + " has started without an orderly stop", IsOfCluster: true}
			faults = append(faults, s.crashes[id].faults(crashesNotice, crashesAdvice, f)...)
		}
		return faults
	})
}
