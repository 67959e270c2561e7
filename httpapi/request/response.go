package request

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/stall"
)

// The errors of WatchedWriter.Send, besides problem.ResponseMemory.
var (
	ErrDisconnected = errors.New("the client has disconnected")
	ErrSlowClient   = errors.New("the client has received nothing for too long")
)

// Response is an http.ResponseWriter that remembers what it has sent.
type Response struct {
	Writer      http.ResponseWriter
	Status      int
	Size        int64 // of the body
	isCommitted bool

	direct *header.Direct // of Writer; nil unless that is a directWriter
	own    *header.Direct // for other writers; nil until it is needed
}

// directWriter is the http.ResponseWriter of package fastpath. It has filled in the fields of the request, and sends the lines
// of the response. A call of Header moves them to the map.
type directWriter interface{ Direct() *header.Direct }

func (r *Response) setWriter(w http.ResponseWriter) {
	r.Writer = w
	if d, ok := w.(directWriter); ok {
		r.direct = d.Direct()
	}
}

func (r *Response) headers() *header.Direct {
	if r.direct != nil {
		return r.direct
	}
	if r.own == nil {
		r.own = new(header.Direct)
	}
	return r.own
}

// setConstant sets a header with one value, in the way that costs least.
func (r *Response) setConstant(name string, values []string) {
	if r.direct != nil {
		r.direct.Response.Add(name, values[0])
	} else {
		r.Header()[name] = values
	}
}

// Header implements http.ResponseWriter.
func (r *Response) Header() http.Header { return r.Writer.Header() }

// WriteHeader implements http.ResponseWriter.
func (r *Response) WriteHeader(status int) {
	if !r.isCommitted {
		r.Status, r.isCommitted = status, true
		if r.direct == nil && r.own != nil {
			r.own.Response.MoveTo(r.Header())
		}
		r.Writer.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (r *Response) Write(b []byte) (int, error) {
	r.WriteHeader(http.StatusOK)
	n, err := r.Writer.Write(b)
	r.Size += int64(n)
	return n, err
}

// Unwrap lets an http.ResponseController find the connection.
func (r *Response) Unwrap() http.ResponseWriter { return r.Writer }

// WriteJSON writes a response that caches must not store.
func (c *Context) WriteJSON(status int, v any) error { return c.writeJSON(status, v, "") }

// WriteJSONLine is WriteJSON for a body that people read in a terminal.
func (c *Context) WriteJSONLine(status int, v any) error { return c.writeJSON(status, v, "\n") }

func (c *Context) writeJSON(status int, v any, end string) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return c.WriteEncodedJSON(status, append(text, end...))
}

// WriteEncodedJSON is WriteJSON for a body that the handler has encoded.
func (c *Context) WriteEncodedJSON(status int, text []byte) error {
	// The claim of the body replaces what the handler has reserved.
	memory := &c.Permit.ResponseMemory
	if (len(text) > admit.UnclaimedBytesMax || memory.HasClaimed()) && !memory.Resize(cap(text)) {
		return problem.ResponseMemory
	}
	h := c.response.Header()
	h[header.ContentType], h[header.CacheControl] = header.JSON, header.NoStore
	c.WriteBytes(status, text)
	return nil
}

// WriteNoContent responds with 204. It returns nil.
func (c *Context) WriteNoContent() error {
	c.response.Header()[header.CacheControl] = header.NoStore
	c.response.WriteHeader(http.StatusNoContent)
	return nil
}

// WriteEmpty responds without a body.
func (c *Context) WriteEmpty(status int) {
	if status != http.StatusNoContent && c.response.direct == nil {
		c.response.Header()[header.ContentLength] = header.Zero // The fast path takes a connection over only after an empty response.
	}
	c.response.WriteHeader(status)
}

// WriteBytes responds with a body.
func (c *Context) WriteBytes(status int, text []byte) {
	c.response.Header()[header.ContentLength] = []string{strconv.Itoa(len(text))}
	c.response.WriteHeader(status)
	if !c.Permit.ResponseMemory.HasClaimed() {
		_, _ = c.response.Write(text) // An error means that the client has disconnected.
		return
	}
	c.SendWatched(func(w io.Writer) error {
		_, err := w.Write(text)
		return err
	})
}

// SendWatched lets write send a body to a client that may be slow. It returns false if the connection has failed.
func (c *Context) SendWatched(write func(io.Writer) error) bool {
	w := c.NewWatchedWriter()
	err := w.Send(func() error { return write(w) })
	c.pipeline.CountSlowReader(err)
	return err == nil
}

// WatchedWriter writes to a client that may be slow. It disconnects a client that receives nothing for
// SlowReaderTimeout, or whose memory another request needs. The timeout uses the system clock.
type WatchedWriter struct {
	*stall.Writer
	Memory *admit.Memory
}

// NewWatchedWriter returns a writer for the body of the response.
func (c *Context) NewWatchedWriter() *WatchedWriter {
	memory := &c.Permit.ResponseMemory
	conn := http.NewResponseController(c.response.Writer)
	return &WatchedWriter{stall.NewWriter(&c.response, conn, c.NewMeter(), memory.Transferred), memory}
}

// NewMeter returns a meter for what the client receives.
func (c *Context) NewMeter() stall.Meter {
	return stall.NewMeter(c.request, c.pipeline.cfg.SlowReaderTimeout)
}

// Send watches the client while write runs. An error means that the connection has failed.
func (w *WatchedWriter) Send(write func() error) (err error) {
	if w.Memory.HasClaimed() {
		w.Memory.BeginTransfer(w)
	}
	w.Begin()
	defer func() { // also after a panic, because the request is reused
		switch stalled := w.End(); {
		case w.Memory.HasClaimed() && !w.Memory.EndTransfer():
			err = problem.ResponseMemory
		case stalled:
			err = ErrSlowClient
		}
	}()
	if write() != nil {
		return ErrDisconnected
	}
	return nil
}
