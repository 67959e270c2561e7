package fastpath

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"runtime"
	"runtime/debug"
	"time"
)

const (
	// A connection is idle until startBytes have arrived. Like net/http, the fast path ignores line ends in them.
	startBytes = 4
	// After partialRequestTimeout, the fast path returns a connection with an incomplete request to net/http.
	partialRequestTimeout = 10 * time.Millisecond
	// An idle connection can stay open for one in so many parts longer than the idle timeout.
	idleMarginShare = 128
	// yieldRequestsMin is the number of other requests whose responses take about as long as a client needs
	// for its next request.
	yieldRequestsMin = 4
	// A client whose last request came pacedPause after a response sends at its own pace. No yield is long enough for it.
	pacedPause = 20 * time.Millisecond
)

// conn is a connection that the fast path serves with one goroutine.
type conn struct {
	server   *Server
	socket   socket
	input    []byte        // received and not used yet
	template *http.Request // has the fields that are equal for all requests
	request  request
	response response

	respondedAt time.Time
	isPaced     bool // see pacedPause

	idleDeadline    time.Time
	hasIdleDeadline bool // The socket has idleDeadline.
}

// newConn returns a conn. last is the last request that net/http has served on the socket.
func newConn(ctx context.Context, s *Server, socket socket, input []byte, last *http.Request) *conn {
	template := http.Request{Method: http.MethodPost, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		RemoteAddr: socket.RemoteAddr().String(), TLS: last.TLS}
	c := &conn{
		server: s, socket: socket, input: append(make([]byte, 0, requestBytesMax), input...),
		template: template.WithContext(context.WithValue(ctx, http.LocalAddrContextKey, socket.LocalAddr())),
		request:  request{header: http.Header{}}, response: response{header: http.Header{}},
	}
	c.request.fields = &c.response.direct.Request
	return c
}

// serve serves requests until it closes the connection or hands it back.
func (c *conn) serve() {
	for c.waitForRequest() {
		// After an error response, the next request may block, for example until a leader is elected. net/http
		// serves it, because the fast path cannot detect a disconnect while a handler runs.
		if c.response.status >= http.StatusBadRequest || !c.readRequest() {
			c.handBack()
			return
		}
		if !c.respond() {
			break
		}
		c.discard(c.request.size)
	}
	c.close()
}

// waitForRequest returns false if the connection has ended or was idle for too long, or if the server stops.
func (c *conn) waitForRequest() bool {
	c.setState(http.StateIdle)
	// The check of stopping comes second, because the new deadline can overwrite the one that Shutdown has set.
	if c.extendIdleDeadline() != nil || c.server.stopping.Load() {
		return false
	}
	// A read directly after a response finds nothing, and needs a second system call. Under load, the other
	// connections therefore respond first.
	if !c.isPaced && c.server.active.Load() >= yieldRequestsMin {
		runtime.Gosched()
	}
	for len(c.input) < startBytes {
		if !c.receive() {
			return false
		}
	}
	c.isPaced = time.Since(c.respondedAt) > pacedPause
	c.discard(startBytes - len(bytes.TrimLeft(c.input[:startBytes], "\r\n")))
	return true
}

// extendIdleDeadline lets the connection wait for at least the idle timeout after its last response. A new deadline has a margin,
// so that most requests need none.
func (c *conn) extendIdleDeadline() error {
	timeout := c.server.standard.IdleTimeout
	if c.hasIdleDeadline && (timeout <= 0 || c.idleDeadline.Sub(c.respondedAt) >= timeout) {
		return nil
	}
	if c.hasIdleDeadline = true; timeout > 0 {
		c.idleDeadline = time.Now().Add(timeout + timeout/idleMarginShare)
	}
	return c.socket.SetReadDeadline(c.idleDeadline)
}

// readRequest reads the next request and reports whether the fast path can serve it.
func (c *conn) readRequest() bool {
	limit := cmp.Or(c.server.standard.MaxHeaderBytes, http.DefaultMaxHeaderBytes)
	c.request.Request = *c.template // The handler can have changed any field.
	result := c.request.parse(c.input, limit)
	if result == incomplete && c.socket.SetReadDeadline(time.Now().Add(partialRequestTimeout)) == nil {
		c.hasIdleDeadline = false
		for result == incomplete && c.receive() {
			result = c.request.parse(c.input, limit)
		}
	}
	return result == simple && c.server.cfg.AllowsPath(c.request.URL.Path)
}

// respond calls the handler and sends its response. It returns false if the connection must be closed.
func (c *conn) respond() (keepAlive bool) {
	c.server.active.Add(1)
	defer func() {
		c.server.active.Add(-1)
		if p := recover(); p != nil && p != http.ErrAbortHandler {
			c.server.cfg.Log.Error("handler panicked", "panic", p, "stack", string(debug.Stack()))
		}
	}()
	c.setState(http.StateActive)
	c.server.requests.Add(1)
	c.response.reset()
	c.server.cfg.Handler.ServeHTTP(&c.response, &c.request.Request)
	c.respondedAt = time.Now()
	_, err := c.socket.Write(c.response.finish(c.respondedAt))
	return err == nil && !c.response.closesConn
}

// receive reads more input. The buffer has space, because parse does not return incomplete for a full buffer.
func (c *conn) receive() bool {
	n, err := c.socket.Read(c.input[len(c.input):cap(c.input)])
	c.input = c.input[:len(c.input)+n]
	return err == nil || n > 0 // TLS can return the last input together with the end.
}

func (c *conn) discard(n int) { c.input = c.input[:copy(c.input, c.input[n:])] }

func (c *conn) setState(state http.ConnState) {
	if hook := c.server.standard.ConnState; hook != nil {
		hook(c.socket, state)
	}
}

// handBack passes the connection to net/http, which treats it as a new connection.
func (c *conn) handBack() {
	c.server.remove(c)
	_ = c.socket.SetReadDeadline(time.Time{}) // If this call fails, the first read of net/http also fails.
	l := &singleListener{conn: returned(c.socket, c.input)}
	_ = c.server.standard.Serve(l) // It returns after it has started a goroutine for the connection.
	if !l.accepted {               // net/http has stopped.
		c.close()
	}
}

func (c *conn) close() {
	c.server.remove(c)
	_ = c.socket.Close() // An error means that it was closed before.
	c.setState(http.StateClosed)
}
