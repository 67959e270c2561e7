package request

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"mainstem/auth"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/body"
	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/stream"
)

// ReservedName is the name below which the subscription API is served (§6). No stream can have it.
const ReservedName = "__ds"

// Context is the state of one request. It is reused, so a handler must not keep it. The name of the stream and the
// result of ParseOnce are parsed once, so that the check of the permissions and the handler use the same values.
type Context struct {
	Operation Operation       // of the route; a read replaces it when it knows its mode
	Principal *auth.Principal // nil if the route or the server needs no authentication
	Permit    admit.Permit    // zero for an operation without limits
	Record    Record

	pipeline *Pipeline
	route    *Route // nil for a part
	part     Part
	request  *http.Request
	response Response
	body     body.Body

	name   stream.Name
	fields *header.Fields // nil before the first call of Fields
	parsed any
	needed [2]Permission // the memory for OnStream

	change      string // the result of Route.Audit
	changeAttrs []any

	isAuthorized bool // The request has reached its handler.
	isDetached   bool
	isInner      bool // see InnerReads
}

func (p *Pipeline) newContext(r *http.Request, op Operation) *Context {
	c := p.contexts.Get().(*Context)
	c.pipeline, c.request, c.Operation = p, r, op
	c.response.Status, c.Record = http.StatusOK, Record{metrics: p.metrics, begin: time.Now()}
	return c
}

func (c *Context) recycle() {
	p := c.pipeline
	own := c.response.own
	if own != nil {
		*own = header.Direct{Response: own.Response[:0]}
	}
	*c = Context{}
	c.response.own = own
	p.contexts.Put(c)
}

// Request returns the request with its canonical path.
func (c *Context) Request() *http.Request { return c.request }

// Ctx ends when the client has left.
func (c *Context) Ctx() context.Context { return c.request.Context() }

// Response returns the response.
func (c *Context) Response() *Response { return &c.response }

// Fields returns the headers that an append can have. An authorisation service can change them during the authentication, so
// the first call must come after it.
func (c *Context) Fields() *header.Fields {
	if c.fields == nil {
		c.fields = &c.response.headers().Request
		if c.response.direct == nil || c.pipeline.canChangeHeaders() {
			c.fields.Set(c.request.Header)
		}
	}
	return c.fields
}

// Lines returns headers that the response gets besides those of its map.
func (c *Context) Lines() *header.Lines { return &c.response.headers().Response }

// Detach is for a handler whose response continues after it has returned. It must call Finish of the result.
func (c *Context) Detach() Record {
	c.isDetached = true
	return c.Record
}

// StreamName returns the stream in the path of the request.
func (c *Context) StreamName() (name stream.Name, err error) {
	if c.name != "" {
		return c.name, nil
	}
	escaped, ok := strings.CutPrefix(c.path(), c.pipeline.cfg.Base)
	if !ok {
		return "", NoRoute(c.pipeline.cfg.Base)
	}
	c.name, err = ParseName(escaped)
	return c.name, err
}

// path returns the escaped path of the request, or that of the stream of a part.
func (c *Context) path() string {
	switch {
	case c.route == nil:
		return c.pipeline.cfg.Base + c.part.Stream
	case c.response.direct != nil: // Its paths need no escapes.
		return c.request.URL.Path
	}
	return c.request.URL.EscapedPath()
}

// ParseName parses the part of a path that follows the base path.
func ParseName(escaped string) (stream.Name, error) {
	name, err := stream.ParseName(escaped)
	if err != nil {
		return "", err
	}
	if IsReserved(name) {
		return "", problem.Reserved
	}
	return name, nil
}

// IsReserved reports whether a name belongs to the subscription API (§6).
func IsReserved(name stream.Name) bool {
	return name == ReservedName || strings.HasPrefix(string(name), ReservedName+"/")
}

// NoRoute returns the error for an unknown path. base is the base path and a slash.
func NoRoute(base string) error {
	return problem.NoRoute.Text(problem.NoRoute.Error() + ", for example " + base + "my-stream")
}

