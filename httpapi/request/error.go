package request

import (
	"cmp"
	"errors"
	"net/http"
	"runtime/debug"
	"strconv"

	"mainstem/auth"
	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/internal/logname"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// subscriptionError is the member error of a response of the subscription API (§7).
type subscriptionError struct {
	Code       string `json:"code"`
	Message    string `json:"message"`
	Holder     string `json:"current_holder,omitempty"`
	Generation uint64 `json:"generation,omitempty"`
}

var (
	valProblem = []string{problem.ContentType}
	valBearer  = []string{`Bearer realm="mainstem"`}
)

// ErrIncarnationGone replaces the rejection NotFound for a client that has named an incarnation.
var ErrIncarnationGone = problem.StreamNotFound.Text(
	"the stream that Stream-Incarnation names was deleted or has expired; stop using it")

// errNotCaughtUp replaces the rejection NotFound for a local read on a node that has had no leader since its start.
var errNotCaughtUp = problem.StreamNotFound.Text("this node does not have the stream, but the stream can exist: the node has " +
	"not caught up since its start, because it has had no leader; try another node, or try again when there is a leader")

// writeError writes the response for an error of a handler. If the response has already begun, it
// logs the error and the client receives an incomplete response. A response is also written if the
// client seems to have disconnected, because net/http sends 200 for a handler that writes nothing.
func (c *Context) writeError(err error) {
	if c.response.isCommitted {
		c.pipeline.cfg.Log.Error("response aborted", "operation", c.request.Method, "err", err)
		return
	}
	if rejection, ok := err.(*auth.Rejection); ok && rejection.Response != nil {
		c.countRefusal(problem.Of(err))
		c.writeServiceResponse(rejection)
		return
	}
	h := c.response.Header()
	if rejection, ok := errors.AsType[*stream.Rejection](err); ok {
		setRejectionHeaders(h, rejection)
		err = cmp.Or(c.explainLocalRead(rejection), c.explainPrecondition(rejection), err)
	}
	refusal := c.refusalOf(err)
	refusal.SetRetryAfter(h)
	if refusal.Kind.Status == http.StatusUnauthorized {
		h[header.WWWAuthenticate] = valBearer
	}
	if refusal.Kind.Reason == problem.Connections.Reason {
		h[header.Connection] = header.Close
	}
	h[header.ContentType], h[header.CacheControl] = valProblem, header.NoStore
	delete(h, header.ETag)
	if !c.keepEventSource(refusal.Kind.Status) {
		c.WriteBytes(refusal.Kind.Status, c.problemBody(refusal, err))
	}
}

// refusalOf returns the refusal for an error, and records it.
func (c *Context) refusalOf(err error) *problem.Error {
	log := c.pipeline.cfg.Log
	refusal := problem.Of(err)
	switch {
	case refusal == nil && c.Ctx().Err() != nil:
		refusal = problem.Cancelled.Wrap(err)
	case refusal == nil:
		log.Error("request failed", "method", c.request.Method, "path", logname.WithoutHashes(c.path()),
			"err", logname.WithoutHashes(err.Error()))
		refusal = problem.Internal.Wrap(err)
	case refusal.Err != nil:
		log.Debug("request failed", "reason", refusal.Kind.Reason, "err", refusal.Err)
	}
	c.Record.log.setProblem(refusal.Kind)
	c.pipeline.metrics.errors.WithLabelValues(refusal.Kind.Reason).Inc()
	c.countRefusal(refusal)
	return refusal
}

func (c *Context) problemBody(refusal *problem.Error, err error) []byte {
	more := []problem.Member{{Name: "instance", Value: c.path()}}
	if r, ok := errors.AsType[*subs.Rejection](err); ok {
		more = append(more, problem.Member{Name: "error",
			Value: subscriptionError{Code: refusal.Kind.Reason, Message: refusal.Detail, Holder: r.Holder, Generation: r.Generation}})
	}
	return refusal.Details(more...).JSON()
}

// explainLocalRead returns the error for a stream that a node can lack only because it has restarted, and otherwise nil.
// Such a node does not know which entries of its log are committed.
func (c *Context) explainLocalRead(rejection *stream.Rejection) error {
	if rejection.Code == stream.NotFound && c.response.Header().Get(header.Staleness) == unknownStaleness {
		return errNotCaughtUp
	}
	return nil
}

// explainPrecondition returns the error for a rejection whose usual form does not suit Stream-Expected-Offset or
// Stream-Incarnation, and otherwise nil.
func (c *Context) explainPrecondition(rejection *stream.Rejection) error {
	switch h := c.request.Header; {
	case rejection.Code == stream.TailMoved && len(h[header.ExpectedOffset]) > 0:
		return problem.UnexpectedOffset
	case rejection.Code == stream.NotFound && len(h[header.Incarnation]) > 0 && c.request.Method != http.MethodPut:
		return ErrIncarnationGone
	}
	return nil
}

// writeServiceResponse passes on the response of an authorisation service.
func (c *Context) writeServiceResponse(r *auth.Rejection) {
	h := c.response.Header()
	for name, values := range r.Response.Header {
		if _, exists := h[name]; !exists {
			h[name] = values
		}
	}
	h[header.CacheControl] = header.NoStore
	h.Del(header.ContentLength)
	if !c.keepEventSource(r.Status) {
		c.response.WriteHeader(r.Status)
		_, _ = c.response.Write(r.Response.Body) // An error means that the client has disconnected.
	}
}

// keepEventSource responds to a temporary error so that an EventSource reconnects. It returns false for other
// errors and clients. The metrics and the request log get the status of the error, because alerts count it.
func (c *Context) keepEventSource(status int) bool {
	res := c.Response()
	body := problem.ForEventSource(res.Header(), c.request, status)
	if body == nil {
		return false
	}
	c.WriteBytes(http.StatusOK, body)
	res.Status = status
	return true
}

func setRejectionHeaders(h http.Header, r *stream.Rejection) {
	switch r.Code {
	case stream.Closed:
		h[header.Closed] = header.True
		h[header.NextOffset] = []string{r.Next.String()}
	case stream.TailMoved:
		h[header.NextOffset] = []string{r.Next.String()}
	case stream.Trimmed, stream.Erased:
		header.SetEarliestOffset(h, r.Next)
	case stream.ProducerFenced:
		h[header.ProducerEpoch] = []string{strconv.FormatUint(r.Epoch, 10)}
	case stream.ProducerGap:
		h[header.ProducerExpected] = []string{strconv.FormatUint(r.Expected, 10)}
		h[header.ProducerReceived] = []string{strconv.FormatUint(r.Received, 10)}
		// The Yjs server forwards appends of pages without Origin, and does not expose these headers
		// itself. A page that cannot read them waits forever.
		h["Access-Control-Expose-Headers"] = valExposedHeaders
	}
}

// recoverPanic handles a panic of a handler. It responds with 500. If the response has already
// begun, it closes the connection, so that the client notices that the response is incomplete.
func (c *Context) recoverPanic(p any) {
	if p == http.ErrAbortHandler {
		panic(p)
	}
	c.logPanic(p)
	if c.response.isCommitted {
		panic(http.ErrAbortHandler)
	}
	c.writeError(problem.Internal)
}

func (c *Context) logPanic(p any) {
	c.pipeline.cfg.Log.Error("handler panicked",
		"method", c.request.Method, "path", logname.WithoutHashes(c.path()), "panic", p, "stack", string(debug.Stack()))
}
