package bench

import (
	"context"
	"strconv"
)

// answerHeaders create a stream as the libraries for AI answers do. The lease is long, because the setup of
// many streams can take minutes.
const answerHeaders = "Stream-TTL: 3600\r\nStream-Lease: 1800\r\n"

// runAnswers is runLive for streams with a producer, a TTL and a lease.
func runAnswers(ctx context.Context, t *trial) (*Result, error) {
	t.writesAnswers = true
	return runLive(ctx, t)
}

// producerHeaders returns the headers of the next append of a sequence, which has a stream of its own.
func producerHeaders(s *sequence, messagesPerAppend int) string {
	seq := s.acknowledged / uint64(messagesPerAppend)
	return "Producer-Id: bench\r\nProducer-Epoch: 0\r\nProducer-Seq: " + strconv.FormatUint(seq, 10) + "\r\n"
}

// awaitActiveStreams waits until the writers have sent as many appends as there are streams. The first
// append of a producer costs more than the others.
func (w *writers) awaitActiveStreams(ctx context.Context) {
	t := w.trial
	for w.appends.Load() < uint64(t.Streams) && t.wait(ctx, "start the answers", progressInterval) == nil {
	}
}
