package httpapi

import (
	"errors"
	"io"
	"net/http"
	"strconv"

	"mainstem/stream"
)

// Cache lifetimes of chunks in seconds (§10.1).
const (
	cacheSeconds      = 60
	cacheStaleSeconds = 300
)

var (
	valCachePublic  = []string{"public, max-age=60, stale-while-revalidate=300"}
	valCachePrivate = []string{"private, max-age=60, stale-while-revalidate=300"}

	valVaryCredential = []string{"Authorization, Cookie"}
	valVaryAll        = []string{"Origin, Authorization, Cookie"}
)

// read responds to GET of a stream (§5.6), also for live reads (§5.7, §5.8).
//
// An idle SSE connection keeps the stack of its goroutine. startRead therefore returns before the
// connection waits: its frame is released, and a stack of 8 KiB instead of 16 KiB is sufficient.
func (s *Server) read(c *requestContext) error {
	conn, err := s.startRead(c)
	if conn == nil {
		return err
	}
	detached := false
	defer func() {
		if !detached {
			conn.close()
		}
	}()
	detached, err = conn.run(c.Request().Context(), &c.user, func() bool { return s.fanOut.takeOver(conn) })
	c.detached = detached
	return err
}

// startRead responds to reads without SSE. For SSE, it sends the response header and returns the
// connection. The caller must run and close the connection.
func (s *Server) startRead(c *requestContext) (*sseConn, error) {
	ctx := c.Request().Context()
	name, err := c.streamName()
	if err != nil {
		return nil, err
	}
	q, err := parseReadQuery(c.Request())
	if err != nil {
		return nil, err
	}
	q.name, q.stateOffsets, q.coding = name, s.cfg.StateOffsets, c.acceptedCoding()
	condition, err := parseCondition(c.Request())
	if err != nil {
		return nil, err
	}
	session, err := c.newReadSession()
	if err != nil {
		return nil, err
	}
	c.operation = q.mode.operation()
	switch {
	case q.position != nil:
		return nil, c.redirectToOffset(&session, &q)
	case q.describes:
		if err := session.checkCondition(ctx, name, condition); err != nil {
			return nil, err
		}
		return nil, c.describePage(&session, &q)
	}
	chunk, err := session.read(ctx, &q)
	if q.mode == sse && errors.Is(err, errResponseMemory) {
		return c.refuseSSE(&session, &q)
	}
	if err == nil && condition != nil {
		err = q.checkCondition(c.Request().Header, *condition, &chunk)
	}
	if err == nil {
		err = session.renewTTL(ctx, &q, &chunk)
	}
	if isNotFound(err) && condition == nil {
		chunk, err = c.readMissing(&session, &q, err)
	}
	if err != nil {
		return nil, err
	}
	switch q.mode {
	case longPoll:
		return nil, s.longPoll(c, &session, &q, chunk)
	case sse:
		if q.resumed && chunk.EndOfStream() && chunk.Len() == 0 {
			setPositionHeaders(c.Response().Header(), &session, &chunk)
			return nil, c.writeNoContent() // An EventSource does not reconnect after 204.
		}
		return c.startSSE(&session, &q, chunk)
	}
	return nil, c.writeChunk(&session, &q, &chunk)
}

// readLimit returns the maximum size of a chunk with several appends.
func (s *Server) readLimit(mode readMode) int {
	if mode == sse {
		return min(s.cfg.ChunkBytes, eventDataMax)
	}
	return s.cfg.ChunkBytes
}

// writeChunk responds with a chunk, or with 304 if the client already has it.
func (c *requestContext) writeChunk(session *readSession, q *readQuery, chunk *stream.Chunk) error {
	k, notModified := q.storedCoding(chunk)
	notModified = notModified && !session.stale
	varies := c.server.mayCompress(chunk)
	var compressed []byte
	if !notModified {
		err := c.addStateOffsets(q.name, chunk)
		if err != nil {
			return err
		}
		if !c.responseMemory.holdChunk(chunk) {
			return errResponseMemory
		}
		if k = uncoded; varies {
			if k, compressed, err = c.compressChunk(q.coding, chunk); err != nil {
				return err
			}
		}
	}
	h := c.Response().Header()
	if !session.stale {
		c.setCacheHeaders(q, chunk, k)
	}
	if varies {
		addVaryEncoding(h)
	}
	setPositionHeaders(h, session, chunk)
	h[headerContentType] = []string{string(chunk.ContentType)}
	if q.isPage() {
		h[headerStartOffset] = []string{chunk.From.String()}
	}
	if q.mode == longPoll && !chunk.EndOfStream() {
		h[headerCursor] = []string{strconv.FormatUint(c.server.nextCursor(q.cursor), 10)}
	}
	session.setStaleness(h)
	switch {
	case notModified:
		c.Response().WriteHeader(http.StatusNotModified)
	case compressed != nil:
		h[headerContentEncoding] = []string{string(k)}
		c.server.limits.rates.addBytes(c, len(compressed))
		c.writeBytes(http.StatusOK, compressed)
	default:
		c.writeChunkBody(chunk)
	}
	return nil
}

