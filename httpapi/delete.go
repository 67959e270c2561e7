package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"strings"
	"time"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// delete responds to DELETE of a stream (§5.4).
func (s *Server) delete(c *request.Context) error {
	name, condition, err := s.streamAndPrecondition(c)
	if err != nil {
		return err
	}
	out, err := s.replica.Write(c.Ctx(), writerOf(c), name, stream.Delete{Name: name, If: condition})
	if err != nil {
		return err
	}
	writeTail(c, &out)
	return nil
}

// writeTail responds with 204 and the end of the stream after a command.
func writeTail(c *request.Context, out *stream.Outcome) {
	h := c.Response().Header()
	h[header.NextOffset] = []string{out.Next.String()}
	if out.Closed {
		h[header.Closed] = header.True
	}
	c.Response().WriteHeader(http.StatusNoContent)
}

// patch responds to PATCH of a stream, which removes data. With Stream-Erase, it removes the data
// of a deleted stream that forks still use. With Stream-Earliest-Offset, it removes the data
// before an offset. With a lifetime or a retention, it changes what is removed later. With
// Stream-Labels, it only changes labels. The protocol does not define PATCH, so other servers reject it.
func (s *Server) patch(c *request.Context) error {
	name, condition, err := s.streamAndPrecondition(c)
	if err != nil {
		return err
	}
	h := c.Request().Header
	if h[header.DeleteIfEmpty] != nil {
		if err := checkDeleteIfEmpty(h, condition); err != nil {
			return err
		}
	}
	if h[header.Labels] != nil {
		return s.setLabels(c, name, condition)
	}
	if changesPolicy(h) {
		return s.setPolicy(c, name, condition)
	}
	if _, ok := h[header.Erase]; ok {
		return s.erase(c, stream.Erase{Name: name, If: condition})
	}
	return s.trim(c, name, condition)
}

func (s *Server) erase(c *request.Context, cmd stream.Erase) error {
	r := c.Request()
	value, _, err := header.Single(r.Header, header.Erase)
	if err != nil {
		return err
	}
	if value != "true" {
		return problem.Invalid(header.Erase, "is not true", "send Stream-Erase: true to erase the data of a deleted stream")
	}
	if _, ok := r.Header[header.EarliestOffset]; ok {
		return problem.Invalid(header.Erase, "was sent with Stream-Earliest-Offset", "send only one of the two headers")
	}
	out, err := s.replica.Write(c.Ctx(), writerOf(c), cmd.Name, cmd)
	if replica.IsNotFound(err) {
		return &stream.Rejection{Code: stream.NotFound,
			Detail: "there is nothing to erase: no stream has this name, " +
				"and no fork uses data of a deleted stream with this name"}
	}
	if err != nil {
		return err
	}
	c.Response().Header()[header.NextOffset] = []string{out.Next.String()}
	c.Response().WriteHeader(http.StatusNoContent)
	return nil
}

// auditDelete omits the deletion of a lease stream, with which each run ends.
func (s *Server) auditDelete(c *request.Context) (action string, attrs []any) {
	// The admin token can delete only without access control. The node then does not examine the header.
	canBeOperator := c.Principal == nil && c.Request().Header.Get("Authorization") != ""
	if name, err := c.StreamName(); err == nil && !canBeOperator && s.isLeaseStream(name) {
		return "", nil
	}
	return "delete", nil
}

// isLeaseStream asks for a label and not for a writer lease, which ends at a hand-over, and which answers have too. The log omits
// changes of labels, so the label alone must not hide the deletion of data that would stay for long.
func (s *Server) isLeaseStream(name stream.Name) bool {
	const ttlMax = 2 * stream.LeaseSecondsMax * time.Second // the longest deadline of a run, and a day
	info, ok, err := s.replica.Info(name)
	ttl, hasTTL := info.Lifetime.TTL()
	return err == nil && ok && hasTTL && ttl <= ttlMax && info.Labels.Get(stream.TakeWithinLabel) != ""
}

func auditPatch(c *request.Context) (action string, attrs []any) {
	switch h := c.Request().Header; {
	case h[header.Labels] != nil: // Labels are data, like an append.
		return "", nil
	case h[header.Erase] != nil:
		return "erase", nil
	case h[header.DeleteIfEmpty] != nil:
		return "delete", nil
	case h[header.EarliestOffset] != nil:
		return "trim", nil
	}
	return "change stream", nil
}

const trimRemedy = "send the Stream-Next-Offset before which all data is removed, index:N or through:KEY"

