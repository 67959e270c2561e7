package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"mainstem/auth"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// A batched request carries appends for many streams. Each part runs on its own goroutine through the limits and through
// performAppend, like a single append. docs/design/http.md has the reasons.

const (
	pathAppends    = "/v1/appends"
	partsMax       = 256
	sharedBytesMax = 1 << 20
	// partHeaderBytes is what a part can have beside its body without an effect on the byte rate of its client.
	// The headers of a single append do not count either.
	partHeaderBytes = 1 << 10
)

// appendPart is one append in a batched request.
type appendPart struct {
	Stream      string      `json:"stream"`
	Ticket      string      `json:"ticket"`
	ProducerID  string      `json:"producer_id,omitempty"`
	Epoch       json.Number `json:"producer_epoch,omitempty"`
	Seq         json.Number `json:"producer_seq,omitempty"`
	MessageIDs  *string     `json:"message_ids,omitempty"` // as in Stream-Message-Ids; replaces the producer
	MessageID   *string     `json:"message_id,omitempty"`  // as in Stream-Message-Id
	Incarnation string      `json:"incarnation,omitempty"`
	ContentType string      `json:"content_type,omitempty"`
	Labels      string      `json:"labels,omitempty"` // as in Stream-Labels
	Create      string      `json:"create,omitempty"` // as in Stream-Create
	Rules       string      `json:"rules,omitempty"`  // as in Stream-Rules
	Body        string      `json:"body"`
}

// isDirect reports whether the part claims a direct ticket. Only such a part can create its stream, or omit both a
// producer and message IDs.
func (p *appendPart) isDirect() bool { return strings.HasPrefix(p.Ticket, directTicketPrefix) }

// partResult is the response to a part.
type partResult struct {
	Status     int             `json:"status"`
	NextOffset string          `json:"next_offset,omitempty"`
	NextIndex  json.Number     `json:"next_index,omitempty"`
	Duplicate  string          `json:"duplicate,omitempty"` // as in Stream-Duplicate
	Problem    json.RawMessage `json:"problem,omitempty"`
}

type batchResults struct {
	Results []partResult `json:"results"`
}

// batchedRequest is a POST of pathAppends. The goroutines of its parts only read it.
type batchedRequest struct {
	*request.Context
	server    *Server
	ticketKey []byte
	// direct is the first direct ticket in the request if it is valid, and otherwise "". It saves a check for each part.
	direct string
}

// appendBatched responds to POST /v1/appends.
func (s *Server) appendBatched(c *request.Context) error {
	if !canShare(c) {
		return problem.CannotShare
	}
	if err := cmp.Or(c.RefuseCondition(), refuseMessageIDs(c.Fields())); err != nil {
		return err
	}
	r := &batchedRequest{Context: c, server: s, ticketKey: s.ticketKey()}
	parts, err := r.readParts()
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(parts, func(p appendPart) bool { return p.isDirect() }); i >= 0 && r.checkTicket(&parts[i], "") == nil {
		r.direct = parts[i].Ticket
	}
	// Goroutines that claim their own memory could wait in any number, and for the memory of this request.
	needed := len(parts) * admit.WriteMemoryMin
	for i := range parts {
		needed += len(parts[i].Body)
	}
	c.Permit.KeepWhileWaiting(keptParts{r, parts})
	if err := c.Permit.ClaimBody(c.Ctx(), int64(needed)); err != nil {
		return err
	}
	results := make([]partResult, len(parts))
	s.replica.Announce(len(parts))
	var running sync.WaitGroup
	for i := 1; i < len(parts); i++ {
		running.Go(func() {
			growStack(i)
			results[i] = r.serve(parts[i:i+1], false)
		})
	}
	results[0] = r.serve(parts[:1], true) // This goroutine has its stack already.
	running.Wait()
	return c.WriteJSON(http.StatusOK, batchResults{results})
}

// keptParts implements admit.Keeper. It renews the leases of the parts that have a ticket and the permission.
type keptParts struct {
	request *batchedRequest
	parts   []appendPart
}

func (k keptParts) HasLeft() bool { return k.request.HasLeft() }

func (k keptParts) KeepAlive() {
	for i := range k.parts {
		if cmd, incarnation, err := k.request.parseSender(&k.parts[i]); err == nil {
			k.request.server.replica.KeepLease(cmd.Name, incarnation, cmd.Producer)
		}
	}
}

// serve serves the only part of one.
func (r *batchedRequest) serve(one []appendPart, isFirst bool) (result partResult) {
	s, p, hasWritten := r.server, &one[0], false
	part := request.Part{Stream: p.Stream, BodyBytes: len(p.Body), IsFirst: isFirst, Keeper: keptParts{r, one}}
	served := r.ServePart(part, func(ctx context.Context, permit *admit.Permit) (int, error) {
		a := appendRequest{by: replica.Writer{Client: r.Context, Permit: permit, IsAnnounced: true}}
		if err := r.parse(p, &a); err != nil {
			return 0, err
		}
		hasWritten = true
		out, err := s.performAppend(ctx, &a)
		switch rejection, _ := err.(*stream.Rejection); {
		case err == nil:
			result.NextOffset, result.Duplicate = out.Next.String(), out.duplicates
			if out.NextIndex.IsSet() {
				result.NextIndex = json.Number(out.NextIndex.String())
			}
		case rejection == nil:
		case rejection.Code == stream.Closed:
			result.NextOffset = rejection.Next.String()
		case rejection.Code == stream.NotFound && a.cmd.If != nil:
			err = request.ErrIncarnationGone
		}
		return out.status, err
	})
	if !hasWritten {
		s.replica.Announce(-1) // The appends of other clients must not wait for it.
	}
	if request.IsDelay(served.Err) {
		part.Keeper.KeepAlive()
	}
	result.Status, result.Problem = served.Status, served.Problem
	return result
}

