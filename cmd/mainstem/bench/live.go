package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// latencyShards is the number of histograms that the readers share. One would be a bottleneck,
	// and one per reader would need too much memory.
	latencyShards = 8
	// connectsMax limits the number of readers that connect at the same time.
	connectsMax = 64
	// settleTime is a pause after the last reader has connected, and for duplicates at the end.
	settleTime = 200 * time.Millisecond
)

// liveTrial is a trial with live readers.
type liveTrial struct {
	*trial
	stop      context.Context // ends when the readers must disconnect
	latencies [latencyShards]*histogram
	delivered atomic.Uint64 // messages during the measurement
	measuring atomic.Bool
}

// runLive measures how long messages take from a writer to the live readers.
func runLive(ctx context.Context, t *trial) (*Result, error) {
	if t.Mode == ModeSSE && t.Bytes {
		return nil, errors.New("SSE needs JSON messages; do not use --bytes")
	}
	if err := t.createStreams(ctx); err != nil {
		return nil, err
	}
	defer t.deleteStreams()
	stop, disconnect := context.WithCancel(ctx)
	defer disconnect()
	l := &liveTrial{trial: t, stop: stop}
	for i := range l.latencies {
		l.latencies[i] = newHistogram()
	}
	var running sync.WaitGroup
	readers, err := l.connect(&running)
	if err != nil {
		disconnect()
		running.Wait()
		return nil, err
	}
	w := l.startWriters()
	if t.writesAnswers {
		w.awaitActiveStreams(ctx)
	}
	var usage *usageMonitor
	var start time.Time
	err = t.measure(ctx, func() {
		usage, start = monitorUsage(t.Pids), time.Now()
		l.measuring.Store(true)
	})
	seconds := time.Since(start).Seconds()
	sent, delivered := w.sent.Load(), l.delivered.Load()
	w.end()
	if usage == nil {
		return nil, err
	}
	server, client := usage.end()
	l.awaitDelivery(ctx, readers, w)
	disconnect()
	running.Wait()
	delivery := newHistogram()
	for _, h := range l.latencies {
		delivery.merge(h)
	}
	r := &Result{
		Params: map[string]any{
			"streams": t.Streams, "readers": t.Readers, "writers": len(w.sequences), "messages_per_second": t.Rate,
			"message_bytes": t.format.size, "mode": t.Mode,
		},
		Rates: map[string]float64{
			"messages sent/s": float64(sent) / seconds, "messages delivered/s": float64(delivered) / seconds,
			"largest delay of a writer in ms": float64(time.Duration(w.delay.Load()).Microseconds()) / 1000,
		},
		Latencies: map[string]Latency{"delivery": delivery.summary(), "append": w.latency.summary()},
		Check:     l.check(readers, w), Server: server, ClientCPUCores: client,
	}
	if r.Rates["messages sent/s"] < 0.97*t.Rate {
		r.Notes = append(r.Notes, "the writers did not reach the configured rate")
	}
	return r, err
}

// connect starts all readers and returns when all of them follow their stream.
func (l *liveTrial) connect(running *sync.WaitGroup) ([]*reader, error) {
	readers := make([]*reader, l.Readers)
	slots := make(chan struct{}, connectsMax)
	for i := range readers {
		r := &reader{
			trial: l, number: i, stream: i % l.Streams, offset: "-1", ready: make(chan struct{}),
			next: map[int]uint64{}, latency: l.latencies[i%latencyShards],
		}
		readers[i] = r
		slots <- struct{}{}
		running.Go(r.run)
		go func() {
			select {
			case <-r.ready:
			case <-l.stop.Done():
			}
			<-slots
		}()
		if i%connectsMax == 0 {
			l.Progress("connect readers", float64(i)/float64(l.Readers))
		}
	}
	deadline := time.After(l.Timeout)
	for _, r := range readers {
		select {
		case <-r.ready:
		case <-l.stop.Done():
			return nil, context.Cause(l.stop)
		case <-deadline:
			return nil, fmt.Errorf("some readers could not connect: %v", l.errors.counts())
		}
	}
	time.Sleep(settleTime)
	return readers, nil
}

// awaitDelivery waits until each reader has received all acknowledged messages of its stream.
func (l *liveTrial) awaitDelivery(ctx context.Context, readers []*reader, w *writers) {
	acknowledged := w.acknowledged()
	for end := time.Now().Add(l.Timeout); time.Now().Before(end) && ctx.Err() == nil; time.Sleep(retryPause) {
		behind := 0
		for _, r := range readers {
			if r.received.Load() < acknowledged[r.stream] {
				behind++
			}
		}
		if behind == 0 {
			break
		}
		l.Progress("deliver", 1-float64(behind)/float64(len(readers)))
	}
	time.Sleep(settleTime)
}

// check compares what the readers have received with what the writers have sent.
func (l *liveTrial) check(readers []*reader, w *writers) *Check {
	acknowledged, c := w.acknowledged(), Check{}
	for _, own := range w.sequences {
		for _, s := range own {
			c.Unknown += uint64(len(s.unknown))
		}
	}
	for _, r := range readers {
		expected, received := acknowledged[r.stream], r.received.Load()
		c.Expected += expected
		c.Read += received
		c.Duplicated += r.duplicated
		if distinct := received - r.duplicated; distinct < expected {
			c.Lost += expected - distinct
		}
		if c.Unknown == 0 { // Otherwise the server may have rejected the skipped messages.
			c.Reordered += r.skipped
		}
	}
	return &c
}
