package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"strconv"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/header"
	"mainstem/httpapi/live"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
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
	valCheckPublic  = []string{"public, no-cache"}
	valCheckPrivate = []string{"private, no-cache"}

	valVaryCredential = []string{"Authorization, Cookie"}
	valVaryAll        = []string{"Origin, Authorization, Cookie"}
)

// readRequest is a GET of a stream. It ends when an SSE connection begins.
type readRequest struct {
	*request.Context
	server    *Server
	query     readQuery
	tagging   tagging
	condition *stream.Precondition // nil if the request has none
	session   replica.Session
}

// read responds to GET of a stream (§5.6), also for live reads (§5.7, §5.8).
//
// An idle SSE connection keeps the stack of its goroutine. startRead therefore returns before the
// connection waits: its frame is released, and a stack of 8 KiB instead of 16 KiB is sufficient.
func (s *Server) read(c *request.Context) error {
	start := s.startRead
	if live.IsPart(c) {
		start = s.startPart
	}
	conn, err := start(c)
	if conn == nil {
		return err
	}
	return conn.Serve(c)
}

// startPart runs startRead on another goroutine. A read from the database grows a stack to 32 KiB until the next garbage
// collection, and one shared read starts up to 1,000 parts.
func (s *Server) startPart(c *request.Context) (conn *live.Conn, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("start a part: panic: %v\n%s", p, debug.Stack())
			}
		}()
		conn, err = s.startRead(c)
	}()
	<-done
	return conn, err
}

// startRead responds to reads without SSE. For SSE, it sets the headers and returns the connection, which the caller
// must serve.
func (s *Server) startRead(c *request.Context) (*live.Conn, error) {
	r := readRequest{Context: c, server: s}
	if err := r.parse(); err != nil {
		return nil, err
	}
	if r.query.position != nil {
		if err := r.resolvePosition(); err != nil {
			return nil, err
		}
		if r.needsRedirect() {
			r.redirectToOffset()
			return nil, nil
		}
	}
	if r.query.describes {
		return nil, r.describePage()
	}
	chunk, err := r.readFirst()
	switch mode := r.query.Mode; {
	case mode == replica.SSE && errors.Is(err, problem.ResponseMemory):
		return nil, r.refuseSSE()
	case err != nil:
		return nil, err
	case mode == replica.CatchUp:
		return nil, r.writeChunk(&chunk)
	case mode == replica.LongPoll:
		return nil, r.longPoll(&chunk)
	case r.query.resumed && chunk.EndOfStream() && chunk.Len() == 0:
		r.setPositionHeaders(&chunk)
		return nil, c.WriteNoContent() // An EventSource does not reconnect after 204.
	}
	return r.openSSE(&chunk)
}

// readFirst reads the first chunk. SSE waits for memory here, because its refusal is no error.
func (r *readRequest) readFirst() (chunk stream.Chunk, err error) {
	for again := true; again; again = r.query.Mode == replica.SSE && r.Permit.ResponseMemory.AwaitWanted(r.Ctx(), err) {
		chunk, err = r.session.Read(r.Ctx(), &r.query.Query)
		if replica.IsNotFound(err) && r.condition == nil {
			chunk, err = r.readMissing(err)
		}
	}
	return chunk, err
}

func (r *readRequest) parse() error {
	s, h := r.server, r.Request().Header
	name, condition, err := s.streamAndPrecondition(r.Context)
	if err != nil {
		return err
	}
	if r.query, err = parseReadQuery(r.Request()); err != nil {
		return err
	}
	q := &r.query
	q.Name, q.BytesMax, r.condition = name, s.cfg.ChunkBytes, condition
	if q.Mode == replica.SSE {
		q.BytesMax = s.readers.EventChunkBytes()
	}
	r.tagging.stateOffsets = s.cfg.StateOffsets
	if !s.cfg.DisableCompression {
		r.tagging.codings = preferredCodings(h[header.AcceptEncoding])
	}
	if cached := h[header.IfNoneMatch]; len(cached) > 0 && !q.isRelative() && q.indexes == nil {
		r.tagging.cached = cached
		q.IsCached = r.tagging.isCached
	}
	if condition != nil {
		q.Precondition = readPrecondition(h, *condition, r.tagging)
	}
	if r.session, err = r.NewSession(); err != nil {
		return err
	}
	r.Operation = [...]request.Operation{
		replica.CatchUp: request.Read, replica.LongPoll: request.LongPoll, replica.SSE: request.SSE,
	}[q.Mode]
	return nil
}

// writeChunk responds with a chunk, or with 304 if the client already has it.
func (r *readRequest) writeChunk(chunk *stream.Chunk) error {
	k, notModified := r.tagging.storedCoding(chunk)
	notModified = notModified && !r.session.IsStale()
	varies := r.server.mayCompress(chunk)
	var compressed []byte
	if !notModified {
		err := r.addStateOffsets(chunk)
		if err != nil {
			return err
		}
		if !r.Permit.ResponseMemory.HoldChunk(chunk) {
			return problem.ResponseMemory
		}
		if r.query.indexes != nil {
			r.query.indexes.cut(r.server.replica, chunk)
		}
		if k = uncoded; varies {
			if k, compressed, err = r.compressChunk(chunk); err != nil {
				return err
			}
		}
	}
	h := r.Response().Header()
	if !r.session.IsStale() {
		r.setCacheHeaders(chunk, k)
	}
	r.issueTicket()
	if varies {
		addVaryEncoding(h)
	}
	r.setPositionHeaders(chunk)
	h[header.ContentType] = []string{string(chunk.ContentType)}
	if r.query.isPage() || r.query.position != nil {
		h[header.StartOffset] = []string{chunk.From.String()}
	}
	if r.query.Mode == replica.LongPoll && !chunk.EndOfStream() {
		r.setCursor()
	}
	r.SetStaleness(&r.session)
	if r.query.From.Now() && r.query.Mode == replica.CatchUp && !r.query.isPage() { // It stands for a HEAD, and no cache keeps it.
		header.SetLabels(h, chunk.Labels)
	}
	switch {
	case notModified:
		r.Response().WriteHeader(http.StatusNotModified)
	case compressed != nil:
		h[header.ContentEncoding] = []string{string(k)}
		r.Permit.CountBytes(len(compressed))
		r.WriteBytes(http.StatusOK, compressed)
	default:
		r.writeChunkBody(chunk)
	}
	return nil
}

