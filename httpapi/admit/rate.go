package admit

import (
	"time"

	"golang.org/x/time/rate"

	"mainstem/httpapi/problem"
	"mainstem/internal/lru"
)

const (
	// limitedClientsMax is the number of clients whose rates are remembered. The client that was
	// inactive for longest is removed first. If it returns, it starts with full limits.
	limitedClientsMax = 16384
	// clientRatesBytes is the usual memory of one of them.
	clientRatesBytes = lru.EntryBytes + 320
)

// rates limits the requests and bytes per second of each client.
type rates struct {
	requests int // per second; 0 for no limit
	bytes    int // per second, of request and response bodies; 0 for no limit
	burst    int // of bytes; large enough for the largest body
	now      func() time.Time
	clients  lru.Cache[Client, *clientRates]
}

type clientRates struct{ requests, bytes *rate.Limiter }

// newRates returns nil if cfg limits no rate.
func newRates(cfg Config) *rates {
	if cfg.ClientRequestsPerSecond == 0 && cfg.ClientBytesPerSecond == 0 {
		return nil
	}
	return &rates{
		requests: cfg.ClientRequestsPerSecond, bytes: int(cfg.ClientBytesPerSecond),
		burst: int(max(cfg.ClientBytesPerSecond, cfg.BodyBytesMax)), now: cfg.Now,
		clients: lru.Cache[Client, *clientRates]{BytesMax: limitedClientsMax * clientRatesBytes},
	}
}

// CountBytes counts bytes after they were transferred. If they exceed the byte rate, the next requests of
// the client are refused until the rate is below the limit again. It is safe for concurrent use.
func (p *Permit) CountBytes(n int) {
	if p.rates == nil || n <= 0 {
		return
	}
	l := p.limits.rates
	for now := l.now(); n > 0; n -= l.burst {
		p.rates.bytes.ReserveN(now, min(n, l.burst))
	}
}

// of returns the rates of a client.
func (l *rates) of(who Client) *clientRates {
	who.token = 0
	if r, ok := l.clients.Get(who); ok {
		return r
	}
	r := &clientRates{rate.NewLimiter(rate.Inf, 0), rate.NewLimiter(rate.Inf, 0)}
	if l.requests > 0 {
		r.requests = rate.NewLimiter(rate.Limit(l.requests), l.requests)
	}
	if l.bytes > 0 {
		r.bytes = rate.NewLimiter(rate.Limit(l.bytes), l.burst)
	}
	r, _ = l.clients.GetOrAdd(who, r, clientRatesBytes)
	return r
}

// admit counts a request and its body. It counts at least one byte, so that it refuses a client that has none left.
func (l *rates) admit(r *clientRates, cost Cost) error {
	now := l.now()
	if wait := take(r.requests, now, cost.Requests); wait > 0 {
		return problem.RequestRate.After(wait)
	}
	if cost.BodyBytes > int64(l.burst) {
		return nil // The handler rejects the body as too large.
	}
	if wait := take(r.bytes, now, int(max(cost.BodyBytes, 1))); wait > 0 {
		return problem.ByteRate.After(wait)
	}
	return nil
}

// take takes n tokens, or returns how long it takes until the limiter has them.
func take(l *rate.Limiter, now time.Time, n int) (wait time.Duration) {
	r := l.ReserveN(now, n)
	wait = r.DelayFrom(now)
	if wait > 0 {
		r.CancelAt(now)
	}
	return wait
}
