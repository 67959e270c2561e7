package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"mainstem/auth"
	"mainstem/stream"
)

// requirement is a permission that a request needs: an action on a stream, on all streams that
// match a pattern, or on any stream.
type requirement struct {
	action  auth.Action
	stream  stream.Name // "" for auth.Admin and if pattern or any is set
	pattern *stream.Pattern
	// any requires the permission for at least one stream. The handler then checks each stream.
	any bool
	// target describes the streams in the error message. It is "" if the client must not learn
	// them.
	target string
}

// isMet reports whether a principal has the permission.
func (r requirement) isMet(p *auth.Principal) bool {
	switch {
	case r.pattern != nil:
		return p.CanAll(r.action, *r.pattern)
	case r.any:
		return p.CanSome(r.action)
	}
	return p.Can(r.action, r.stream)
}

// whyNotMet says which part of a credential must change.
func (r requirement) whyNotMet(p *auth.Principal) string {
	scope := r.action.String()
	switch {
	case p.RequestOnly():
		return "the authorisation service has not granted it"
	case !slices.ContainsFunc(p.Grants(), func(g auth.Grant) bool { return slices.Contains(g.Actions, scope) }):
		return "the credential lacks the scope " + scope
	case !p.CanSome(r.action):
		return "the credential has the scope " + scope + ", but no pattern of streams"
	case r.pattern != nil:
		return "the credential has the scope " + scope + ", but none of its patterns covers these streams"
	}
	return "the credential has the scope " + scope + ", but none of its patterns matches the stream"
}

// requirements returns the permissions that a request needs. Each route has such a function.
type requirements func(*requestContext) ([]requirement, error)

// public is for routes that need no authentication.
var public requirements = nil

func needsAdmin(*requestContext) ([]requirement, error) {
	return []requirement{{action: auth.Admin}}, nil
}

func needsListing(c *requestContext) ([]requirement, error) {
	if c.Request().URL.Query().Has("erase_id") {
		return []requirement{{action: auth.Delete, any: true}}, nil
	}
	return []requirement{{action: auth.Read, any: true}}, nil
}

func needsRead(c *requestContext) ([]requirement, error)   { return c.requireOnStream(auth.Read) }
func needsDelete(c *requestContext) ([]requirement, error) { return c.requireOnStream(auth.Delete) }

// needsPatch also requires the permission to create for a change of the policy, which can keep data longer than
// its creator has chosen. Trims and erases only remove data.
func needsPatch(c *requestContext) ([]requirement, error) {
	if changesPolicy(c.Request().Header) {
		return c.requireOnStream(auth.Delete, auth.Create)
	}
	return needsDelete(c)
}

func needsAppend(c *requestContext) ([]requirement, error) {
	closes, err := parseClosed(c.Request().Header)
	if err != nil {
		return nil, err
	}
	if closes {
		return c.requireOnStream(auth.Append, auth.Close)
	}
	return c.requireOnStream(auth.Append)
}

// needsCreate also requires the permission to read the source of a fork, because the fork contains
// its data.
func needsCreate(c *requestContext) ([]requirement, error) {
	list, err := c.requireOnStream(auth.Create)
	if err != nil {
		return nil, err
	}
	fork, err := c.streamFork()
	if err != nil || fork == nil {
		return list, err
	}
	return append(list, requirement{action: auth.Read, stream: fork.Source, target: "the source of the fork"}), nil
}

// requireOnStream returns requirements for the stream in the path.
func (c *requestContext) requireOnStream(actions ...auth.Action) (list []requirement, err error) {
	name, err := c.streamName()
	if err != nil {
		return nil, err
	}
	for _, a := range actions {
		list = append(list, requirement{action: a, stream: name})
	}
	return list, nil
}

// passGate returns an error if the node must not serve clients. A preflight always passes, so that a web
// page can read the rejection of its next request.
func (c *requestContext) passGate() error {
	if gate := c.server.cfg.Gate; gate != nil && c.Request().Method != http.MethodOptions {
		if rejection := gate.Admit(c.Request()); rejection != nil {
			return &authError{rejection}
		}
	}
	return nil
}

// authenticate sets the principal of the request. A part has that of its shared request.
func (c *requestContext) authenticate(needs requirements) error {
	if c.part != nil {
		return nil
	}
	if err := c.passGate(); err != nil {
		return err
	}
	if c.server.cfg.Authenticator == nil || needs == nil {
		return nil
	}
	principal, rejection := c.server.cfg.Authenticator.Authenticate(c.Request())
	if rejection != nil {
		return &authError{rejection}
	}
	c.principal = principal
	return nil
}

