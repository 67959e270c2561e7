package live

import (
	"cmp"
	"context"
	"time"

	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// creationWaitMax is how long a read without the parameter live waits for the creation of its stream. The official
// clients begin each live read with such a request, and take the content type from its response.
const creationWaitMax = 10 * time.Second

// poll is a request that waits for one chunk.
type poll struct {
	reader
	stream      follower
	chunk       stream.Chunk // the last one
	session     replica.Session
	leaderSince time.Time // at the beginning
	// wantsData is false if the request waits only for the creation of the stream.
	wantsData bool
}

// Poll replaces an empty chunk with the data that follows it (§5.7). The result is empty after the timeout, when the
// stream is closed without further data, or when the server drains. session is the one that has read the chunk.
func (l *Readers) Poll(c *request.Context, session replica.Session, name stream.Name, chunk *stream.Chunk) error {
	return l.poll(c, &poll{session: session, wantsData: true}, name, chunk, l.cfg.LongPollTimeout)
}

// AwaitCreation replaces the zero chunk with the first one of a missing stream, if the stream is created in time.
func (l *Readers) AwaitCreation(c *request.Context, session replica.Session, name stream.Name, chunk *stream.Chunk) error {
	return l.poll(c, &poll{session: session}, name, chunk, min(l.cfg.LongPollTimeout, creationWaitMax))
}

func (l *Readers) poll(c *request.Context, p *poll, name stream.Name, chunk *stream.Chunk, waitMax time.Duration) (err error) {
	now := l.cfg.Now()
	if p.reader, err = l.newReader(c, longPollMode, now.Add(waitMax)); err != nil {
		return err
	}
	p.stream, p.chunk, p.leaderSince = l.newFollower(c, name, &chunk.Info), *chunk, l.cfg.Replica.LeaderSince()
	var ended error
	defer func() {
		p.stream.watch.Close()
		_ = p.finish(c.Ctx(), &c.Record, ended)
	}()
	ended = p.run(c.Ctx(), p, now)
	err = p.result(c, ended)
	if ended == timeout { // The last read decides.
		ended = cmp.Or(err, p.endOfChunk(), ended)
	}
	*chunk = p.chunk
	return err
}

// step implements stepper.
func (p *poll) step(ctx context.Context, now time.Time) (until time.Time, err error) {
	p.stream.renewal.RenewIfDue(p.stream.name, now)
	if p.changed == nil {
		err = p.read(ctx)
	}
	if err != nil {
		return until, err
	}
	if err = p.endOfChunk(); err == nil {
		return p.stream.renewal.Limit(p.closeAt), nil
	}
	p.readers.metrics.delivered(p.changedAt)
	return until, err
}

// endOfChunk returns the end of a poll whose last chunk is a response, and otherwise nil.
func (p *poll) endOfChunk() error {
	switch chunk := &p.chunk; {
	case chunk.Len() == 0 && chunk.Closed:
		return streamClosed
	case chunk.Len() > 0, !p.wantsData && !chunk.Next.IsZero():
		return answered
	}
	return nil
}

// read first waits until the local database is current if the node has lost or changed its leader. The node then
// applies old entries, and a later one may erase their data.
func (p *poll) read(ctx context.Context) (err error) {
	if !p.stream.replica.LeaderSince().Equal(p.leaderSince) {
		if err := p.session.WaitAgain(ctx); err != nil {
			return err
		}
	}
	if p.changed, err = p.stream.nextChange(); err != nil {
		return err
	}
	return p.stream.advance(ctx, &p.chunk, p.readers.cfg.ChunkBytes)
}

// result returns the error for the response of a poll that has ended, or nil if the response is its chunk.
func (p *poll) result(c *request.Context, ended error) error {
	switch ended {
	case answered, streamClosed:
		return nil
	case draining:
		return nil // The database was current at the beginning, and had no data then.
	case timeout, credentialExpired, displaced:
		return p.readAtTimeout(c.Ctx())
	}
	return refusalOf(c, ended)
}

// readAtTimeout reads once more after the local database is current. A 204 claims that the client
// is up to date, which must be true at the end of the request and not only at its beginning.
func (p *poll) readAtTimeout(ctx context.Context) error {
	if err := p.session.WaitAgain(ctx); err != nil {
		return err
	}
	return p.stream.advance(ctx, &p.chunk, p.readers.cfg.ChunkBytes)
}
