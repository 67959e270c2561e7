package migrate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"mainstem/client"
)

// attemptsMax limits the consecutive attempts in which the position of a stream does not advance.
const attemptsMax = 5

var (
	errDiffers = &client.Error{Status: http.StatusConflict, Reason: "STREAM_EXISTS",
		Detail: "the target has a different stream with this name; --on-conflict skip keeps it, without the messages of the " +
			"source, and --on-conflict replace deletes it with its messages"}
	errInUse = &client.Error{Status: http.StatusConflict, Reason: "STREAM_EXISTS",
		Detail: "the copy has changes that the source lacks, so clients may already use it; keep it with --on-conflict skip, " +
			"which copies no further messages to it, or lose these changes: delete it on the target and repeat the command"}
	errTrimmed = errors.New("the copy cannot be compared with the source, because old data was trimmed; delete the stream " +
		"on the target, which loses the messages that the source no longer has, and import it again with --resume")
	errMissing = errors.New("the stream does not exist on the source, or has expired")
	errMoved   = errors.New("another client appends to the copy; stop that client")
	errStuck   = errors.New("the offsets of the source do not increase, which the protocol forbids")
)

// ErrShort is the error for reads that end before the tail that HEAD or a list has reported.
var ErrShort = errors.New("the data of the source ends before its tail, possibly because of a cache; try again later")

// ErrIncomplete is the error for a stream with client.Info.Incomplete. Its copy would lack the lifetime.
var ErrIncomplete = errors.New("the server responds to HEAD as to GET, so the lifetime of the stream is unknown; " +
	"use an address of the server without a cache, or set proxy_cache_convert_head off in nginx")

// Seconds converts seconds to a duration. It returns at most 292 years.
func Seconds(n uint64) time.Duration {
	return time.Duration(min(n, uint64(math.MaxInt64/time.Second))) * time.Second
}

// streamCopy brings the copy of one stream up to date.
type streamCopy struct {
	source, target *client.Client
	positions      *Positions
	info           client.Info // of the source
	losses         *Losses
	appended       func(bytes int)
	batcher        *batcher
	created        bool   // This run has created the copy.
	written        bool   // This run has sent an append or a close, whose outcome can be unknown.
	hadLabels      bool   // This run has copied labels of the source.
	ownTail        string // The end of the data that this run has written to a copy that it has created, up to any other data.
	verified       bool   // The stored position is known to belong to these two streams.

	// The state of the target in the current attempt.
	existing     client.Info // at the start of the attempt
	targetOffset string      // offset after the data that was read or appended
	unmatched    []byte      // content that was read, and not yet found in the source
	atTail       bool        // all existing data was read
}

// run copies at least the data up to c.info.Next.
func (c *streamCopy) run(ctx context.Context) (err error) {
	name := c.info.Name
	c.batcher = newBatcher(c.info.ContentType, c.info.RetentionBytes, func(body []byte) error {
		return c.append(ctx, body)
	})
	furthest := c.positions.get(name).Source
	for failures := 0; failures < attemptsMax; {
		switch err = c.attempt(ctx); {
		case err == nil || ctx.Err() != nil:
			return err
		case hasStatus(err, http.StatusBadRequest, http.StatusNotFound, http.StatusGone):
			c.positions.reset(name) // One of the streams may have been created again.
		case !canRetry(err):
			return err
		}
		failures++
		if at := c.positions.get(name).Source; at > furthest {
			furthest, failures = at, 0
		}
	}
	return err
}

func canRetry(err error) bool {
	return errors.Is(err, client.ErrOutcomeUnknown) || hasStatus(err, http.StatusPreconditionFailed) ||
		errors.Is(err, errMoved) || errors.Is(err, ErrShort)
}

func (c *streamCopy) attempt(ctx context.Context) error {
	from, err := c.open(ctx)
	if err != nil {
		return err
	}
	closed, err := c.transfer(ctx, from)
	switch {
	case err != nil:
		return err
	case len(c.unmatched) > 0 && c.targetOffset > c.existing.Next:
		return errMoved
	case len(c.unmatched) > 0:
		return errInUse
	case c.existing.Closed && !closed:
		return errDiffers
	}
	if err := c.copyPolicy(ctx); err != nil {
		return wrap("change the lifetime or the retention of the copy", err)
	}
	if err := c.copyLabels(ctx); err != nil {
		return wrap("change the labels of the copy", err)
	}
	end, err := EndOf(ctx, c.source, c.info, closed)
	switch {
	case err != nil:
		return wrap("read the source", err)
	case end.isHiddenBy(c.existing):
		return errDiffers
	case end.Closed && !c.existing.Closed:
		err = c.write(ctx, func(ctx context.Context) error {
			return end.close(ctx, c.target, c.info.Name, c.targetOffset, c.losses)
		})
	default:
		end.reportLosses(c.existing, c.losses)
	}
	return wrap("close the copy", err)
}

