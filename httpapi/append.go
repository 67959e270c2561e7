package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// seqBytesMax limits the length of Stream-Seq, because the last value is stored with the stream.
const seqBytesMax = 1024

// append responds to POST of a stream (§5.2, §5.2.1, §5.3). docs/ARCHITECTURE.md describes the way
// of an append to the readers on all nodes.
func (s *Server) append(c *request.Context) error {
	defer c.RecycleBody()
	var cmd stream.Append // uses the buffer of the body
	if err := s.parseAppend(c, &cmd); err != nil {
		return err
	}
	by, err := appenderOf(c)
	if err != nil {
		return err
	}
	out, err := s.replica.Write(c.Ctx(), by, cmd.Name, cmd)
	if err != nil {
		return err
	}
	h := c.Response().Header()
	header.SetTail(h, &out)
	s.issueTicket(c, &cmd)
	if out.Closed {
		h[header.Closed] = header.True
	}
	if cmd.Lease != nil {
		s.setEffectiveLease(c, cmd.Name, cmd.Lease, out.Closed, out.Duplicate)
	}
	if p := out.Producer; p != nil {
		h[header.ProducerEpoch] = []string{strconv.FormatUint(p.Epoch, 10)}
		h[header.ProducerSeq] = []string{strconv.FormatUint(p.LastSeq, 10)}
	}
	status := appendStatus(&cmd, &out)
	if status == http.StatusOK {
		h[header.ContentLength] = header.Zero // The fast path takes a connection over only after an empty response.
	}
	c.Response().WriteHeader(status)
	return nil
}

// appendStatus returns the status of a successful append. For a producer, 204 means a duplicate (§5.2.1).
func appendStatus(cmd *stream.Append, out *stream.Outcome) int {
	if out.Producer != nil && !out.Duplicate && !cmd.Body.Empty() {
		return http.StatusOK
	}
	return http.StatusNoContent
}

// writerOf returns the sender of a write.
func writerOf(c *request.Context) replica.Writer { return replica.Writer{Client: c, Permit: &c.Permit} }

// appenderOf is writerOf with the headers that change the way of an append.
func appenderOf(c *request.Context) (by replica.Writer, err error) {
	h := c.Request().Header
	by = writerOf(c)
	by.NeedsStream = h.Get(header.IfMatch) == "*"
	if values := h[header.Timing]; len(values) == 1 && strings.EqualFold(values[0], "true") {
		by.Timing = serverTiming(c.Response().Header())
	}
	by.IgnoresRules, err = ignoresRules(h)
	return by, err
}

// serverTiming returns a function that sets Server-Timing to the stages of the last proposal.
func serverTiming(h http.Header) func(stage string, took time.Duration) {
	var stages []string
	return func(stage string, took time.Duration) {
		stages = append(stages, stage+";dur="+strconv.FormatFloat(float64(took.Microseconds())/1000, 'f', 3, 64))
		if stage == replica.TotalStage {
			h[header.ServerTiming], stages = []string{strings.Join(stages, ", ")}, nil
		}
	}
}

func (s *Server) parseAppend(c *request.Context, cmd *stream.Append) (err error) {
	h := c.Request().Header
	if cmd.Name, err = c.StreamName(); err != nil {
		return err
	}
	if cmd.Close, err = parseClosed(h); err != nil {
		return err
	}
	if cmd.CloseReason, err = header.ParseCloseReason(h, cmd.Close); err != nil {
		return err
	}
	if cmd.Seq, err = parseSeq(h); err != nil {
		return err
	}
	if cmd.Producer, err = parseProducer(h); err != nil {
		return err
	}
	if err = s.parseAppendCondition(c, cmd); err != nil {
		return err
	}
	if cmd.Checkpoint, err = parseCheckpoint(h); err != nil {
		return err
	}
	if cmd.Labels, err = header.ParseLabels(h); err != nil {
		return err
	}
	if cmd.Lease, err = s.parseLease(c, cmd.Name); err != nil {
		return err
	}
	data, err := c.ReadBody()
	if err != nil {
		return err
	}
	if len(data) == 0 {
		if !cmd.Close && cmd.Lease == nil {
			return emptyBody(cmd)
		}
		if cmd.IsHeartbeat() && cmd.IfMatch != nil && cmd.If == nil {
			cmd.If = &stream.Condition{} // Lower feature levels ignore this offset, so Write must evaluate it for them.
		}
		return nil // §5.3: Without data, Content-Type is ignored.
	}
	if cmd.ContentType, err = parseContentType(h); err != nil {
		return err
	}
	return setAppendBody(c.Ctx(), &c.Permit, cmd, data)
}

func emptyBody(cmd *stream.Append) error {
	if cmd.Labels != "" {
		return &stream.Rejection{Code: stream.EmptyBody, Detail: "the body is empty; to change only labels, send PATCH"}
	}
	return &stream.Rejection{Code: stream.EmptyBody}
}

// setAppendBody frames data for the content type of an append.
func setAppendBody(ctx context.Context, permit *admit.Permit, cmd *stream.Append, data []byte) (err error) {
	if cmd.ContentType == "" {
		return &stream.Rejection{Code: stream.MissingContentType}
	}
	if cmd.Body, err = frameInShare(ctx, permit, cmd.ContentType, data); err != nil {
		return err
	}
	if cmd.Body.Empty() {
		return &stream.Rejection{Code: stream.EmptyArray}
	}
	return nil
}

// frameInShare is frameBody within the share of the client, if the body takes long. permit can be nil.
func frameInShare(ctx context.Context, permit *admit.Permit, t stream.ContentType, body []byte) (stream.Payload, error) {
	if len(body) <= admit.BulkBytes || !t.JSON() {
		return frameBody(t, body)
	}
	return admit.Do(ctx, permit, admit.Compute, func() (stream.Payload, error) { return frameBody(t, body) })
}

// frameBody is stream.FrameInPlace with the position of a syntax error in the message. Package stream does not
// report it, because its rejections can be replicated and must be the same in all versions.
func frameBody(t stream.ContentType, body []byte) (stream.Payload, error) {
	p, err := stream.FrameInPlace(t, body)
	if err == nil {
		return p, nil
	}
	var syntax *json.SyntaxError
	if errors.Is(err, &stream.Rejection{Code: stream.InvalidJSON}) &&
		errors.As(json.Unmarshal(body, new(struct{})), &syntax) {
		err = &stream.Rejection{Code: stream.InvalidJSON, Detail: fmt.Sprintf(
			"the body is not valid JSON at byte %d: %v; send one JSON value, or an array of messages",
			syntax.Offset, syntax)}
	}
	return p, err
}

func parseSeq(h http.Header) (string, error) {
	value, _, err := header.Single(h, header.Seq)
	if err == nil && len(value) > seqBytesMax {
		err = problem.Invalid(header.Seq, "is longer than 1024 bytes", "send a shorter value")
	}
	return value, err
}

func parseProducer(h http.Header) (*stream.Producer, error) {
	id, err := header.Optional(h, header.ProducerID)
	if err != nil {
		return nil, err
	}
	epoch, err := header.Optional(h, header.ProducerEpoch)
	if err != nil {
		return nil, err
	}
	seq, err := header.Optional(h, header.ProducerSeq)
	if err != nil {
		return nil, err
	}
	return stream.ParseProducer(id, epoch, seq)
}

// parseCheckpoint returns the value of Stream-Checkpoint, or "" if there is none.
func parseCheckpoint(h http.Header) (string, error) {
	name, ok, err := header.Single(h, header.Checkpoint)
	if ok {
		err = stream.CheckCheckpointName(name)
	}
	return name, err
}
