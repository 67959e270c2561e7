package replica

import (
	"context"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// Session reads the local database for one request. The local database may be behind the
// leader. A Session waits until it is current, and decides what a response
// may claim. Reads of a stream that may have expired also wait for the log; see renewTTL.
//
// Every read waits, also one that ends before the local tail. The data at an offset never changes,
// but the stream may have been deleted or erased, and contact with a leader does not show how far
// this node is behind.
//
// It is sufficient to wait once. All later reads of the session return a state that was current at
// some time during the request.
//
//	consistency  | leader | response
//	-------------+--------+------------------------------------------------------------
//	linearizable | yes    | current data; 503 if this node does not catch up in NoLeaderGrace
//	linearizable | no     | catch-up reads, and long-polls with existing data: local data with
//	             |        | Stream-Staleness, without Stream-Up-To-Date and Stream-Closed;
//	             |        | everything else, also 304: 503; live reads end after CutOffTimeout
//	local        | any    | local data with Stream-Staleness
type Session struct {
	replica *Replica
	permit  *admit.Permit
	local   bool // the client has requested local data with Stream-Read-Consistency
	current bool // the local database was current at some time during the request
	stale   bool // the response must not claim to be current, because there is no leader
}

// Mode is what a read does at the tail of the stream.
type Mode uint8

const (
	CatchUp  Mode = iota // return
	LongPoll             // wait for data once
	SSE                  // send events for all further data
)

// Query selects the first chunk of a read.
type Query struct {
	Name     stream.Name
	From     stream.From
	Mode     Mode
	BytesMax int // of a chunk with several appends
	// PageMessages, unless 0, selects this many messages before From.
	PageMessages uint64

	// IsCached, unless nil, reports whether the client already has a chunk. The chunk can lack its data.
	IsCached func(stream.Chunk) bool
	// Precondition, unless nil, returns an error if the client does not want a chunk.
	Precondition func(stream.Chunk) error
}

func (q *Query) page() stream.Page {
	return stream.Page{Before: q.From, Messages: q.PageMessages, BytesMax: q.BytesMax}
}

// NewSession returns the session of a request.
func (r *Replica) NewSession(permit *admit.Permit) Session {
	return Session{replica: r, permit: permit}
}

// NewLocalSession returns a session that needs no leader. It sees each append that this node has acknowledged as the
// leader, although the response to an append can precede its write to the database. If that write hangs, the session
// begins anyway, because a local read must work on a node with problems.
func (r *Replica) NewLocalSession(ctx context.Context, permit *admit.Permit) Session {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.NoLeaderGrace)
	defer cancel()
	_ = r.cfg.Database.WaitDecided(ctx)
	return Session{replica: r, permit: permit, local: true}
}

// IsLocal reports whether the client has asked for local data.
func (s *Session) IsLocal() bool { return s.local }

// IsStale reports whether the client gets local data only because there is no leader.
func (s *Session) IsStale() bool { return s.stale }

// WaitUntilCurrent is Replica.WaitUntilCurrent, unless the session is local or has already waited.
func (s *Session) WaitUntilCurrent(ctx context.Context) error {
	if !s.mustWait() {
		return nil
	}
	err := s.replica.WaitUntilCurrent(ctx)
	s.current = err == nil
	return err
}

// WaitAgain is WaitUntilCurrent for a response that depends on the state at the end of a long request.
func (s *Session) WaitAgain(ctx context.Context) error {
	s.current = false
	return s.WaitUntilCurrent(ctx)
}

func (s *Session) mustWait() bool { return !s.local && !s.current }

// Read returns the first chunk of a GET, and renews the TTL of the stream.
func (s *Session) Read(ctx context.Context, q *Query) (chunk stream.Chunk, err error) {
	r := s.replica
	// Without a leader, a client that reads a long stream does not wait again for each chunk.
	if _, named := q.From.Offset(); named && q.Mode == CatchUp && s.mustWait() && r.hasNoLeaderFor(r.cfg.NoLeaderGrace) {
		err = errIsolated
	} else {
		err = s.WaitUntilCurrent(ctx)
	}
	if err != nil {
		chunk, err = s.readWithoutLeader(ctx, q, err)
	} else if !s.describeCached(q, &chunk) {
		chunk, err = s.readLocal(ctx, q)
	}
	if err == nil && q.Precondition != nil {
		err = q.Precondition(chunk)
	}
	if err == nil {
		err = s.renewTTL(ctx, q, &chunk)
	}
	return chunk, err
}

// Info returns the current state of a stream that has not expired and that meets a condition, which can be nil. It
// does not renew the TTL.
func (s *Session) Info(ctx context.Context, name stream.Name, condition *stream.Precondition) (stream.Info, error) {
	if err := s.WaitUntilCurrent(ctx); err != nil {
		return stream.Info{}, err
	}
	info, ok, err := s.replica.Info(name)
	switch {
	case err != nil:
		return info, err
	case !ok:
		return info, &stream.Rejection{Code: stream.NotFound}
	case info.SoftDeleted:
		return info, &stream.Rejection{Code: stream.Gone}
	}
	if err := s.confirmNotExpired(ctx, name, &info); err != nil {
		return info, err
	}
	return info, CheckPrecondition(condition, &info)
}

// Resolve returns the offset of a position in the current state of a stream.
func (s *Session) Resolve(ctx context.Context, name stream.Name, p stream.Position) (stream.Offset, error) {
	if err := s.WaitUntilCurrent(ctx); err != nil {
		return stream.Offset{}, err
	}
	offset, err := s.replica.cfg.Database.Resolve(name, p)
	return offset, s.replica.checked(err)
}

