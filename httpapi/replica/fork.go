package replica

import (
	"context"

	"mainstem/httpapi/problem"
	"mainstem/stream"
)

const (
	// forkBytesMax limits the body and the copied bytes of a fork together. It is the size of the largest
	// body, which fits into an entry of the log.
	forkBytesMax = 32 << 20
	// forkLoadsMax limits the repetitions of a fork whose source is replaced between the attempts.
	forkLoadsMax = 3
)

// loadForkBytes adds the bytes of its source that the log has asked for to a fork. They count for the limits like a
// body. It reports whether the fork must be proposed again.
func (w *write) loadForkBytes(ctx context.Context, needs *stream.Rejection) (again bool, err error) {
	cmd, isCreate := w.cmd.(stream.Create)
	switch {
	case !isCreate || w.forkLoads == forkLoadsMax:
		return false, needs
	case needs.Expected+uint64(len(cmd.Body.Data)) > forkBytesMax:
		return false, problem.ForkTooLarge
	}
	if err := w.Permit.ClaimBody(ctx, int64(needs.Expected)); err != nil {
		return false, err
	}
	w.forkLoads++
	w.Permit.CountBytes(int(needs.Expected))
	at := needs.Next
	data, err := w.replica.readSpan(ctx, stream.Span{Incarnation: at.Incarnation, From: at.Pos, To: at.Pos + needs.Expected})
	if err != nil {
		return false, err
	}
	cmd.Fork.Loaded = &stream.LoadedBytes{At: at, Data: data}
	return true, nil
}

// readSpan reads a span from the database or from the tier. If the span was removed, the result is
// empty or the error is temporary, and the next attempt tells the client why.
func (r *Replica) readSpan(ctx context.Context, span stream.Span) ([]byte, error) {
	if err := r.WaitUntilCurrent(ctx); err != nil { // This node must have the record or the extent.
		return nil, err
	}
	data, err := r.cfg.Database.ReadSpan(span)
	err = r.checked(err)
	if data != nil || err != nil || r.cfg.Tier == nil {
		return data, err
	}
	return r.cfg.Tier.Load(ctx, span)
}
