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
	if err := u.askForCount(ctx, b.join(b.parts[:1])); err != nil {
		return 0, err
	}
	if skipped := min(u.counted-b.before, len(b.parts)); skipped > 0 {
		stored, err = u.appendParts(ctx, b.from(skipped))
		return skipped + stored, err
	}
	producer, end := u.nextProducer(), b.before+len(b.parts)
	counts := producer != nil && (b.incomplete || u.counted > 0)
	if counts {
		if err := u.checkFirstProducer(ctx, b.join(b.parts[:1])); err != nil {
			return 0, err
		}
		producer = &client.Producer{ID: u.counterID(), Epoch: uint64(end)}
	}
	if err = u.appendAs(ctx, producer, b.join(b.parts)); err == nil {
		if counts {
			u.counted = end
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

// rejectsContent reports whether the server may accept a part of the data that it has rejected with err.
func rejectsContent(err error) bool {
	reason := rejectionOf(err).Reason
	return migrate.IsBodyTooLarge(err) || reason == "NOT_STATE_CHANGE" || reason == "INVALID_JSON"
}

func (u *upload) counterID() string { return fmt.Sprintf("%s#%d", u.producer, u.epoch) }

// askForCount sets counted once in each run with a producer.
func (u *upload) askForCount(ctx context.Context, validData []byte) error {
	if u.producer == "" || u.asked {
		return nil
	}
	u.asked = true
	state, err := u.probe(ctx, u.counterID(), 0, validData)
	if err == nil {
		u.counted = int(state.ProducerEpoch)
	}
	return err
}

// checkFirstProducer returns an error if the second producer must not continue the work of the first one.
func (u *upload) checkFirstProducer(ctx context.Context, validData []byte) error {
	state, err := u.probe(ctx, u.producer, u.epoch, validData)
	switch {
	case err != nil:
		return err
	case state.ProducerEpoch > u.epoch:
		return state
	case u.counted == 0 && state.ExpectedSeq > u.state.Seq:
		return errOtherInput
	}
	return nil
}

var errOtherInput = errors.New("the input has an invalid line, and an earlier run of this producer has appended " +
	"other data at this place; append only the missing lines, with a higher --epoch")

// probe sends an append that the server always rejects, because of its sequence number. The rejection names the
// state of the producer. It names none if it has another reason, which the next append then reports.
func (u *upload) probe(ctx context.Context, id string, epoch uint64, validData []byte) (*client.Error, error) {
	const neverReached = 1 << 52
	_, err := u.client.Append(ctx, u.state.Stream, validData, client.AppendOptions{ContentType: u.contentType,
		Producer: &client.Producer{ID: id, Epoch: epoch, Seq: neverReached}})
	var e *client.Error
	if !errors.As(err, &e) || e.Status >= http.StatusInternalServerError || e.Status == http.StatusTooManyRequests {
		return nil, cmp.Or(err, errors.New("the server does not check the sequence numbers of producers"))
	}
	return e, nil
}
