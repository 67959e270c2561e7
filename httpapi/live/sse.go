package live

import (
	"context"
	"errors"
	"net/http"
	"time"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// retryField makes an EventSource reconnect after 500 ms.
var retryField = []byte("retry: 500\n")

var (
	valEventStream = []string{"text/event-stream"}
	valIdentity    = []string{"identity"}
	valNo          = []string{"no"}
	valBase64      = []string{"base64"}
)

// errTakenOver leaves the wait loop of a connection that continues in the fan-out.
var errTakenOver = errors.New("the fan-out has taken the connection")

// EventChunkBytes returns the maximum size of a chunk with several appends in one event.
func (l *Readers) EventChunkBytes() int { return min(l.cfg.ChunkBytes, eventDataMax) }

// OpenSSE counts a request as an SSE connection (§5.8) that begins with chunk, and sets the headers for its events.
// cursor is that of the client. Unless it fails, the caller adds the headers for caches, and calls Serve or Refuse.
func (l *Readers) OpenSSE(c *request.Context, name stream.Name, chunk *stream.Chunk, cursor string) (*Conn, error) {
	now := l.cfg.Now()
	reader, err := l.newReader(c, sseMode, now.Add(l.sseLifetime()))
	if err != nil {
		return nil, err
	}
	conn := &Conn{
		reader:    reader,
		stream:    l.newFollower(c, name, &chunk.Info),
		writer:    l.newHTTPEventWriter(c),
		chunk:     *chunk,
		unsent:    true, // also if the chunk is empty, because the first event contains the position of the client
		encoding:  encodingOf(chunk.ContentType),
		cursor:    l.NextCursor(cursor),
		keepAlive: l.newKeepAlive(now),
	}
	if chunk.Next.IsZero() { // The reader waits for the creation; see adoptContentType.
		conn.encoding = textLines
	}
	conn.utf8 = conn.encoding == textLines && isUTF8(chunk.ContentType)
	h := c.Response().Header()
	setEventStreamHeaders(h, c.Request())
	if conn.encoding == base64Line {
		h[header.SSEEncoding] = valBase64
	}
	h[header.NextOffset] = []string{chunk.From.String()} // the position before the first event
	header.SetIndex(h, header.Index, chunk.FromIndex)
	if chunk.EndOfStream() && chunk.Len() == 0 {
		h[header.UpToDate], h[header.Closed] = header.True, header.True
	}
	return conn, nil
}

// Serve sends events until the connection ends, or until the fan-out has taken it. The client reconnects with the offset
// of the last event. Only an unexpected error is returned.
func (c *Conn) Serve(r *request.Context) (err error) {
	defer func() {
		if err == errTakenOver {
			err = nil
			return
		}
		c.stream.watch.Close()
		err = c.finishResponse(r.Ctx(), &r.Record, err)
	}()
	writeSSEHeader(r)
	served := &servedConn{Conn: c, request: r, mayDetach: c.readers.fanOut.accepts(r.Request())}
	if c.part != nil { // The shared response sends the keep-alives.
		c.writer, c.keepAlive.due, served.mayDetach = c.part, c.closeAt, false
	}
	return c.run(r.Ctx(), served, c.readers.cfg.Now())
}

// Refuse ends the connection without an event, because there is no memory for its first chunk. Clients reconnect after
// that, but not after an error.
func (c *Conn) Refuse(r *request.Context) error {
	writeSSEHeader(r)
	c.stream.watch.Close()
	return c.finishResponse(r.Ctx(), &r.Record, problem.ResponseMemory)
}

func writeSSEHeader(r *request.Context) {
	r.Response().WriteHeader(http.StatusOK)
	_, _ = r.Response().Write(retryField) // The write of the first event flushes it and reports errors.
}

// servedConn is a connection on the goroutine of its request.
type servedConn struct {
	*Conn
	request   *request.Context
	mayDetach bool // The fan-out may take the connection from net/http.
}

// step implements stepper. It offers the connection to the fan-out once, when the client has caught up.
func (c *servedConn) step(ctx context.Context, now time.Time) (until time.Time, err error) {
	if !c.unsent {
		if c.changed, err = c.stream.nextChange(); err != nil {
			return until, err
		}
	}
	until, err = c.Conn.step(ctx, now)
	if err != nil || until.IsZero() || !c.mayDetach || ctx.Err() != nil {
		return until, err
	}
	c.mayDetach = false
	if c.readers.fanOut.takeOver(c.Conn, c.request) {
		return until, errTakenOver
	}
	return until, nil
}

// sseLifetime returns SSEReconnectInterval, reduced by a random part of up to 10 %. Clients that
// connected at the same time therefore reconnect at different times.
func (l *Readers) sseLifetime() time.Duration {
	interval := l.cfg.SSEReconnectInterval
	return interval - time.Duration(l.cfg.Jitter(100))*interval/1000
}

// setEventStreamHeaders sets the headers that the events of streams and of folders have in common.
func setEventStreamHeaders(h http.Header, r *http.Request) {
	h[header.ContentType] = valEventStream
	h[header.ContentSecurity] = header.Sandbox
	h[header.AccelBuffering] = valNo
	if r.ProtoMajor == 1 && r.ProtoMinor >= 1 {
		// The body ends with the connection, because the official JavaScript client fails if a chunked body breaks.
		// net/http does not send the value identity.
		h["Transfer-Encoding"], h[header.Connection] = valIdentity, header.Close
	}
}
