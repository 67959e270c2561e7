package bench

import (
	"sync"
	"sync/atomic"
	"time"
)

// writers send messages at a fixed rate, or without pauses at RateUnlimited. The schedule does not
// depend on the responses, so that a slow server does not reduce the load. No two writers use the
// same stream.
type writers struct {
	trial     *liveTrial
	sequences [][]*sequence // by writer
	latency   *histogram    // until the acknowledgement
	sent      atomic.Uint64 // messages during the measurement
	appends   atomic.Uint64 // requests since the start
	delay     atomic.Int64  // the longest time in nanoseconds that a writer was behind its schedule
	stop      chan struct{}
	running   sync.WaitGroup
}

func (l *liveTrial) startWriters() *writers {
	n := min(l.Connections, l.Streams)
	w := &writers{trial: l, sequences: l.sequences(n), latency: newHistogram(), stop: make(chan struct{})}
	start := time.Now()
	for i, own := range w.sequences {
		var interval time.Duration
		if l.Rate != RateUnlimited {
			interval = time.Duration(float64(time.Second) * float64(l.Batch*l.Streams) / l.Rate / float64(len(own)))
		}
		first := start.Add(interval * time.Duration(i) / time.Duration(n))
		w.running.Go(func() { w.write(i, first, interval) })
	}
	return w
}

// write sends each message of a writer to its next stream. The first one is due at next.
func (w *writers) write(writer int, next time.Time, interval time.Duration) {
	l, own := w.trial, w.sequences[writer]
	c, b := l.client(writer), l.format.body(l.Batch)
	defer c.close()
	for i := 0; ; i++ {
		select {
		case <-w.stop:
			return
		case <-time.After(time.Until(next)):
		}
		measuring := l.measuring.Load()
		if delay := int64(time.Since(next)); measuring && interval > 0 && delay > w.delay.Load() {
			w.delay.Store(delay)
		}
		next = next.Add(interval)
		start := time.Now()
		if l.append(c, b, own[i%len(own)]) && measuring {
			w.latency.record(time.Since(start))
			w.sent.Add(uint64(l.Batch))
		}
		w.appends.Add(1)
	}
}

// end stops the writers and waits for them.
func (w *writers) end() {
	close(w.stop)
	w.running.Wait()
}

// acknowledged returns the number of acknowledged messages by stream. Call it after end.
func (w *writers) acknowledged() []uint64 {
	n := make([]uint64, w.trial.Streams)
	for _, own := range w.sequences {
		for _, s := range own {
			n[s.stream] += s.acknowledged
		}
	}
	return n
}
