package recovery

import (
	"time"

	"github.com/hashicorp/raft"

	"mainstem/storage/datadir"
	"mainstem/stream"
)

// Message keys and fencing tokens come from the replicated counter, and must not decrease when a cluster replaces another
// one. The new cluster cannot see the numbers of lost entries, or those of a cluster that began from the same data and was
// discarded. All clusters share only the clock, so the counter continues at the current time plus a fixed lead.

const (
	// branchLead exceeds the lead that the old counter can have from a wrong clock, or from a recovery by an earlier release.
	branchLead = time.Hour
	// branchSkipMin exceeds the numbers that lost entries have allocated while the counter did not follow the clock.
	branchSkipMin = 1 << 20
	// branchSkipPeriod is the number of milliseconds after which skips repeat, about 25 days.
	branchSkipPeriod = stream.BranchSkipMax / 2
)

// datedEntries returns the entries after the configuration of a new cluster: its stream.Branch, and the expiries.
func (e ending) datedEntries(v datadir.SoleVoter, now time.Time) []*raft.Log {
	envelope := stream.AppendToEnvelope(stream.NewEnvelope(nil), e.branch(stream.TimeOf(now)))
	_ = stream.SetTime(envelope, stream.TimeOf(now)) // It fails only for a damaged envelope.
	branch := &raft.Log{Index: v.Index + 1, Term: v.Term, Type: raft.LogCommand, Data: envelope}
	return append([]*raft.Log{branch}, e.expiryEntries(branch.Index+1, v.Term, now)...)
}

// branch returns the command that raises the counter to branchLead after now. If the counter is even further ahead, the skip
// grows with the time, so that the later of two recoveries from the same data still gets the higher numbers.
func (e ending) branch(now stream.Time) stream.Branch {
	if target := stream.LeastNumber(now.Add(branchLead)); e.counter < target {
		return stream.Branch{Skip: target - max(e.counter, stream.LeastNumber(now))}
	}
	return stream.Branch{Skip: branchSkipMin + uint64(now)%branchSkipPeriod}
}
