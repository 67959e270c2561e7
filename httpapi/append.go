package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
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

// appendRequest is one append of an authenticated client, however it has arrived.
type appendRequest struct {
	cmd         stream.Append // without Body
	data        []byte        // setAppendBody can change it, and one more byte within its capacity
	by          replica.Writer
	wantsTicket bool
}

// appendResult is the result of a successful append.
type appendResult struct {
	stream.Outcome
	status     int
	lease      *uint64 // in seconds; nil if the response states none
	ticket     string  // "" for none
	duplicates string  // Stream-Duplicate; "" without IDs
}

// performAppend appends to a stream (§5.2, §5.2.1, §5.3). docs/ARCHITECTURE.md describes the way of an append to the readers
// on all nodes.
func (s *Server) performAppend(ctx context.Context, a *appendRequest) (appendResult, error) {
	if err := setAppendBody(ctx, a.by.Permit, &a.cmd, a.data); err != nil {
		return appendResult{}, err
	}
	out, err := s.replica.Write(ctx, a.by, a.cmd.Name, a.cmd)
	if err != nil {
		return appendResult{}, err
	}
	return s.resultOf(ctx, a, out), nil
}

// resultOf returns the result for the outcome of an append.
func (s *Server) resultOf(ctx context.Context, a *appendRequest, out stream.Outcome) appendResult {
	cmd, r := &a.cmd, appendResult{Outcome: out}
	r.status = http.StatusNoContent
	if cmd.Producer != nil && !cmd.Body.Empty() {
		if r.Producer != nil && (!r.Duplicate || r.Replayed) { // For a producer, 204 means a duplicate with the current tail (§5.2.1).
			r.status = http.StatusOK
		}
		if a.wantsTicket {
			r.ticket = s.newTicket(appendSubject(cmd.Name, cmd.Producer.ID), ticketLifetime)
		}
	}
	if len(cmd.IDs) > 0 {
		r.duplicates = duplicateList(len(cmd.IDs), r.DuplicateIDs)
		if a.wantsTicket {
			r.ticket = s.newTicket(appendSubject(cmd.Name, ""), ticketLifetime)
		}
	}
	r.lease = s.effectiveLease(ctx, cmd.Name, cmd.Lease, r.Closed, r.Duplicate)
	return r
}

// append responds to POST of a stream.
func (s *Server) append(c *request.Context) error {
	defer c.RecycleBody()
	var a appendRequest // uses the buffer of the body
	if err := s.parseAppend(c, &a); err != nil {
		return err
	}
	result, err := s.performAppend(c.Ctx(), &a)
	if err != nil {
		return err
	}
	if a.wantsTicket && s.isDirect(c) {
		s.setDirectTicket(c)
	}
	result.addTo(c.Lines())
	c.WriteEmpty(result.status)
	return nil
}

func (r *appendResult) addTo(lines *header.Lines) {
	lines.AddTail(&r.Outcome)
	if p := r.Producer; p != nil {
		lines.AddNumber(header.ProducerEpoch, p.Epoch)
		lines.AddNumber(header.ProducerSeq, p.LastSeq)
	}
	if r.duplicates != "" {
		lines.Add(header.Duplicate, r.duplicates)
	}
	if r.lease != nil {
		lines.AddNumber(header.Lease, *r.lease)
	}
	if r.ticket != "" {
		lines.Add(header.Ticket, r.ticket)
	}
}

// writerOf returns the sender of a write.
func writerOf(c *request.Context) replica.Writer { return replica.Writer{Client: c, Permit: &c.Permit} }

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

// parseAppend parses the headers that have a meaning without a body first, so that their errors need no upload.
func (s *Server) parseAppend(c *request.Context, a *appendRequest) (err error) {
	if err := s.parseAppendCommand(c, &a.cmd); err != nil {
		return err
	}
	if a.data, err = c.ReadBody(); err != nil {
		return err
	}
	h := c.Fields()
	if len(a.data) > 0 { // §5.3: Without data, Content-Type is ignored.
		if a.cmd.ContentType, err = parseContentType(h); err != nil {
			return err
		}
	}
	a.wantsTicket = h.First(header.TicketField) == "new" && canShare(c)
	a.by = writerOf(c)
	a.by.NeedsStream = h.First(header.IfMatchField) == "*"
	if values := h[header.TimingField]; len(values) == 1 && strings.EqualFold(values[0], "true") {
		a.by.Timing = serverTiming(c.Response().Header())
	}
	if a.by.IgnoresRules, err = ignoresRules(h); err != nil {
		return err
	}
	value, ok, err := h.Single(header.CreateField)
	if !ok {
		return err
	}
	return s.parseCreation(c, value, &a.by)
}

