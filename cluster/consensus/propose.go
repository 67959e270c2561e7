package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"mainstem/cluster/peer"
	"mainstem/stream"
)

const (
	// leaderPause is the time until the next attempt to propose a batch, if the leader does not
	// change before.
	leaderPause = 20 * time.Millisecond
	// envelopeCapacity is the initial size of the buffer for a command, without the body of an append.
	envelopeCapacity = 256
	// copiedBytesMax is the size up to which a proposal always copies an envelope. Raft thus never gets the memory of smallEnvelopes.
	copiedBytesMax = 2 << 10
)

var smallEnvelopes = sync.Pool{New: func() any { return new([copiedBytesMax]byte) }}

// proposer proposes the commands of this node, on this node if it is the leader, and otherwise
// through the leader.
type proposer struct {
	cfg        Config
	log        *slog.Logger
	node       *raftNode
	leader     *knownLeader
	peers      Peers
	membership Membership
	entries    *entryWriter
	machine    Machine
	metrics    *metrics
	ctx        context.Context // of the Group; a proposal does not end with the contexts of its callers

	session  session
	batches  *batcher
	unpacked *rate.Limiter // see shouldPack
}

// submission is an encoded command.
type submission struct {
	envelope []byte
	small    *[copiedBytesMax]byte // the memory of envelope, if it is from smallEnvelopes
}

// submit adds a command to a batch, which send proposes, and waits for the result.
func (p *proposer) submit(ctx context.Context, c stream.Command, stage StageFunc) (stream.Result, error) {
	s, rejection, err := p.encode(c)
	if rejection != nil || err != nil {
		return stream.Result{Rejection: rejection}, err
	}
	start := time.Now()
	b, i, err := p.batches.add(ctx, s.envelope, 1)
	if err != nil {
		return stream.Result{}, err
	}
	if stage != nil && b.endsBefore(ctx) {
		b.timing.report(start, stage)
	}
	return s.result(ctx, b, i)
}

// submitAll is submit for commands that join the same batch. Two batches in flight could overtake each other.
func (p *proposer) submitAll(ctx context.Context, commands []stream.Command, done func(int, stream.Result, error)) {
	submissions, envelopes := make([]submission, len(commands)), make([][]byte, 0, len(commands))
	for i, c := range commands {
		s, rejection, err := p.encode(c)
		if rejection != nil || err != nil {
			done(i, stream.Result{Rejection: rejection}, err)
			continue
		}
		submissions[i], envelopes = s, append(envelopes, s.envelope)
	}
	if len(envelopes) == 0 {
		return
	}
	b, position, err := p.batches.addBefore(ctx, time.Time{}, len(envelopes), envelopes...)
	for i, s := range submissions {
		switch {
		case s.envelope == nil:
		case err != nil:
			done(i, stream.Result{}, err)
		default:
			result, err := s.result(ctx, b, position)
			done(i, result, err)
			position++
		}
	}
}

// encode checks a command before it is added to a batch, because the leader refuses a forwarded batch as a whole. It packs a
// body on the goroutine of the request, so that all cores share this work.
func (p *proposer) encode(c stream.Command) (s submission, _ *stream.Rejection, _ error) {
	if size, level := stream.PackableSize(c, stream.MediumBytesMin); size > 0 && p.shouldPack(c, size) {
		if s.envelope = p.pack(c, size, level); s.envelope != nil {
			return s, nil, nil
		}
	}
	capacity := envelopeCapacity
	if a, ok := c.(stream.Append); ok {
		capacity += len(a.Body.Data)
	}
	if capacity <= copiedBytesMax {
		s.small = smallEnvelopes.Get().(*[copiedBytesMax]byte)
		s.envelope = s.small[:0]
	} else {
		s.envelope = make([]byte, 0, capacity)
	}
	s.envelope = stream.AppendToEnvelope(stream.NewEnvelope(s.envelope), c)
	if len(s.envelope) > entryBytesMax {
		return s, nil, ErrTooLarge
	}
	if err := p.membership.CheckCommands(s.envelope); err != nil {
		return s, nil, err
	}
	if err := p.machine.CheckEnvelope(s.envelope); err != nil {
		return s, &stream.Rejection{Code: stream.Malformed, Detail: "the request is invalid: " + err.Error()}, nil
	}
	return s, nil, nil
}

