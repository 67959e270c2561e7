package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster/peer"
	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
	"mainstem/stream"
)

// clockWarnInterval is the time between two equal warnings about clocks.
const clockWarnInterval = 30 * time.Second

// entryEnvelopesMax limits the envelopes in one entry.
const entryEnvelopesMax = 256

var (
	errTransferring  = errors.New("this node is transferring the leadership")
	errDamagedLeader = errors.New("the database of the leader is damaged; another node takes over")
	errForwardedFull = errors.New("the leader has reached its limit for forwarded batches")
	errQueuedTooLong = errors.New("the leader has not committed the earlier entries in time")
)

var errClockUnconfirmed = errors.New("the leader has not compared its clock with another member yet")

// entryWriter writes envelopes to the log on the leader. Envelopes that arrive at the same time
// share a log entry.
type entryWriter struct {
	cfg        Config
	log        *slog.Logger
	node       *raftNode
	clock      *clock
	machine    Machine
	membership Membership
	warnings   loglimit.Limiter // about clocks

	inProgress tasks.Gate // calls of write; closed during a leadership transfer
	forwarded  byteLimit  // batches of other nodes
	batches    *batcher   // of envelopes; each batch becomes one entry
	pending    pendingEntries
	outage     outage
}

// write writes an envelope to the log and returns its results. It adds the envelope to a batch,
// which send writes as one entry. Its error is marked by peer.NoEffect if the envelope was not
// proposed.
//
// At the deadline, write returns errNotCommitted. The batch then still owns the envelope, and can change it. It
// also stays in flight, so a leader that cannot commit adds no further entries to its log. write calls release when no
// batch waits with the envelope any more.
func (w *entryWriter) write(envelope []byte, deadline time.Time, release func()) ([]stream.Result, error) {
	isAbandoned := false
	defer func() {
		if !isAbandoned {
			release()
		}
	}()
	if !time.Now().Before(deadline) {
		return nil, peer.NoEffect(errQueuedTooLong)
	}
	if !w.inProgress.Enter() {
		return nil, peer.NoEffect(errTransferring)
	}
	defer w.inProgress.Leave()
	if !w.node.isLeader() {
		return nil, peer.NoEffect(raft.ErrNotLeader)
	}
	if err := w.membership.CheckCommands(envelope); err != nil {
		return nil, peer.NoEffect(err)
	}
	b, i, err := w.batches.addBefore(context.Background(), deadline, stream.CommandCount(envelope), envelope)
	if err != nil {
		return nil, peer.NoEffect(err)
	}
	if !b.endsBeforeTime(deadline) {
		isAbandoned = true
		go func() {
			<-b.done
			release()
		}()
		return nil, errNotCommitted
	}
	return b.wait(i)
}

// inFlightMax implements batchSender.
func (w *entryWriter) inFlightMax() int { return w.node.inFlightMax() }

// expectsMore implements batchSender. On a single node, the envelopes come from one proposer, which
// has already delayed them.
func (w *entryWriter) expectsMore() bool { return !w.node.wasOnlyVoter() }

// send implements batchSender. It writes the envelopes of a batch as one entry. It usually runs on the goroutine of a
// caller with a deadline, so it leaves each long wait to another goroutine.
func (w *entryWriter) send(b *batch) {
	if time.Since(b.opened) > w.cfg.SubmitTimeout { // Callers that still wait repeat their envelopes.
		b.fail(peer.NoEffect(errQueuedTooLong))
		return
	}
	if isDamaged(w.cfg.Health) {
		b.fail(peer.NoEffect(errDamagedLeader))
		return
	}
	at, err := w.agreedTime(b.envelopes)
	switch {
	case err != nil:
		b.fail(err)
	case isAhead(w.machine.LogTime(), at):
		go func() {
			if err := w.repairClockIfAhead(at); err != nil {
				b.fail(err)
				return
			}
			w.writeEntry(b, at)
		}()
	default:
		w.writeEntry(b, at)
	}
}

// writeEntry writes the entry of a batch. It can return before the batch is finished; see pendingEntries.applySoon.
func (w *entryWriter) writeEntry(b *batch, at stream.Time) {
	entry, err := w.entryOf(b.envelopes, at)
	if err != nil {
		b.fail(err)
		return
	}
	w.pending.applySoon(w.node.current.Load(), entry, func(result any, err error) {
		if err != nil {
			b.fail(proposeError(err))
			return
		}
		finishWithResult(b, result)
	})
}

// finishWithResult finishes a batch with the result of fsm.Machine.ApplyBatch for its entry.
func finishWithResult(b *batch, result any) {
	switch r := result.(type) {
	case []stream.Result:
		if len(b.envelopes) == 1 {
			b.finish(envelopeResults(r))
			return
		}
	case [][]stream.Result:
		if len(b.envelopes) == len(r) {
			b.finish(bundleResults(r))
			return
		}
	}
	b.fail(fmt.Errorf("%w (the machine has returned a %T for %d envelopes)", peer.ErrOutcomeUnknown, result,
		len(b.envelopes)))
}

// entryOf returns the log entry for envelopes.
func (w *entryWriter) entryOf(envelopes [][]byte, at stream.Time) ([]byte, error) {
	level := w.membership.Level()
	var limits stream.CountLimits // Without them, a single envelope needs no copy.
	if slices.ContainsFunc(envelopes, stream.NeedsCountLimits) {
		limits = w.cfg.CountLimits
	}
	entry := stream.BundleWithLimits(envelopes, limits, level)
	if err := stream.SetTime(entry, at); err != nil {
		return nil, peer.Refuse("%v", err)
	}
	if err := stream.SetLimits(entry, w.cfg.Limits); err != nil {
		return nil, peer.Refuse("%v", err)
	}
	if err := stream.SetFeatureLevel(entry, level); err != nil {
		return nil, peer.Refuse("%v", err)
	}
	return entry, nil
}

