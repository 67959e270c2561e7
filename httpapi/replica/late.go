package replica

import (
	"context"
	"time"

	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// missingStreamWait is how long a write waits for a current replica if the replica only lacks its stream.
const missingStreamWait = 500 * time.Millisecond

// lateCheck checks writes that are proposed together. They share their waits for a current replica.
type lateCheck struct {
	replica   *Replica
	isCurrent bool
	isBehind  bool  // The short wait for a missing stream has failed.
	err       error // of the long wait for an erased stream
}

// reject returns the rejection of a write to a blocked folder or an erased stream, so that its bytes reach no disk.
// Only a current replica rejects a write. The log decides all others, and also if the local database is damaged.
func (k *lateCheck) reject(ctx context.Context, cmd stream.Command) error {
	r := k.replica
	rejection, isErased := r.lateRejection(cmd)
	switch {
	case rejection == nil:
		return nil
	case k.isCurrent:
	case isErased:
		// A leader without a quorum would write the bytes to its own log, and no replica would ever apply them.
		if k.err == nil {
			k.err = r.cfg.Consensus.WaitCurrent(ctx) // It waits for a leader as long as a write does.
		}
		if k.err != nil {
			return problem.NotWritten.Wrap(k.err)
		}
	default:
		ctx, cancel := context.WithTimeout(ctx, missingStreamWait)
		defer cancel()
		k.isBehind = k.isBehind || r.cfg.Consensus.WaitCurrent(ctx) != nil
		if k.isBehind {
			return nil // A replica that is far behind still forwards the appends to new streams.
		}
	}
	k.isCurrent = true
	if rejection, _ = r.lateRejection(cmd); rejection == nil {
		return nil
	}
	return rejection
}

func (r *Replica) lateRejection(cmd stream.Command) (rejection *stream.Rejection, isErased bool) {
	rejection, isErased, err := r.cfg.Database.RejectLate(cmd, r.latestLogTime)
	if err != nil || rejection == nil || r.IsDamaged() {
		return nil, false
	}
	return rejection, isErased
}
