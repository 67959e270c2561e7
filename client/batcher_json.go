package client

import (
	"net/url"

	"github.com/go-faster/jx"

	"mainstem/internal/jsonfields"
)

// part is one append in a batched request.
type part struct {
	stream, ticket string
	options        *AppendOptions
	body           []byte
}

// size returns the bytes that the caller controls.
func (p *part) size() int {
	size := len(p.body) + len(p.stream) + len(url.PathEscape(p.options.ID))
	if producer := p.options.Producer; producer != nil {
		size += len(producer.ID)
	}
	return size
}

func (p *part) encode(w *jx.Writer) {
	field := func(start, value string) {
		if value != "" {
			w.RawStr(start)
			w.Str(value)
		}
	}
	field(`{"stream":`, p.stream)
	field(`,"ticket":`, p.ticket)
	field(`,"content_type":`, p.options.ContentType)
	field(`,"message_id":`, url.PathEscape(p.options.ID))
	field(`,"create":`, p.options.creation())
	if producer := p.options.Producer; producer != nil {
		field(`,"producer_id":`, producer.ID)
		w.RawStr(`,"producer_epoch":`)
		w.UInt64(producer.Epoch)
		w.RawStr(`,"producer_seq":`)
		w.UInt64(producer.Seq)
	}
	w.RawStr(`,"body":`)
	w.ByteStr(p.body)
	w.ObjEnd()
}

// partResults is the response to a batched request.
type partResults []partResult

// Field implements jsonfields.Object.
func (r *partResults) Field(name []byte) any {
	if string(name) == "results" {
		return jsonfields.List((*[]partResult)(r))
	}
	return jsonfields.Skip{}
}

type partResult struct {
	Status     int
	NextOffset string
	NextIndex  *uint64
	Duplicate  string
	Problem    partProblem
}

// Field implements jsonfields.Object.
func (r *partResult) Field(name []byte) any {
	switch string(name) {
	case "status":
		return &r.Status
	case "next_offset":
		return &r.NextOffset
	case "next_index":
		return &r.NextIndex
	case "duplicate":
		return &r.Duplicate
	case "problem":
		return &r.Problem
	}
	return jsonfields.Skip{}
}

type partProblem struct{ Reason, Detail string }

// Field implements jsonfields.Object.
func (p *partProblem) Field(name []byte) any {
	switch string(name) {
	case "reason":
		return &p.Reason
	case "detail":
		return &p.Detail
	}
	return jsonfields.Skip{}
}