// result waits for the result of the command, which has a position in a batch.
func (s submission) result(ctx context.Context, b *batch, position int) (stream.Result, error) {
	if !b.endsBefore(ctx) { // the command remains in its batch, which may have been sent
		return stream.Result{}, fmt.Errorf("%w (%w)", peer.ErrOutcomeUnknown, context.Cause(ctx))
	}
	results, err := b.wait(position)
	if err != nil {
		return stream.Result{}, err
	}
	if s.small != nil { // After an error, a batch can still have the envelope.
		smallEnvelopes.Put(s.small)
	}
	return results[0], nil
}

// inFlightMax implements batchSender.
func (p *proposer) inFlightMax() int { return p.node.inFlightMax() }

// expectsMore implements batchSender.
func (p *proposer) expectsMore() bool { return true }

// send implements batchSender. It proposes the commands of a batch. Until SubmitTimeout, it repeats
// the proposal after an error. A repeated proposal has the same session and sequence number,
// so the machine applies it once.
func (p *proposer) send(batch *batch) {
	b := newProposal(batch)
	p.metrics.batchCommands.Observe(float64(b.commands))
	p.metrics.batchBytes.Observe(float64(len(b.envelope)))
	p.metrics.stageQueue.Observe(b.timing.sent.Sub(batch.opened).Seconds())
	p.startSpan(b)
	deadline := batch.opened.Add(p.cfg.SubmitTimeout)
	for {
		leader := p.leader.get()
		results, err := p.attempt(leader, deadline, b)
		b.recordAttempt(leader.ID, err)
		if err != nil && isLastAttempt(deadline) {
			p.batches.dismissWaiting()
		}
		if err == nil || errors.Is(err, errNotCommitted) { // After this error, the envelope must not be read.
			p.finish(b, results, err)
			return
		}
		// The members may have changed since this node accepted the commands.
		if refusal := p.membership.CheckCommands(b.envelope); refusal != nil {
			if b.remove(refusal) {
				continue
			}
			p.finish(b, nil, b.withUnknownOutcome(refusal))
			return
		}
		p.log.Debug("proposal failed", "leader", leader.ID, "err", err)
		if final := p.finalError(leader, deadline, err); final != nil {
			p.finish(b, nil, b.withUnknownOutcome(final))
			return
		}
		select {
		case <-leader.Changed:
		case <-time.After(leaderPause):
		case <-p.ctx.Done():
		}
	}
}

// finalError returns nil if a proposal should be repeated after err, and otherwise the error for
// its callers.
func (p *proposer) finalError(leader Leader, deadline time.Time, err error) error {
	unknown := errors.Is(err, peer.ErrOutcomeUnknown)
	switch {
	case !peer.HadNoEffect(err) && !unknown:
		return err
	case p.ctx.Err() != nil, p.batches.isClosed() && leader.ID == "":
		return fmt.Errorf("%w (%w)", ErrClosing, err)
	case isLastAttempt(deadline):
		if unknown {
			return err
		}
		return fmt.Errorf("%w (%w)", ErrNoLeader, err)
	}
	return nil
}

// isLastAttempt reports whether the deadline is so near that the outcome of a later attempt could be unknown.
func isLastAttempt(deadline time.Time) bool { return !time.Now().Add(leaderPause).Before(deadline) }

func (p *proposer) finish(b *proposal, results []stream.Result, err error) {
	p.session.release(b)
	endSpan(b.span, err) // before the callers continue, so that the spans of their requests end later
	b.results, b.err = results, err
	b.batch.timing = b.timing
	b.batch.finish(b)
}

// attempt proposes b once, with its session and sequence number.
func (p *proposer) attempt(leader Leader, deadline time.Time, b *proposal) ([]stream.Result, error) {
	if err := p.ensureSequence(leader, deadline, b); err != nil {
		return nil, err
	}
	stream.SetSession(b.envelope, b.session, b.sequence, p.session.answeredBelow(b))
	results, err := p.propose(leader, deadline, b)
	switch {
	case err == nil && isSessionLost(results):
		p.session.lost(b.session)
		if b.unknown != nil {
			return nil, fmt.Errorf("%w (proposed repeatedly, and the session has ended: %w)", peer.ErrOutcomeUnknown,
				b.unknown)
		}
		p.session.release(b)
		b.envelope = bytes.Clone(b.envelope) // Raft may still use the original
		return nil, peer.NoEffect(errSessionLost)
	case errors.Is(err, errNotCommitted):
		p.metrics.unknownOutcomes.Inc()
	case errors.Is(err, peer.ErrOutcomeUnknown):
		b.unknown = err
		b.envelope = bytes.Clone(b.envelope)
		p.metrics.unknownOutcomes.Inc()
	}
	return results, err
}

