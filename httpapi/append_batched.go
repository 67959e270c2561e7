package httpapi

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"mainstem/auth"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// A batched request carries appends for many streams. Each part passes the limits and checks of a single append, and then
// all of them go to the log together. docs/design/http.md has the reasons.

const (
	pathAppends    = "/v1/appends"
	partsMax       = 256
	sharedBytesMax = 1 << 20
	// partHeaderBytes is what a part can have beside its body without an effect on the byte rate of its client.
	// The headers of a single append do not count either.
	partHeaderBytes = 1 << 10
)

// batchedRequest is a POST of pathAppends.
type batchedRequest struct {
	*request.Context
	server    *Server
	ticketKey []byte
	// direct is the first direct ticket in the request if it is valid, and otherwise "". It saves a check for each part.
	direct string
	parts  []*appendPart
}

// appendPart is one append in a batched request.
type appendPart struct {
	partFields
	batch *batchedRequest

	context *request.Context // nil before the part has begun, and after its end
	request appendRequest
	write   replica.BatchedAppend
	result  *partResult
}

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

// appendBatched responds to POST /v1/appends.
func (s *Server) appendBatched(c *request.Context) error {
	if !canShare(c) {
		return problem.CannotShare
	}
	if err := cmp.Or(c.RefusePrecondition(), refuseMessageIDs(c.Fields())); err != nil {
		return err
	}
	r := &batchedRequest{Context: c, server: s, ticketKey: s.ticketKey()}
	if err := r.readParts(); err != nil {
		return err
	}
	if i := slices.IndexFunc(r.parts, (*appendPart).isDirect); i >= 0 && r.checkTicket(r.parts[i], "") == nil {
		r.direct = r.parts[i].Ticket
	}
	// Parts that claim their own memory could wait for the memory of this request.
	needed := len(r.parts) * admit.WriteMemoryMin
	for _, p := range r.parts {
		needed += len(p.Body)
	}
	c.Permit.KeepWhileWaiting(keptParts{r})
	if err := c.Permit.ClaimBody(c.Ctx(), int64(needed)); err != nil {
		return err
	}
	return c.WriteJSON(http.StatusOK, batchResults{r.serveParts()})
}

// serveParts returns the result of each part.
func (r *batchedRequest) serveParts() []partResult {
	defer func() {
		for _, p := range r.parts {
			if p.context != nil { // after a panic
				p.end(problem.Internal)
			}
		}
	}()
	results, writes := make([]partResult, len(r.parts)), make([]*replica.BatchedAppend, 0, len(r.parts))
	for i, p := range r.parts {
		p.result = &results[i]
		if err := p.begin(i == 0); err != nil {
			p.end(err)
		} else {
			writes = append(writes, &p.write)
		}
	}
	r.server.replica.WriteAll(r.Ctx(), &r.Permit, writes)
	for _, p := range r.parts {
		if p.context != nil {
			p.end(p.takeOutcome())
		}
	}
	return results
}

// begin applies the limits to a part, checks it, and prepares its write.
func (p *appendPart) begin(isFirst bool) (err error) {
	r, a := p.batch, &p.request
	p.context, err = r.BeginPart(request.Part{Stream: p.Stream, BodyBytes: len(p.Body), IsFirst: isFirst, Keeper: keptParts{r}})
	if err != nil {
		return err
	}
	a.by = replica.Writer{Client: r.Context, Permit: &p.context.Permit}
	if err := r.parse(p, a); err != nil {
		return err
	}
	if err := setAppendBody(r.Ctx(), a.by.Permit, &a.cmd, a.data); err != nil {
		return err
	}
	p.write = r.server.replica.NewBatchedAppend(a.by, a.cmd)
	return nil
}

// takeOutcome copies the outcome of the write to the result, and returns its error.
func (p *appendPart) takeOutcome() error {
	out, err := p.write.Result()
	switch rejection, _ := err.(*stream.Rejection); {
	case err == nil:
		stored := p.batch.server.resultOf(p.batch.Ctx(), &p.request, out)
		*p.result = partResult{Status: stored.status, NextOffset: out.Next.String(), NextIndex: json.Number(out.NextIndex.String()),
			Duplicate: stored.duplicates}
	case rejection == nil:
	case rejection.Code == stream.Closed:
		p.result.NextOffset = rejection.Next.String()
	case rejection.Code == stream.NotFound && p.request.cmd.If != nil:
		return request.ErrIncarnationGone
	}
	return err
}

func (p *appendPart) end(err error) {
	c := p.context
	p.context = nil
	p.result.Status, p.result.Problem = c.EndPart(p.result.Status, err)
	if request.IsDelay(err) {
		p.keepLease()
	}
}

// keepLease renews the lease of a part that has a ticket and the permission.
func (p *appendPart) keepLease() {
	if cmd, incarnation, err := p.batch.parseSender(p); err == nil {
		p.batch.server.replica.KeepLease(cmd.Name, incarnation, cmd.Producer)
	}
}

// keptParts implements admit.Keeper. While one part waits, all of them do.
type keptParts struct{ *batchedRequest }

func (k keptParts) KeepAlive() {
	for _, p := range k.parts {
		p.keepLease()
	}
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
	a.cmd.If = optionalPrecondition(stream.Precondition{Incarnation: incarnation})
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
	if len(p.Body) > 0 {
		a.data = p.Body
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
