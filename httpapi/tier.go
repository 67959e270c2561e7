package httpapi

import (
	"context"
	"errors"
	"net/http"

	"mainstem/stream"
)

const (
	// forkBytesMax limits the body and the archived bytes of a fork together. It is the size of the largest
	// body, which fits into an entry of the log.
	forkBytesMax = 32 << 20
	// forkLoadsMax limits the repetitions of a fork whose source is replaced between the attempts.
	forkLoadsMax = 3
)

var errForkTooLarge = &problem{
	problemType: problemType{http.StatusRequestEntityTooLarge, codeTooLarge, "BODY_TOO_LARGE"},
	detail: "the body and the archived data before Stream-Fork-Sub-Offset exceed 32 MiB together; " +
		"nothing was written; create the fork without a body, and then append",
}

// tierError is an error of Tier.Load with a message for clients.
type tierError interface {
	Explain() (reason, detail string)
}

// readChunk is Database.Read for a goroutine that may wait for the tier.
func (s *Server) readChunk(ctx context.Context, name stream.Name, from stream.From, limit int) (stream.Chunk, error) {
	chunk, err := s.database.Read(name, from, limit)
	if err != nil {
		return s.loadArchived(ctx, err)
	}
	return chunk, nil
}

// loadArchived completes a read that has failed because its data is archived. It returns any other
// error unchanged.
func (s *Server) loadArchived(ctx context.Context, readErr error) (stream.Chunk, error) {
	archived, ok := readErr.(*stream.ArchivedChunk)
	if !ok {
		return stream.Chunk{}, readErr
	}
	chunk, err := archived.Complete(func(span stream.Span) ([]byte, error) { return s.loadSpan(ctx, span) })
	if err == nil && chunk.Release == nil {
		chunk.Release = func() {} // The memory is not shared, so it counts for the limit of responses.
	}
	return chunk, err
}

func (s *Server) loadSpan(ctx context.Context, span stream.Span) ([]byte, error) {
	data, err := s.cfg.Tier.Load(ctx, span)
	if explained, ok := err.(tierError); ok {
		reason, detail := explained.Explain()
		return nil, unavailable(reason, detail, err)
	}
	return data, err
}

// isTierError reports whether a read has failed because its data is archived.
func isTierError(err error) bool {
	return err != nil && (errors.As(err, new(tierError)) || errors.As(err, new(*stream.ArchivedChunk)))
}

// submitCreate proposes a command. If a fork needs archived bytes, it loads them and tries again.
func (c *requestContext) submitCreate(cmd stream.Create) (stream.Outcome, error) {
	s, ctx := c.server, c.Request().Context()
	for loads := 0; ; loads++ {
		out, err := s.submit(ctx, cmd)
		needs, ok := err.(*stream.Rejection)
		switch {
		case !ok || needs.Code != stream.NeedsBytes || loads == forkLoadsMax:
			return out, err
		case needs.Expected+uint64(len(cmd.Body.Data)) > forkBytesMax:
			return out, errForkTooLarge
		case !c.responseMemory.claim(int64(needs.Expected)):
			return out, errResponseMemory
		}
		session := readSession{server: s}
		if err := session.waitUntilCurrent(ctx); err != nil { // This node must have the extent.
			return out, noLeaderError(err)
		}
		at := needs.Next
		data, err := s.loadSpan(ctx,
			stream.Span{Incarnation: at.Incarnation, From: at.Pos, To: at.Pos + needs.Expected})
		if err != nil {
			return out, err
		}
		cmd.Fork.Loaded = &stream.LoadedBytes{At: at, Data: data}
	}
}
