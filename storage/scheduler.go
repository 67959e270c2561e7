package storage

import "github.com/cockroachdb/pebble/v2"

// compactionScheduler is the default scheduler of Pebble without its ticker, which wakes an idle node ten times
// per second. A compaction waits only while others run, and the end of each one starts those that wait.
type compactionScheduler struct {
	*pebble.ConcurrencyLimitScheduler
}

func newCompactionScheduler() compactionScheduler {
	return compactionScheduler{pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()}
}

// UpdateGetAllowedWithoutPermission is called after each flush, which can raise the number of concurrent
// compactions. Done starts those that wait. It needs a lock that the caller holds.
func (s compactionScheduler) UpdateGetAllowedWithoutPermission() {
	go func() {
		if granted, grant := s.TrySchedule(); granted {
			grant.Done()
		}
	}()
}
