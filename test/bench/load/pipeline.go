package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"sync"
	"time"
)

const (
	// backlogMax is the number of unhandled messages at which the writers wait, so that the whole pipeline sustains the rate.
	backlogMax  = 10_000
	followEvery = 100 // Every nth of the first streams has a live reader.
)

// head is the start of a message.
type head struct {
	Writer int   `json:"w"`
	Number int   `json:"n"`
	SentAt int64 `json:"t"`
}

// consumer is a client whose server has consumer groups.
type consumer interface {
	// consume starts one worker. Together the workers handle all streams, and each stream in order.
	consume(ctx context.Context, worker int, handle func(head)) error
}

// startConsumer starts all workers.
func startConsumer(ctx context.Context, handle func(head)) {
	inParallel(*workers, func(worker int) {
		c, ok := dial(worker, false).(consumer)
		if !ok {
			log.Fatal("this client has no consumers; use NATS, or Mainstem with -shared")
		}
		check("start a worker", c.consume(ctx, worker, handle))
	})
}

// streamOf returns the stream of a writer's message.
func streamOf(writer, number int) int {
	if *life == 0 {
		return writer % *streams
	}
	return writer + number / *life * *streams
}

// pipeline has a consumer and live readers, and checks that they miss nothing.
type pipeline struct {
	backlog           chan struct{} // has an element for each unhandled message
	handled, followed sequence
}

// startPipeline calls record for each message that the consumer has handled.
func startPipeline(ctx context.Context, record func(sent time.Time)) *pipeline {
	p, nodes := &pipeline{backlog: make(chan struct{}, backlogMax)}, make([]client, flag.NArg())
	for i := range nodes {
		nodes[i] = dial(i, false)
	}
	for stream := 0; stream < *streams; stream += followEvery {
		check("follow a stream", nodes[stream%len(nodes)].follow(ctx, stream, func(data []byte) {
			check("decode a message", eachMessage(data, func(writer, number int, _ time.Time) {
				check("the live reader", p.followed.add(writer, number))
			}))
		}))
	}
	startConsumer(ctx, func(h head) {
		check("the consumer", p.handled.add(h.Writer, h.Number))
		record(time.UnixMicro(h.SentAt))
		<-p.backlog
	})
	return p
}

// awaitRoom returns when a writer may send a message.
func (p *pipeline) awaitRoom(ctx context.Context) {
	select {
	case p.backlog <- struct{}{}:
	case <-ctx.Done():
		log.Fatal("the consumer has stalled")
	}
}

// compare returns an error unless the consumer and the readers have all their messages.
func (p *pipeline) compare(writers []writer) error {
	var sent, sentToFollowed int
	for i, w := range writers {
		if sent += w.sent; i%followEvery == 0 && *life == 0 {
			sentToFollowed += w.sent
		} else if i%followEvery == 0 {
			sentToFollowed += min(w.sent, *life)
		}
	}
	if handled, followed := p.handled.count(), p.followed.count(); handled != sent || followed != sentToFollowed {
		return fmt.Errorf("the consumer has %d of %d messages, and the readers %d of %d", handled, sent, followed, sentToFollowed)
	}
	return nil
}

// sequence counts the messages of each stream.
type sequence struct {
	mu       sync.Mutex // guards the fields below
	byStream map[int]int
	total    int
}

// add returns an error for a gap or a repetition.
func (s *sequence) add(writer, number int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	stream := streamOf(writer, number)
	if want := stream / *streams * *life + s.byStream[stream]; number != want {
		return fmt.Errorf("got message %d of writer %d, want %d", number, writer, want)
	}
	if s.byStream == nil {
		s.byStream = map[int]int{}
	}
	s.byStream[stream]++
	s.total++
	return nil
}

func (s *sequence) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// decodeHead decodes a whole message, as the handler of an application does.
func decodeHead(message []byte) (h head) {
	check("decode a message", json.Unmarshal(message, &h))
	return h
}
