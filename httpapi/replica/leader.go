package replica

import (
	"context"
	"errors"
	"time"

	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// leaderTimeoutMin is how long a read tries to reach a leader after NoLeaderGrace has passed
// without one.
const leaderTimeoutMin = 100 * time.Millisecond

// cutOffElections is the number of elections on slow disks that end no live read.
const cutOffElections = 3

var errIsolated = errors.New("this node has no contact with a leader")

// WaitUntilCurrent waits until the local database contains everything that was committed before the call. It returns
// problem.NoLeader if no leader responds in time or if ctx ends.
func (r *Replica) WaitUntilCurrent(ctx context.Context) error {
	if r.cfg.Consensus.IsCurrent() {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	progress := r.cfg.Cluster.LeaderProgress()
	defer time.AfterFunc(r.leaderTimeout(), func() {
		// A leader that applies entries is only busy, and no node is more current. It gets the time of a write.
		if now := r.cfg.Cluster.LeaderProgress(); progress == 0 || now <= progress {
			cancel(context.DeadlineExceeded)
		}
	}).Stop()
	if err := r.cfg.Consensus.WaitCurrent(ctx); err != nil {
		return problem.NoLeader.Wrap(err)
	}
	return nil
}

// WaitBeforeWrite is WaitUntilCurrent for a request that writes afterwards. Its error is problem.NotWritten.
func (r *Replica) WaitBeforeWrite(ctx context.Context) error {
	if err := r.WaitUntilCurrent(ctx); err != nil {
		return submitError(err)
	}
	return nil
}

// IsCutOff reports whether this node has had no leader for so long that its live readers may miss new data.
func (r *Replica) IsCutOff() bool {
	timeout := max(r.cfg.CutOffTimeout, r.cfg.NoLeaderGrace)
	if r.cfg.ElectionTime != nil {
		timeout = max(timeout, cutOffElections*r.cfg.ElectionTime())
	}
	return r.hasNoLeaderFor(timeout)
}

// LeaderSince returns when this node has last found or lost its leader.
func (r *Replica) LeaderSince() time.Time {
	_, since, _ := r.cfg.Cluster.Leader()
	return since
}

// leaderTimeout returns how long a request waits for a leader: until there was none for
// NoLeaderGrace.
//
// After a partition, a node knows the leader shortly before LeaderContact changes: Raft does not
// count a request of the leader as contact if the log of this node is behind. The absence has ended
// then, and the request needs time until this node has received the missing entries.
func (r *Replica) leaderTimeout() time.Duration {
	absence, ok := r.LeaderAbsence()
	if !ok {
		return r.cfg.NoLeaderGrace
	}
	if _, since, known := r.cfg.Cluster.Leader(); known {
		absence = min(absence, max(0, r.cfg.Now().Sub(since)))
	}
	return min(max(r.cfg.NoLeaderGrace-absence, leaderTimeoutMin), r.cfg.NoLeaderGrace)
}

// LeaderAbsence returns the time since the last contact with a leader; ok is false if there was
// none yet.
func (r *Replica) LeaderAbsence() (d time.Duration, ok bool) {
	contact, ok := r.cfg.Cluster.LeaderContact()
	return max(0, r.cfg.Now().Sub(contact)), ok
}

// hasNoLeaderFor reports whether this node knows no leader and had no contact with one for d.
// For a node that has not had any contact, the time counts from its start.
func (r *Replica) hasNoLeaderFor(d time.Duration) bool {
	_, since, known := r.cfg.Cluster.Leader()
	if known {
		return false
	}
	absence, ok := r.LeaderAbsence()
	if !ok {
		absence = r.cfg.Now().Sub(since)
	}
	return absence >= d
}

// hasLeader reports whether this node knows a leader and had contact with it within NoLeaderGrace.
func (r *Replica) hasLeader() bool {
	_, _, known := r.cfg.Cluster.Leader()
	absence, ok := r.LeaderAbsence()
	return known && ok && absence < r.cfg.NoLeaderGrace
}

// LatestLogTime returns the latest time that the log may have reached. Deadlines are compared with
// the time in the log, which comes from the clock of the leader. The local clock may be behind it.
func (r *Replica) LatestLogTime() stream.Time {
	return max(stream.TimeOf(r.cfg.Now()), stream.TimeOf(r.cfg.Cluster.LatestClock()))
}
