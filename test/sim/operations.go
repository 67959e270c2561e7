package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"mainstem/stream"
)

// write appends to random streams.
func (c *client) write() {
	for c.nextNode() {
		names := append([]string{}, permanent[:4]...)
		c.mu.Lock()
		if c.closing != "" {
			names = append(names, c.closing)
		}
		c.mu.Unlock()
		c.append(names[c.rng.IntN(len(names))])
	}
}

// produce appends with producer headers, and repeats each append until it is acknowledged.
func (c *client) produce(name string) {
	producer := fmt.Sprintf("p%d", c.id)
	for seq := 0; c.nextNode(); seq++ {
		if !c.appendAs(stream.Producer{ID: producer, Seq: uint64(seq)}, name) {
			return
		}
	}
}

// produceTemporarily appends to random streams as the client libraries do. From time to time, it takes a new producer.
func (c *client) produceTemporarily(names ...string) {
	for n := uint64(0); c.nextNode(); n++ {
		p := stream.Producer{ID: fmt.Sprintf("%s%08d-%08d", stream.TemporaryProducerPrefix, c.id, n/8), Epoch: n % 8}
		if !c.appendAs(p, names[c.rng.IntN(len(names))]) {
			return
		}
	}
}

// appendAs repeats an append until it is acknowledged, and reports whether it was. A temporary producer sometimes goes
// on, as if the acknowledgement was lost.
func (c *client) appendAs(p stream.Producer, name string) bool {
	data, h := c.payload(), headersOf(name)
	h["Producer-Id"], h["Producer-Epoch"], h["Producer-Seq"] = p.ID, fmt.Sprint(p.Epoch), fmt.Sprint(p.Seq)
	for {
		o := c.do(&Op{Kind: Append, Stream: name, Data: data, Producer: p.ID, Seq: int(p.Seq)}, "POST", "", h, data)
		switch {
		case o.Outcome() == Succeeded:
			c.saveOffset(o)
			if !stream.IsTemporaryProducer(p.ID) || c.rng.IntN(4) > 0 {
				return true
			}
		case o.Status != 0 && o.Status != 503:
			c.History.Errorf("a producer without gaps was rejected: %v", o)
			return false
		}
		if !c.nextNode() {
			return false
		}
	}
}

// createAndDelete repeatedly creates, reads and deletes a stream.
func (c *client) createAndDelete(name string) {
	for c.nextNode() {
		switch c.rng.IntN(8) {
		case 0, 1:
			c.create(name)
		case 2:
			c.do(&Op{Kind: Delete, Stream: name}, "DELETE", "", nil, "")
		case 3, 4:
			c.append(name)
		case 5:
			c.do(&Op{Kind: Head, Stream: name}, "HEAD", "", nil, "")
		default:
			c.do(&Op{Kind: Read, Stream: name}, "GET", "?offset=-1", nil, "")
		}
	}
}

// closeStreams creates streams, to which other clients append, and closes them.
func (c *client) closeStreams() {
	for i := 0; c.nextNode(); i++ {
		name := fmt.Sprintf("close-%d", i)
		if c.create(name).Outcome() != Succeeded {
			continue // the stream may exist; no client uses it
		}
		c.mu.Lock()
		c.streams = append(c.streams, name)
		c.closing = name
		c.mu.Unlock()
		for range c.rng.IntN(30) {
			if c.nextNode() {
				c.do(&Op{Kind: Head, Stream: name}, "HEAD", "", nil, "")
			}
		}
		h := headersOf(name)
		h["Stream-Closed"] = "true"
		c.do(&Op{Kind: Close, Stream: name}, "POST", "", h, "")
		for range 10 {
			if c.nextNode() {
				c.append(name)
			}
			if c.nextNode() {
				c.do(&Op{Kind: Read, Stream: name}, "GET", "?offset=-1", nil, "")
			}
		}
	}
}

