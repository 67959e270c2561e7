package fastpath

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// TakeOverAfter is the number of successful requests in a row after which the fast path takes a connection over.
// Connections with other requests or with unauthorised requests therefore stay in net/http.
const TakeOverAfter = 8

// Config configures a Server. All fields are required.
type Config struct {
	// Handler serves the requests of the fast path. Their bodies are in memory, so it needs no read deadlines.
	Handler http.Handler
	// AllowsPath reports whether the fast path may serve POST requests for a path. Their responses must be short.
	AllowsPath func(path string) bool
	Log        *slog.Logger
}

// Server is the fast path of an http.Server.
type Server struct {
	cfg      Config
	standard *http.Server
	requests atomic.Uint64
	active   atomic.Int64   // requests without a response
	running  sync.WaitGroup // goroutines of connections

	mu       sync.Mutex // guards conns and changes of stopping
	conns    map[*conn]struct{}
	stopping atomic.Bool
}

// candidate is a connection in net/http. It is a value of its context, with the key candidateKey.
type candidate struct {
	ctx       context.Context // It does not end, and has only the values of the connection.
	successes int             // in a row
}

type candidateKey struct{}

// Install adds the fast path to a server that has not started. It wraps Handler and ConnContext. The fast path uses
// the server's IdleTimeout, MaxHeaderBytes and ConnState. ConnContext and ConnState can receive a wrapper of a
// connection. Its method NetConn returns the original. The fast path stays off with unencrypted HTTP/2.
func Install(standard *http.Server, cfg Config) *Server {
	s := &Server{cfg: cfg, standard: standard, conns: map[*conn]struct{}{}}
	if p := standard.Protocols; p != nil && p.UnencryptedHTTP2() {
		return s // A returned connection could change to HTTP/2 behind a proxy that expects HTTP/1.1.
	}
	connContext := standard.ConnContext
	standard.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if connContext != nil {
			ctx = connContext(ctx, c)
		}
		if _, ok := c.(socket); !ok {
			return ctx
		}
		return context.WithValue(ctx, candidateKey{}, &candidate{ctx: ctx})
	}
	standard.Handler = s.countSuccesses(standard.Handler)
	return s
}

// Requests returns the number of requests that the fast path has served.
func (s *Server) Requests() uint64 { return s.requests.Load() }

// countSuccesses returns the handler for net/http. It takes a connection over between two requests.
func (s *Server) countSuccesses(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, isSocket := r.Context().Value(candidateKey{}).(*candidate)
		if !isSocket || r.ProtoMajor != 1 { // The requests of an HTTP/2 connection run concurrently.
			next.ServeHTTP(w, r)
			return
		}
		if !s.isCandidate(r) {
			c.successes = 0
			next.ServeHTTP(w, r)
			return
		}
		observed := &observedResponse{ResponseWriter: w}
		next.ServeHTTP(observed, r)
		if !observed.isEmptySuccess || !isAtEnd(r.Body) {
			c.successes = 0
		} else if c.successes++; c.successes >= TakeOverAfter {
			s.takeOver(c.ctx, w, r)
		}
	})
}

// isCandidate reports whether a request passes the first checks of the fast path and keeps its connection open.
func (s *Server) isCandidate(r *http.Request) bool {
	return r.Method == http.MethodPost && r.Proto == "HTTP/1.1" && !r.Close && r.Header["Expect"] == nil &&
		r.ContentLength > 0 && r.ContentLength < requestBytesMax && isPlainPath(r.RequestURI) && s.cfg.AllowsPath(r.URL.Path)
}

// isAtEnd reports whether the handler has read the whole body. It does not wait.
func isAtEnd(body io.Reader) bool {
	_, err := body.Read(nil)
	return err == io.EOF
}

// observedResponse detects a successful response that has no body and leaves the connection open.
type observedResponse struct {
	http.ResponseWriter
	hasStarted, isEmptySuccess bool
}

func (w *observedResponse) WriteHeader(status int) {
	h := w.Header()
	isEmpty := status == http.StatusNoContent || status == http.StatusOK && h.Get("Content-Length") == "0"
	w.hasStarted, w.isEmptySuccess = true, !w.hasStarted && isEmpty && h["Connection"] == nil
	w.ResponseWriter.WriteHeader(status)
}

func (w *observedResponse) Write(b []byte) (int, error) {
	w.hasStarted = true
	return w.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController.
func (w *observedResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// takeOver sends the response to r and moves the connection to the fast path.
func (s *Server) takeOver(ctx context.Context, w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	if control.Flush() != nil {
		return
	}
	hijacked, buffered, err := control.Hijack()
	if err != nil {
		return
	}
	input, _ := buffered.Peek(buffered.Reader.Buffered()) // It cannot fail for buffered bytes.
	if c, ok := hijacked.(interface{ original() (socket, []byte) }); ok {
		original, unread := c.original()
		hijacked, input = original, slices.Concat(input, unread)
	}
	if c := newConn(ctx, s, hijacked.(socket), input, r); !s.start(c) {
		c.close()
	}
}

// start returns false after Shutdown was called.
func (s *Server) start(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping.Load() {
		return false
	}
	s.conns[c] = struct{}{}
	s.running.Go(c.serve)
	return true
}

func (s *Server) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// Shutdown closes each connection of the fast path after its current response, or when ctx ends. In the second case
// it returns the cause. Call it together with http.Server.Shutdown, which ignores these connections.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stop(func(c socket) error { return c.SetReadDeadline(time.Now()) })
	ended := make(chan struct{})
	go func() {
		s.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		s.stop(socket.Close)
		return context.Cause(ctx)
	}
}

// stop prevents further requests and interrupts all connections.
func (s *Server) stop(interrupt func(socket) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping.Store(true)
	for c := range s.conns {
		_ = interrupt(c.socket) // An error means that the connection has ended.
	}
}