// ParseOnce returns the result of the first successful call of parse for a request. A route can use it for one type.
func ParseOnce[T any](c *Context, parse func(*Context) (T, error)) (T, error) {
	if parsed, ok := c.parsed.(T); ok {
		return parsed, nil
	}
	parsed, err := parse(c)
	if err == nil {
		c.parsed = parsed
	}
	return parsed, err
}

// ReadBody returns the body of the request. The result is part of a buffer that is reused after RecycleBody.
func (c *Context) ReadBody() (data []byte, err error) {
	var due time.Time // of the next call of KeepAlive; zero before the first bytes
	c.body, err = c.pipeline.bodies.Read(&c.response, c.request, &c.Permit, func() {
		now := time.Now()
		if c.route.KeepAlive == nil || now.Before(due) {
			return
		}
		if !due.IsZero() {
			c.route.KeepAlive(c)
		}
		due = now.Add(replica.LeaseRenewalInterval)
	})
	if c.Operation != Shared { // Its handler counts what its parts do not count.
		c.CountBodyBytes(len(c.body.Data))
		c.Permit.CountBytes(len(c.body.Data) - int(max(c.request.ContentLength, 0)))
	}
	return c.body.Data, err
}

// RecycleBody makes the buffer of the body available to other requests.
func (c *Context) RecycleBody() { c.pipeline.bodies.Recycle(&c.body) }

// CountBodyBytes adds to the metric of request bodies.
func (c *Context) CountBodyBytes(n int) { c.pipeline.metrics.bytesIn.Add(float64(n)) }

// NewSession returns the session that Stream-Read-Consistency selects.
func (c *Context) NewSession() (replica.Session, error) {
	r := c.pipeline.cfg.Replica
	level, ok, err := header.Single(c.request.Header, header.Consistency)
	switch {
	case err != nil:
		return replica.Session{}, err
	case !ok || strings.EqualFold(level, "linearizable"):
		return r.NewSession(&c.Permit), nil
	case !c.WantsLocalData():
		return replica.Session{}, problem.Invalid(header.Consistency, "is invalid", "use linearizable, which is the default, or local")
	}
	session := r.NewLocalSession(c.Ctx(), &c.Permit)
	c.SetStaleness(&session)
	return session, nil
}

// WantsLocalData reports whether the client has asked for the data of this node, which needs no leader.
func (c *Context) WantsLocalData() bool {
	return strings.EqualFold(c.request.Header.Get(header.Consistency), "local")
}

// WaitAsRequested waits until the local database is current, unless the client wants local data.
func (c *Context) WaitAsRequested() error {
	session, err := c.NewSession()
	if err != nil {
		return err
	}
	return session.WaitUntilCurrent(c.Ctx())
}

// unknownStaleness is the Stream-Staleness of a node that has had no leader since its start.
const unknownStaleness = "unknown"

// SetStaleness sets Stream-Staleness if the response may be outdated.
func (c *Context) SetStaleness(session *replica.Session) {
	if !session.IsLocal() && !session.IsStale() {
		return
	}
	h := c.response.Header()
	h[header.CacheControl] = header.NoStore
	age, ok := c.pipeline.cfg.Replica.LeaderAbsence()
	if !ok {
		h[header.Staleness] = []string{unknownStaleness}
		return
	}
	h[header.Staleness] = []string{strconv.FormatInt(age.Milliseconds(), 10)}
}

// RefusePrecondition returns an error if a request that cannot evaluate conditions has one.
func (c *Context) RefusePrecondition() error {
	if detail := problem.UnsupportedPrecondition(c.request); detail != "" {
		return problem.Malformed.Text(detail)
	}
	return nil
}

// InBulk runs the proposal of commands that can change many streams.
func InBulk[T any](c *Context, submit func(context.Context) (T, error)) (T, error) {
	return admit.Submit(c.Ctx(), &c.Permit, admit.BulkBytes, submit)
}