// copyPolicy follows a change of the lifetime or the retention of the source. Otherwise, the copy of a stream that a
// user has decided to keep would expire.
func (c *streamCopy) copyPolicy(ctx context.Context) error {
	change := policyOf(c.existing).changeTo(policyOf(c.info))
	if c.created || !showsPolicy(c.info) || change == (client.UpdateOptions{}) {
		return nil
	}
	_, err := c.target.Update(ctx, c.info.Name, change)
	if IsRejection(err) {
		c.losses.Report(lostPolicy, c.info.Name)
		return nil
	}
	return err
}

// copyLabels gives the copy the labels of the source. It keeps those of the copy if the source has shown none, because
// other servers have no labels.
func (c *streamCopy) copyLabels(ctx context.Context) error {
	if c.existing.Labels == c.info.Labels || c.info.Labels == "" && !c.hadLabels {
		return nil
	}
	_, err := c.target.SetLabels(ctx, c.info.Name, labelChange(c.existing.Labels, c.info.Labels))
	return err
}

// open finds or creates the copy, and returns the offset from which the source must be read.
func (c *streamCopy) open(ctx context.Context) (from string, err error) {
	name := c.info.Name
	if c.positions.get(name).Source > c.info.Next { // The source was created again.
		c.positions.reset(name)
	}
	if c.existing, err = c.target.Head(ctx, name); hasStatus(err, http.StatusNotFound, http.StatusGone) {
		c.positions.reset(name)
		c.existing, err = c.create(ctx)
	}
	if err != nil {
		return "", wrap("open the copy", err)
	}
	if mediaTypeOf(c.existing.ContentType) != mediaTypeOf(c.info.ContentType) {
		return "", errDiffers
	}
	at := c.startPosition()
	c.targetOffset, c.unmatched, c.atTail = cmp.Or(at.Target, client.Start), nil, false
	if err := c.readTarget(ctx); err != nil { // This read also renews the TTL of the copy.
		return "", err
	}
	if at.Source != "" { // Resume at the stored position.
		return at.Source, nil
	}
	sourceTrimmed, targetTrimmed := c.info.Earliest != "", c.existing.Earliest != ""
	if targetTrimmed || sourceTrimmed && len(c.unmatched) > 0 {
		return "", errTrimmed
	}
	if sourceTrimmed {
		c.positions.advance(name, position{c.info.Earliest, c.targetOffset})
	}
	return cmp.Or(c.info.Earliest, client.Start), nil
}

// startPosition returns where the comparison begins. The stored offsets can also be valid in a stream
// that was created again, or on another target. The comparison therefore includes the data that was
// copied last, if both servers keep it.
func (c *streamCopy) startPosition() position {
	stored := c.positions.get(c.info.Name)
	if c.verified || discardsData(c.info) || discardsData(c.existing) {
		return stored.position
	}
	return stored.Previous
}

func discardsData(s client.Info) bool {
	return s.Earliest != "" || s.Compact != "" || s.RetentionBytes > 0 || s.RetentionAgeSeconds > 0
}

// createOptions returns the properties of the source, or errMissing if it has expired.
func (c *streamCopy) createOptions() (client.CreateOptions, error) {
	o, err := CopyOptions(c.info.ContentType, c.info.Labels, settingsOf(c.info))
	if c.info.TTLSeconds != nil && o.TTL == 0 || !o.ExpiresAt.IsZero() && !o.ExpiresAt.After(time.Now()) {
		return o, errMissing
	}
	return o, err
}

func (c *streamCopy) create(ctx context.Context) (info client.Info, err error) {
	o, err := c.createOptions()
	if err != nil {
		return info, err
	}
	info, c.created, err = c.target.Create(ctx, c.info.Name, o)
	if c.created {
		c.ownTail = info.Next
		info.Labels = o.Labels
	}
	return info, explainBlocked(c.info.Name, err)
}

// replace passes the complete source to a Config.Replace, and stores the position of the new copy.
func (c *streamCopy) replace(ctx context.Context, replace func(context.Context, Stream) (string, error)) error {
	o, err := c.createOptions()
	if err != nil {
		return err
	}
	var end position
	size := 0
	messages := func(add func([]byte) error) (End, error) {
		closed, err := c.readSource(ctx, cmp.Or(c.info.Earliest, client.Start), func(chunk client.Chunk, _ []byte) (bool, error) {
			end.Source, size = chunk.Next, size+len(chunk.Data)
			return false, EachMessage(o.ContentType, chunk.Data, add)
		})
		if err != nil {
			return End{}, err
		}
		return EndOf(ctx, c.source, c.info, closed)
	}
	if end.Target, err = replace(ctx, Stream{c.info.Name, o, messages, c.losses}); err != nil {
		return err
	}
	c.appended(size)
	c.positions.reset(c.info.Name)
	c.positions.advance(c.info.Name, end)
	return nil
}