// PageAppends describes the appends of a page. Like Info, it evaluates a condition and renews no TTL.
func (s *Session) PageAppends(ctx context.Context, q *Query, condition *stream.Precondition) ([]stream.AppendInfo, error) {
	if _, err := s.Info(ctx, q.Name, condition); err != nil {
		return nil, err
	}
	appends, err := s.replica.cfg.Database.PageAppends(q.Name, q.page())
	return appends, s.replica.checked(err)
}

// describeCached reports whether the client already has everything from its offset to the tail. chunk then describes
// this data. It needs only the state of the stream, so it is cheaper than a read.
func (s *Session) describeCached(q *Query, chunk *stream.Chunk) bool {
	from, named := q.From.Offset()
	if !named || q.Mode != CatchUp || q.PageMessages > 0 || q.IsCached == nil {
		return false
	}
	info, exists, err := s.replica.Info(q.Name)
	if err != nil || !exists || info.SoftDeleted ||
		from.Incarnation != info.Incarnation || info.Tail.Incarnation != info.Incarnation {
		return false
	}
	*chunk = stream.Chunk{Info: info, From: from, Next: info.Tail, NextIndex: info.TailIndex}
	return info.RecordsStart <= from.Pos && from.Pos < info.Tail.Pos &&
		info.Tail.Pos-from.Pos <= uint64(q.BytesMax) && q.IsCached(*chunk)
}

// readLocal accepts the tail plus 1 only from a current database. Another one can lack an append of one byte, which the
// client would get twice.
func (s *Session) readLocal(ctx context.Context, q *Query) (stream.Chunk, error) {
	chunk, err := s.readChunkOrPage(ctx, q)
	if from, _ := q.From.Offset(); err == nil && !s.current && from.Pos > chunk.Tail.Pos {
		return stream.Chunk{}, stream.OffsetBeyondTail()
	}
	return chunk, err
}

func (s *Session) readChunkOrPage(ctx context.Context, q *Query) (stream.Chunk, error) {
	r, memory := s.replica, &s.permit.ResponseMemory
	memory.Restart()
	if q.PageMessages == 0 {
		return r.ReadChunk(ctx, q.Name, q.From, q.BytesMax, s.permit, memory)
	}
	return r.readWithTier(ctx, q.Name, s.permit, memory, func() (stream.Chunk, error) {
		chunk, err := r.cfg.Database.ReadPage(q.Name, q.page(), memory)
		return chunk, r.checked(err)
	})
}

// readWithoutLeader returns local data for a catch-up read, or for a long-poll if there is data
// after its offset. The data is committed, so no leader can change it. A node that has a leader and
// is only behind returns an error: other nodes are current, and its data may have been erased long ago.
func (s *Session) readWithoutLeader(ctx context.Context, q *Query, cause error) (stream.Chunk, error) {
	if ctx.Err() != nil {
		return stream.Chunk{}, context.Cause(ctx)
	}
	if q.From.Now() || q.Mode == SSE || s.replica.hasLeader() {
		return stream.Chunk{}, problem.NoLeader.Wrap(cause)
	}
	chunk, err := s.readLocal(ctx, q)
	switch {
	case isRejection(err):
		return stream.Chunk{}, problem.NoLeader.Wrap(cause)
	case err != nil:
		return stream.Chunk{}, err
	}
	return chunk, s.markStale(q, &chunk, cause)
}

// markStale removes the claim that a chunk is current. It returns an error if the response would
// have no meaning without this claim.
func (s *Session) markStale(q *Query, c *stream.Chunk, cause error) error {
	if q.Mode == SSE || q.From.Now() || q.Mode == LongPoll && c.Len() == 0 || q.IsCached != nil && q.IsCached(*c) {
		return problem.NoLeader.Wrap(cause)
	}
	s.stale = true
	c.Next.Base = c.Base // A first read continues after the tail of this node.
	return nil
}

// renewTTL renews the TTL of a stream after a GET. It usually only schedules the renewal. In the
// last quarter of the TTL, and always if the TTL is short, it waits for the log. The log may then
// decide that the stream has expired, which no clock of a node can decide.
func (s *Session) renewTTL(ctx context.Context, q *Query, c *stream.Chunk) error {
	if c.Deadline == 0 {
		return nil
	}
	r := s.replica
	ttl, renewable := c.Lifetime.TTL()
	now, canWait := r.LatestLogTime(), !s.local && !s.stale // Without a leader, no command can be proposed.
	switch {
	case !renewable && (now < c.Deadline || !canWait):
		return nil
	case canWait && c.Lifetime.ReadMargin() > 0 && now.Add(ttl) < c.Deadline:
		return nil // An earlier renewal covers this read.
	case !canWait, ttl >= shortTTL && now.Add(ttl/4) <= c.Deadline:
		if r.ttlRenewals.add(q.Name) || !canWait {
			return nil
		}
	}
	renewCtx, cancel := context.WithTimeout(ctx, r.leaderTimeout())
	defer cancel()
	err := r.renewTTL(renewCtx, q.Name)
	switch {
	case err == nil, isRejection(err):
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	r.ttlRenewals.add(q.Name)
	return s.markStale(q, c, err)
}

// confirmNotExpired returns a *stream.Rejection if a stream has expired. If its deadline may have
// passed, the log decides. The TTL is not renewed.
func (s *Session) confirmNotExpired(ctx context.Context, name stream.Name, i *stream.Info) error {
	r := s.replica
	if i.Deadline == 0 || s.local || r.LatestLogTime() < i.Deadline {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.leaderTimeout())
	defer cancel()
	_, err := r.Submit(ctx, stream.Expire{Name: name})
	if err == nil || isRejection(err) {
		return err
	}
	return problem.NoLeader.Wrap(err)
}
