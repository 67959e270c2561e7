package replica

import (
	"context"
	"errors"
	"strings"
	"time"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// eraseStepsMax limits the commands of one erase.
const eraseStepsMax = 2048

// Writer is the sender of a write.
type Writer struct {
	Client Client
	Permit *admit.Permit

	IgnoresRules bool // The client has asked for no rule.
	NeedsStream  bool // An append must not create its stream.
	// Creation, unless nil, lets a first append create its missing stream as a PUT with this lifetime would.
	// IgnoresRules does not apply to that stream.
	Creation *stream.Lifetime
	// Timing, unless nil, gets the duration of each stage of a proposal, and at last that of the stage TotalStage.
	Timing func(stage string, took time.Duration)
}

// TotalStage is the name under which Writer.Timing gets the duration of a whole proposal.
const TotalStage = "total"

// Client has the permissions that matter only for some results of a write.
type Client interface {
	CanRead(name stream.Name) bool
	// CheckCreation returns an error if the client may not create a missing stream by an append.
	CheckCreation(name stream.Name) error
}

// write is the state of one call of Write, or of one append in WriteAll.
type write struct {
	Writer
	replica *Replica
	name    stream.Name
	cmd     stream.Command

	out stream.Outcome // of the last proposal
	err error

	creation  creation // see rule.go
	forkLoads int      // see fork.go
}

// Write changes the stream with a name. The error is a *stream.Rejection if the rules of the protocol have rejected
// the command. Write does not use the memory of the command after it has returned.
func (r *Replica) Write(ctx context.Context, by Writer, name stream.Name, cmd stream.Command) (_ stream.Outcome, err error) {
	w := write{Writer: by, replica: r, name: name, cmd: cmd}
	room := make(reservation, 0, 4)
	defer func() { room.release() }()

	// The rule gives a new stream its defaults, and can let an append create the stream.
	w.applyRule()
	for {
		// Each folder with a quota keeps room for the write until the log has decided.
		growth := quotaWriteOf(w.cmd)
		room, err = r.reserve(ctx, w.Permit, growth, room)
		if err != nil {
			return stream.Outcome{}, err
		}
		w.out, w.err = w.propose(ctx, w.cmd, growth.dataBytes)
		room = room.release()
		if again := w.conclude(ctx); !again {
			return w.out, w.err
		}
	}
}

// conclude completes the result of a proposal, or reports that the write must be proposed again. The log can reject a
// command for something that only this node can add.
func (w *write) conclude(ctx context.Context) (again bool) {
	switch rejection, isRejected := w.err.(*stream.Rejection); {
	case !isRejected:
		if w.out.Duplicate {
			w.replica.metrics.producerDuplicates.Inc()
		}
	case rejection.Code == stream.NotFound:
		again, w.err = w.handleMissingStream(ctx, rejection)
	case rejection.Code == stream.NeedsBytes:
		again, w.err = w.loadForkBytes(ctx, rejection)
	default:
		w.out, w.err = w.handleRejection(ctx, rejection)
	}
	return again
}

// Submit proposes a command to which no rule and no quota applies. Its errors are those of Write.
func (r *Replica) Submit(ctx context.Context, cmd stream.Command) (stream.Outcome, error) {
	return outcomeOf(r.cfg.Consensus.Submit(ctx, cmd))
}

// Erase erases a deleted stream, and waits until no fork has a copy of its data.
func (r *Replica) Erase(ctx context.Context, name stream.Name) (stream.Outcome, error) {
	out, err := r.Submit(ctx, stream.Erase{Name: name})
	if rejection, ok := err.(*stream.Rejection); ok && rejection.Code == stream.EraseUnfinished {
		return r.finishErase(ctx, rejection)
	}
	return out, err
}

// propose sends a command to the log, as soon as the client has its share of the log.
func (w *write) propose(ctx context.Context, cmd stream.Command, dataBytes uint64) (stream.Outcome, error) {
	return admit.Submit(ctx, w.Permit, int64(dataBytes), func(ctx context.Context) (stream.Outcome, error) {
		late := lateCheck{replica: w.replica}
		if err := late.reject(ctx, cmd); err != nil {
			return stream.Outcome{}, err
		}
		if w.Timing == nil {
			return w.replica.Submit(ctx, cmd)
		}
		begin := time.Now()
		result, err := w.replica.cfg.Consensus.SubmitTimed(ctx, cmd, w.Timing)
		w.Timing(TotalStage, time.Since(begin))
		return outcomeOf(result, err)
	})
}

func outcomeOf(result stream.Result, err error) (stream.Outcome, error) {
	switch rejection := result.Rejection; {
	case err != nil:
		return stream.Outcome{}, submitError(err)
	case rejection != nil && rejection.Code == stream.OutcomeUnknown: // Callers take a rejection for a certain result.
		return stream.Outcome{}, problem.OutcomeUnknown.Text(rejection.Error())
	case rejection != nil:
		return stream.Outcome{}, rejection
	}
	return result.Outcome, nil
}

// submitError returns the refusal for an error of Consensus.Submit.
func submitError(err error) error {
	switch {
	case errors.Is(err, stream.ErrOutcomeUnknown):
		return problem.OutcomeUnknown.Wrap(err)
	case errors.Is(err, stream.ErrNoSpace):
		return problem.DiskFull.Wrap(err)
	case errors.Is(err, stream.ErrUpgradeUnfinished):
		return problem.UpgradeUnfinished.Wrap(err)
	}
	return problem.NotWritten.Wrap(err)
}

// CheckPrecondition returns an error if a condition is false. condition can be nil, and info is nil for a missing stream.
func CheckPrecondition(condition *stream.Precondition, info *stream.Info) error {
	if condition == nil {
		return nil
	}
	if rej := condition.Check(info); rej != nil {
		return rej
	}
	return nil
}

// handleRejection continues an erase, and adds what only this node knows to other rejections.
func (w *write) handleRejection(ctx context.Context, rejection *stream.Rejection) (stream.Outcome, error) {
	r := w.replica
	switch rejection.Code {
	case stream.EraseUnfinished:
		return admit.Submit(ctx, w.Permit, admit.BulkBytes, func(ctx context.Context) (stream.Outcome, error) {
			return r.finishErase(ctx, rejection)
		})
	case stream.FolderBlocked:
		return stream.Outcome{}, problem.Blocked(rejection.BlockOf(w.name))
	case stream.ProducerFenced:
		r.metrics.producerFenced.Inc()
	case stream.ContentTypeMismatch:
		if cmd, ok := w.cmd.(stream.Append); ok {
			rejection = w.explainTypeMismatch(rejection, cmd.ContentType)
		}
	case stream.ConfigMismatch:
		// The rejection is stored with the results of the log, so it cannot get a field for its cause.
		if cmd, ok := w.cmd.(stream.Create); ok && !cmd.Closed && r.WaitUntilCurrent(ctx) == nil {
			if info, _, err := r.Info(w.name); err == nil && info.Closed {
				return stream.Outcome{}, problem.ExistsClosed
			}
		}
	}
	return stream.Outcome{}, rejection
}

// explainTypeMismatch adds both content types to a rejection. Only a client that may read the stream receives its type.
func (w *write) explainTypeMismatch(rejection *stream.Rejection, sent stream.ContentType) *stream.Rejection {
	advice := rejection.Error()
	info, ok, err := w.replica.Info(w.name) // This replica may not have the stream yet.
	if own := string(info.ContentType); err == nil && ok && info.ContentType != sent && w.Client.CanRead(w.name) {
		advice = "the content type of this stream is " + own + "; send it as Content-Type"
		if sent == "application/x-www-form-urlencoded" { // the default of curl
			advice += ", with curl: -H 'Content-Type: " + strings.ReplaceAll(own, "'", `'\''`) + "'"
		}
	}
	return &stream.Rejection{Code: stream.ContentTypeMismatch, Detail: "you sent " + string(sent) + "; " + advice}
}

// finishErase removes the copies in forks. Each step is a command with bounded work. The leader continues if the
// request ends early.
func (r *Replica) finishErase(ctx context.Context, unfinished *stream.Rejection) (stream.Outcome, error) {
	for range eraseStepsMax {
		_, err := r.Submit(ctx, stream.ContinueErase{})
		if err == nil {
			return stream.Outcome{Next: unfinished.Next}, nil
		}
		if !errors.Is(err, unfinished) {
			break
		}
	}
	return stream.Outcome{}, unfinished
}