// trim responds to PATCH with Stream-Earliest-Offset. With Stream-Delete-If-Empty, it deletes a stream that the trim
// would leave empty. That request is no DELETE, because a node or proxy that ignores the header must remove less, not more.
//
// The node resolves an index or a key to an offset before it submits the command. An offset names its incarnation, so
// the command cannot remove data from a stream that is recreated in between.
func (s *Server) trim(c *request.Context, name stream.Name, condition *stream.Precondition) error {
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
	if to != nil && c.Request().Header[header.DeleteIfEmpty] != nil {
		// The log checks that the stream still ends there, so an append that has arrived meanwhile survives.
		atEnd := &stream.Precondition{Match: stream.Tag{Kind: stream.OffsetTag, Tail: *to}}
		if condition != nil {
			atEnd.Incarnation = condition.Incarnation
		}
		out, err := s.replica.Write(c.Ctx(), writerOf(c), name, stream.Delete{Name: name, If: atEnd})
		if err == nil {
			writeTail(c, &out)
		}
		if !errors.Is(err, &stream.Rejection{Code: stream.TailMoved}) {
			return err
		}
	}
	out, err := s.replica.Write(c.Ctx(), writerOf(c), name, stream.Trim{Name: name, To: to, If: condition})
	if err != nil {
		return err
	}
	header.SetEarliestOffset(c.Response().Header(), out.Earliest)
	writeTail(c, &out)
	return nil
}

// checkDeleteIfEmpty returns an error unless Stream-Delete-If-Empty belongs to a trim. A command has only one tag, which
// the delete needs for the end of the stream.
func checkDeleteIfEmpty(h http.Header, condition *stream.Precondition) error {
	value, _, err := header.Single(h, header.DeleteIfEmpty)
	switch {
	case err != nil:
		return err
	case value != "true":
		return problem.Invalid(header.DeleteIfEmpty, "is not true", "send true, or omit the header to keep the stream")
	case h[header.EarliestOffset] == nil:
		return problem.Invalid(header.EarliestOffset, "is missing", trimRemedy)
	case condition != nil && *condition != stream.Precondition{Incarnation: condition.Incarnation}:
		return problem.Invalid(header.DeleteIfEmpty, "was sent with a condition other than Stream-Incarnation",
			"to delete the stream only in a certain state, send DELETE with that condition")
	}
	return nil
}

// trimOffset returns the first offset to keep, or nil if there is nothing to remove.
func (s *Server) trimOffset(c *request.Context, name stream.Name, text string, condition *stream.Precondition) (*stream.Offset, error) {
	switch kind, value, _ := strings.Cut(text, ":"); kind {
	case "index":
		index, ok := stream.ParseInteger(value)
		if !ok {
			return nil, problem.Invalid(header.EarliestOffset, "has an invalid index", "use a whole number from 0, for example index:100")
		}
		return s.offsetBefore(c, name, index, 0, condition)
	case "through":
		key, ok := stream.ParseMessageKey(value)
		if !ok || key.Stream != name {
			return nil, problem.Invalid(header.EarliestOffset, "has no message key of this stream",
				"pass the stream and the key exactly as the handler received them")
		}
		to, err := s.offsetBefore(c, name, key.Number+1, key.Incarnation, condition)
		isLost := errors.Is(err, &stream.Rejection{Code: stream.InvalidOffset})
		if isLost || to != nil && to.Incarnation != key.Incarnation {
			// The message was lost, the stream was replaced, or the message is inside the first append after a fork or a restore.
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

// offsetBefore returns the start of the append that contains a message, or nil if the message was already removed. The index
// refers to the incarnation of its key, which can be 0, or to that of the condition. Without both, it can be as old as the oldest
// message, so it cannot trim across a restore.
func (s *Server) offsetBefore(
	c *request.Context, name stream.Name, index, incarnation uint64, condition *stream.Precondition,
) (*stream.Offset, error) {
	session := s.replica.NewSession(&c.Permit)
	info, err := session.Info(c.Ctx(), name, condition) // A failed condition explains a wrong index.
	if err != nil {
		return nil, err
	}
	if incarnation == 0 && condition != nil {
		incarnation = condition.Incarnation
	}
	incarnation = cmp.Or(incarnation, max(info.Incarnation, info.Earliest.Incarnation))
	to, err := session.Resolve(c.Ctx(), name, stream.Position{Kind: stream.IndexPosition, Number: index, Incarnation: incarnation})
	switch {
	case errors.Is(err, &stream.Rejection{Code: stream.Trimmed}), errors.Is(err, &stream.Rejection{Code: stream.Erased}):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &to, nil
}
