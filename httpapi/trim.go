package httpapi

import (
	"errors"
	"strings"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

const trimRemedy = "send the Stream-Next-Offset before which all data is removed, index:N or through:KEY"

// trim responds to PATCH with Stream-Earliest-Offset.
//
// The node resolves an index or a key to an offset before it submits the command. An offset names its incarnation, so
// the command cannot remove data from a stream that is recreated in between.
func (s *Server) trim(c *request.Context, name stream.Name, condition *stream.Condition) error {
	text, ok, err := header.Single(c.Request().Header, header.EarliestOffset)
	if err != nil {
		return err
	}
	if !ok {
		return problem.Invalid(header.EarliestOffset, "is missing", trimRemedy)
	}
	to, err := s.trimOffset(c, name, text, condition)
	if err != nil {
		return err
	}
	out, err := s.replica.Write(c.Ctx(), writerOf(c), name, stream.Trim{Name: name, To: to, If: condition})
	if err != nil {
		return err
	}
	header.SetEarliestOffset(c.Response().Header(), out.Earliest)
	writeTail(c, &out)
	return nil
}

// trimOffset returns the first offset to keep, or nil if there is nothing to remove.
func (s *Server) trimOffset(c *request.Context, name stream.Name, text string, condition *stream.Condition) (*stream.Offset, error) {
	switch kind, value, _ := strings.Cut(text, ":"); kind {
	case "index":
		index, ok := stream.ParseInteger(value)
		if !ok {
			return nil, problem.Invalid(header.EarliestOffset, "has an invalid index", "use a whole number from 0, for example index:100")
		}
		return s.offsetBefore(c, name, index, condition)
	case "through":
		incarnation, index, ok := parseMessageKey(name, value)
		if !ok {
			return nil, problem.Invalid(header.EarliestOffset, "has no message key of this stream",
				"pass the stream and the key exactly as the handler received them")
		}
		to, err := s.offsetBefore(c, name, index+1, condition)
		isBeyondTail := errors.Is(err, &stream.Rejection{Code: stream.InvalidOffset})
		if isBeyondTail || to != nil && to.Incarnation != incarnation {
			// The stream was replaced, or the message is inside the first append after a fork or a restore.
			return nil, nil
		}
		return to, err
	}
	to, err := stream.ParseOffset(text)
	if err != nil {
		return nil, problem.Invalid(header.EarliestOffset, "is not an offset", trimRemedy)
	}
	return &to, nil
}

// offsetBefore returns the start of the append that contains a message, or nil if the message was already removed.
func (s *Server) offsetBefore(c *request.Context, name stream.Name, index uint64, condition *stream.Condition) (*stream.Offset, error) {
	session := s.replica.NewSession(&c.Permit)
	if _, err := session.Info(c.Ctx(), name, condition); err != nil { // A failed condition explains a wrong index.
		return nil, err
	}
	to, err := session.Resolve(c.Ctx(), name, stream.Position{Kind: stream.IndexPosition, Number: index})
	switch {
	case errors.Is(err, &stream.Rejection{Code: stream.Trimmed}), errors.Is(err, &stream.Rejection{Code: stream.Erased}):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &to, nil
}

// parseMessageKey parses the key that a consumer gets with a message of this stream: NAME:INCARNATION:INDEX.
func parseMessageKey(name stream.Name, key string) (incarnation, index uint64, ok bool) {
	numbers, hasName := strings.CutPrefix(key, string(name)+":")
	first, second, _ := strings.Cut(numbers, ":")
	incarnation, hasIncarnation := stream.ParseInteger(first)
	index, hasIndex := stream.ParseInteger(second)
	return incarnation, index, hasName && hasIncarnation && hasIndex
}
