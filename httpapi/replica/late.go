package replica

import (
	"context"
	"time"

	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// missingStreamWait is how long a write waits for a current replica if the replica only lacks its stream.
const missingStreamWait = 500 * time.Millisecond

// rejectLate returns the rejection of a write to a blocked folder or an erased stream, so that its bytes reach no disk.
// Only a current replica rejects a write. The log decides all others, and also if the local database is damaged.
func (w *write) rejectLate(ctx context.Context, cmd stream.Command) error {
	r := w.replica
	rejection, isErased := r.lateRejection(cmd)
	if rejection == nil {
		return nil
	}
	if w.IsAnnounced { // The appends of other clients must not wait for this one.
		w.IsAnnounced = false
		r.Announce(-1)
		defer func() { // Consensus.Submit and Write each withdraw an announcement.
			w.IsAnnounced = true
			r.Announce(1)
		}()
	}
	if isErased {
		// A leader without a quorum would write the bytes to its own log, and no replica would ever apply them.
		if err := r.cfg.Consensus.WaitCurrent(ctx); err != nil { // It waits for a leader as long as a write does.
			return problem.NotWritten.Wrap(err)
		}
	} else {
		ctx, cancel := context.WithTimeout(ctx, missingStreamWait)
		defer cancel()
		if r.cfg.Consensus.WaitCurrent(ctx) != nil {
			return nil //nolint:nilerr // A replica that is far behind still forwards the appends to new streams.
		}
	}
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