// forkStreams creates forks at acknowledged offsets.
func (c *client) forkStreams() {
	for i := 0; c.nextNode(); i++ {
		source := permanent[c.rng.IntN(2)]
		c.mu.Lock()
		at := c.acked[source]
		c.mu.Unlock()
		if len(at) == 0 {
			continue
		}
		name := fmt.Sprintf("fork-%d", i)
		o := &Op{Kind: Create, Stream: name, Source: source, From: at[c.rng.IntN(len(at))]}
		h := headersOf(name)
		h["Stream-Forked-From"], h["Stream-Fork-Offset"] = Base+source, o.From.String()
		switch c.do(o, "PUT", "", h, "").Outcome() {
		case Rejected:
			if o.Status != 503 {
				c.History.Errorf("a fork at an acknowledged offset was rejected: %v", o)
			}
			continue
		case Unknown:
			continue
		}
		c.mu.Lock()
		c.streams = append(c.streams, name)
		c.mu.Unlock()
		for range c.rng.IntN(10) {
			if c.nextNode() {
				c.append(name)
			}
		}
	}
}

// readStreams reads streams from the end of its last read, from the start, and from offsets that
// other clients received. It also requests the tail with HEAD.
func (c *client) readStreams() {
	at := map[string]stream.Offset{}
	for c.nextNode() {
		name := permanent[c.rng.IntN(len(permanent))]
		o := &Op{Kind: Read, Stream: name, From: at[name]}
		c.mu.Lock()
		if offsets := c.acked[name]; len(offsets) > 0 && c.rng.IntN(3) == 0 {
			o.From = offsets[len(offsets)-1-c.rng.IntN(min(len(offsets), 5))]
		}
		c.mu.Unlock()
		query := "?offset=" + o.From.String()
		switch c.rng.IntN(8) {
		case 0:
			o.From, query = stream.Offset{}, "?offset=-1"
		case 1:
			c.do(&Op{Kind: Head, Stream: name}, "HEAD", "", nil, "")
			continue
		}
		c.do(o, "GET", query, nil, "")
		if o.Status == 200 && o.From == at[name] {
			at[name] = o.Next
		}
		c.checkRejection(o)
	}
}

// checkRejection records an error if a read of an existing stream was rejected at an offset that a
// client had received.
func (c *client) checkRejection(o *Op) {
	if o.Status >= 400 && o.Status != 503 {
		c.History.Errorf("a read of an existing stream at a valid offset was rejected: %v", o)
	}
}

// longPoll follows a stream with long-polls to changing nodes.
func (c *client) longPoll(name string) {
	var at stream.Offset
	for c.nextNode() {
		o := c.do(&Op{Kind: Poll, Stream: name, From: at}, "GET", "?live=long-poll&offset="+at.String(), nil, "")
		if o.Status == 200 || o.Status == 204 {
			at = o.Next
		}
		c.checkRejection(o)
	}
}

// follow follows a stream with SSE connections to changing nodes.
func (c *client) follow(name string) {
	var at stream.Offset
	for c.nextNode() {
		at = c.readEvents(name, at)
	}
}

// readEvents reads from one SSE connection. It returns the offset for the next one.
func (c *client) readEvents(name string, at stream.Offset) stream.Offset {
	ctx, cancel := context.WithTimeout(c.ctx, time.Duration(c.rng.IntN(20000))*time.Millisecond)
	defer cancel()
	o := c.begin(name, at)
	o.FirstEvent = true
	tail, reply, err := c.node.Follow(ctx, name, at.String())
	if err != nil || tail == nil {
		o.record(reply)
		if err != nil {
			o.Err = err.Error()
		}
		c.History.End(o)
		c.checkRejection(o)
		return at
	}
	defer tail.Close()
	for {
		e, err := tail.Event()
		if err != nil {
			o.Err = err.Error()
			c.History.End(o)
			interrupted := errors.Is(err, ErrBroken) || ctx.Err() != nil
			if !interrupted && (e.HasData || !errors.Is(err, io.EOF)) {
				c.History.Errorf("an SSE connection ended with an error: %v after %+v", o, e)
			}
			return at
		}
		o.Status, o.Body, o.Next, o.UpToDate, o.Closed = 200, storedBytes(name, e.Data), e.Next, e.UpToDate, e.Closed
		c.History.End(o)
		at = e.Next
		o = c.begin(name, at)
	}
}

func (c *client) begin(name string, at stream.Offset) *Op {
	o := &Op{Client: c.id, Kind: Event, Stream: name, Node: c.node.ID, From: at}
	c.History.Begin(o)
	return o
}
