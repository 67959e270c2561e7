package httpapi

import (
	"cmp"
	"strconv"

	"mainstem/httpapi/header"
	"mainstem/httpapi/live"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/stream"
)

// A proxy that compresses events would buffer them, so they have no-transform. A CDN can pass one response
// with no-cache to several waiting clients, unless it is private.
var (
	valCacheEvents        = []string{"no-cache, no-transform"}
	valCachePrivateEvents = []string{"private, no-cache, no-transform"}
)

// longPoll responds with the data after the offset as soon as there is any, or with 204 after
// LongPollTimeout (§5.7).
func (r *readRequest) longPoll(chunk *stream.Chunk) error {
	// An empty chunk moves the offset if compaction has removed all messages up to the tail.
	if chunk.Len() > 0 || chunk.Closed || chunk.Next != chunk.From {
		return r.writePolled(chunk)
	}
	for start := *chunk; ; *chunk = start { // If the whole request were repeated, the offset now would skip the data.
		err := r.server.readers.Poll(r.Context, r.session, r.query.Name, chunk)
		if err == nil {
			err = r.writePolled(chunk)
		}
		*chunk = stream.Chunk{}
		if !r.Permit.ResponseMemory.AwaitWanted(r.Ctx(), err) {
			return err
		}
	}
}

func (r *readRequest) writePolled(chunk *stream.Chunk) error {
	if chunk.Len() > 0 {
		return r.writeChunk(chunk)
	}
	r.setPositionHeaders(chunk)
	if !chunk.Closed {
		r.setCursor()
	}
	return r.WriteNoContent()
}

func (r *readRequest) setCursor() {
	r.Response().Header()[header.Cursor] = []string{strconv.FormatUint(r.server.readers.NextCursor(r.query.cursor), 10)}
}

// openSSE returns an SSE connection (§5.8) that begins with chunk.
func (r *readRequest) openSSE(chunk *stream.Chunk) (*live.Conn, error) {
	conn, err := r.server.readers.OpenSSE(r.Context, r.query.Name, chunk, r.query.cursor)
	if err != nil {
		return nil, err
	}
	r.SetStaleness(&r.session)
	h := r.Response().Header()
	h[header.CacheControl] = valCacheEvents
	if r.isPrivate() || r.query.position != nil {
		h[header.CacheControl] = valCachePrivateEvents
		addVaryCredential(h)
	}
	return conn, nil
}

// refuseSSE responds without an event, because there is no memory for the first chunk.
func (r *readRequest) refuseSSE() error {
	info, err := r.session.Info(r.Ctx(), r.query.Name, nil)
	if err != nil {
		return err
	}
	from, named := r.query.From.Offset()
	if !named {
		from = info.Earliest
	}
	conn, err := r.openSSE(&stream.Chunk{Info: info, From: from, Next: from})
	if err != nil {
		return err
	}
	return conn.Refuse(r.Context)
}

// waitsForCreation reports whether a rule lets the reader of a missing stream wait for it.
func (r *readRequest) waitsForCreation() (bool, error) {
	ignores, err := ignoresRules(r.Fields())
	return !ignores && err == nil && r.server.replica.WaitsForCreation(r.query.Name), err
}

// readMissing continues a read whose stream does not exist. It returns the empty chunk for a live read that
// must wait. Any other read waits here. A client with an offset has seen the stream, and does not wait.
func (r *readRequest) readMissing(notFound error) (chunk stream.Chunk, err error) {
	waits, err := r.waitsForCreation()
	if at, _ := r.query.From.Offset(); !waits || !at.IsZero() || !r.query.hasOffset {
		return chunk, cmp.Or(err, notFound)
	}
	// The log can have expired a stream that this replica still has.
	if err := r.session.WaitAgain(r.Ctx()); err != nil || r.query.Mode != replica.CatchUp {
		return chunk, err
	}
	err = r.server.readers.AwaitCreation(r.Context, r.session, r.query.Name, &chunk)
	switch {
	case err != nil || !chunk.Next.IsZero():
		return chunk, err
	case r.server.readers.IsDraining():
		return chunk, problem.Draining
	}
	return chunk, notFound
}
