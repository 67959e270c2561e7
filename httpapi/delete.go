package httpapi

import (
	"net/http"
	"slices"
	"time"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// delete responds to DELETE of a stream (§5.4).
func (s *Server) delete(c *request.Context) error {
	name, condition, err := s.streamAndCondition(c)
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
	name, condition, err := s.streamAndCondition(c)
	if err != nil {
		return err
	}
	h := c.Request().Header
	if older := h[header.RetentionHorizon]; older != nil {
		if current := h[header.EarliestOffset]; current != nil && !slices.Equal(current, older) {
			return problem.Invalid(header.RetentionHorizon, "differs from Stream-Earliest-Offset", "send only one of the two headers")
		}
		h[header.EarliestOffset] = older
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
	case h[header.EarliestOffset] != nil, h[header.RetentionHorizon] != nil:
		return "trim", nil
	}
	return "change stream", nil
}
