package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
)

// This file appends the parts of an input, which are lines or messages, up to the first invalid one.
//
// The server recognises a repeated append of a producer only by its sequence number. If the valid beginning of a
// batch used the number of the batch, the server would drop the whole corrected batch as a duplicate. From the
// first incomplete batch on, the command therefore uses a second producer, whose epoch counts the stored parts.
// A later run asks for this epoch and skips that many parts.

// earlierRuns is what the server has stored for --producer, and what this run has skipped for that reason.
type earlierRuns struct {
	appends uint64 // of the first producer, before this run
	parts   int    // of the input up to the last append of the second producer, also in this run

	skippedParts, skippedBytes int
}

// partsBatch is a batch of parts.
type partsBatch struct {
	parts      [][]byte
	before     int  // number of earlier parts in the input
	incomplete bool // an invalid part follows
	join       func([][]byte) []byte
}

// from returns the batch without its first n parts.
func (b partsBatch) from(n int) partsBatch {
	b.parts, b.before = b.parts[n:], b.before+n
	return b
}

// appendParts appends a batch in one request. If the server rejects the content, it appends the batch in halves,
// and so stores all parts before the first one that the server rejects alone. It returns how many parts of the
// batch are stored.
func (u *upload) appendParts(ctx context.Context, b partsBatch) (stored int, err error) {
	if len(b.parts) == 0 {
		return 0, nil
	}
	producer, e := u.nextProducer(), &u.earlier
	if skipped := min(e.parts-b.before, len(b.parts)); skipped > 0 {
		e.skippedParts += skipped
		stored, err = u.appendParts(ctx, b.from(skipped))
		return skipped + stored, err
	}
	end := b.before + len(b.parts)
	counts := producer != nil && (b.incomplete || e.parts > 0)
	if counts {
		if err := u.checkFirstProducer(); err != nil {
			return 0, err
		}
		producer = &client.Producer{ID: u.counterID(), Epoch: uint64(end)}
	}
	isRepeated := !counts && u.state.Seq < e.appends
	if err = u.appendAs(ctx, producer, b.join(b.parts)); err == nil {
		if counts {
			e.parts = end
		} else if isRepeated {
			e.skippedParts += len(b.parts)
		}
		return len(b.parts), nil
	}
	if len(b.parts) == 1 || u.seq != "" || !rejectsContent(err) {
		return 0, err
	}
	b.incomplete = true
	half := b
	half.parts = b.parts[:len(b.parts)/2]
	if stored, err = u.appendParts(ctx, half); err != nil {
		return stored, err
	}
	more, err := u.appendParts(ctx, b.from(stored))
	return stored + more, err
}

// reportSkipped prints its warning also with --quiet, because the skipped input may be new.
func (u *upload) reportSkipped() {
	skipped := withUnit(u.earlier.skippedParts, "message")
	switch {
	case u.earlier.skippedBytes > 0:
		skipped = withUnit(u.earlier.skippedBytes, "byte")
	case u.earlier.skippedParts == 0:
		return
	case u.lines:
		skipped = withUnit(u.earlier.skippedParts, "line")
	}
	fmt.Fprintf(textWriter{u.progress}, "warning: skipped %s of the input, because an earlier run with --producer %s has "+
		"appended data at this place; if this input is new, omit --producer, or use a higher --epoch\n", skipped, u.producer)
}

// rejectsContent reports whether the server may accept a part of the data that it has rejected with err.
func rejectsContent(err error) bool {
	reason := rejectionOf(err).Reason
	return migrate.IsBodyTooLarge(err) || reason == "NOT_STATE_CHANGE" || reason == "INVALID_JSON"
}

func (u *upload) counterID() string { return fmt.Sprintf("%s#%d", u.producer, u.epoch) }

// askForEarlierRuns sets u.earlier.
func (u *upload) askForEarlierRuns() error {
	if u.producer == "" {
		return nil
	}
	first, err := u.probe(u.producer, u.epoch)
	if err != nil {
		return err
	}
	u.earlier.appends = first.ExpectedSeq
	second, err := u.probe(u.counterID(), 0)
	if err == nil {
		u.earlier.parts = int(second.ProducerEpoch)
	}
	return err
}

// checkFirstProducer returns an error if the second producer must not continue the work of the first one.
func (u *upload) checkFirstProducer() error {
	state, err := u.probe(u.producer, u.epoch)
	switch {
	case err != nil:
		return err
	case state.ProducerEpoch > u.epoch:
		return state
	case u.earlier.parts == 0 && state.ExpectedSeq > u.state.Seq:
		return errOtherInput
	}
	return nil
}

var errOtherInput = errors.New("the input has an invalid line, and an earlier run of this producer has appended " +
	"other data at this place; append only the missing lines, with a higher --epoch")

// probe sends an append that the server always rejects, because of its sequence number. The rejection names the
// state of the producer. It names none if it has another reason, which the next append then reports.
func (u *upload) probe(id string, epoch uint64) (*client.Error, error) {
	const neverReached = 1 << 52
	const validData = `{"type":"probe","key":"probe","headers":{"operation":"delete"}}` // also for a compacted stream
	_, err := u.writer.Append([]byte(validData), client.AppendOptions{
		Producer: &client.Producer{ID: id, Epoch: epoch, Seq: neverReached}})
	var e *client.Error
	if !errors.As(err, &e) || e.Status >= http.StatusInternalServerError || e.Status == http.StatusTooManyRequests {
		return nil, cmp.Or(err, errors.New("the server does not check the sequence numbers of producers"))
	}
	return e, nil
}