// ensureSequence assigns a session and a sequence number to b. It opens a session if necessary. If
// the outcome of that is unknown, the machine removes the session later, so the attempt counts as
// one without effect.
func (p *proposer) ensureSequence(leader Leader, deadline time.Time, b *proposal) error {
	if b.session != 0 || p.session.assignSequence(b) {
		return nil
	}
	if !p.session.opening.TryLock() {
		return peer.NoEffect(errors.New("another batch is opening the session of this node"))
	}
	defer p.session.opening.Unlock()
	if p.session.assignSequence(b) {
		return nil
	}
	results, err := p.propose(leader, deadline, newOpening())
	if err != nil {
		return peer.NoEffect(fmt.Errorf("open a session: %w", err))
	}
	id := results[0].Outcome.Session
	if id == 0 {
		return peer.NoEffect(fmt.Errorf("open a session: %v", results[0].Rejection))
	}
	p.session.opened(id)
	p.session.assignSequence(b)
	return nil
}

// propose proposes b once: with write if this node is the leader, and otherwise with forward.
func (p *proposer) propose(leader Leader, deadline time.Time, b *proposal) (results []stream.Result, err error) {
	p.entries.outage.begin()
	defer func() { p.entries.outage.end(err) }()
	start := time.Now()
	switch {
	case !p.node.started():
		return nil, peer.NoEffect(errNotStarted)
	case leader.ID == "":
		return nil, peer.NoEffect(ErrNoLeader)
	case leader.ID == p.cfg.NodeID:
		results, err = p.write(b, deadline)
		b.timing.route, b.timing.raft, b.timing.apply = "raft", time.Since(start), p.metrics.lastApply()
		p.metrics.stageRaft.Observe(b.timing.raft.Seconds())
		return results, err
	}
	results, err = p.forward(leader, deadline, b)
	b.timing.route, b.timing.forward = "forward", time.Since(start)
	p.metrics.stageForward.Observe(b.timing.forward.Seconds())
	p.metrics.forwards.WithLabelValues(forwardResult(err)).Inc()
	return results, err
}

// write proposes b on this node, which is the leader. See entryWriter.write.
func (p *proposer) write(b *proposal, deadline time.Time) ([]stream.Result, error) {
	span := p.startProposalSpan(b)
	results, err := p.entries.write(b.envelope, deadline, func() {})
	endSpan(span, err)
	if err == nil && len(results) != b.commands {
		return nil, fmt.Errorf("%w (the machine has returned %d results for %d commands)", peer.ErrOutcomeUnknown,
			len(results), b.commands)
	}
	return results, err
}

// forward sends b to the leader, where Group.Serve receives it.
func (p *proposer) forward(leader Leader, deadline time.Time, b *proposal) ([]stream.Result, error) {
	ctx, cancel := context.WithDeadline(leader.replaced, deadline)
	defer cancel()
	method, body := b.request()
	response, err := p.peers.Call(ctx, leader.ID, peer.LaneBatches, method, body)
	if peer.HadNoEffect(err) || peer.IsRefusal(err) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w (forward to node %q: %w)", peer.ErrOutcomeUnknown, leader.ID, err)
	}
	results, err := stream.DecodeResults(response)
	if err != nil || len(results) != b.commands {
		return nil, fmt.Errorf("%w (node %q has returned %d results for %d commands: %v)", peer.ErrOutcomeUnknown,
			leader.ID, len(results), b.commands, err)
	}
	return results, nil
}

// startSpan starts the span of a batch that contains traced requests.
func (p *proposer) startSpan(b *proposal) {
	if p.cfg.Tracer == nil || len(b.batch.traced) == 0 {
		return
	}
	traced := b.batch.traced
	options := []trace.SpanStartOption{
		trace.WithTimestamp(b.batch.opened),
		trace.WithAttributes(attribute.Int("mainstem.batch.commands", b.commands),
			attribute.Int("mainstem.batch.bytes", len(b.envelope))),
	}
	for _, other := range traced[1:] {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: other}))
	}
	ctx := trace.ContextWithSpanContext(context.Background(), traced[0])
	_, b.span = p.cfg.Tracer.Start(ctx, "batch", options...)
}

// startProposalSpan starts the span of a proposal on this node. It returns nil if the batch is not
// traced.
func (p *proposer) startProposalSpan(b *proposal) trace.Span {
	if b.span == nil {
		return nil
	}
	return startProposalSpan(trace.ContextWithSpan(context.Background(), b.span), p.cfg.Tracer)
}

func forwardResult(err error) string {
	switch {
	case err == nil:
		return "ok"
	case peer.HadNoEffect(err):
		return "not_proposed"
	}
	return "unknown"
}
