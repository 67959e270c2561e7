package client

import (
	"crypto/rand"
	"errors"
	"net/http"
	"sync"
	"time"

	"mainstem/stream"
)

// uncertaintyMax is how long an append of a temporary producer is retried after an attempt that may be stored. The rest of
// the producer's lifetime is for the last attempt to arrive.
const uncertaintyMax = stream.TemporaryProducerLifetime / 3

var (
	errTooLate    = errors.New("the time for a safe retry has passed")
	errNoPosition = errors.New("the server has recognized a retry, but does not know where that append ends")
)

// temporaryProducer makes the retries of one append at a time safe; see docs/http-api.md. Other servers, and a cluster
// that holds an older feature level, treat it like any producer.
type temporaryProducer struct {
	Producer
	// uncertainSince is the start of the first attempt that may be stored, or zero. It has no monotonic reading, because
	// that clock stops while a machine sleeps.
	uncertainSince time.Time
	isDuplicate    bool // The response has the current tail instead of the end of the append.
}

// producerPool has the idle temporary producers of a client.
type producerPool struct {
	mu   sync.Mutex // guards idle
	idle []Producer
}

// use calls send with a producer that no other append uses meanwhile.
func (pool *producerPool) use(options AppendOptions, send func(*temporaryProducer) (Info, error)) (Info, error) {
	p := &temporaryProducer{Producer: pool.take()}
	info, err := send(p)
	if p.isDuplicate {
		info.NextIndex = nil
		if options.IfMatch != "" { // With this tail, the caller's next condition would skip the appends of other clients.
			info, err = Info{}, &unknownOutcomeError{cause: errNoPosition}
		}
	}
	if unknown, ok := errors.AsType[*unknownOutcomeError](err); ok {
		err = &unknownOutcomeError{cause: unknown.cause} // The caller cannot repeat the append with this producer.
	} else if err != nil && !p.uncertainSince.IsZero() && !refutesEarlierAttempts(err) {
		err = &unknownOutcomeError{cause: err}
	} else if !isFenced(err) {
		pool.put(Producer{ID: p.ID, Epoch: p.Epoch + 1})
	}
	return info, err
}

// take returns the producer that was used last, so that the server has to remember few.
func (pool *producerPool) take() (p Producer) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	last := len(pool.idle) - 1
	if last < 0 {
		return Producer{ID: stream.TemporaryProducerPrefix + rand.Text()}
	}
	p, pool.idle = pool.idle[last], pool.idle[:last]
	return p
}

func (pool *producerPool) put(p Producer) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.idle = append(pool.idle, p)
}

// The following methods do nothing for nil, which stands for a request without a temporary producer.

// noteUncertain records an attempt that the server may have stored.
func (p *temporaryProducer) noteUncertain(sentAt time.Time) {
	if p != nil && p.uncertainSince.IsZero() {
		p.uncertainSince = sentAt.Round(0)
	}
}

// noteSuccess records the response to the last attempt. A server that ignores producers also sends 204, but no epoch.
func (p *temporaryProducer) noteSuccess(res *http.Response) {
	if p != nil {
		p.isDuplicate = res.StatusCode == http.StatusNoContent && res.Header.Get("Producer-Epoch") != ""
	}
}

// mayBeForgotten reports whether the server could store a further attempt for the second time.
func (p *temporaryProducer) mayBeForgotten() bool {
	return p != nil && !p.uncertainSince.IsZero() && time.Since(p.uncertainSince) > uncertaintyMax
}