// setPositionHeaders sets the headers that describe the position of the client in the stream. It
// also prevents browsers from running scripts in the response, which would have the rights of the
// server's origin.
func setPositionHeaders(h http.Header, session *readSession, chunk *stream.Chunk) {
	h[headerContentSecurity] = valSandbox
	h[headerNextOffset] = []string{chunk.Next.String()}
	setIndex(h, headerIndex, chunk.FromIndex)
	setIndex(h, headerNextIndex, chunk.NextIndex)
	if chunk.Trimmed {
		setEarliestOffset(h, chunk.Earliest)
	}
	if session.stale {
		return
	}
	if chunk.UpToDate() {
		h[headerUpToDate] = valTrue
	}
	if chunk.EndOfStream() {
		h[headerClosed] = valTrue
	}
}

// setCacheHeaders sets Cache-Control, ETag and Vary. Responses to reads from "now" are not cached,
// because their meaning changes with time.
func (c *requestContext) setCacheHeaders(q *readQuery, chunk *stream.Chunk, k coding) {
	s, h := c.server, c.Response().Header()
	if q.from.Now() {
		h[headerCacheControl] = valNoStore
		return
	}
	h[headerETag] = []string{k.etag(q.chunkETag(chunk))}
	private := c.isPrivate()
	if private {
		addVaryCredential(h)
	}
	if chunk.Deadline != 0 {
		left := (chunk.Deadline - s.latestLogTime()) / 1000
		if left < cacheSeconds+cacheStaleSeconds {
			h[headerCacheControl] = []string{cacheUntilExpiry(private, int64(left))}
			return
		}
	}
	if private {
		h[headerCacheControl] = valCachePrivate
		return
	}
	h[headerCacheControl] = valCachePublic
}

// isPrivate reports whether the response may depend on a credential.
func (c *requestContext) isPrivate() bool {
	return c.server.cfg.Authenticator != nil || len(c.Request().Header[headerAuthorization]) > 0
}

// addVaryCredential prevents a cache from returning a response to a request with another credential
// or without one. All users of a browser share its cache.
func addVaryCredential(h http.Header) {
	if len(h[headerVary]) > 0 {
		h[headerVary] = valVaryAll
		return
	}
	h[headerVary] = valVaryCredential
}

// cacheUntilExpiry returns the value of Cache-Control for a stream that expires soon.
func cacheUntilExpiry(private bool, seconds int64) string {
	scope := "public"
	if private {
		scope = "private"
	}
	return scope + ", max-age=" + strconv.FormatInt(min(max(seconds, 0), cacheSeconds), 10)
}

var (
	openBracket  = []byte("[")
	closeBracket = []byte("]")
)

// writeChunkBody writes the data of a chunk. Stored JSON messages end with a comma. The response is
// an array of them (§9.1.5).
func (c *requestContext) writeChunkBody(chunk *stream.Chunk) {
	res := c.Response()
	n, isJSON := chunk.Len(), chunk.ContentType.JSON()
	if isJSON {
		n += len("[]")
		if len(chunk.Body) > 0 {
			n-- // the last comma
		}
	}
	res.Header()[headerContentLength] = []string{strconv.Itoa(n)}
	c.server.limits.rates.addBytes(c, n)
	res.WriteHeader(http.StatusOK)
	var sent bool
	if n <= unclaimedBytesMax && !c.responseMemory.hasClaimed { // It fits into the buffers of the network.
		sent = writeData(res, chunk.Body, isJSON) == nil
	} else {
		w := c.newWatchedWriter()
		sent = w.send(func() error { return writeData(w, chunk.Body, isJSON) })
	}
	if sent && chunk.Release != nil {
		chunk.Release() // not after an error, because HTTP/2 may still use data that it could not send
	}
}

func writeData(w io.Writer, body [][]byte, isJSON bool) error {
	if !isJSON {
		return writeAll(w, body...)
	}
	if len(body) == 0 {
		return writeAll(w, openBracket, closeBracket)
	}
	last := body[len(body)-1]
	return errors.Join(writeAll(w, openBracket), writeAll(w, body[:len(body)-1]...),
		writeAll(w, last[:len(last)-1], closeBracket))
}
