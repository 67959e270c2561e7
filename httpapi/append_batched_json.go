package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/go-faster/jx"

	"mainstem/httpapi/problem"
	"mainstem/internal/jsonfields"
)

// partFields is an element in the body of a batched request.
type partFields struct {
	Stream      string
	Ticket      string
	ProducerID  string
	Epoch       json.Number
	Seq         json.Number
	MessageIDs  *string // as in Stream-Message-Ids; replaces the producer
	MessageID   *string // as in Stream-Message-Id
	Incarnation string
	ContentType string
	Labels      string // as in Stream-Labels
	Create      string // as in Stream-Create
	Rules       string // as in Stream-Rules
	Body        []byte // has room for the comma after a JSON message

	bodies *[]byte // the memory for the bodies of all parts
}

// Field implements jsonfields.Object.
func (p *partFields) Field(name []byte) any {
	switch string(name) {
	case "stream":
		return &p.Stream
	case "ticket":
		return &p.Ticket
	case "producer_id":
		return &p.ProducerID
	case "producer_epoch":
		return &p.Epoch
	case "producer_seq":
		return &p.Seq
	case "message_ids":
		return &p.MessageIDs
	case "message_id":
		return &p.MessageID
	case "incarnation":
		return &p.Incarnation
	case "content_type":
		return &p.ContentType
	case "labels":
		return &p.Labels
	case "create":
		return &p.Create
	case "rules":
		return &p.Rules
	case "body":
		return (*partBody)(p)
	}
	return nil
}

// isDirect reports whether the part claims a direct ticket. Only such a part can create its stream, or omit both a
// producer and message IDs.
func (p *partFields) isDirect() bool { return strings.HasPrefix(p.Ticket, directTicketPrefix) }

// partBody is the jsonfields.Value for partFields.Body.
type partBody partFields

func (p *partBody) Decode(d *jx.Decoder) error {
	start := len(*p.bodies)
	bodies, err := d.StrAppend(*p.bodies)
	end := len(bodies)
	*p.bodies = append(bodies, ',')
	p.Body = (*p.bodies)[start : end : end+1]
	return err
}

// readParts reads the body of a batched request. It counts the bytes that the parts do not count themselves.
func (r *batchedRequest) readParts() error {
	defer r.RecycleBody() // The memory stays claimed for the parts, which are copies.
	body, err := r.ReadBody()
	switch {
	case err != nil:
	case len(body) > sharedBytesMax:
		err = problem.SharedTooLarge
	default:
		if err = r.decodeParts(body); err != nil {
			r.parts = nil
			err = problem.Invalid("the body", "is invalid: "+err.Error(), fmt.Sprintf("send a JSON array of 1 to %d appends", partsMax))
		}
	}
	rest := len(body)
	for _, p := range r.parts {
		rest -= len(p.Body)
	}
	r.CountBodyBytes(max(rest, 0))
	// A body that is invalid, or gzip with padding, was longer than its result.
	discarded := max(0, int(min(r.Request().ContentLength, r.server.cfg.BodyBytesMax))-len(body))
	r.Permit.CountBytes(discarded + rest - len(r.parts)*partHeaderBytes)
	return err
}

func (r *batchedRequest) decodeParts(text []byte) error {
	if !utf8.Valid(text) {
		return errors.New("it is not UTF-8")
	}
	bodies := make([]byte, 0, len(text))
	err := jsonfields.Parse(text, jsonfields.Elements(func() (any, error) {
		if len(r.parts) == partsMax {
			return nil, errors.New("it has too many parts")
		}
		p := &appendPart{partFields: partFields{bodies: &bodies}, batch: r}
		r.parts = append(r.parts, p)
		return &p.partFields, nil
	}))
	if err == nil && len(r.parts) == 0 {
		return errors.New("it has no parts")
	}
	return err
}