// writeEmpty commits an envelope without commands, and returns after this node has applied it.
func (w *entryWriter) writeEmpty(ctx context.Context) error {
	if !w.inProgress.Enter() {
		return errTransferring
	}
	defer w.inProgress.Leave()
	at, _ := w.agreedTime(nil) // The time 0 leaves the time of the log as it is, and reads need not wait.
	return await(ctx, func() raft.Future { return w.apply(stream.NewEnvelope(nil), at) })
}

// serve writes an envelope that another node has forwarded. It first checks every command, because
// a committed entry that cannot be applied stops all replicas. The proposer of this node has
// already checked its own envelopes.
func (w *entryWriter) serve(envelope []byte) ([]byte, error) {
	if len(envelope) > entryBytesMax {
		return nil, peer.Refuse("%v", ErrTooLarge)
	}
	size := int64(len(envelope))
	if !w.forwarded.acquire(size) {
		return nil, peer.NoEffect(errForwardedFull)
	}
	release := func() { w.forwarded.release(size) }
	if err := w.machine.CheckEnvelope(envelope); err != nil {
		release()
		w.log.Debug("forwarded batch refused", "bytes", len(envelope), "err", err)
		return nil, peer.Refuse("the leader cannot decode the batch: %v", err)
	}
	w.outage.begin()
	results, err := w.write(envelope, time.Now().Add(w.cfg.SubmitTimeout), release)
	w.outage.end(err)
	if err != nil {
		return nil, err
	}
	return stream.AppendResults(nil, results), nil
}

// agreedTime returns the time for an entry. It fails after a start, until another member has sent its
// clock. The own clock could be ahead, and the time of the log could be so old that new streams would
// expire with the next entry.
//
// An operator who sets the time back says that the log is wrong. The log then does not decide between two clocks.
func (w *entryWriter) agreedTime(envelopes [][]byte) (stream.Time, error) {
	c := w.clock.read()
	if len(c.sorted) == 1 && !w.node.wasOnlyVoter() && !w.node.isOnlyVoter() {
		return 0, peer.NoEffect(errClockUnconfirmed)
	}
	if plain := c.withoutLog(); !plain.median.Equal(c.median) && slices.ContainsFunc(envelopes, stream.EnvelopeRepairsClock) {
		c = plain
	}
	at := c.agreed()
	if !at.Equal(c.own) && w.warnings.Allow("own") {
		w.log.Warn("the clock of this node differs from the other members; their time is used",
			"ahead", c.own.Sub(at).Round(time.Millisecond))
	}
	return stream.TimeOf(at), nil
}

func isAhead(logTime, at stream.Time) bool { return at.Add(stream.ClockRepairMin) < logTime }

// repairClockIfAhead sets the time of the log back to at, if it is ahead of the clocks of most members.
// This happens before the next entry, whose streams could otherwise expire at once.
func (w *entryWriter) repairClockIfAhead(at stream.Time) error {
	logTime := w.machine.LogTime()
	if !isAhead(logTime, at) {
		return nil
	}
	ahead := time.UnixMilli(int64(logTime)).Sub(time.UnixMilli(int64(at)))
	behind := w.clock.read().countUpTo(time.UnixMilli(int64(logTime)).Add(-stream.ClockRepairMin))
	servers := w.node.servers()
	counted := len(slices.DeleteFunc(slices.Clone(servers), isReadReplica))
	if behind <= counted/2 || w.membership.Level() < stream.RequiredFeatureLevel(stream.RepairClock{}) {
		if w.warnings.Allow("log") {
			w.log.Warn("the time of the log is ahead of the clocks, so that streams expire early or late; "+
				"see docs/runbooks/ClockSkew.md", "ahead", ahead)
		}
		return nil
	}
	if err := w.apply(stream.AppendToEnvelope(stream.NewEnvelope(nil), stream.RepairClock{}), at).Error(); err != nil {
		return peer.NoEffect(errors.New("set the time of the log back: " + err.Error()))
	}
	w.log.Warn("the time of the log was ahead of the clocks and was set back; streams may have expired early; "+
		"see docs/runbooks/ClockSkew.md", "by", ahead)
	return nil
}

// apply commits an envelope of this node without a session, and returns after this node has applied it.
func (w *entryWriter) apply(envelope []byte, at stream.Time) raft.Future {
	if err := stream.SetTime(envelope, at); err != nil {
		return failedFuture{err}
	}
	return w.pending.apply(w.node.current.Load(), envelope)
}

// proposeError marks an error of raft by peer.NoEffect if the entry was not written to the log.
// Otherwise the result contains peer.ErrOutcomeUnknown.
func proposeError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader),
		errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrEnqueueTimeout):
		return peer.NoEffect(err)
	}
	return fmt.Errorf("%w (%w)", peer.ErrOutcomeUnknown, err)
}

// envelopeResults are the results of an entry with one envelope.
type envelopeResults []stream.Result

func (r envelopeResults) result(int) ([]stream.Result, error) { return r, nil }

// bundleResults are the results of an entry with several envelopes.
type bundleResults [][]stream.Result

func (r bundleResults) result(i int) ([]stream.Result, error) { return r[i], nil }

// byteLimit limits the memory of several requests together. One request is always accepted, also if
// it exceeds the limit.
type byteLimit struct {
	max  int64
	used atomic.Int64
}

// acquire reserves n bytes, and reports whether there was room.
func (l *byteLimit) acquire(n int64) bool {
	if used := l.used.Add(n); used > l.max && used != n {
		l.used.Add(-n)
		return false
	}
	return true
}

func (l *byteLimit) release(n int64) { l.used.Add(-n) }
