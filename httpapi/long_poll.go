package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"

	"mainstem/stream"
)

// longPoll responds with the data after the offset as soon as there is any, or with 204 after
// LongPollTimeout (§5.7).
func (s *Server) longPoll(c *requestContext, session *readSession, q *readQuery, chunk stream.Chunk) error {
	// An empty chunk moves the offset if compaction has removed all messages up to the tail.
	if chunk.Len() == 0 && !chunk.Closed && chunk.Next == chunk.From {
		var err error
		if chunk, err = s.waitForChunk(c, session, q, chunk); err != nil {
			return err
		}
	}
	if chunk.Len() > 0 {
		return c.writeChunk(session, q, &chunk)
	}
	h := c.Response().Header()
	h[headerCacheControl] = valNoStore
	setPositionHeaders(h, session, &chunk)
	if !chunk.Closed {
		h[headerCursor] = []string{strconv.FormatUint(s.nextCursor(q.cursor), 10)}
	}
	c.Response().WriteHeader(http.StatusNoContent)
	return nil
}

// waitForChunk waits for data after an empty chunk. It returns an empty chunk after the timeout,
// when the stream is closed without further data, or when the server drains. A catch-up read waits
// only for the creation of the stream; see missing_stream.go.
func (s *Server) waitForChunk(
	c *requestContext, session *readSession, q *readQuery, chunk stream.Chunk,
) (stream.Chunk, error) {
	reader, err := c.newLiveReader(q.name, &chunk.Info, s.metrics.longPolls)
	if err != nil {
		return chunk, err
	}
	defer reader.close()
	c.user.endTurn()
	ctx := c.Request().Context()
	timeout := s.cfg.LongPollTimeout
	if q.mode == catchUp {
		timeout = min(timeout, catchUpWaitMax)
	}
	until := reader.access.limit(s.cfg.Now().Add(timeout))
	_, leaderSince, _ := s.cluster.Leader()
	for chunk.Len() == 0 && !chunk.Closed && (q.mode != catchUp || chunk.Next.IsZero()) {
		switch err := reader.wait(ctx, until); {
		case err == nil:
			if err := session.waitAgainAfterAbsence(ctx, leaderSince); err != nil {
				return chunk, noLeaderError(err)
			}
		case errors.Is(err, errTimeout):
			return s.readAtTimeout(ctx, session, q, chunk)
		case errors.Is(err, errRevoked):
			return chunk, cmp.Or(c.passGate(), err)
		case errors.Is(err, errDraining) && s.isDamaged():
			return chunk, errDamaged
		case errors.Is(err, errDraining):
			return chunk, nil // The database was current at the beginning, and nothing has changed since then.
		default:
			return chunk, err
		}
		next, err := reader.read(ctx, chunk.Next, s.cfg.ChunkBytes)
		if unlessAwaited(chunk.Next, err) != nil {
			return next, err
		}
		reader.followTTL(&chunk.Info, &next.Info)
		chunk = next
	}
	s.metrics.delivered(reader.changedAt)
	return chunk, nil
}

// readAtTimeout reads once more after the local database is current. A 204 claims that the client
// is up to date, which must be true at the end of the request and not only at its beginning.
func (s *Server) readAtTimeout(
	ctx context.Context, session *readSession, q *readQuery, chunk stream.Chunk,
) (stream.Chunk, error) {
	session.current = false
	if err := session.waitUntilCurrent(ctx); err != nil {
		return chunk, noLeaderError(err)
	}
	next, err := s.readChunk(ctx, q.name, positionAt(chunk.Next), s.cfg.ChunkBytes, session.memory)
	return next, unlessAwaited(chunk.Next, err)
}
