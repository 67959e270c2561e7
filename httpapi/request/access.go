package request

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"mainstem/auth"
	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// Authenticator is httpapi.Authenticator.
type Authenticator interface {
	Authenticate(r *http.Request) (*auth.Principal, *auth.Rejection)
	Revision() uint64
}

// Gate is httpapi.Gate.
type Gate interface {
	Admit(r *http.Request) *auth.Rejection
	IsClosed() bool
}

// Needs returns the permissions that a request needs. A route without such a function needs no credential.
type Needs func(*Context) ([]Permission, error)

// Permission is an action on a stream, on all streams that match a pattern, or on any stream.
type Permission struct {
	Action  auth.Action
	Stream  stream.Name // "" for auth.Admin and if Pattern or Any is set
	Pattern *stream.Pattern
	// Any requires the permission for at least one stream. The handler then checks each stream.
	Any bool
	// Target describes the streams in the error message. It is "" if the client must not learn them.
	Target string
}

func (r Permission) isMet(p *auth.Principal) bool {
	switch {
	case r.Pattern != nil:
		return p.CanAll(r.Action, *r.Pattern)
	case r.Any:
		return p.CanSome(r.Action)
	}
	return p.Can(r.Action, r.Stream)
}

// refusal says which part of a credential must change.
func (r Permission) refusal(p *auth.Principal) error {
	scope := r.Action.Scope()
	kind, why := problem.LacksPattern, "the credential has the scope "+scope+", but "
	switch {
	case auth.IsOnlyForBackends(p, r.Action, r.Stream):
		kind, why = problem.OnlyForBackends, "a segment of its name begins with "+auth.BackendPrefix+", so only backends can use it"
	case p.RequestOnly():
		kind, why = problem.NotGranted, "the authorisation service has not granted it"
	case !slices.ContainsFunc(p.Grants(), func(g auth.Grant) bool { return slices.Contains(g.Actions, r.Action.String()) }):
		kind, why = problem.LacksScope, "the credential lacks the scope "+scope
	case !p.CanSome(r.Action):
		why += "no pattern of streams"
	case r.Pattern != nil:
		why += "none of its patterns covers these streams"
	default:
		why += "none of its patterns matches the stream"
	}
	return kind.Text(fmt.Sprintf("%s does not have the permission %s for %s: %s; nothing was read or written",
		p.Name, r.Action, cmp.Or(r.Target, "this request"), why))
}

// OnStream returns the permissions for actions on the stream in the path. The next call replaces them.
func (c *Context) OnStream(actions ...auth.Action) (list []Permission, err error) {
	name, err := c.StreamName()
	if err != nil {
		return nil, err
	}
	list = c.needed[:0]
	for _, a := range actions {
		list = append(list, Permission{Action: a, Stream: name})
	}
	return list, nil
}

// PassGate returns an error if the node must not serve clients. A preflight always passes, so that a web
// page can read the rejection of its next request.
func (c *Context) PassGate() error {
	if gate := c.pipeline.cfg.Gate; gate != nil && c.request.Method != http.MethodOptions {
		if rejection := gate.Admit(c.request); rejection != nil {
			return rejection
		}
	}
	return nil
}

// IsGateClosed reports whether live reads must end because the node must not serve clients.
func (p *Pipeline) IsGateClosed() bool { return p.cfg.Gate != nil && p.cfg.Gate.IsClosed() }

// AccessRevision returns a number that changes when credentials may have been revoked.
func (p *Pipeline) AccessRevision() uint64 {
	if p.cfg.Authenticator == nil {
		return 0
	}
	return p.cfg.Authenticator.Revision()
}

// canChangeHeaders reports whether the authentication can change the headers of a request.
func (p *Pipeline) canChangeHeaders() bool {
	if own, ok := p.cfg.Authenticator.(*auth.Authenticator); ok {
		return own.ForwardAuth != nil
	}
	return p.cfg.Authenticator != nil // of another program
}

func (c *Context) authenticate() error {
	if c.pipeline.cfg.Authenticator == nil || c.route.Needs == nil || c.Principal != nil {
		return nil
	}
	r := c.request
	if r.Method == http.MethodPost && !c.Operation.isWrite() {
		r = auth.AsRead(r)
	}
	principal, rejection := c.pipeline.cfg.Authenticator.Authenticate(r)
	if rejection != nil {
		return rejection
	}
	c.Principal = principal
	return nil
}