// checkTicket returns an error unless the ticket of a part permits an append to a stream.
func (r *batchedRequest) checkTicket(p *appendPart, name stream.Name) error {
	switch {
	case !p.isDirect():
		return r.server.checkTicket(r.ticketKey, p.Ticket, appendSubject(name, p.ProducerID))
	case p.Ticket == r.direct:
		return nil
	case !r.server.isDirect(r.Context):
		return problem.TicketInvalid
	}
	return r.server.checkTicket(r.ticketKey, p.Ticket[len(directTicketPrefix):], directSubject(r.Request()))
}

// parseSender returns the stream and the producer of a part that has a ticket and the permission.
func (r *batchedRequest) parseSender(p *appendPart) (cmd stream.Append, incarnation uint64, err error) {
	if _, err := url.PathUnescape(p.Stream); err != nil { // No path can have such an escape.
		return cmd, 0, request.NoRoute(r.server.base)
	}
	if cmd.Name, err = request.ParseName(p.Stream); err != nil {
		return cmd, 0, err
	}
	if err := r.checkTicket(p, cmd.Name); err != nil {
		return cmd, 0, err
	}
	if err := r.Require(request.Permission{Action: auth.Append, Stream: cmd.Name}); err != nil {
		return cmd, 0, err
	}
	if p.MessageID == nil && p.MessageIDs == nil && !p.isDirect() || p.ProducerID != "" || p.Epoch != "" || p.Seq != "" {
		if cmd.Producer, err = stream.ParseProducer(&p.ProducerID, (*string)(&p.Epoch), (*string)(&p.Seq)); err != nil {
			return cmd, 0, err
		}
	}
	if p.Incarnation != "" {
		incarnation, err = parseIncarnationValue(p.Incarnation)
	}
	return cmd, incarnation, err
}

func (r *batchedRequest) parse(p *appendPart, a *appendRequest) (err error) {
	var incarnation uint64
	if a.cmd, incarnation, err = r.parseSender(p); err != nil {
		return err
	}
	a.cmd.If = optionalCondition(stream.Precondition{Incarnation: incarnation})
	if a.cmd.IDs, err = parseMessageIDs(p.MessageID, p.MessageIDs); err != nil {
		return err
	}
	if p.Labels != "" {
		if a.cmd.Labels, err = stream.ParseLabels(p.Labels); err != nil {
			return err
		}
	}
	if err := r.parseRules(p, &a.by); err != nil {
		return err
	}
	if p.Body != "" {
		a.data = append(make([]byte, 0, len(p.Body)+1), p.Body...) // with room for the comma after a JSON message
		a.cmd.ContentType, err = stream.ParseContentType(cmp.Or(p.ContentType, header.JSON[0]))
	}
	return err
}

func (r *batchedRequest) parseRules(p *appendPart, by *replica.Writer) error {
	if p.Rules != "" && p.Rules != header.None {
		return problem.Invalid("rules", "is invalid", "send none to ignore the rules of the server, or omit the field")
	}
	by.IgnoresRules = !p.isDirect() || p.Rules != ""
	if !p.isDirect() || p.Create == "" {
		return nil
	}
	return r.server.parseCreation(r.Context, p.Create, by)
}

// growStack gives a new goroutine the stack that an append needs. A stack that grows during the append is copied
// several times with all its frames, which took a tenth of the CPU time in a profile. The index keeps the compiler from
// removing the array.
//
//go:noinline
func growStack(index int) byte {
	var frame [12 << 10]byte
	return frame[index]
}

// readParts reads the body of a batched request. It counts the bytes that the parts do not count themselves.
func (r *batchedRequest) readParts() (parts []appendPart, err error) {
	defer r.RecycleBody() // The memory stays claimed for the parts, which are copies.
	body, err := r.ReadBody()
	switch {
	case err != nil:
	case len(body) > sharedBytesMax:
		err = problem.SharedTooLarge
	default:
		if parts, err = parseParts[appendPart](body, partsMax); err != nil {
			err = problem.Invalid("the body", "is invalid: "+err.Error(), fmt.Sprintf("send a JSON array of 1 to %d appends", partsMax))
		}
	}
	rest := len(body)
	for i := range parts {
		rest -= len(parts[i].Body)
	}
	r.CountBodyBytes(max(rest, 0))
	// A body that is invalid, or gzip with padding, was longer than its result.
	discarded := max(0, int(min(r.Request().ContentLength, r.server.cfg.BodyBytesMax))-len(body))
	r.Permit.CountBytes(discarded + rest - len(parts)*partHeaderBytes)
	return parts, err
}

// parseParts decodes one part at a time, because a whole array of tiny parts would need much more memory than its text.
func parseParts[T any](body []byte, countMax int) (parts []T, err error) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if first, _ := d.Token(); first != json.Delim('[') || !utf8.Valid(body) { // The decoder would replace invalid bytes.
		return nil, errors.New("it is no array, or not UTF-8")
	}
	for d.More() && len(parts) < countMax {
		parts = append(parts, *new(T))
		if err := d.Decode(&parts[len(parts)-1]); err != nil {
			return nil, fmt.Errorf("part %d: %w", len(parts), err)
		}
	}
	if len(parts) == 0 || string(bytes.TrimSpace(body[d.InputOffset():])) != "]" {
		return nil, fmt.Errorf("it has %d parts, and must end after the last one", len(parts))
	}
	return parts, nil
}
