package migrate

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"time"

	"mainstem/client"
)

const (
	batchBytes = 1 << 20
	// retainedBatchBytes is the size of the largest append. Retention by size keeps the oldest append
	// whole, so it would remove a part of an append that the copy has split.
	retainedBatchBytes = 32 << 20

	producerPrefix = "mainstem-import-"
	reasonBlocked  = "PATH_SOFT_DELETED"
	cleanupTimeout = 10 * time.Second
)

// Messages calls add for each message of a stream, and returns the state after them. A
// message is valid JSON in a JSON stream, and any part of the data in other streams. It is valid
// during the call.
type Messages func(add func(message []byte) error) (End, error)

// Stream is a stream that must be created on a target.
type Stream struct {
	Name     string
	Options  client.CreateOptions // from CopyOptions
	Messages Messages
	Losses   *Losses
}

// ConflictRemedies is the end of each error about existing streams that a file or a backup cannot continue.
const ConflictRemedies = "--on-conflict skip keeps such a stream, without the messages that it lacks, and copies the others; " +
	"--on-conflict replace deletes every existing stream of the copy, and loses the messages that only the target has"

// ConflictError describes a stream of the target that a copy cannot continue.
type ConflictError struct {
	Name, State string
	HasAllData  bool // The stream begins with all messages of the original.
}

func (e *ConflictError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the refusal that decides the exit code.
func (e *ConflictError) Unwrap() error {
	return &client.Error{Status: http.StatusConflict, Reason: "STREAM_EXISTS", Detail: e.Describe() + "; " + ConflictRemedies}
}

// Describe returns the error without its remedies.
func (e *ConflictError) Describe() string { return e.Name + " already exists" + e.State }

func existsError(name, state string) error { return &ConflictError{Name: name, State: state} }

// CheckDeleted returns an error if a deleted stream, which responds with 410, blocks its name. An erased one
// does not. The request is a fork of the stream itself, so it cannot create a stream.
func CheckDeleted(ctx context.Context, target *client.Client, name string) error {
	_, _, err := target.Create(ctx, name, client.CreateOptions{ForkFrom: name})
	if IsRejection(err) && !isBlocked(err) {
		return nil
	}
	return explainBlocked(name, err)
}

// Create creates the stream with all messages, and returns its tail. After an error, it deletes the
// incomplete stream, which would look like a complete one, unless another client has appended to it.
func (s Stream) Create(ctx context.Context, target *client.Client) (tail string, err error) {
	info, created, err := target.Create(ctx, s.Name, s.Options)
	if IsRejection(err) {
		return "", explainBlocked(s.Name, err)
	}
	// Without a 201, the stream can come from a request whose response was lost. It is empty then.
	if !created && !isEmpty(ctx, target, s.Name) {
		return "", cmp.Or(err, existsError(s.Name, ""))
	}
	tail = client.Start
	if err == nil {
		tail, err = s.fill(ctx, target, info.Next)
	}
	if err != nil {
		return "", errors.Join(err, removeIncomplete(ctx, target, s.Name, tail))
	}
	return tail, nil
}

// Probe returns an error if the target would reject the name, the options, the longest message or
// an append of this client. A stream with the name must exist. Probe does not change its data.
func (s Stream) Probe(ctx context.Context, target *client.Client, longest []byte) error {
	if t := mediaTypeOf(s.Options.ContentType); t == jsonType && len(longest) > 0 {
		s.Options.Data, _ = t.cutBatch(t.appendMessage(nil, longest), 0)
	}
	// The server checks the request before it finds the existing stream, and ignores the data then.
	info, created, err := target.Create(ctx, s.Name, s.Options)
	switch {
	case created:
		return errors.Join(errors.New("another client has deleted the stream; repeat the command"),
			removeIncomplete(ctx, target, s.Name, info.Next))
	case err != nil && !hasStatus(err, http.StatusConflict):
		return err
	}
	// The server checks the permission before it rejects an append without data.
	_, err = target.Append(ctx, s.Name, nil, client.AppendOptions{ContentType: s.Options.ContentType})
	if hasStatus(err, http.StatusBadRequest, http.StatusConflict) {
		return nil
	}
	return err
}

// IsRejection reports whether it is certain that the server has not executed a request.
func IsRejection(err error) bool {
	var e *client.Error
	return errors.As(err, &e) && (e.Status < http.StatusInternalServerError || e.Status == http.StatusInsufficientStorage)
}

func isBlocked(err error) bool {
	var e *client.Error
	return errors.As(err, &e) && e.Reason == reasonBlocked
}

// explainBlocked adds the remedy to the error of a creation if a deleted stream blocks the name.
func explainBlocked(name string, err error) error {
	if !isBlocked(err) {
		return err
	}
	return &client.Error{Status: http.StatusConflict, Reason: reasonBlocked, Detail: "a deleted stream with forks " +
		"blocks the name " + name + "; `mainstem stream erase` frees the name, and removes the data that the forks inherit"}
}

// fill appends the messages. It uses a producer, so that the client can repeat an append, and names the tail, so that a late
// request of a killed process cannot follow the appends of Complete. It returns the end of its own data, also after an error.
func (s Stream) fill(ctx context.Context, target *client.Client, tail string) (string, error) {
	producer := client.Producer{ID: producerPrefix + rand.Text()} // The appends of another import are no duplicates.
	b := newBatcher(s.Options.ContentType, uint64(s.Options.RetentionBytes), func(body []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		// An interrupted append would leave the tail unknown. The retry timeout of the client limits the wait.
		next, err := target.Append(context.WithoutCancel(ctx), s.Name, body,
			client.AppendOptions{ContentType: s.Options.ContentType, Producer: &producer, IfMatch: tail})
		if err == nil {
			tail = next
			producer.Seq++
		}
		return err
	})
	end, err := s.eachPart(b, b.appendAll)
	if err == nil && end.Closed {
		err = end.close(ctx, target, s.Name, tail, s.Losses)
	}
	if hasStatus(err, http.StatusPreconditionFailed) {
		err = errMoved
	}
	return tail, err
}

// eachPart passes the content of the stream to use, in parts that fit into an append of b.
func (s Stream) eachPart(b *batcher, use func(content []byte) error) (End, error) {
	var content []byte
	end, err := s.Messages(func(message []byte) (err error) {
		if len(content)+len(message)+len("[]") > b.bytesMax {
			err, content = use(content), content[:0]
		}
		content = b.media.appendMessage(content, message)
		return err
	})
	if err == nil {
		err = use(content)
	}
	return end, err
}

// isEmpty reports whether a stream exists without data. It also works after ctx has ended.
func isEmpty(ctx context.Context, target *client.Client, name string) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	for chunk, err := range target.Read(ctx, name, client.Start) {
		content, _ := mediaTypeOf(chunk.ContentType).content(chunk.Data)
		return err == nil && len(content) == 0 && chunk.UpToDate
	}
	return false
}

