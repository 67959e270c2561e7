package request

import (
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"mainstem/auth"
	"mainstem/cluster/vitals"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/body"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/stall"
	"mainstem/internal/cors"
)

// Config configures a Pipeline. httpapi.Config describes the plain values, and sets their defaults.
type Config struct {
	Base          string // the base path and a slash
	Origins       cors.Origins
	Authenticator Authenticator // nil permits everything to all clients
	Gate          Gate          // may be nil

	Limits  *admit.Limits
	Replica *replica.Replica

	BodyBytesMax      int64
	SlowReaderTimeout time.Duration

	Log     *slog.Logger
	Tracer  trace.Tracer // may be nil
	Metrics prometheus.Registerer
	Vitals  *vitals.Monitor // may be nil
}

// Pipeline leads requests to their handlers. It is safe for concurrent use.
type Pipeline struct {
	cfg        Config
	metrics    *metrics
	bodies     body.Reader
	contexts   sync.Pool // of *Context
	isDraining atomic.Bool
}

// Route describes one kind of requests.
type Route struct {
	Operation Operation
	Needs     Needs
	Handle    Handler

	// Audit, unless nil, names the change that the log records with its sender. It returns "" for other requests.
	// It is called for a permitted request, before Handle.
	Audit func(*Context) (action string, attrs []any)
	// KeepAlive, unless nil, is called for a permitted request that is delayed: while its body arrives, while it waits
	// for a limit, and if a limit refuses it.
	KeepAlive func(*Context)
}

// Handler serves one request. It writes the response, or returns an error that describes the response.
type Handler func(*Context) error

// New returns a Pipeline.
func New(cfg Config) *Pipeline {
	return &Pipeline{cfg: cfg, metrics: newMetrics(cfg.Metrics), bodies: body.Reader{BytesMax: cfg.BodyBytesMax},
		contexts: sync.Pool{New: func() any { return new(Context) }}}
}

// Drain closes each connection after its next response.
func (p *Pipeline) Drain() { p.isDraining.Store(true) }

// Serve serves a request.
func (p *Pipeline) Serve(w http.ResponseWriter, r *http.Request, route *Route) {
	p.newContext(r, route.Operation).respond(w, route)
}

// respond serves the request of c. It skips the authentication if c has a principal.
func (c *Context) respond(w http.ResponseWriter, route *Route) {
	c.route = route
	c.response.setWriter(w)
	c.startLog()
	defer func() { c.finish(recover()) }()
	c.setCommonHeaders()
	err := c.serve()
	if err == nil {
		return
	}
	if IsDelay(err) {
		c.KeepAlive()
	}
	c.writeError(err)
}

// KeepAlive implements admit.Keeper. It calls Route.KeepAlive if the request is permitted.
func (c *Context) KeepAlive() {
	// The limits apply before the permissions.
	if c.route != nil && c.route.KeepAlive != nil && (c.isAuthorized || c.authorize() == nil) {
		c.route.KeepAlive(c)
	}
}

// HasLeft implements admit.Keeper.
func (c *Context) HasLeft() bool { return stall.HasLeft(c.request) }

// serve has the steps up to the handler. The client is authenticated first, so that unknown clients get no
// information, not even about errors in their requests. The limits precede the permissions, whose check can read the
// body or ask a service.
func (c *Context) serve() error {
	if err := c.checkOrigin(); err != nil {
		return err
	}
	if err := c.PassGate(); err != nil {
		return err
	}
	if err := c.authenticate(); err != nil {
		return err
	}
	if !c.Operation.isAuxiliary() {
		if err := c.admitRequest(); err != nil {
			return err
		}
	}
	if err := c.authorize(); err != nil {
		return err
	}
	c.isAuthorized = true
	if c.route.Audit != nil {
		c.change, c.changeAttrs = c.route.Audit(c)
	}
	for {
		err := c.route.Handle(c)
		canRepeat := c.request.Method == http.MethodGet && !c.response.isCommitted
		if !canRepeat || !c.Permit.ResponseMemory.AwaitWanted(c.Ctx(), err) {
			return err
		}
	}
}

