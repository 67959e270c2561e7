package main

import (
	"context"
	"log"
	"time"
)

// consumeBacklog handles the messages that an earlier run has stored. It measures from the creation of the consumer to
// the last call of its handler.
func consumeBacklog(ctx context.Context) map[string]float64 {
	var handled sequence
	began := time.Now()
	startConsumer(ctx, func(h head) { check("the consumer", handled.add(h.Writer, h.Number)) })
	for count, progressAt := 0, began; count < *backlog; time.Sleep(time.Millisecond) {
		if now := handled.count(); now > count {
			count, progressAt = now, time.Now()
		} else if time.Since(progressAt) > stallTimeout {
			log.Fatalf("the consumer has stalled after %d of %d messages", count, *backlog)
		}
	}
	return map[string]float64{"throughput": float64(*backlog) / time.Since(began).Seconds(), "measured appends": float64(*backlog)}
}
