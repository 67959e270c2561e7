package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"net/http"
	"time"
	"unicode/utf16"
)

// sender makes the requests of a Writer. All of them are safe to repeat.
type sender struct {
	client            *Client
	name              string
	contentType       string
	retry             func(error) bool // may be nil
	binding           http.Header      // keeps the requests away from a later stream with the same name
	lease             http.Header      // nil without a lease
	will              [][]byte         // no message or one
	heartbeatInterval time.Duration
	silence           time.Duration // A node that hangs must leave time to reach another one. 0 without a lease.

	producer      Producer // of the next append
	batchBytesMax int
}

// sharedProducer returns the first producer for Writer.Append with WriterOptions.Retry. A stream never forgets
// such an ID, so a job that runs each minute would fill it with new ones. Writers therefore take one of a fixed set of
// IDs, with the time as its epoch. The set is so large that two concurrent writers of a stream rarely take the same ID.
// All its IDs need 84 KiB of the state of a stream.
func sharedProducer() Producer {
	const count = 4096
	return Producer{ID: fmt.Sprintf("~w%03x", mathrand.IntN(count)), Epoch: uint64(max(0, time.Now().UnixMicro()))}
}

func isFenced(err error) bool {
	return responseIn(err).Status == http.StatusForbidden && errors.Is(err, ErrConflict)
}

// openSender creates the stream and starts its lease.
func (c *Client) openSender(ctx context.Context, name string, options WriterOptions) (sender, error) {
	create := options.Create
	create.ContentType = cmp.Or(create.ContentType, jsonType)
	s := sender{client: c, name: name, contentType: create.ContentType, retry: options.Retry, binding: noRules(),
		producer: Producer{ID: rand.Text()}, batchBytesMax: backlogBytesMax}
	if err := s.setLease(options); err != nil {
		return s, err
	}
	if options.Existing {
		err := s.join(ctx)
		return s, err
	}
	res, err := c.put(ctx, name, create, s.lease)
	if err != nil {
		return s, err
	}
	defer res.Body.Close()
	s.bind(res)
	if s.lease != nil && res.StatusCode != http.StatusCreated { // A PUT starts no lease if the stream exists.
		err = s.sendHeartbeat(ctx)
	}
	return s, err
}

// join starts the lease on an existing stream. Without a lease, the writer appends to whichever stream has the name,
// as Client.Append does.
func (s *sender) join(ctx context.Context) error {
	s.binding = nil
	target, err := s.client.urlOf(s.name)
	if err != nil || s.lease == nil {
		return err
	}
	s.binding = noRules()
	res, err := s.client.do(ctx, request{method: http.MethodHead, url: target, idempotent: true})
	if err == nil {
		defer res.Body.Close()
		s.bind(res)
	} else if !errors.Is(err, ErrPermission) { // A credential can permit only appends.
		return err
	}
	return s.sendHeartbeat(ctx)
}

func (s *sender) bind(res *http.Response) {
	if incarnation := res.Header.Get("Stream-Incarnation"); incarnation != "" {
		s.binding = http.Header{"Stream-Incarnation": {incarnation}}
	}
}

func (s *sender) setLease(options WriterOptions) error {
	if options.Will != nil {
		text, err := s.encode(options.Will)
		if err != nil {
			return fmt.Errorf("WriterOptions.Will: %w", err)
		}
		if isJSON(s.contentType) {
			text = escapeToASCII(text)
		} else if bytes.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' }) {
			return errors.New("WriterOptions.Will: without JSON, use only printable ASCII, and no newline")
		}
		s.will = [][]byte{text}
	}
	lease := cmp.Or(options.Lease, defaultLease)
	if lease < 0 {
		return nil
	}
	if err := checkSeconds("WriterOptions.Lease", lease); err != nil {
		return err
	}
	s.lease = http.Header{"Stream-Lease": {seconds(lease)}}
	if s.will != nil {
		s.lease.Set("Stream-Will", string(s.bodyOf(s.will)))
	}
	s.heartbeatInterval, s.silence = min(heartbeatIntervalMax, lease/4), min(silenceMax, lease/3)
	if ttl := options.Create.TTL; ttl >= time.Second { // A heartbeat also renews the TTL.
		s.heartbeatInterval = min(s.heartbeatInterval, ttl/4)
	}
	return nil
}

