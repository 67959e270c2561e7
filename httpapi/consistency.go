package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"mainstem/stream"
)

// leaderTimeoutMin is how long a read tries to reach a leader after NoLeaderGrace has passed
// without one.
const leaderTimeoutMin = 100 * time.Millisecond

// readSession reads the local database for one request. The local database may be behind the
// leader. This file decides which reads must first wait until it is current, and what a response
// may claim. Reads of a stream that may have expired also wait for the log; see ttl_renewal.go.
//
// A read must wait if the response depends on the newest state of the stream: HEAD, a read from the
// start or from "now", a response that reaches the tail, 304, an error caused by the state of the
// stream (400, 404, 410), the start of a live read, and the 204 at the end of a long-poll. A read
// that names an offset and ends before the local tail does not wait, because the data at an offset
// never changes. The stream may have been deleted, however. If the node had no contact with a
// leader for NoLeaderGrace, the response therefore has the header Stream-Staleness.
//
// It is sufficient to wait once. All later reads of the session return a state that was current at
// some time during the request.
//
//	consistency  | leader | response
//	-------------+--------+------------------------------------------------------------
//	linearizable | yes    | as described above
//	linearizable | no     | catch-up reads, and long-polls with existing data: local data with
//	             |        | Stream-Staleness, without Stream-Up-To-Date and Stream-Closed;
//	             |        | everything else, also 304: 503
//	local        | any    | local data with Stream-Staleness
type readSession struct {
	server  *Server
	local   bool // the client has requested local data with Stream-Read-Consistency
	current bool // the local database was current at some time during the request
	stale   bool // the response must not claim to be current, because there is no leader
}

// newReadSession parses Stream-Read-Consistency.
func (c *requestContext) newReadSession() (readSession, error) {
	session := readSession{server: c.server}
	level, ok, err := singleHeader(c.Request().Header, headerConsistency)
	switch {
	case err != nil:
		return session, err
	case !ok || strings.EqualFold(level, "linearizable"):
		return session, nil
	case strings.EqualFold(level, "local"):
		session.local = true
		session.setStaleness(c.Response().Header())
		return session, nil
	}
	return session, malformed(headerConsistency, "is invalid", "use linearizable, which is the default, or local")
}

// mustWait reports whether the session must wait before the response may depend on the newest
// state.
func (r *readSession) mustWait() bool { return !r.local && !r.current }

// immediateConsensus is implemented by a Consensus that can report without waiting that the local
// database is current, if this node is the only voter.
type immediateConsensus interface{ IsCurrent() bool }

// waitUntilCurrent waits until the local database contains everything that was committed before the
// call, unless the session need not wait. It returns an error if no leader responds in time or if
// ctx ends.
func (r *readSession) waitUntilCurrent(ctx context.Context) error {
	if !r.mustWait() {
		return nil
	}
	if c, ok := r.server.consensus.(immediateConsensus); ok && c.IsCurrent() {
		r.current = true
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.server.leaderTimeout())
	defer cancel()
	if err := r.server.consensus.WaitCurrent(ctx); err != nil {
		return err
	}
	r.current = true
	return nil
}

// leaderTimeout returns how long a request waits for a leader: until there was none for
// NoLeaderGrace.
//
// After a partition, a node knows the leader shortly before LeaderContact changes: Raft does not
// count a request of the leader as contact if the log of this node is behind. The absence has ended
// then, and the request needs time until this node has received the missing entries.
func (s *Server) leaderTimeout() time.Duration {
	absence, ok := s.leaderAbsence()
	if !ok {
		return s.cfg.NoLeaderGrace
	}
	if _, since, known := s.cluster.Leader(); known {
		absence = min(absence, max(0, s.cfg.Now().Sub(since)))
	}
	return min(max(s.cfg.NoLeaderGrace-absence, leaderTimeoutMin), s.cfg.NoLeaderGrace)
}

// leaderAbsence returns the time since the last contact with a leader; ok is false if there was
// none yet.
func (s *Server) leaderAbsence() (d time.Duration, ok bool) {
	contact, ok := s.cluster.LeaderContact()
	return max(0, s.cfg.Now().Sub(contact)), ok
}

// isIsolated reports whether this node had no contact with a leader for NoLeaderGrace. Its database
// may then still contain streams that were deleted long ago.
func (s *Server) isIsolated() bool {
	absence, ok := s.leaderAbsence()
	return !ok || absence >= s.cfg.NoLeaderGrace
}

// noLeaderError is the response if the newest state is needed and no leader responds.
func noLeaderError(err error) error {
	return unavailable("NO_LEADER", "no leader responds, so this node cannot return the current state; "+
		"try again, or read the local data of this node with Stream-Read-Consistency: local", err)
}