// addStateOffsets keeps only the claim of the new body.
func (r *readRequest) addStateOffsets(chunk *stream.Chunk) error {
	changed, err := r.server.replica.AddStateOffsets(r.query.Name, chunk, &r.Permit.ResponseMemory)
	if err != nil && errors.Is(err, &stream.Rejection{Code: stream.Compacted}) {
		return problem.Compacting
	}
	if err != nil || !changed {
		return err
	}
	if !r.Permit.ResponseMemory.Resize(cap(chunk.Body[0])) {
		return problem.ResponseMemory
	}
	return nil
}

// setPositionHeaders sets the headers that describe the position of the client in the stream. It
// also prevents browsers from running scripts in the response, which would have the rights of the
// server's origin.
func (r *readRequest) setPositionHeaders(chunk *stream.Chunk) {
	h := r.Response().Header()
	h[header.ContentSecurity] = header.Sandbox
	h[header.NextOffset] = []string{chunk.Next.String()}
	header.SetIndex(h, header.Index, chunk.FromIndex)
	header.SetIndex(h, header.NextIndex, chunk.NextIndex)
	if chunk.Trimmed {
		header.SetEarliestOffset(h, chunk.Earliest)
	}
	if r.session.IsStale() {
		return
	}
	if chunk.UpToDate() {
		h[header.UpToDate] = header.True
	}
	if chunk.EndOfStream() {
		header.SetClosed(h, chunk.CloseReason)
	}
}

// setCacheHeaders sets Cache-Control, ETag and Vary. Responses to reads from "now" or from a position
// are not cached, because their meaning changes with time.
func (r *readRequest) setCacheHeaders(chunk *stream.Chunk, k coding) {
	s, h := r.server, r.Response().Header()
	if r.query.isRelative() || r.query.indexes != nil || r.hasIncrementedOffset(chunk) {
		h[header.CacheControl] = header.NoStore
		return
	}
	h[header.ETag] = []string{k.etag(r.tagging.chunkETag(chunk))}
	private := r.isPrivate()
	reuse, check := valCachePublic, valCheckPublic
	if private {
		addVaryCredential(h)
		reuse, check = valCachePrivate, valCheckPrivate
	}
	switch left := (chunk.Deadline - s.replica.LatestLogTime()) / 1000; {
	case r.canChange(chunk, private):
		h[header.CacheControl] = check
	case chunk.Deadline != 0 && left < cacheSeconds+cacheStaleSeconds:
		h[header.CacheControl] = []string{cacheUntilExpiry(private, int64(left))}
	default:
		h[header.CacheControl] = reuse
	}
}

// canChange reports whether a cache must ask the node before it reuses a response. The start belongs to each new stream
// of this name, and the tail moves with each append. A long-poll with a cursor is the exception: a shared cache can answer
// all its readers at once, and the next cursor leads them past the cached response (§10.1).
func (r *readRequest) canChange(chunk *stream.Chunk, private bool) bool {
	if _, hasOffset := r.query.From.Offset(); !hasOffset {
		return true
	}
	isCollapsed := r.query.Mode == replica.LongPoll && r.query.cursor != "" && !private && !chunk.EndOfStream()
	return chunk.UpToDate() && !isCollapsed
}

// hasIncrementedOffset reports whether the client has added 1 to an offset. An append of one byte can make the result a real
// offset, whose readers must not get this response from a cache.
func (r *readRequest) hasIncrementedOffset(chunk *stream.Chunk) bool {
	requested, _ := r.query.From.Offset()
	if r.query.isPage() {
		return requested.Pos > chunk.Next.Pos
	}
	return requested.Pos > chunk.From.Pos
}

// isPrivate reports whether the response may depend on a credential.
func (r *readRequest) isPrivate() bool {
	return r.server.cfg.Authenticator != nil || len(r.Request().Header[header.Authorization]) > 0
}

// addVaryCredential prevents a cache from returning a response to a request with another credential
// or without one. All users of a browser share its cache.
func addVaryCredential(h http.Header) {
	if len(h[header.Vary]) > 0 {
		h[header.Vary] = valVaryAll
		return
	}
	h[header.Vary] = valVaryCredential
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
func (r *readRequest) writeChunkBody(chunk *stream.Chunk) {
	res := r.Response()
	n, isJSON := chunk.Len(), chunk.ContentType.JSON()
	if isJSON {
		n += len("[]")
		if len(chunk.Body) > 0 {
			n-- // the last comma
		}
	}
	res.Header()[header.ContentLength] = []string{strconv.Itoa(n)}
	r.Permit.CountBytes(n)
	res.WriteHeader(http.StatusOK)
	var sent bool
	if n <= admit.UnclaimedBytesMax && !r.Permit.ResponseMemory.HasClaimed() { // It fits into the buffers of the network.
		sent = writeData(res, chunk.Body, isJSON) == nil
	} else {
		sent = r.SendWatched(func(w io.Writer) error { return writeData(w, chunk.Body, isJSON) })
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

func writeAll(w io.Writer, parts ...[]byte) error {
	for _, part := range parts {
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return nil
}
