package httpapi

import (
	"net/http"
	"strings"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// changesPolicy reports whether a PATCH has a header that setPolicy reads.
func changesPolicy(h http.Header) bool {
	return len(h[header.TTL])+len(h[header.ExpiresAt])+len(h[header.TTLAfterClose])+
		len(h[header.RetentionBytes])+len(h[header.RetentionAge]) > 0
}

// setPolicy responds to a PATCH that changes the lifetime or the retention.
func (s *Server) setPolicy(c *request.Context, name stream.Name, condition *stream.Precondition) error {
	cmd, err := parseSetPolicy(c.Request().Header)
	if err != nil {
		return err
	}
	if err := c.CheckServiceAcceptsPut("this stream"); err != nil {
		return err
	}
	cmd.Name, cmd.If = name, condition
	out, err := s.replica.Write(c.Ctx(), writerOf(c), name, cmd)
	if err != nil {
		return err
	}
	writeTail(c, &out)
	return nil
}

// setLabels responds to a PATCH with Stream-Labels. The other changes need other permissions, so it refuses them.
func (s *Server) setLabels(c *request.Context, name stream.Name, condition *stream.Precondition) error {
	h := c.Request().Header
	if changesPolicy(h) || len(h[header.Erase])+len(h[header.EarliestOffset]) > 0 {
		return problem.Invalid(header.Labels, "was sent with a lifetime, a retention, Stream-Erase or Stream-Earliest-Offset",
			"send two requests")
	}
	labels, err := header.ParseLabels(c.Fields())
	if err != nil {
		return err
	}
	if err := c.CheckServiceAcceptsPost(); err != nil {
		return err
	}
	out, err := s.replica.Write(c.Ctx(), writerOf(c), name, stream.SetLabels{Name: name, Labels: labels, If: condition})
	if err != nil {
		return err
	}
	writeTail(c, &out)
	return nil
}

// parseSetPolicy parses the same headers as a PUT. The value none removes a part.
func parseSetPolicy(sent http.Header) (cmd stream.SetPolicy, err error) {
	if len(sent[header.Erase])+len(sent[header.EarliestOffset]) > 0 {
		return cmd, problem.Invalid("a lifetime or a retention", "was sent with Stream-Erase or Stream-Earliest-Offset",
			"send two requests")
	}
	// A new lifetime also replaces the TTL after the close, which could delete the stream earlier.
	const lifetime = stream.PartLifetime | stream.PartTTLAfterClose
	h := http.Header{}
	for name, parts := range map[string]stream.PolicyParts{
		header.TTL: lifetime, header.ExpiresAt: lifetime, header.TTLAfterClose: stream.PartTTLAfterClose,
		header.RetentionBytes: stream.PartRetentionBytes, header.RetentionAge: stream.PartRetentionAge,
	} {
		values := sent[name]
		if len(values) > 0 {
			cmd.Parts |= parts
		}
		if len(values) != 1 || !strings.EqualFold(values[0], header.None) {
			h[name] = values
		}
	}
	cmd.Policy, err = parsePolicy(h)
	return cmd, err
}

func parsePolicy(h http.Header) (p stream.Policy, err error) {
	if p.Lifetime, err = parseLifetime(h); err != nil {
		return p, err
	}
	if p.Retention, err = parseRetention(h); err != nil {
		return p, err
	}
	afterClose, err := header.Optional(h, header.TTLAfterClose)
	if err == nil {
		p.TTLAfterClose, err = stream.ParseTTLAfterClose(afterClose)
	}
	return p, err
}
