package admit

import (
	"sync"
	"time"

	"mainstem/httpapi/problem"
	"mainstem/internal/lru"
)

const (
	// limitedClientsMax is the number of clients whose rates are remembered. The client that was
	// inactive for longest is removed first. If it returns, it starts with full limits.
	limitedClientsMax = 16384
	// clientRatesBytes is the usual memory of one of them.
	clientRatesBytes = lru.EntryBytes + 160
)

// rates limits the requests and bytes per second of each client.
type rates struct {
	requests     int // per second; 0 for no limit
	bytes        int // per second, of request and response bodies; 0 for no limit
	bodyBytesMax int64
	now          func() time.Time
	clients      lru.Cache[Client, *clientRates]
}

type clientRates struct{ requests, bytes allowance }

// allowance is a token bucket for one second. Unlike rate.Limiter, it admits a larger amount when it is full, and is then in debt.
type allowance struct {
	mu     sync.Mutex // guards fullAt
	fullAt time.Time
}

// newRates returns nil if cfg limits no rate.
func newRates(cfg Config) *rates {
	if cfg.ClientRequestsPerSecond == 0 && cfg.ClientBytesPerSecond == 0 {
		return nil
	}
	return &rates{
		requests: cfg.ClientRequestsPerSecond, bytes: int(cfg.ClientBytesPerSecond),
		bodyBytesMax: cfg.BodyBytesMax, now: cfg.Now,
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
	p.rates.bytes.take(l.now(), n, l.bytes, true)
}

// of returns the rates of a client.
func (l *rates) of(who Client) *clientRates {
	who.token = 0
	if r, ok := l.clients.Get(who); ok {
		return r
	}
	r, _ := l.clients.GetOrAdd(who, &clientRates{}, clientRatesBytes)
	return r
}

// admit counts a request and its body. It counts at least one byte, so that it refuses a client that has none left.
func (l *rates) admit(r *clientRates, cost Cost) error {
	now := l.now()
	if wait := r.requests.take(now, cost.Requests, l.requests, false); wait > 0 {
		return problem.RequestRate.After(wait)
	}
	if cost.BodyBytes > l.bodyBytesMax {
		return nil // The handler rejects the body as too large.
	}
	if wait := r.bytes.take(now, int(max(cost.BodyBytes, 1)), l.bytes, false); wait > 0 {
		return problem.ByteRate.After(wait)
	}
	return nil
}

// take takes n tokens, or returns how long it takes until they are available. Tokens that are already spent are always taken.
func (a *allowance) take(now time.Time, n, perSecond int, isSpent bool) (wait time.Duration) {
	if perSecond == 0 || n == 0 {
		return 0
	}
	cost := time.Duration(float64(n) * float64(time.Second) / float64(perSecond))
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.fullAt.Before(now) {
		a.fullAt = now
	}
	if wait := a.fullAt.Sub(now) - max(time.Second-cost, 0); wait > 0 && !isSpent {
		return wait
	}
	a.fullAt = a.fullAt.Add(cost)
	return 0
}
