package live

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
)

// startingPartsMax limits the parts of one response that have no place of a live reader yet, or whose refusal is unsent.
const startingPartsMax = 64

// sharedResponse carries the events of many SSE reads, its parts. Each part is an ordinary Conn or Feed on its own
// goroutine. The response is a live reader itself, and takes over what belongs to a connection: the keep-alives, the
// maximum duration and the drain. An idle part therefore does nothing but renew the TTL of its stream.
type sharedResponse struct {
	reader
	response  *request.Response
	keepAlive keepAlive
	allEnded  chan struct{}
	cancel    context.CancelCauseFunc // ends all parts; the cause is an end

	lock   chan struct{} // capacity 1; its holder uses the fields below
	writer *httpEventWriter
	last   *part // whose events were sent last
	broken error // the end after a failed write
}

// part is the http.ResponseWriter and the eventWriter of one read in a sharedResponse.
type part struct {
	shared *sharedResponse
	number int
	ctx    context.Context
	cancel context.CancelCauseFunc
	memory *admit.Memory // of its request, while that is a live reader

	header     http.Header
	outcome    partEnd
	hasStarted func()
}

// partEnd is the data of the event end. It has a reason after status 200.
type partEnd struct {
	Part    int             `json:"part"`
	Status  int             `json:"status"`
	Reason  string          `json:"reason,omitempty"`
	Problem json.RawMessage `json:"problem,omitempty"`
}

// endEvent is an event end that waits for the lock.
type endEvent struct {
	text []byte
	sent func()
}

// ServeParts responds with the events of count reads, until all have ended or the connection must end. serve passes w to
// the handler of an SSE read with the context ctx. Several goroutines call it at once.
func (l *Readers) ServeParts(c *request.Context, count int, serve func(ctx context.Context, number int, w http.ResponseWriter)) (err error) {
	now := l.cfg.Now()
	s := &sharedResponse{response: c.Response(), keepAlive: l.newKeepAlive(now), writer: l.newHTTPEventWriter(c),
		allEnded: make(chan struct{}), lock: make(chan struct{}, 1)}
	if s.reader, err = l.newReader(c, sseMode, now.Add(l.sseLifetime())); err != nil {
		return err
	}
	h := c.Response().Header()
	setEventStreamHeaders(h, c.Request())
	h[header.CacheControl] = valCacheNoEvents
	c.Response().WriteHeader(http.StatusOK)

	ctx, cancel := context.WithCancelCause(c.Ctx())
	s.cancel = cancel
	go s.runParts(ctx, count, serve)
	defer func() {
		cancel(err)
		<-s.allEnded
		err = s.finishResponse(ctx, &c.Record, context.Cause(ctx))
	}()
	return s.run(ctx, s, now)
}

// step implements stepper.
func (s *sharedResponse) step(_ context.Context, now time.Time) (until time.Time, err error) {
	select {
	case <-s.allEnded:
		return until, answered
	default:
		s.changed = s.allEnded
	}
	if now.Before(s.keepAlive.due) {
		return s.keepAlive.due, nil
	}
	text := s.keepAlive.take(now, s.readers.cfg.SSEKeepAlive)
	select {
	case s.lock <- struct{}{}:
		err = s.sendAndUnlock(nil, text)
	default: // A part is sending.
	}
	return s.keepAlive.due, err
}

// runParts sends the event end of each part, and then closes allEnded. A part that has ended has no place of a reader,
// so it must not keep its goroutine until a slow client takes this event.
func (s *sharedResponse) runParts(ctx context.Context, count int, serve func(context.Context, int, http.ResponseWriter)) {
	defer close(s.allEnded)
	ends := make(chan endEvent, count)
	go s.startParts(ctx, ends, serve)
	for range count {
		event := <-ends
		s.lock <- struct{}{}
		_ = s.sendAndUnlock(nil, eventText{text: event.text}) // An error ends the response.
		event.sent()
	}
}

// startParts starts one part for each place in ends.
func (s *sharedResponse) startParts(ctx context.Context, ends chan<- endEvent, serve func(context.Context, int, http.ResponseWriter)) {
	starting := make(chan struct{}, startingPartsMax)
	for number := range cap(ends) {
		starting <- struct{}{}
		p := &part{shared: s, number: number, header: http.Header{}, hasStarted: sync.OnceFunc(func() { <-starting })}
		p.ctx, p.cancel = context.WithCancelCause(ctx)
		go func() {
			defer p.queueEnd(ends)
			if ctx.Err() != nil { // The response has ended before this part could start.
				p.outcome.Status = http.StatusOK
				_ = p.recordEnd(clientLeft)
				return
			}
			serve(p.ctx, number, p)
		}()
	}
}