// authorize returns an error if the principal does not have all permissions that the route needs.
func (c *Context) authorize() error {
	if c.pipeline.cfg.Authenticator == nil || c.route.Needs == nil {
		return nil
	}
	list, err := c.route.Needs(c)
	if err != nil {
		return err
	}
	for _, needed := range list {
		if err := c.Require(needed); err != nil {
			return err
		}
	}
	return nil
}

// Require returns an error unless the client has a permission. An authorisation service has only seen the URL of the
// request. If the request also reads another stream, the service decides about a GET of that stream.
func (c *Context) Require(r Permission) (err error) {
	if c.pipeline.cfg.Authenticator == nil {
		return nil
	}
	ok := r.isMet(c.Principal)
	if ok && c.Principal.RequestOnly() && r.Stream != "" && r.Stream != c.name {
		ok = false
		if r.Action == auth.Read {
			ok, err = c.serviceAccepts(c.getRequest(r.Stream))
		}
	}
	if ok || err != nil {
		return err
	}
	return r.refusal(c.Principal)
}

// CanRead reports whether the client may read a stream.
func (c *Context) CanRead(name stream.Name) bool {
	return c.Principal == nil || c.Principal.Can(auth.Read, name)
}

// CheckCreation returns an error if the client may not create the missing stream of its append.
func (c *Context) CheckCreation(name stream.Name) error {
	const target = "this missing stream"
	if err := c.CheckServiceAcceptsPut(target); err != nil {
		return err
	}
	if c.Principal != nil && !c.Principal.Can(auth.Create, name) {
		return Permission{Action: auth.Create, Target: target}.refusal(c.Principal)
	}
	return nil
}

// CheckServiceAcceptsPut returns an error if an authorisation service refuses this request with the method PUT.
// A request that has an effect of a PUT must not bypass the rules of the service for it.
func (c *Context) CheckServiceAcceptsPut(target string) error {
	return c.checkServiceAccepts(http.MethodPut, Permission{Action: auth.Create, Target: target})
}

// CheckServiceAcceptsPost is CheckServiceAcceptsPut for a request that needs the right to append.
func (c *Context) CheckServiceAcceptsPost() error {
	return c.checkServiceAccepts(http.MethodPost, Permission{Action: auth.Append})
}

func (c *Context) checkServiceAccepts(method string, needed Permission) error {
	if c.Principal == nil || !c.Principal.RequestOnly() {
		return nil
	}
	other := c.request.Clone(c.Ctx())
	other.Method = method
	if ok, err := c.serviceAccepts(other); ok || err != nil {
		return err
	}
	return needed.refusal(c.Principal)
}

// MayClose reports whether the client may close the stream of the request. An authorisation service
// decides about a POST with Stream-Closed, so that a lease cannot bypass its rules.
func (c *Context) MayClose(name stream.Name) (bool, error) {
	if c.Principal == nil || !c.Principal.RequestOnly() {
		return c.Principal == nil || c.Principal.Can(auth.Close, name), nil
	}
	closing := c.request.Clone(c.Ctx())
	closing.Method, closing.Header[header.Closed] = http.MethodPost, header.True
	return c.serviceAccepts(closing)
}

// serviceAccepts reports whether the authorisation service accepts another request of this client.
func (c *Context) serviceAccepts(other *http.Request) (bool, error) {
	_, rejection := c.pipeline.cfg.Authenticator.Authenticate(other)
	if rejection != nil && rejection.Status == http.StatusServiceUnavailable {
		return false, rejection
	}
	return rejection == nil, nil
}

// getRequest returns a GET of another stream with the credentials of this request.
func (c *Context) getRequest(name stream.Name) *http.Request {
	get := c.request.Clone(c.Ctx())
	get.Method, get.Body, get.ContentLength = http.MethodGet, nil, 0
	get.URL.RawPath = c.pipeline.cfg.Base + string(name)
	get.URL.Path, _ = url.PathUnescape(get.URL.RawPath) // Stream names are valid escaped paths.
	for header := range get.Header {
		if strings.HasPrefix(header, "Stream-") || strings.HasPrefix(header, "Content-") {
			delete(get.Header, header)
		}
	}
	return get
}