// removeIncomplete deletes a stream that has no data after tail, also after ctx has ended.
func removeIncomplete(ctx context.Context, target *client.Client, name, tail string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	switch err := target.DeleteIfMatch(ctx, name, tail); {
	case err == nil || hasStatus(err, http.StatusNotFound):
		return nil
	case hasStatus(err, http.StatusPreconditionFailed):
		return fmt.Errorf("%s may be incomplete, but stays, because it has further data", name)
	default:
		return fmt.Errorf("%s is incomplete and could not be deleted: %w", name, err)
	}
}

// batcher splits content into appends that the target accepts.
type batcher struct {
	media    mediaType
	bytesMax int // decreases if the target has a lower limit
	send     func(body []byte) error
}

func newBatcher(contentType string, retentionBytes uint64, send func(body []byte) error) *batcher {
	b := &batcher{media: mediaTypeOf(contentType), bytesMax: batchBytes, send: send}
	if retentionBytes > 0 {
		b.bytesMax = retainedBatchBytes
	}
	return b
}

func (b *batcher) appendAll(content []byte) error {
	for len(content) > 0 {
		body, rest := b.media.cutBatch(content, b.bytesMax)
		err := b.send(body)
		if err == nil {
			content = rest
			continue
		}
		if !IsBodyTooLarge(err) {
			return err
		}
		b.bytesMax = max(len(body)/2, 1)
		if smaller, _ := b.media.cutBatch(content, b.bytesMax); len(smaller) == len(body) {
			return fmt.Errorf("the target rejects a message of %d bytes: %w", len(body), err)
		}
	}
	return nil
}

// IsBodyTooLarge distinguishes the limit of a request from the limits of stored data. A proxy sends no reason.
func IsBodyTooLarge(err error) bool {
	var e *client.Error
	return errors.As(err, &e) && e.Status == http.StatusRequestEntityTooLarge &&
		(e.Reason == "" || e.Reason == "BODY_TOO_LARGE")
}
