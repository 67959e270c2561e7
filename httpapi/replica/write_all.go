package replica

import (
	"context"
	"errors"

	"mainstem/httpapi/admit"
	"mainstem/stream"
)

// batchedCommandBytes is what a command costs the log besides its data if it shares a proposal with others.
const batchedCommandBytes = 1 << 10

// BatchedAppend is one append in a call of WriteAll.
type BatchedAppend struct {
	write
	room reservation
}

// NewBatchedAppend prepares an append for WriteAll.
func (r *Replica) NewBatchedAppend(by Writer, cmd stream.Append) BatchedAppend {
	return BatchedAppend{write: write{Writer: by, replica: r, name: cmd.Name, cmd: cmd}}
}

// Result returns what Write would have returned. It is valid after WriteAll.
func (a *BatchedAppend) Result() (stream.Outcome, error) { return a.out, a.err }

// WriteAll is Write for the appends of one request, whose permit it gets. Each append has its own result.
//
// It works in rounds, each of which proposes its appends together and in their order. One round is the normal case. An append
// needs a later one if its folder is nearly full, or if the log has not found its stream.
func (r *Replica) WriteAll(ctx context.Context, permit *admit.Permit, appends []*BatchedAppend) {
	defer releaseAll(appends) // after a panic
	for _, a := range appends {
		a.applyRule()
	}
	for pending := appends; len(pending) > 0; {
		round, postponed := r.reserveAll(ctx, pending)
		r.proposeAll(ctx, permit, round)
		releaseAll(round)
		pending = append(concludeAll(ctx, round), postponed...)
	}
}

// reserveAll returns the appends that have room in their folders, and those that must wait for a later round. The others
// have failed. Only the first append of a round may wait for its folder, because it would otherwise wait for the earlier ones.
func (r *Replica) reserveAll(ctx context.Context, pending []*BatchedAppend) (round, postponed []*BatchedAppend) {
	round = make([]*BatchedAppend, 0, len(pending))
	isPostponed := map[stream.Name]bool{}
	for _, a := range pending {
		a.err = errMustWait
		if !isPostponed[a.name] {
			growth := quotaWriteOf(a.cmd)
			growth.cannotWait = len(round) > 0
			a.room, a.err = r.reserve(ctx, a.Permit, growth, a.room)
		}
		if a.err == nil {
			round = append(round, a)
			continue
		}
		a.room = a.room.release()
		if errors.Is(a.err, errMustWait) {
			postponed, isPostponed[a.name] = append(postponed, a), true
		}
	}
	return round, postponed
}

// proposeAll is write.propose for a round. It sets the result of each append.
func (r *Replica) proposeAll(ctx context.Context, permit *admit.Permit, round []*BatchedAppend) {
	if len(round) == 0 {
		return
	}
	var cost int64
	for _, a := range round {
		cost += batchedCommandBytes + int64(quotaWriteOf(a.cmd).dataBytes)
	}
	_, err := admit.Submit(ctx, permit, cost, func(ctx context.Context) (none struct{}, _ error) {
		late := lateCheck{replica: r}
		proposed, commands := make([]*BatchedAppend, 0, len(round)), make([]stream.Command, 0, len(round))
		for _, a := range round {
			if a.err = late.reject(ctx, a.cmd); a.err == nil {
				proposed, commands = append(proposed, a), append(commands, a.cmd)
			}
		}
		r.cfg.Consensus.SubmitAll(ctx, commands, func(i int, result stream.Result, err error) {
			proposed[i].out, proposed[i].err = outcomeOf(result, err)
		})
		return none, nil
	})
	if err != nil {
		for _, a := range round {
			a.err = err
		}
	}
}

// concludeAll returns the appends of a round that must be proposed again. Those that wait for their streams share one time limit.
func concludeAll(ctx context.Context, round []*BatchedAppend) (again []*BatchedAppend) {
	ctx, cancel := context.WithTimeout(ctx, overtakingWait)
	defer cancel()
	for _, a := range round {
		if a.conclude(ctx) {
			again = append(again, a)
		}
	}
	return again
}

func releaseAll(appends []*BatchedAppend) {
	for _, a := range appends {
		a.room = a.room.release()
	}
}
