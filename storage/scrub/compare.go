package scrub

import (
	"context"
	"fmt"
	"slices"
	"time"

	"mainstem/internal/tasks"
	"mainstem/storage/datadir"
)

// slowNodeTime is how long a node may need for a checksum in addition to the time for reading the
// range.
const slowNodeTime = 30 * time.Second

// compareAll compares the checksums of this node with those of the other members until ctx ends.
func (s *Scrubber) compareAll(ctx context.Context, members func() []Member) {
	for tasks.Sleep(ctx, s.cfg.Poll) == nil {
		s.compare(members())
	}
}

func (s *Scrubber) compare(members []Member) {
	var damage *datadir.Damage
	s.mu.Lock()
	for _, l := range s.checksums {
		if d := s.compareRange(l, members); d != nil {
			damage = d
		}
	}
	s.mu.Unlock()
	if damage != nil {
		s.cfg.Health.ReportDivergence(*damage)
	}
}

// compareRange returns the damage if this node differs from a majority. The caller holds mu.
func (s *Scrubber) compareRange(l *localChecksum, members []Member) *datadir.Damage {
	if l.complete {
		return nil
	}
	sums := checksumsAt(members, l.Index)
	sums[s.cfg.NodeID] = l.Sum
	var voters []string
	for _, m := range members {
		if m.Voter {
			voters = append(voters, m.ID)
		}
	}
	c := compareChecksums(sums, voters)
	l.result, l.checksums, l.complete = c.result, sums, c.complete
	// Without a majority, wait for the missing checksums first. They may still form one.
	waited := s.cfg.Now().Sub(l.at) >= slowNodeTime
	if c.result == minority || c.result == noMajority && (c.complete || waited) {
		s.logDifference(l, c.damaged)
	}
	if c.complete {
		s.metrics.ranges.WithLabelValues(resultNames[c.result]).Inc()
	}
	if !slices.Contains(c.damaged, s.cfg.NodeID) {
		return nil
	}
	return &datadir.Damage{
		What:  fmt.Sprintf("the database of this node differs from that of a majority at log index %d", l.Index),
		Index: l.Index, Range: l.describeRange(),
	}
}

// logDifference logs and counts a difference once. damaged is empty if no majority has the same
// checksum.
func (s *Scrubber) logDifference(l *localChecksum, damaged []string) {
	if l.logged {
		return
	}
	l.logged = true
	s.metrics.differences.Inc()
	log := s.cfg.Log.With("index", l.Index, "range", l.describeRange())
	if len(damaged) > 0 {
		log.Error("the databases of some nodes differ from that of a majority; these nodes stop serving reads",
			"nodes", damaged)
		return
	}
	log.Error("the databases of the nodes differ, and no majority has the same data; find the damaged node and re-sync it",
		"checksums", fmt.Sprint(l.checksums))
}
