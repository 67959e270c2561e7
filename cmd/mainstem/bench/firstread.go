package bench

import (
	"context"
	"fmt"
	"time"
)

// firstReadShare selects every so many streams for the reads. A read of all streams would find the data that
// the reads of their neighbours have loaded.
const firstReadShare = 4

// runFirstRead fills many streams at the same time, so that their appends are interleaved. One reader then
// reads some of them once.
func runFirstRead(ctx context.Context, t *trial) (*Result, error) {
	if err := t.createStreams(ctx); err != nil {
		return nil, err
	}
	defer t.deleteStreams()
	messages := uint64(max(1, t.Megabytes*1e6/t.format.size/t.Streams))
	sequences, err := t.interleave(ctx, messages)
	if err == nil && t.Loaded != nil {
		err = t.Loaded()
	}
	if err != nil {
		return nil, err
	}
	c, latency, bytes := t.client(0), newHistogram(), uint64(0)
	c.bufferBytes = catchupBufferBytes
	defer c.close()
	usage, start := monitorUsage(t.Pids), time.Now()
	for i := 0; i < t.Streams && err == nil && ctx.Err() == nil; i += firstReadShare {
		var v volume
		sent := time.Now()
		v, err = t.readAll(c, t.stream(i), nil)
		latency.record(time.Since(sent))
		bytes += v.bytes
	}
	seconds := time.Since(start).Seconds()
	server, client := usage.end()
	if err != nil {
		return nil, err
	}
	check, err := t.verify(ctx, sequences)
	return &Result{
		Params:    map[string]any{"streams": t.Streams, "megabytes": t.Megabytes, "message_bytes": t.format.size},
		Rates:     map[string]float64{"MB/s": float64(bytes) / seconds / 1e6},
		Latencies: map[string]Latency{"complete read": latency.summary()},
		Check:     check, Server: server, ClientCPUCores: client,
	}, err
}

// interleave alternates between the streams, until each has the given number of messages.
func (t *trial) interleave(ctx context.Context, messages uint64) ([][]*sequence, error) {
	sequences := t.sequences(min(t.Connections, t.Streams))
	return sequences, t.forEach(ctx, len(sequences), len(sequences), func(c *client, writer int) error {
		own, b := sequences[writer], t.format.body(t.Batch)
		for own[0].next < messages && ctx.Err() == nil {
			for _, s := range own {
				if !t.append(c, b, s) {
					return fmt.Errorf("load: %v", t.errors.counts())
				}
			}
			if writer == 0 {
				t.Progress("load", float64(own[0].next)/float64(messages))
			}
		}
		return context.Cause(ctx)
	})
}