// transfer copies the source after an offset, and reports whether it has reached the end of a closed stream.
func (c *streamCopy) transfer(ctx context.Context, from string) (closed bool, err error) {
	if from == c.info.Next && len(c.unmatched) == 0 { // A read would renew the TTL of the source.
		return c.info.Closed, nil
	}
	return c.readSource(ctx, from, func(chunk client.Chunk, content []byte) (bool, error) {
		if err := c.store(ctx, content); err != nil || len(c.unmatched) > 0 {
			return true, err
		}
		c.positions.advance(c.info.Name, position{chunk.Next, c.targetOffset})
		c.verified = chunk.Next == c.positions.get(c.info.Name).Source
		return false, nil
	})
}

// readSource calls use for each chunk after an offset, at least up to c.info.Next, and further while use
// needs more. It reports whether it has reached the end of a closed stream.
func (c *streamCopy) readSource(ctx context.Context, from string,
	use func(chunk client.Chunk, content []byte) (needsMore bool, err error)) (closed bool, err error) {
	for chunk, err := range c.source.Read(ctx, c.info.Name, from) {
		var content []byte
		if err == nil {
			content, err = mediaTypeOf(c.info.ContentType).content(chunk.Data)
		}
		switch atEnd := len(content) == 0 && (chunk.UpToDate || chunk.Closed); {
		case hasStatus(err, http.StatusNotFound):
			return false, errMissing
		case errors.As(err, new(*http.MaxBytesError)):
			return false, fmt.Errorf("a response is larger than %d GiB; set a smaller chunk size on the source",
				responseBytesMax>>30)
		case err != nil:
			return false, wrap("read the source", err)
		case from != client.Start && chunk.Next < from, chunk.Next == from && !atEnd:
			return false, errStuck
		}
		needsMore, err := use(chunk, content)
		if err != nil {
			return false, err
		}
		from, closed = chunk.Next, chunk.Closed
		// A fast writer must not delay the other streams. Compacted rows are complete only at the tail.
		if !needsMore && from >= c.info.Next && c.info.Compact == "" {
			break
		}
	}
	if from < c.info.Next {
		return false, ErrShort
	}
	return closed || c.info.Closed, nil
}

// store compares content with the existing data of the copy, and appends the rest.
func (c *streamCopy) store(ctx context.Context, content []byte) (err error) {
	for len(content) > 0 && len(c.unmatched) > 0 {
		n := min(len(content), len(c.unmatched))
		if !bytes.Equal(content[:n], c.unmatched[:n]) {
			return errDiffers
		}
		content, c.unmatched = content[n:], c.unmatched[n:]
		if err := c.readTarget(ctx); err != nil {
			return err
		}
	}
	if len(content) > 0 && c.existing.Closed {
		return errDiffers
	}
	return wrap("append to the copy", c.batcher.appendAll(content))
}

func (c *streamCopy) append(ctx context.Context, body []byte) error {
	options := client.AppendOptions{ContentType: c.info.ContentType, IfMatch: c.targetOffset}
	return c.write(ctx, func(ctx context.Context) error {
		next, err := c.target.Append(ctx, c.info.Name, body, options)
		if err == nil {
			if c.ownTail == c.targetOffset {
				c.ownTail = next
			}
			c.targetOffset = next
			c.appended(len(body))
		}
		return err
	})
}

// write sends an append or a close. It awaits the response after an interruption, because the request can complete the
// copy, and the next run could not tell that copy from an original. The retry timeout of the client limits the wait.
func (c *streamCopy) write(ctx context.Context, send func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := send(context.WithoutCancel(ctx))
	c.written = c.written || !IsRejection(err)
	return err
}

// readTarget fills c.unmatched. Afterwards, it is empty only if the copy has no more data.
func (c *streamCopy) readTarget(ctx context.Context) error {
	if len(c.unmatched) > 0 || c.atTail {
		return nil
	}
	for chunk, err := range c.target.Read(ctx, c.info.Name, c.targetOffset) {
		if err == nil {
			c.unmatched, err = mediaTypeOf(c.info.ContentType).content(chunk.Data)
		}
		c.targetOffset, c.atTail = chunk.Next, chunk.UpToDate || chunk.Closed
		if err != nil || len(c.unmatched) > 0 {
			return wrap("read the copy", err)
		}
	}
	return nil
}

func hasStatus(err error, statuses ...int) bool {
	var e *client.Error
	return errors.As(err, &e) && slices.Contains(statuses, e.Status)
}

// wrap adds the operation to an error. It returns nil for nil.
func wrap(operation string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", operation, err)
}
