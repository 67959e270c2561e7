package httpapi

import (
	"net/http"
	"strings"

	"mainstem/httpapi/header"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// create responds to PUT of a stream (§5.1, and §4.2 for forks).
func (s *Server) create(c *request.Context) error {
	by := writerOf(c)
	cmd, err := s.parseCreate(c, &by)
	if err != nil {
		return err
	}
	out, err := s.replica.Write(c.Ctx(), by, cmd.Name, cmd)
	if err != nil {
		return err
	}
	h := c.Response().Header()
	h[header.ContentType] = []string{string(out.ContentType)}
	c.Lines().AddTail(&out)
	header.SetIncarnation(h, out.Incarnation)
	if seconds := s.effectiveLease(c.Ctx(), cmd.Name, cmd.Lease, out.Closed, !out.Created); seconds != nil {
		c.Lines().AddNumber(header.Lease, *seconds)
	}
	status := http.StatusOK
	if out.Created {
		h[header.Location] = []string{request.URL(c.Request())}
		status = http.StatusCreated
	}
	c.Response().WriteHeader(status)
	return nil
}

func (s *Server) parseCreate(c *request.Context, by *replica.Writer) (cmd stream.Create, err error) {
	h, fields := c.Request().Header, c.Fields()
	if err := refuseMessageIDs(fields); err != nil {
		return cmd, err
	}
	if cmd.Name, cmd.If, err = s.streamAndPrecondition(c); err != nil {
		return cmd, err
	}
	if err := s.replica.CheckNewName(cmd.Name); err != nil {
		return cmd, err
	}
	if cmd.ContentType, err = parseContentType(fields); err != nil {
		return cmd, err
	}
	if cmd.Policy, err = parsePolicy(h); err != nil {
		return cmd, err
	}
	if by.IgnoresRules, err = ignoresRules(fields); err != nil {
		return cmd, err
	}
	if cmd.Compact, err = parseCompact(h); err != nil {
		return cmd, err
	}
	if cmd.Closed, err = parseClosed(fields); err != nil {
		return cmd, err
	}
	if cmd.CloseReason, err = header.ParseCloseReason(fields, cmd.Closed); err != nil {
		return cmd, err
	}
	if cmd.Fork, err = s.forkOf(c); err != nil {
		return cmd, err
	}
	if cmd.Checkpoint, err = parseCheckpoint(fields); err != nil {
		return cmd, err
	}
	if cmd.Labels, err = header.ParseLabels(fields); err != nil {
		return cmd, err
	}
	if cmd.Lease, err = s.parseLease(c, cmd.Name); err != nil {
		return cmd, err
	}
	body, err := c.ReadBody()
	if err != nil {
		return cmd, err
	}
	if cmd.Fork != nil && cmd.ContentType == "" && len(body) > 0 {
		// The fork has the content type of its source, which is only certain when the command is
		// applied.
		cmd.Body = stream.Payload{Data: body, Raw: true}
		return cmd, nil
	}
	framing := cmd.ContentType
	if framing == "" {
		framing = stream.DefaultContentType
	}
	cmd.Body, err = frameInShare(c.Ctx(), &c.Permit, framing, body)
	return cmd, err
}

func parseContentType(h *header.Fields) (stream.ContentType, error) {
	value, err := h.Optional(header.ContentTypeField)
	if err != nil || value == nil {
		return "", err
	}
	return stream.ParseContentType(*value)
}

func parseLifetime(h http.Header) (stream.Lifetime, error) {
	ttl, err := header.Optional(h, header.TTL)
	if err != nil {
		return stream.Lifetime{}, err
	}
	expiresAt, err := header.Optional(h, header.ExpiresAt)
	if err != nil {
		return stream.Lifetime{}, err
	}
	return stream.ParseLifetime(ttl, expiresAt)
}

func parseRetention(h http.Header) (stream.Retention, error) {
	bytes, err := header.Optional(h, header.RetentionBytes)
	if err != nil {
		return stream.Retention{}, err
	}
	age, err := header.Optional(h, header.RetentionAge)
	if err != nil {
		return stream.Retention{}, err
	}
	return stream.ParseRetention(bytes, age)
}

func parseCompact(h http.Header) (bool, error) {
	value, err := header.Optional(h, header.Compact)
	if err != nil {
		return false, err
	}
	return stream.ParseCompact(value)
}

// parseClosed reports whether Stream-Closed is true. Any other value is the same as no header
// (§4.1).
func parseClosed(h *header.Fields) (bool, error) {
	value, err := h.Optional(header.ClosedField)
	return value != nil && strings.EqualFold(*value, "true"), err
}
