package scrub

import (
	"context"
	"time"

	"mainstem/internal/tasks"
	"mainstem/stream"
)

// ProposeRanges proposes ChecksumRange commands until ctx ends. Each command selects the range of
// keys after the previous one. ProposeRanges must run on the leader only.
func (s *Scrubber) ProposeRanges(ctx context.Context, members func() []Member,
	propose func(context.Context, stream.Command) error) {
	for ctx.Err() == nil {
		from, wait := s.nextRange()
		if tasks.Sleep(ctx, wait) != nil {
			return
		}
		if len(members()) < 2 { // no other replica to compare with
			_ = tasks.Sleep(ctx, s.cfg.Poll)
			continue
		}
		previous := s.newestIndex()
		if err := propose(ctx, stream.ChecksumRange{From: from, Bytes: uint64(s.cfg.RangeBytes)}); err != nil {
			s.cfg.Log.Debug("the scrub could not propose a range", "err", err)
			_ = tasks.Sleep(ctx, s.cfg.Poll)
			continue
		}
		s.awaitChecksums(ctx, previous, members)
	}
}

// nextRange returns the first key of the next range, and the time until it is due. A pass has no
// pauses between its ranges.
func (s *Scrubber) nextRange() (from string, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.checksums); n > 0 && s.checksums[n-1].next != "" {
		return s.checksums[n-1].next, 0
	}
	due := s.comparisonStarted.Add(s.cfg.Interval)
	if s.comparisonStarted.IsZero() {
		due = s.created.Add(s.cfg.Interval / firstPassDivisor)
	}
	return "", max(0, due.Sub(s.cfg.Now()))
}

// newestIndex returns the log index of the newest checksum of this node, or 0.
func (s *Scrubber) newestIndex() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.checksums) == 0 {
		return 0
	}
	return s.checksums[len(s.checksums)-1].Index
}

// awaitChecksums waits until this node has a checksum that is newer than previous, and all
// reachable members have sent theirs. It stops waiting when a healthy node should have been ready.
func (s *Scrubber) awaitChecksums(ctx context.Context, previous uint64, members func() []Member) {
	readTime := time.Duration(float64(s.cfg.RangeBytes) / float64(s.cfg.BytesPerSecond) * float64(time.Second))
	for deadline := s.cfg.Now().Add(2*readTime + slowNodeTime); tasks.Sleep(ctx, s.cfg.Poll) == nil; {
		index := s.newestIndex()
		if !s.cfg.Now().Before(deadline) || index > previous && s.haveChecksums(index, members()) {
			return
		}
	}
}

// haveChecksums reports whether all reachable members have sent their checksum for a log index.
func (s *Scrubber) haveChecksums(index uint64, members []Member) bool {
	sums := checksumsAt(members, index)
	for _, m := range members {
		if _, ok := sums[m.ID]; m.Reachable && m.ID != s.cfg.NodeID && !ok {
			return false
		}
	}
	return true
}
