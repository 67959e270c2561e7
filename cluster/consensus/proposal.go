package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"mainstem/cluster/peer"
	"mainstem/stream"
)

// proposal is the common envelope for the commands of a batch.
type proposal struct {
	batch    *batch
	envelope []byte // Raft and the connection pool may keep it, so it is cloned before a change
	commands int
	session  uint64 // 0 before the first attempt
	sequence uint64
	unknown  error      // of an attempt with an unknown outcome
	span     trace.Span // nil if no command is traced
	timing   timing     // of the last attempt

	refusal   error // of the commands that were removed
	positions []int // of the original commands in envelope, -1 if removed; nil if none was removed

	results []stream.Result
	err     error
}

var envelopeHeaderLen = len(stream.NewEnvelope(nil))

// newProposal combines the envelopes of a batch, which contain one command each.
func newProposal(b *batch) *proposal {
	p := &proposal{batch: b, envelope: b.envelopes[0], commands: len(b.envelopes), timing: timing{sent: time.Now()}}
	if p.commands == 1 {
		if len(p.envelope) <= copiedBytesMax {
			p.envelope = bytes.Clone(p.envelope)
		}
		return p
	}
	header := stream.NewEnvelope(make([]byte, 0, envelopeHeaderLen))
	parts := append(make([][]byte, 0, 1+len(b.envelopes)), header)
	for _, envelope := range b.envelopes {
		parts = append(parts, envelope[envelopeHeaderLen:])
		stream.RaiseFeatureLevel(header, stream.EnvelopeFeatureLevel(envelope))
	}
	p.envelope = bytes.Join(parts, nil) // Unlike make, it does not clear the memory first.
	return p
}

// newOpening returns the proposal that opens a session.
func newOpening() *proposal {
	return &proposal{envelope: stream.AppendToEnvelope(stream.NewEnvelope(nil), stream.OpenSession{}), commands: 1}
}

// result implements batchResults.
func (p *proposal) result(i int) ([]stream.Result, error) {
	if p.positions != nil {
		if i = p.positions[i]; i < 0 {
			return nil, p.refusal
		}
	}
	if p.err != nil {
		return nil, p.err
	}
	return p.results[i : i+1], nil
}

// remove removes the commands that an error of Membership.CheckCommands refuses. It returns false
// if the error concerns all commands, or if the proposal must not change because an earlier attempt
// may have been successful.
func (p *proposal) remove(refusal error) bool {
	var some RefusedCommands
	if p.unknown != nil || p.positions != nil || !errors.As(refusal, &some) {
		return false
	}
	rest, positions := some.Remove(p.envelope)
	left := slices.Max(positions) + 1
	if left == 0 {
		return false
	}
	p.envelope, p.commands, p.positions, p.refusal = rest, left, positions, refusal
	return true
}

// withUnknownOutcome returns the error for the callers of a proposal that is not repeated. After an attempt
// with an unknown outcome, it contains peer.ErrOutcomeUnknown.
func (p *proposal) withUnknownOutcome(err error) error {
	if p.unknown != nil && !errors.Is(err, peer.ErrOutcomeUnknown) {
		return fmt.Errorf("%w (%w; then: %w)", peer.ErrOutcomeUnknown, p.unknown, err)
	}
	return err
}

// recordAttempt adds the result of an attempt to the span of the batch.
func (b *proposal) recordAttempt(leader string, err error) {
	if b.span == nil {
		return
	}
	b.span.SetAttributes(attribute.String("mainstem.leader", leader))
	if err != nil {
		b.span.AddEvent("attempt failed", trace.WithAttributes(attribute.String("mainstem.leader", leader),
			attribute.String("error.message", err.Error())))
	}
}

// request returns the method and the body with which the batch is forwarded. The body contains the
// trace, if there is one.
func (b *proposal) request() (method byte, body []byte) {
	if b.span == nil {
		return methodBatch, b.envelope
	}
	return methodTracedBatch, appendTraced(nil, trace.ContextWithSpan(context.Background(), b.span), b.envelope)
}

// StageFunc receives the time that a command has spent in a stage: "queue" until its batch was
// sent, "forward" for the request to the leader, and on the leader "raft" for the log entry, which
// includes "apply" for the state machine.
type StageFunc = func(stage string, took time.Duration)

// timing holds the times of the last attempt to propose a batch. The goroutine that sends the batch
// writes it. Callers read it after the batch is finished.
type timing struct {
	sent                 time.Time
	route                string // "raft" or "forward"; "" before the first attempt
	raft, apply, forward time.Duration
}

// report passes the times of a command that was submitted at start to stage, which may be nil.
func (t *timing) report(start time.Time, stage StageFunc) {
	if stage == nil {
		return
	}
	if !t.sent.IsZero() {
		stage("queue", max(0, t.sent.Sub(start)))
	}
	switch t.route {
	case "forward":
		stage("forward", t.forward)
	case "raft":
		stage("raft", t.raft)
		stage("apply", min(t.apply, t.raft)) // of the last call of the machine, which usually included this batch
	}
}