// sendAndUnlock sends the events of a part, or for nil, a text of the response itself. It releases the lock of its caller.
func (s *sharedResponse) sendAndUnlock(p *part, events eventText) error {
	defer func() { <-s.lock }()
	if s.broken != nil {
		s.writer.Memory.Release()
		return s.broken
	}
	if p != nil && p != s.last {
		s.last = p
		p.announce()
	}
	if err := s.writer.write(events); err != nil {
		s.readers.cfg.Requests.CountSlowReader(err)
		s.broken = endOf(context.Background(), err)
		s.cancel(s.broken)
	}
	return s.broken
}

// IsPart reports whether a request is a part of a shared read.
func IsPart(c *request.Context) bool { return partOf(c) != nil }

// partOf returns nil for a request with its own connection.
func partOf(c *request.Context) *part {
	p, _ := c.Response().Writer.(*part)
	return p
}

// adopt makes r the reader of this part. It then ends with the shared response, and has no end of its own by time.
func (p *part) adopt(r *reader, c *request.Context) {
	never := p.shared.closeAt.Add(time.Hour)
	r.part, r.closeAt, r.draining, r.drainAt = p, never, nil, never
	p.memory = &c.Permit.ResponseMemory
	r.place.OnDisplaced(func() { p.cancel(displaced) }) // It can be waiting for the lock.
}

// recordEnd returns the reason for the end of the part. A reader takes each end of its context for that of its client.
func (p *part) recordEnd(reason end) end {
	if cause, ok := context.Cause(p.ctx).(end); ok && reason == clientLeft {
		reason = cause
	}
	p.outcome.Reason = endNames[reason]
	return reason
}

// announce writes the event part into the buffer of the response. The write of the next events sends it, and reports errors.
func (p *part) announce() {
	encoding := ""
	if len(p.header[header.SSEEncoding]) > 0 {
		encoding = `,"encoding":"base64"`
	}
	_, _ = fmt.Fprintf(p.shared.response, "event: part\ndata:{\"part\":%d%s}\n\n", p.number, encoding)
}

// queueEnd passes the event end to runParts. The caller defers it.
func (p *part) queueEnd(ends chan<- endEvent) {
	if recover() != nil { // The pipeline has logged the cause, and then aborts the response with another panic.
		p.outcome.Reason = endNames[failed]
	}
	p.cancel(nil)
	p.outcome.Part = p.number
	data, _ := json.Marshal(p.outcome) // The problem is valid JSON.
	ends <- endEvent{text: fmt.Appendf(nil, "event: end\ndata:%s\n\n", data), sent: p.hasStarted}
}

// Header implements http.ResponseWriter.
func (p *part) Header() http.Header { return p.header }

// WriteHeader implements http.ResponseWriter.
func (p *part) WriteHeader(status int) {
	p.outcome.Status = status
	if status == http.StatusOK {
		p.hasStarted()
	}
}

// Write implements http.ResponseWriter. It keeps only the body of a refusal, because events use write.
func (p *part) Write(b []byte) (int, error) {
	if p.header.Get(header.ContentType) == problem.ContentType && json.Valid(b) {
		p.outcome.Problem = append(json.RawMessage(nil), b...)
	}
	return len(b), nil
}

// isBlocked implements eventWriter.
func (p *part) isBlocked() bool { return false }

// write implements eventWriter.
func (p *part) write(events eventText) error {
	if err := p.awaitLock(events); err != nil {
		p.memory.Release()
		return err
	}
	p.memory.MoveTo(p.shared.writer.Memory) // After a release, a waiting read could take it.
	return p.shared.sendAndUnlock(p, events)
}

// awaitLock claims the memory of events that must wait. The limit can end such a part, like a stalled connection.
func (p *part) awaitLock(events eventText) error {
	select {
	case p.shared.lock <- struct{}{}:
		return nil
	default:
	}
	if !events.holdIn(p.memory) {
		return problem.ResponseMemory
	}
	p.memory.BeginTransfer(p)
	defer p.memory.EndTransfer()
	select {
	case p.shared.lock <- struct{}{}:
		return nil
	case <-p.ctx.Done():
		return clientLeft
	}
}

// Abort implements admit.Transfer.
func (p *part) Abort() { p.cancel(noMemory) }