// escapeToASCII returns a JSON text in the form that a header can contain.
func escapeToASCII(text []byte) (escaped []byte) {
	for _, unit := range utf16.Encode(bytes.Runes(text)) {
		if unit <= '~' {
			escaped = append(escaped, byte(unit))
		} else {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return escaped
}

// sendMessages appends as many messages as fit into one request. The request with the last message has the
// options last, unless it has IDs: the server ignores the options of a duplicate.
func (s *sender) sendMessages(ctx context.Context, messages [][]byte, ids []string,
	last AppendOptions) (count int, tail Info, err error) {
	countMax, hasIDs := batchLength(ids), startsWithID(ids)
	for {
		size := len("[")
		for count = 0; count < countMax && (count == 0 || size+len(messages[count]) < s.batchBytesMax); count++ {
			size += len(messages[count]) + len(",")
		}
		var options AppendOptions
		if count == len(messages) {
			options = last
		}
		options.ContentType, options.Producer = s.contentType, &s.producer
		h := options.header()
		if hasIDs {
			h = headerWithIDs(s.contentType, ids[:count], messages)
		}
		stopHeartbeats := s.renewMeanwhile(ctx)
		tail, err = s.post(ctx, h, messages[:count])
		stopHeartbeats()
		if count > 1 && responseIn(err).isBodyTooLarge() {
			s.batchBytesMax = size / 2
			continue
		}
		if !hasIDs {
			s.producer.Seq++
		}
		tail.Duplicate = false // It would depend on how the messages were batched.
		return count, tail, err
	}
}

// renewMeanwhile sends heartbeats until the caller stops them, because an upload can take longer than the lease. stop
// waits for a running heartbeat, which could otherwise start the lease again after its release.
func (s *sender) renewMeanwhile(ctx context.Context) (stop func()) {
	if s.lease == nil {
		return func() {}
	}
	stopped, done := make(chan struct{}), make(chan struct{})
	first := time.AfterFunc(s.heartbeatInterval, func() {
		defer close(done)
		for {
			// The append reports all failures. A heartbeat is therefore sent once, and cannot delay it for long.
			r := s.request(s.lease.Clone(), nil)
			r.isOnce = true
			_, _ = s.client.change(ctx, s.name, r)
			select {
			case <-stopped:
				return
			case <-time.After(s.heartbeatInterval):
			}
		}
	})
	return func() {
		close(stopped)
		if !first.Stop() {
			<-done
		}
	}
}

func (s *sender) sendHeartbeat(ctx context.Context) error {
	_, err := s.post(ctx, s.lease.Clone(), nil)
	return err
}

func (s *sender) sendRelease(ctx context.Context) (err error) {
	if s.lease != nil {
		_, err = s.post(ctx, http.Header{"Stream-Lease": {"0"}}, nil)
	}
	return err
}

// sendWill closes the stream with the will, also after the end of ctx. If that fails, the lease ends the stream.
func (s *sender) sendWill(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewellTimeout)
	defer cancel()
	options := failure
	options.ContentType = s.contentType
	_, _ = s.client.change(ctx, s.name, s.request(options.header(), s.will))
}

func (s *sender) post(ctx context.Context, h http.Header, messages [][]byte) (Info, error) {
	return s.send(ctx, s.request(h, messages))
}

// send repeats a request beyond the retries of the client, as long as retry permits.
func (s *sender) send(ctx context.Context, r request) (Info, error) {
	for wasUnknown := false; ; {
		tail, err := s.client.change(ctx, s.name, r)
		if errors.Is(err, ErrOutcomeUnknown) {
			wasUnknown = true
		} else if wasUnknown && err != nil && !refutesEarlierAttempts(err) {
			err = &unknownOutcomeError{cause: err}
		}
		if !errors.Is(err, ErrUnavailable) || ctx.Err() != nil || s.retry == nil || !s.retry(err) {
			return tail, err
		}
	}
}

func (s *sender) request(h http.Header, messages [][]byte) request {
	maps.Copy(h, s.binding)
	r := request{method: http.MethodPost, header: h, idempotent: true, isUrgent: true, silence: s.silence}
	if len(messages) > 0 {
		r.body = s.bodyOf(messages)
	}
	return r
}

func (s *sender) bodyOf(messages [][]byte) []byte {
	if isJSON(s.contentType) {
		return arrayOf(messages)
	}
	return bytes.Join(messages, nil)
}

// explainClosed tells the end of the lease from a stop by another client. It returns other errors unchanged,
// and also ErrClosed if the client may not read the stream.
func (s *sender) explainClosed(ctx context.Context, err error) error {
	if !errors.Is(err, ErrClosed) || s.lease == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, farewellTimeout)
	defer cancel()
	info, _ := s.client.Head(ctx, s.name)
	switch {
	case info.CloseCause == "failure":
		return reportedFailure{err}
	case info.CloseReason != ClosedByLease:
		return err
	}
	return fmt.Errorf("%w; if this process was paused or offline, raise WriterOptions.Lease: %w", ErrLeaseExpired, err)
}

// reportedFailure matches ErrLeaseExpired without its text, so that no caller takes the failure for a stop.
type reportedFailure struct{ closed error }

func (e reportedFailure) Error() string {
	return "a client has reported that the writer of this stream has failed: " + e.closed.Error()
}

func (e reportedFailure) Unwrap() []error { return []error{ErrLeaseExpired, e.closed} }
