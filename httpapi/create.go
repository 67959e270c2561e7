package httpapi

import (
	"fmt"
	"net/http"
	"strings"

	"mainstem/stream"
)

// create responds to PUT of a stream (§5.1, and §4.2 for forks).
func (s *Server) create(c *requestContext) error {
	cmd, err := c.parseCreate()
	if err != nil {
		return err
	}
	out, err := c.submitCreate(cmd)
	if err != nil {
		return err
	}
	h := c.Response().Header()
	h[headerContentType] = []string{string(out.ContentType)}
	setTailHeaders(h, &out)
	setIncarnation(h, out.Incarnation)
	if out.Closed {
		h[headerClosed] = valTrue
	}
	if cmd.Lease != nil {
		c.setEffectiveLease(cmd.Lease, out.Closed, !out.Created)
	}
	status := http.StatusOK
	if out.Created {
		h[headerLocation] = []string{requestURL(c.Request())}
		status = http.StatusCreated
	}
	c.Response().WriteHeader(status)
	return nil
}

func (c *requestContext) parseCreate() (cmd stream.Create, err error) {
	h := c.Request().Header
	if cmd.Name, cmd.If, err = c.streamAndCondition(); err != nil {
		return cmd, err
	}
	if err := c.server.checkNewName(cmd.Name); err != nil {
		return cmd, err
	}
	if cmd.ContentType, err = parseContentType(h); err != nil {
		return cmd, err
	}
	p, err := parsePolicy(h)
	if err != nil {
		return cmd, err
	}
	rule, err := c.ruleFor(cmd.Name)
	if err != nil {
		return cmd, err
	}
	cmd.Lifetime, cmd.TTLAfterClose, cmd.Retention, cmd.Defaults = p.Lifetime, p.TTLAfterClose, p.Retention, rule.defaults
	if cmd.Compact, err = parseCompact(h); err != nil {
		return cmd, err
	}
	if cmd.Closed, err = parseClosed(h); err != nil {
		return cmd, err
	}
	if cmd.Fork, err = c.streamFork(); err != nil {
		return cmd, err
	}
	if cmd.Checkpoint, err = parseCheckpoint(h); err != nil {
		return cmd, err
	}
	if cmd.Lease, err = c.parseLease(cmd.Name); err != nil {
		return cmd, err
	}
	body, err := c.readBody()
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
	cmd.Body, err = frameBody(framing, body)
	return cmd, err
}

// checkNewName applies the limits for the names of new streams. Existing streams can have any valid
// name.
func (s *Server) checkNewName(name stream.Name) error {
	if n := s.cfg.NameBytesMax; len(name) > n {
		return &stream.Rejection{Code: stream.NameTooLong,
			Detail: fmt.Sprintf("the stream name is longer than %d bytes; use a shorter path", n)}
	}
	if n := s.cfg.NameSegmentsMax; n > 0 && strings.Count(string(name), "/") >= n {
		return &stream.Rejection{Code: stream.NameTooLong,
			Detail: fmt.Sprintf("the stream name has more than %d segments; use a path with fewer slashes", n)}
	}
	return nil
}

func parseContentType(h http.Header) (stream.ContentType, error) {
	value, err := optionalHeader(h, headerContentType)
	if err != nil || value == nil {
		return "", err
	}
	return stream.ParseContentType(*value)
}

func parseLifetime(h http.Header) (stream.Lifetime, error) {
	ttl, err := optionalHeader(h, headerTTL)
	if err != nil {
		return stream.Lifetime{}, err
	}
	expiresAt, err := optionalHeader(h, headerExpiresAt)
	if err != nil {
		return stream.Lifetime{}, err
	}
	return stream.ParseLifetime(ttl, expiresAt)
}

func parseRetention(h http.Header) (stream.Retention, error) {
	bytes, err := optionalHeader(h, headerRetentionBytes)
	if err != nil {
		return stream.Retention{}, err
	}
	age, err := optionalHeader(h, headerRetentionAge)
	if err != nil {
		return stream.Retention{}, err
	}
	return stream.ParseRetention(bytes, age)
}

func parseCompact(h http.Header) (bool, error) {
	value, err := optionalHeader(h, headerCompact)
	if err != nil {
		return false, err
	}
	return stream.ParseCompact(value)
}

// parseClosed reports whether Stream-Closed is true. Any other value is the same as no header
// (§4.1).
func parseClosed(h http.Header) (bool, error) {
	value, err := optionalHeader(h, headerClosed)
	return value != nil && strings.EqualFold(*value, "true"), err
}

// requestURL returns the URL of a request as the client sent it.
func requestURL(r *http.Request) string {
	if r.Host == "" {
		return requestPath(r)
	}
	scheme := "http://"
	if proto := r.Header[headerForwardedProto]; r.TLS != nil || len(proto) == 1 && strings.EqualFold(proto[0], "https") {
		scheme = "https://"
	}
	return scheme + r.Host + requestPath(r)
}

// requestPath returns the path as the client sent it, with the part that http.StripPrefix has
// removed.
func requestPath(r *http.Request) string {
	path, _, _ := strings.Cut(r.RequestURI, "?")
	if !strings.HasPrefix(path, "/") { // a request to a proxy, or one that was created by a test
		return r.URL.EscapedPath()
	}
	return path
}