// parseCreation applies the value of Stream-Create.
func (s *Server) parseCreation(c *request.Context, value string, by *replica.Writer) (err error) {
	var lifetime stream.Lifetime
	if ttl, hasTTL := strings.CutPrefix(value, "ttl="); hasTTL {
		lifetime, err = stream.ParseLifetime(&ttl, nil)
		by.IgnoresRules = true // A rule would create the stream without the TTL.
	} else if !strings.EqualFold(value, "true") {
		err = problem.Invalid(header.Create, "is invalid", "send true, or a TTL in seconds as in ttl=3600")
	}
	// Whatever checks access in place of this node must see a PUT, which it can refuse or change.
	if c.Principal != nil && !c.Principal.RequestOnly() || c.Principal == nil && s.isUnproxied(c) {
		by.Creation = &lifetime
	}
	return err
}

func (s *Server) parseAppendCommand(c *request.Context, cmd *stream.Append) (err error) {
	h := c.Fields()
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
	if cmd.IDs, err = parseMessageIDHeaders(h); err != nil {
		return err
	}
	if err = s.parseAppendPrecondition(c, cmd); err != nil {
		return err
	}
	if cmd.Checkpoint, err = parseCheckpoint(h); err != nil {
		return err
	}
	if cmd.Labels, err = header.ParseLabels(h); err != nil {
		return err
	}
	cmd.Lease, err = s.parseLease(c, cmd.Name)
	return err
}

// setAppendBody frames data for the content type of an append. Only a close and a heartbeat need no data.
func setAppendBody(ctx context.Context, permit *admit.Permit, cmd *stream.Append, data []byte) (err error) {
	if len(data) == 0 {
		return acceptEmptyBody(cmd)
	}
	if cmd.ContentType == "" {
		return &stream.Rejection{Code: stream.MissingContentType}
	}
	if cmd.Body, err = frameInShare(ctx, permit, cmd.ContentType, data); err != nil {
		return err
	}
	if cmd.Body.Empty() {
		return &stream.Rejection{Code: stream.EmptyArray}
	}
	if rej := cmd.CheckIDs(); rej != nil {
		return rej
	}
	return nil
}

func acceptEmptyBody(cmd *stream.Append) error {
	if rej := cmd.CheckIDs(); rej != nil {
		return rej
	}
	switch {
	case cmd.Close || cmd.Lease != nil:
	case cmd.Labels != "":
		return &stream.Rejection{Code: stream.EmptyBody, Detail: "the body is empty; to change only labels, send PATCH"}
	default:
		return &stream.Rejection{Code: stream.EmptyBody}
	}
	if cmd.IsHeartbeat() && cmd.IfMatch != nil && cmd.If == nil {
		cmd.If = &stream.Precondition{} // Lower feature levels ignore this offset, so Write must evaluate it for them.
	}
	return nil
}

// frameInShare is frameBody within the share of the client, if the body takes long.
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

func parseSeq(h *header.Fields) (string, error) {
	value, _, err := h.Single(header.SeqField)
	if err == nil && len(value) > seqBytesMax {
		err = problem.Invalid(header.Seq, "is longer than 1024 bytes", "send a shorter value")
	}
	return value, err
}

func parseProducer(h *header.Fields) (*stream.Producer, error) {
	id, err := h.Optional(header.ProducerIDField)
	if err != nil {
		return nil, err
	}
	epoch, err := h.Optional(header.ProducerEpochField)
	if err != nil {
		return nil, err
	}
	seq, err := h.Optional(header.ProducerSeqField)
	if err != nil {
		return nil, err
	}
	return stream.ParseProducer(id, epoch, seq)
}

// parseCheckpoint returns the value of Stream-Checkpoint, or "" if there is none.
func parseCheckpoint(h *header.Fields) (string, error) {
	name, ok, err := h.Single(header.CheckpointField)
	if ok {
		err = stream.CheckCheckpointName(name)
	}
	return name, err
}

func parseMessageIDHeaders(h *header.Fields) ([]stream.MessageID, error) {
	one, err := h.Optional(header.MessageIDField)
	if err != nil {
		return nil, err
	}
	list, err := h.Optional(header.MessageIDsField)
	if err != nil {
		return nil, err
	}
	return parseMessageIDs(one, list)
}

// parseMessageIDs parses the value of Stream-Message-Id or of Stream-Message-Ids. It returns nil if both are nil.
func parseMessageIDs(one, list *string) ([]stream.MessageID, error) {
	switch {
	case one == nil && list == nil:
		return nil, nil
	case one == nil:
		return stream.ParseMessageIDs(*list)
	case list != nil:
		return nil, problem.Invalid(header.MessageID, "was sent with "+header.MessageIDs, "send only one of these headers")
	}
	id, err := stream.ParseMessageID(*one)
	return []stream.MessageID{id}, err
}

// refuseMessageIDs is for requests that store data, but would not deduplicate it by these headers.
func refuseMessageIDs(h *header.Fields) error {
	if h[header.MessageIDField] == nil && h[header.MessageIDsField] == nil {
		return nil
	}
	return problem.Invalid("a message ID", "has no effect in this request", "send it with a POST to the stream")
}

// duplicateList returns the value of Stream-Duplicate for an append with count IDs.
func duplicateList(count int, duplicates []byte) string {
	values := make([]string, count)
	for i := range values {
		values[i] = strconv.FormatBool(slices.Contains(duplicates, byte(i)))
	}
	return strings.Join(values, ",")
}
