package body

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

const (
	// bodyPauseStd is the default of the longest pause within a body.
	bodyPauseStd = 20 * time.Second
	// bodyProgressBytes must arrive in the time of each pause on average. Every real link is faster, and
	// single bytes cannot hold a connection.
	bodyProgressBytes = 1 << 10
	// unreadTimeout is how long the server waits for the rest of a body that no handler needs. If
	// the body has arrived by then, the connection can serve the next request.
	unreadTimeout = time.Second
	// unreadBytesMax is the largest body that the server reads and ignores.
	unreadBytesMax = 256 << 10
)

// timedBody is a request body that must arrive at a minimum rate. Only the goroutine of the handler
// uses it, except for end.
type timedBody struct {
	io.ReadCloser
	conn     *http.ResponseController
	length   int64         // -1 if unknown
	pause    time.Duration // longest pause before the next byte
	received int64
	waited   time.Duration // total duration of Read
	chunked  bool
	isHTTP2  bool // Its deadline also expires between two reads, while the request waits for memory.
	complete bool

	mu    sync.Mutex // guards ended, and the order of deadlines
	ended bool
}

// LimitTime returns a handler that limits how long next waits for the body of a request. The
// client may pause for up to pause, which is 20 s if 0 is given, and must send 1 KiB in this time on
// average. Otherwise, reads of the body return a timeout error.
//
// If next returns before it has read the body, the connection is closed unless the rest of the body
// arrives within a second.
func LimitTime(next http.Handler, pause time.Duration) http.Handler {
	pause = cmp.Or(pause, bodyPauseStd)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Body == nil || r.Body == http.NoBody {
			next.ServeHTTP(w, r)
			return
		}
		conn := http.NewResponseController(w) // It finds the connection behind the response writers of middleware.
		if err := conn.SetReadDeadline(time.Now().Add(pause)); errors.Is(err, http.ErrNotSupported) {
			next.ServeHTTP(w, r)
			return
		}
		b := &timedBody{ReadCloser: r.Body, conn: conn, length: r.ContentLength, pause: pause,
			chunked: len(r.TransferEncoding) > 0, isHTTP2: r.ProtoMajor > 1}
		if ignoresBody(r.Method) {
			b.discard(r)
		}
		withBody := r.WithContext(r.Context()) // a copy, because net/http compares the body of r with its own
		withBody.Body = b
		next.ServeHTTP(w, withBody)
		if !b.complete && r.ProtoMajor == 1 { // HTTP/2 resets the stream instead.
			_ = conn.SetReadDeadline(time.Now().Add(unreadTimeout))
			if w.Header().Get("Connection") == "close" { // After the report, a new connection can replace this one.
				_ = conn.Flush()
			}
			reportUnreadBody(r, true)
			if b.received > 0 { // The client is sending. It would lose the response if the connection were closed now.
				_ = conn.Flush()
				_, _ = io.Copy(io.Discard, b.ReadCloser)
			}
		}
	})
}

// ignoresBody reports whether handlers of a method never read the body. Live reads have such a
// method. net/http reads the body before it sends a response, so the server must do it earlier with
// a timeout.
func ignoresBody(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}

// discard reads the whole body. It aborts the request if the body does not arrive in time or is
// longer than unreadBytesMax.
func (b *timedBody) discard(r *http.Request) {
	reportUnreadBody(r, true)
	b.setTimeout(unreadTimeout)
	if _, err := io.CopyN(io.Discard, b.ReadCloser, unreadBytesMax); err != io.EOF {
		panic(http.ErrAbortHandler)
	}
	b.complete = true
	b.setDeadline(time.Time{})
	reportUnreadBody(r, false)
}

type unreadBodyKey struct{}

// OnUnread returns the context for a connection. LimitTime calls f with true when it begins
// to wait for a body that no handler needs, and with false when a handler runs after that.
func OnUnread(ctx context.Context, f func(waits bool)) context.Context {
	return context.WithValue(ctx, unreadBodyKey{}, f)
}

func reportUnreadBody(r *http.Request, waits bool) {
	f, ok := r.Context().Value(unreadBodyKey{}).(func(bool))
	if ok && r.ProtoMajor == 1 { // An HTTP/2 connection has other requests.
		f(waits)
	}
}

// Read implements io.Reader. It sets a deadline for the next bytes. After the last byte it removes
// the deadline, because net/http then reads from the connection to detect that the client has
// disconnected.
func (b *timedBody) Read(p []byte) (int, error) {
	begin := time.Now()
	credit := float64(b.received) / bodyProgressBytes * float64(max(b.pause, time.Second))
	b.setTimeout(b.pause + time.Duration(min(0, credit-float64(b.waited))))
	if b.chunked { // The reader of net/http returns only when p is full or the chunk ends.
		p = p[:min(len(p), bodyProgressBytes)]
	}
	n, err := b.ReadCloser.Read(p)
	b.waited += time.Since(begin)
	b.received += int64(n)
	if err == io.EOF || b.received == b.length {
		b.complete = true
	}
	if b.complete || b.isHTTP2 {
		b.setDeadline(time.Time{})
	}
	return n, err
}

// setTimeout sets the deadline of the connection, which uses the system clock and not Config.Now.
func (b *timedBody) setTimeout(d time.Duration) { b.setDeadline(time.Now().Add(d)) }

// setDeadline ignores errors. If the connection has failed, the next read returns the error.
func (b *timedBody) setDeadline(at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.ended {
		_ = b.conn.SetReadDeadline(at)
	}
}

// Abort implements admit.Transfer. All further reads fail.
func (b *timedBody) Abort() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ended = true
	_ = b.conn.SetReadDeadline(time.Unix(1, 0))
}
