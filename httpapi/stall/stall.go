// Package stall ends responses whose clients receive nothing, and never one whose client receives data.
//
// A write deadline cannot do this. Linux buffers up to 4 MiB for a connection, and wakes a blocked writer
// only when a third of the buffer is free. A write to a slow client can therefore block for minutes. A
// Meter asks the kernel how many bytes the client has acknowledged. If that is not possible, a Writer
// writes small parts and counts them.
package stall

import (
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// checkInterval is the time between two checks of a client that receives data. For a client that
	// receives nothing, the time grows to a quarter of the timeout.
	checkInterval = 250 * time.Millisecond
	// partBytes is the size of a write if only its end shows progress.
	partBytes = 16 << 10
)

// Socket is a TCP connection.
type Socket interface {
	// Acked returns the number of bytes that the client has acknowledged since the connection began.
	Acked() uint64
	// HasLeft reports whether the client has closed the connection, also if its last bytes are unread.
	HasLeft() bool
}

type socketKey struct{}

// WithSocket returns the context for the requests of a connection.
func WithSocket(ctx context.Context, s Socket) context.Context {
	return context.WithValue(ctx, socketKey{}, s)
}

// HasLeft reports whether the client of a request is known to have closed its connection.
func HasLeft(r *http.Request) bool {
	s, ok := r.Context().Value(socketKey{}).(Socket)
	return ok && s.HasLeft()
}

// Meter measures how long a client has received nothing.
type Meter struct {
	socket     Socket // nil if unknown
	timeout    time.Duration
	acked      uint64
	progressAt time.Time
}

// NewMeter returns a Meter for the client of a request.
func NewMeter(r *http.Request, timeout time.Duration) Meter {
	m := Meter{timeout: timeout}
	if r.ProtoMajor == 1 { // With HTTP/2, the acknowledged bytes can belong to other responses.
		m.socket, _ = r.Context().Value(socketKey{}).(Socket)
	}
	return m
}

// Start begins a wait for the client. It returns the time until the first call of Check.
func (m *Meter) Start(now time.Time) time.Duration {
	m.progressAt = now
	return min(checkInterval, m.timeout/4)
}

// Check returns the bytes that the client has received since the last call, and the time until the next call.
// written is the number of bytes that the connection has accepted since then. ok is false after the timeout.
func (m *Meter) Check(now time.Time, written int) (received int, next time.Duration, ok bool) {
	received = written
	if m.socket != nil {
		acked := max(m.acked, m.socket.Acked())
		received, m.acked = max(written, int(min(acked-m.acked, 1<<30))), acked
	}
	if received > 0 {
		return received, m.Start(now), true
	}
	idle := now.Sub(m.progressAt)
	return 0, min(max(idle, checkInterval), m.timeout/4, m.timeout-idle), idle < m.timeout
}

// Writer writes a response. Between Begin and End, all writes fail once the client has received nothing for
// the timeout. Only one goroutine uses it, except for Abort.
type Writer struct {
	w         io.Writer
	conn      *http.ResponseController
	report    func(received int)
	hasSocket bool         // the Meter sees progress within a write
	written   atomic.Int64 // since the last check

	mu      sync.Mutex // guards the rest
	meter   Meter
	alarm   *alarm
	stalled bool
}

// alarm starts the checks of a Writer. The runtime keeps a stopped timer for a while, with everything that its
// function refers to. An alarm therefore refers to the Writer, and so to the buffers of the connection, only
// between Begin and End.
type alarm struct {
	timer   *time.Timer
	watched atomic.Pointer[Writer]
}

func (a *alarm) ring() {
	if w := a.watched.Load(); w != nil {
		w.check()
	}
}

// NewWriter returns a Writer to w, and removes the write deadline of its connection conn. report may be nil.
// Another goroutine calls it between Begin and End with the bytes that the client has received.
func NewWriter(w io.Writer, conn *http.ResponseController, m Meter, report func(received int)) *Writer {
	_ = conn.SetWriteDeadline(time.Time{}) // Without support for deadlines, a write cannot be ended.
	return &Writer{w: w, conn: conn, report: report, hasSocket: m.socket != nil, meter: m, alarm: new(alarm)}
}

// Begin begins to wait for the client.
func (w *Writer) Begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.alarm.watched.Store(w)
	if next := w.meter.Start(time.Now()); w.alarm.timer == nil {
		w.alarm.timer = time.AfterFunc(next, w.alarm.ring)
	} else {
		w.alarm.timer.Reset(next)
	}
}

// End must follow Begin before the handler returns. It reports whether the client has stalled.
func (w *Writer) End() (stalled bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.alarm.watched.Store(nil)
	w.alarm.timer.Stop()
	return w.stalled
}

// Write implements io.Writer.
func (w *Writer) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		part := b[n:]
		if !w.hasSocket {
			part = part[:min(len(part), partBytes)]
		}
		var sent int
		sent, err = w.w.Write(part)
		w.written.Add(int64(sent))
		n += sent
	}
	return n, err
}

// Flush sends buffered data.
func (w *Writer) Flush() error { return w.conn.Flush() }

// Abort makes all further writes fail. Any goroutine can call it until the handler returns.
func (w *Writer) Abort() {
	_ = w.conn.SetWriteDeadline(time.Unix(1, 0)) // An error means that the connection has ended.
}

func (w *Writer) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.alarm.watched.Load() == nil { // End has come first.
		return
	}
	received, next, ok := w.meter.Check(time.Now(), int(w.written.Swap(0)))
	if !ok {
		w.stalled = true
		w.Abort()
		return
	}
	if w.report != nil {
		w.report(received)
	}
	w.alarm.timer.Reset(next)
}