// authorize returns an error if the principal does not have all permissions that the request needs. A part also
// needs a ticket.
func (c *requestContext) authorize(needs requirements) error {
	if c.part != nil {
		if err := c.checkTicket(); err != nil {
			return err
		}
	}
	if c.server.cfg.Authenticator == nil || needs == nil {
		return nil
	}
	list, err := needs(c)
	if err != nil {
		return err
	}
	for _, r := range list {
		ok, err := c.isPermitted(r)
		if err != nil {
			return err
		}
		if !ok {
			return c.notAllowed(r)
		}
	}
	return nil
}

func (c *requestContext) notAllowed(r requirement) error {
	return &problem{problemType: problemType{http.StatusForbidden, codeForbidden, "NOT_ALLOWED"},
		detail: fmt.Sprintf("%s does not have the permission %s for %s: %s; nothing was read or written",
			c.principal.Name, r.action, cmp.Or(r.target, "this request"), r.whyNotMet(c.principal))}
}

// isPermitted reports whether the principal has a permission. An authorisation service has only
// seen the URL of the request. If the request also reads another stream, the service decides about
// a GET of that stream.
func (c *requestContext) isPermitted(r requirement) (bool, error) {
	if !r.isMet(c.principal) {
		return false, nil
	}
	if !c.principal.RequestOnly() || r.stream == "" || r.stream == c.name {
		return true, nil
	}
	if r.action != auth.Read {
		return false, nil
	}
	return c.serviceAccepts(c.getRequest(r.stream))
}

// serviceAccepts reports whether the authorisation service accepts another request of this client.
func (c *requestContext) serviceAccepts(other *http.Request) (bool, error) {
	_, rejection := c.server.cfg.Authenticator.Authenticate(other)
	if rejection != nil && rejection.Status == http.StatusServiceUnavailable {
		return false, &authError{rejection}
	}
	return rejection == nil, nil
}

// checkServiceAcceptsPut returns an error if an authorisation service refuses this request with the method PUT.
// A request that has an effect of a PUT must not bypass the rules of the service for it.
func (c *requestContext) checkServiceAcceptsPut(target string) error {
	if c.principal == nil || !c.principal.RequestOnly() {
		return nil
	}
	put := c.Request().Clone(c.Request().Context())
	put.Method = http.MethodPut
	if ok, err := c.serviceAccepts(put); ok || err != nil {
		return err
	}
	return c.notAllowed(requirement{action: auth.Create, target: target})
}

// getRequest returns a GET of another stream with the credentials of this request.
func (c *requestContext) getRequest(name stream.Name) *http.Request {
	get := c.Request().Clone(c.Request().Context())
	get.Method, get.Body, get.ContentLength = http.MethodGet, nil, 0
	get.URL.RawPath = c.server.base + string(name)
	get.URL.Path, _ = url.PathUnescape(get.URL.RawPath) // Stream names are valid escaped paths.
	for header := range get.Header {
		if strings.HasPrefix(header, "Stream-") || strings.HasPrefix(header, "Content-") {
			delete(get.Header, header)
		}
	}
	return get
}

// canRead reports whether the client may read a stream.
func (c *requestContext) canRead(name stream.Name) bool {
	return c.principal == nil || c.principal.Can(auth.Read, name)
}

// permittedActions returns what a client may do with an existing stream. p is nil without access control.
func permittedActions(p *auth.Principal, name stream.Name) (actions []string) {
	for _, a := range []auth.Action{auth.Read, auth.Append, auth.Close, auth.Delete} {
		if p == nil || p.Can(a, name) {
			actions = append(actions, a.String())
		}
	}
	return actions
}

// authError is an error with the response to an unauthenticated request.
type authError struct{ *auth.Rejection }

func (c *requestContext) writeAuthRejection(r *auth.Rejection) {
	if r.Cause != nil {
		c.server.cfg.Log.Debug("credential not checked", "err", r.Cause)
	}
	h := c.Response().Header()
	if r.Response != nil { // from the authorisation service
		for name, values := range r.Response.Header {
			if _, exists := h[name]; !exists {
				h[name] = values
			}
		}
		h[headerCacheControl] = valNoStore
		h.Del(headerContentLength)
		if c.keepEventSource(r.Status) {
			return
		}
		c.Response().WriteHeader(r.Status)
		_, _ = c.Response().Write(r.Response.Body) // An error means that the client has disconnected.
		return
	}
	t := problemType{r.Status, codeUnauthorized, r.Reason}
	switch r.Status {
	case http.StatusServiceUnavailable:
		t.code = codeUnavailable
	case http.StatusForbidden:
		t.code = codeForbidden
	default:
		h[headerWWWAuthenticate] = valBearer
	}
	c.writeProblem(t, r.Detail)
}