// admitRequest applies the limits to what they count before the body is read.
func (c *Context) admitRequest() error {
	if c.isInner {
		return c.admit(admit.Cost{}, c)
	}
	cost := admit.Cost{Requests: 1, Connection: admit.ConnectionOf(c.Ctx())}
	if c.Operation != Shared { // The parts count their bodies.
		cost.BodyBytes = max(c.request.ContentLength, 0)
	}
	if c.Operation.isWrite() {
		cost.Memory = admit.WriteMemory(c.request.Header)
	}
	return c.admit(cost, c)
}

func (c *Context) admit(cost admit.Cost, keeper admit.Keeper) error {
	return c.pipeline.cfg.Limits.Admit(c.Ctx(), &c.Permit, admit.ClientOf(c.Principal, c.request.RemoteAddr), cost, keeper)
}

// finish ends a request. panicked is the value of a panic in the handler, or nil. c must not be used afterwards.
func (c *Context) finish(panicked any) {
	c.Permit.Release()
	if panicked != nil {
		c.recoverPanic(panicked)
	}
	c.countRequest(c.response.Status)
	if !c.isDetached {
		c.audit()
		c.record(c.response.Status, c.response.Size)
	}
	c.recycle()
}

// audit logs who has requested a change, unless it was rejected.
func (c *Context) audit() {
	if c.change != "" {
		auth.LogChange(c.pipeline.cfg.Log, c.request, c.Principal, c.change, c.response.Status, c.changeAttrs...)
	}
}

// record updates the metrics and writes the request log.
func (c *Context) record(status int, bytesOut int64) {
	if status >= http.StatusInternalServerError && c.Ctx().Err() != nil {
		status = statusClientClosed
	}
	c.Record.finish(c.Operation, status, bytesOut)
}

// IsDelay reports whether a write was refused for its size, for a quota, for the load of its client or of this node, or
// on its way to the log. Its sender is alive. The leader does not pause leases for these refusals, because its probes
// still succeed.
func IsDelay(err error) bool {
	k := problem.KindOf(err)
	if k == nil {
		return false
	}
	switch k.Reason {
	case problem.BodyTooLarge.Reason, problem.QuotaBytes.Reason, problem.RequestMemory.Reason, problem.Busy.Reason,
		problem.Connections.Reason, problem.NotWritten.Reason:
		return true
	}
	return k.IsLimit() && k.Status == http.StatusTooManyRequests
}

// Part is one append in a batched request.
type Part struct {
	Stream    string // the name as the client has escaped it
	BodyBytes int
	IsFirst   bool // The batched request has counted as a request in its place.
	Keeper    admit.Keeper
}

// BeginPart begins a part like a single append of the client of c: it has the same limits, errors, metrics and log. The
// memory of the part belongs to c. The caller checks the permissions. It calls EndPart of the result, also after an error.
func (c *Context) BeginPart(p Part) (*Context, error) {
	part := c.pipeline.newContext(c.request, Append)
	part.Principal, part.part = c.Principal, p
	part.startLog()
	cost := admit.Cost{Requests: 1, BodyBytes: int64(p.BodyBytes)}
	if p.IsFirst {
		cost.Requests = 0
	}
	if err := part.admit(cost, p.Keeper); err != nil {
		part.Permit.CountBytes(p.BodyBytes) // Unlike that of a single append, the body has already been read.
		return part, err
	}
	c.CountBodyBytes(p.BodyBytes)
	return part, nil
}

// EndPart ends a part with the status of a success, or with an error. It returns the final status, and the body for the
// error. c must not be used afterwards.
func (c *Context) EndPart(success int, err error) (status int, problemBody []byte) {
	c.Permit.Release()
	status = success
	if err != nil {
		refusal := c.refusalOf(err)
		status, problemBody = refusal.Kind.Status, c.problemBody(refusal, err)
	}
	c.countRequest(status)
	c.record(status, int64(len(problemBody)))
	c.recycle()
	return status, problemBody
}
