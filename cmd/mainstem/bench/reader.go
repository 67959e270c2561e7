package bench

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// reader is a live reader of one stream. It checks that it receives each message once and in order.
// Only its goroutine uses the fields, except for ready and received.
type reader struct {
	trial          *liveTrial
	number, stream int
	ready          chan struct{} // closed when the reader follows the stream
	readyOnce      sync.Once
	latency        *histogram
	offset, cursor string // where the next request continues

	received   atomic.Uint64  // messages
	next       map[int]uint64 // the expected message number by writer
	skipped    uint64         // messages
	duplicated uint64         // messages
}

// run follows the stream until the trial ends. It connects again after errors.
func (r *reader) run() {
	t := r.trial
	c := t.client(r.number)
	c.bufferBytes = 4 << 10
	defer c.close()
	for t.stop.Err() == nil {
		var err error
		if t.Mode == ModeSSE {
			err = r.followSSE(c)
		} else {
			err = r.longPoll(c)
		}
		if err != nil && t.stop.Err() == nil {
			t.errors.add("reader: " + errorKind(err))
			time.Sleep(retryPause)
		}
	}
}

func (r *reader) setReady() { r.readyOnce.Do(func() { close(r.ready) }) }

// receive checks the messages in data.
func (r *reader) receive(data []byte) error {
	now, measuring := time.Now().UnixNano(), r.trial.measuring.Load()
	var n uint64
	_, err := r.trial.format.each(data, func(m message) {
		n++
		want := r.next[m.writer]
		if m.number < want {
			r.duplicated++
			return
		}
		r.skipped += m.number - want
		r.next[m.writer] = m.number + 1
		if measuring {
			r.latency.record(time.Duration(now - m.sent))
		}
	})
	if measuring {
		r.trial.delivered.Add(n)
	}
	r.received.Add(n)
	return err
}

// closeAtEnd closes the connection when the trial ends. Otherwise the reader would wait for the
// next message.
func (r *reader) closeAtEnd(c *client) (cancel func() bool) {
	conn := c.conn
	return context.AfterFunc(r.trial.stop, func() { _ = conn.Close() })
}

// longPoll sends requests until one fails or the trial ends.
func (r *reader) longPoll(c *client) error {
	const pollTimeout = 90 * time.Second // longer than any server waits
	c.timeout = pollTimeout
	if err := c.connect(); err != nil {
		return err
	}
	defer c.close()
	defer r.closeAtEnd(c)()
	for r.trial.stop.Err() == nil && c.conn != nil {
		query := "offset=" + r.offset
		if r.offset != "-1" { // The first request reads up to the tail without waiting.
			query += "&live=long-poll"
			if r.cursor != "" {
				query += "&cursor=" + r.cursor
			}
			r.setReady()
		}
		res, err := c.do("GET", r.trial.stream(r.stream), query, "", nil)
		if err != nil {
			return err
		}
		if res.status != 200 && res.status != 204 {
			return fmt.Errorf("status %d", res.status)
		}
		if err := r.receive(c.body); err != nil {
			return err
		}
		r.offset, r.cursor = cmp.Or(res.next, r.offset), cmp.Or(res.cursor, r.cursor)
	}
	return nil
}

// followSSE reads one event stream to its end. The server may end it at any time.
func (r *reader) followSSE(c *client) error {
	query := "offset=" + r.offset + "&live=sse"
	if r.cursor != "" {
		query += "&cursor=" + r.cursor
	}
	res, err := c.start("GET", r.trial.stream(r.stream), query, "Accept: text/event-stream\r\n", nil)
	if err != nil {
		return err
	}
	defer c.close()
	if res.status != 200 {
		return fmt.Errorf("status %d", res.status)
	}
	if err := c.conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	defer r.closeAtEnd(c)()
	r.setReady()
	err = r.readEvents(eventReader(c, res))
	if err == io.EOF {
		return nil
	}
	return err
}