// info returns the current state of a stream.
func (r *readSession) info(ctx context.Context, name stream.Name) (stream.Info, error) {
	if err := r.waitUntilCurrent(ctx); err != nil {
		return stream.Info{}, noLeaderError(err)
	}
	info, ok, err := r.server.database.Info(name)
	switch {
	case err != nil:
		return info, err
	case !ok:
		return info, &stream.Rejection{Code: stream.NotFound}
	case info.SoftDeleted:
		return info, &stream.Rejection{Code: stream.Gone}
	}
	return info, nil
}

// read returns the first chunk for a GET.
func (r *readSession) read(ctx context.Context, q *readQuery) (stream.Chunk, error) {
	if chunk, ok := r.notModified(ctx, q); ok {
		return chunk, nil
	}
	chunk, hasChunk := stream.Chunk{}, false
	if _, named := q.from.Offset(); named && q.mode == catchUp && r.mustWait() {
		var err error
		chunk, err = r.readLocal(ctx, q)
		if isTierError(err) { // A second read would wait for the store again.
			return chunk, err
		}
		hasChunk = err == nil
		if hasChunk && !chunk.UpToDate() && !q.isNotModified(&chunk) {
			r.stale = r.server.isIsolated()
			return chunk, nil
		}
	}
	if err := r.waitUntilCurrent(ctx); err != nil {
		return r.readWithoutLeader(ctx, q, err)
	}
	if hasChunk && r.isUnchanged(q.name, &chunk) {
		return chunk, nil
	}
	return r.readLocal(ctx, q)
}

// notModified returns a chunk without data if the client already has everything from its offset to
// the tail. It needs only the state of the stream, so it is cheaper than a read.
func (r *readSession) notModified(ctx context.Context, q *readQuery) (chunk stream.Chunk, ok bool) {
	from, named := q.from.Offset()
	if !named || q.mode != catchUp || len(q.tags) == 0 {
		return chunk, false
	}
	check := func() bool {
		info, exists, err := r.server.database.Info(q.name)
		if err != nil || !exists || info.SoftDeleted ||
			from.Incarnation != info.Incarnation || info.Tail.Incarnation != info.Incarnation {
			return false
		}
		chunk = stream.Chunk{Info: info, From: from, Next: info.Tail}
		return info.RecordsStart <= from.Pos && from.Pos < info.Tail.Pos &&
			info.Tail.Pos-from.Pos <= uint64(r.server.cfg.ChunkBytes) && q.isNotModified(&chunk)
	}
	if !check() {
		return chunk, false
	}
	return chunk, !r.mustWait() || r.waitUntilCurrent(ctx) == nil && check() // The stream may have changed during the wait.
}

func (r *readSession) readLocal(ctx context.Context, q *readQuery) (stream.Chunk, error) {
	return r.server.readChunk(ctx, q.name, q.from, r.server.readLimit(q.mode))
}

// isUnchanged reports whether the stream has not changed since a chunk was read, so that it need
// not be read again.
func (r *readSession) isUnchanged(name stream.Name, c *stream.Chunk) bool {
	now, ok, err := r.server.database.Info(name)
	return err == nil && ok && !now.SoftDeleted &&
		now.Incarnation == c.Incarnation && now.Tail == c.Tail && now.Closed == c.Closed
}

// readWithoutLeader returns local data for a catch-up read, or for a long-poll if there is data
// after its offset. The data is committed, so no leader can change it.
func (r *readSession) readWithoutLeader(ctx context.Context, q *readQuery, cause error) (stream.Chunk, error) {
	if ctx.Err() != nil {
		return stream.Chunk{}, context.Cause(ctx)
	}
	if q.from.Now() || q.mode == sse {
		return stream.Chunk{}, noLeaderError(cause)
	}
	chunk, err := r.readLocal(ctx, q)
	switch {
	case errors.As(err, new(*stream.Rejection)):
		return stream.Chunk{}, noLeaderError(cause)
	case err != nil:
		return stream.Chunk{}, err
	}
	return chunk, r.markStale(q, &chunk, cause)
}

// markStale removes the claim that a chunk is current. It returns an error if the response would
// have no meaning without this claim.
func (r *readSession) markStale(q *readQuery, c *stream.Chunk, cause error) error {
	if q.mode == sse || q.from.Now() || q.mode == longPoll && c.Len() == 0 || q.isNotModified(c) {
		return noLeaderError(cause)
	}
	r.stale = true
	c.Next.Base = c.Base // A first read continues after the tail of this node.
	return nil
}

// setStaleness sets Stream-Staleness if the response may be outdated.
func (r *readSession) setStaleness(h http.Header) {
	if !r.local && !r.stale {
		return
	}
	h[headerCacheControl] = valNoStore
	age, ok := r.server.leaderAbsence()
	if !ok {
		h[headerStaleness] = []string{"unknown"}
		return
	}
	h[headerStaleness] = []string{strconv.FormatInt(age.Milliseconds(), 10)}
}
