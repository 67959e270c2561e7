package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"

	"mainstem/internal/unsent"
)

// One rule applies to all timers of the client: they count time without progress. A watch ends an attempt in which no
// byte moves, and a patience ends the repetitions of a request.

const (
	// silenceMax limits the time in which an attempt moves no byte.
	silenceMax = 90 * time.Second
	// liveSilenceMax replaces silenceMax for a live read. By default, a node sends a comment in SSE every 15 s, and ends
	// a long-poll after 30 s.
	liveSilenceMax = 45 * time.Second
	// pingTimeout is the part of liveSilenceMax in which an HTTP/2 ping waits for its reply. On a slow link, it queues
	// behind the hidden bytes of an upload.
	pingTimeout = 30 * time.Second

	// The buffers of both sides hide the progress of the last bytes of an upload. These bytes get the time that a very
	// slow link needs.
	hiddenBytesMax     = 2 * unsent.BytesMax
	slowBytesPerSecond = 16 << 10
	// smallBodyBytes is the largest body that the transport takes with one read.
	smallBodyBytes = 32 << 10

	// A server that cannot serve a live read drops its connection within dropTime, or refuses it within refusalTime.
	// A read that fails later has been waiting for data.
	dropTime    = time.Second
	refusalTime = 15 * time.Second
)

// silenceError ends an attempt without progress. It is a timeout like those of package net/http.
type silenceError struct{}

func (silenceError) Error() string {
	return "the node has not responded in time; it may still execute the request"
}
func (silenceError) Timeout() bool        { return true }
func (silenceError) Is(target error) bool { return target == context.DeadlineExceeded }

// watch measures the progress of one attempt. After a rejected token, it begins again.
type watch struct {
	mu      sync.Mutex // guards the fields, which the transport uses in its own goroutines
	timer   *time.Timer
	upload  time.Duration // limit of the timer until the response begins; 0 for none
	sentAt  time.Time     // when the transport has last taken a part of the body
	heardAt time.Time     // when the caller has last read a part of the response

	isWatched   bool // The body is a sentBody.
	isFinished  bool // The transport has taken the end of the body at least once.
	isAbandoned bool // The transport gets no further bytes.
}

// unfinishedError is the error of an attempt whose body has not left completely. No node executes such a request, so it
// can be repeated, for example after it has waited too long for its share of a node.
type unfinishedError struct{ error }

func (e unfinishedError) Unwrap() error { return e.error }
func (e unfinishedError) Timeout() bool { return os.IsTimeout(e.error) }

// begin starts to watch an attempt with a body, and calls expire if the attempt is silent for limit. A limit of 0
// leaves the wait for the response to the HTTP client.
func (w *watch) begin(req *http.Request, body []byte, limit time.Duration, expire func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer, w.upload = time.AfterFunc(silenceMax, expire), 0
	w.timer.Stop()
	if limit > 0 {
		w.upload = limit + time.Duration(min(len(body), hiddenBytesMax))*time.Second/slowBytesPerSecond
		w.timer.Reset(w.upload)
	}
	if len(body) > smallBodyBytes { // Package net/http sends a body of an unknown type apart from its header.
		w.isWatched = true
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(sentBody{bytes.NewReader(body), w}), nil }
		req.Body, _ = req.GetBody()
	}
}

// endUpload stops the timer. The transport can read further, because a server can respond before it has the body.
func (w *watch) endUpload() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.upload = 0
	w.timer.Stop()
}

// abandon ends the upload of an attempt that has failed, and returns its error.
func (w *watch) abandon(err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isAbandoned = true
	if !w.isWatched || w.isFinished {
		return err
	}
	if u, ok := err.(*url.Error); ok { // Callers can test for this type.
		return &url.Error{Op: u.Op, URL: u.URL, Err: unfinishedError{u.Err}}
	}
	return unfinishedError{err}
}

func (w *watch) heard() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.heardAt = time.Now()
}

// sentFor returns for how long after start the upload has moved.
func (w *watch) sentFor(start time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return max(0, w.sentAt.Sub(start))
}

func (w *watch) hasMovedSince(t time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sentAt.After(t) || w.heardAt.After(t)
}

// sentBody is the body of a request. The transport reads a part when it has sent the previous one.
type sentBody struct {
	body  *bytes.Reader
	watch *watch
}

func (b sentBody) Read(p []byte) (int, error) {
	w := b.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isAbandoned {
		return 0, io.ErrClosedPipe
	}
	w.sentAt = time.Now()
	if w.upload > 0 {
		w.timer.Reset(w.upload)
	}
	n, err := b.body.Read(p)
	if b.body.Len() == 0 {
		w.isFinished = true
	}
	return n, err
}

// receivedBody is the body of a response. Its timer runs only during a read, because a slow caller is no silent node.
type receivedBody struct {
	io.ReadCloser
	watch *watch
	timer *time.Timer
	limit time.Duration
	cause func() error // of the end of the attempt, or nil
}

func (b receivedBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.limit)
	n, err := b.ReadCloser.Read(p)
	b.timer.Stop()
	b.watch.heard()
	if err != nil && err != io.EOF && b.cause() != nil {
		err = b.cause()
	}
	return n, err
}

// endingBody ends the context of its request when it is closed.
type endingBody struct {
	io.ReadCloser
	end func()
}

func (b endingBody) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}

// patience counts the time without progress since the first failure of a request.
type patience struct {
	limit    time.Duration
	spent    time.Duration
	failures int
	pauses   int
}

// fail records a failed attempt that has made no progress for idle.
func (p *patience) fail(idle time.Duration) {
	p.failures++
	if p.failures > 1 {
		p.spent += idle
	}
}

// nextPause returns the pause before the next attempt. Its random part keeps clients apart.
func (p *patience) nextPause() time.Duration {
	pause := retryPauses.After(p.pauses + 1)
	return pause + rand.N(pause)
}

// allows counts a pause, and reports whether another attempt can follow it.
func (p *patience) allows(pause time.Duration) bool {
	if pause > p.limit-p.spent { // A sum could overflow with the Retry-After of a server.
		return false
	}
	p.spent += pause
	if pause > 0 {
		p.pauses++
	}
	return true
}

// hasWaited reports whether a live read that has failed after a time was waiting for data at a working node. That is
// progress, but a long-poll receives no byte that would show it.
func hasWaited(err error, took time.Duration) bool {
	status := responseIn(err).Status
	switch {
	case !isNodeFailure(err), isDialError(err), os.IsTimeout(err), errors.Is(err, errHangs), status == http.StatusGatewayTimeout:
		return false
	case status != 0:
		return took > refusalTime
	}
	return took > dropTime
}
