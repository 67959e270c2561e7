package httpapi

import (
	"net/http"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"
)

// limitedClientsMax is the number of clients whose rates are remembered. The client that was
// inactive for longest is removed first. If it returns, it starts with full limits.
const limitedClientsMax = 16384

// rateLimits limits the requests and bytes per second of each client. A nil value limits nothing.
type rateLimits struct {
	requests int // per second; 0 for no limit
	bytes    int // per second, of request and response bodies; 0 for no limit
	burst    int // of bytes; large enough for the largest body
	now      func() time.Time
	clients  *lru.Cache[client, *clientRates]
}

type clientRates struct{ requests, bytes *rate.Limiter }

func newRateLimits(cfg Config) (*rateLimits, error) {
	if cfg.ClientRequestsPerSecond == 0 && cfg.ClientBytesPerSecond == 0 {
		return nil, nil
	}
	clients, err := lru.New[client, *clientRates](limitedClientsMax)
	if err != nil {
		return nil, err
	}
	return &rateLimits{
		requests: cfg.ClientRequestsPerSecond, bytes: int(cfg.ClientBytesPerSecond),
		burst: int(max(cfg.ClientBytesPerSecond, cfg.BodyBytesMax)), now: cfg.Now, clients: clients,
	}, nil
}

// of returns the rates of a client.
func (l *rateLimits) of(who client) *clientRates {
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
	if previous, found, _ := l.clients.PeekOrAdd(who, r); found {
		return previous
	}
	return r
}

// admit counts a request, and its body if the length is known. Otherwise it only checks that the
// client has not used up its limit, and addBytes counts the body afterwards.
func (l *rateLimits) admit(c *requestContext, who client) error {
	if l == nil {
		return nil
	}
	c.rates = l.of(who)
	now := l.now()
	if c.part == nil || !c.part.isFirst {
		if r := c.rates.requests.ReserveN(now, 1); !isImmediate(r, now) {
			return rateError("REQUEST_RATE", "requests", r.DelayFrom(now))
		}
	}
	length := max(c.Request().ContentLength, 0)
	if length > int64(l.burst) {
		return nil // The handler rejects the body as too large.
	}
	if length == 0 || c.operation == opShared { // The parts count their bodies.
		length = 1 // so that a client without any remaining bytes is rejected
	}
	if r := c.rates.bytes.ReserveN(now, int(length)); !isImmediate(r, now) {
		return rateError("BYTE_RATE", "bytes", r.DelayFrom(now))
	}
	return nil
}

// isImmediate reports whether a reservation is valid now. It cancels any other reservation.
func isImmediate(r *rate.Reservation, now time.Time) bool {
	if r.DelayFrom(now) == 0 {
		return true
	}
	r.CancelAt(now)
	return false
}

// addBytes counts bytes after they were transferred. If they exceed the limit, the next requests of
// the client are rejected until the rate is below the limit again.
func (l *rateLimits) addBytes(c *requestContext, n int) {
	if l == nil || c.rates == nil || n <= 0 {
		return
	}
	for now := l.now(); n > 0; n -= l.burst {
		c.rates.bytes.ReserveN(now, min(n, l.burst))
	}
}

// rateError is the response to a client that exceeds a rate.
func rateError(reason, unit string, retryAfter time.Duration) error {
	return &problem{
		problemType: problemType{http.StatusTooManyRequests, codeRateLimited, reason}, retryAfter: retryAfter,
		detail: "this client exceeds the limit for " + unit + " per second; nothing was read or written; " +
			"try again after the time in Retry-After",
	}
}
