package admit

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"time"

	"mainstem/auth"
	"mainstem/httpapi/problem"
	"mainstem/internal/lru"
)

const (
	// limitedClientsMax is the number of clients whose rates are remembered. The client that was
	// inactive for longest is removed first. If it returns, it starts with full limits.
	limitedClientsMax = 16384
	// clientRatesBytes is the usual memory of one of them.
	clientRatesBytes = lru.EntryBytes + 208
	// ownRate replaces the name of the setting in messages about a rate that the credential states.
	ownRate = "set by its key or grant"
)

// rates limits the requests and bytes per second of each client. Bytes are those of request and response bodies.
type rates struct {
	defaults     auth.Rates // 0 for no limit
	bodyBytesMax int64
	now          func() time.Time
	// clients has the rates of the credential in its key. A changed rate thus starts with a full allowance, and without the
	// debt of a client that was throttled.
	clients lru.Cache[Client, *clientRates]
}

type clientRates struct{ requests, bytes allowance }

// allowance is a token bucket for one second. Unlike rate.Limiter, it admits a larger amount when it is full, and is then in debt.
type allowance struct {
	perSecond int64 // 0 for no limit
	isOwn     bool  // The credential states the rate.

	mu     sync.Mutex // guards fullAt
	fullAt time.Time
}

func newRates(cfg Config) *rates {
	return &rates{
		defaults:     auth.Rates{RequestsPerSecond: cfg.ClientRequestsPerSecond, BytesPerSecond: cfg.ClientBytesPerSecond},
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
	p.rates.bytes.take(p.limits.rates.now(), n, true)
}

// of returns the rates of a client, or nil if it has none.
func (l *rates) of(who Client) *clientRates {
	own := who.rates
	if cmp.Or(own, l.defaults) == (auth.Rates{}) {
		return nil
	}
	who.token = 0
	if r, ok := l.clients.Get(who); ok {
		return r
	}
	r, _ := l.clients.GetOrAdd(who, &clientRates{
		requests: allowance{perSecond: int64(cmp.Or(own.RequestsPerSecond, l.defaults.RequestsPerSecond)), isOwn: own.RequestsPerSecond > 0},
		bytes:    allowance{perSecond: cmp.Or(own.BytesPerSecond, l.defaults.BytesPerSecond), isOwn: own.BytesPerSecond > 0},
	}, clientRatesBytes)
	return r
}

// admit counts a request and its body. It counts at least one byte, so that it refuses a client that has none left.
func (l *rates) admit(r *clientRates, cost Cost) error {
	now := l.now()
	if wait := r.requests.take(now, cost.Requests, false); wait > 0 {
		return r.requests.refusal(problem.RequestRate, "requests_per_second", wait)
	}
	if cost.BodyBytes > l.bodyBytesMax {
		return nil // The handler rejects the body as too large.
	}
	if wait := r.bytes.take(now, int(max(cost.BodyBytes, 1)), false); wait > 0 {
		return r.bytes.refusal(problem.ByteRate, "bytes_per_second", wait)
	}
	return nil
}

// setting names the place where an operator can change the rate. limit is the row of its refusal.
func (a *allowance) setting(limit *problem.Kind) string {
	if a.isOwn {
		return ownRate
	}
	return limit.Setting
}

// refusal returns the error for an exceeded rate. field is the name of the rate in a key or a grant.
func (a *allowance) refusal(limit *problem.Kind, field string, wait time.Duration) error {
	err := limit.After(wait)
	if a.isOwn {
		err.OwnSetting = field
		err.Detail = strings.Replace(err.Detail, limit.Setting, fmt.Sprintf("%s = %d, %s", field, a.perSecond, ownRate), 1)
	}
	return err
}

// take takes n tokens, or returns how long it takes until they are available. Tokens that are already spent are always taken.
func (a *allowance) take(now time.Time, n int, isSpent bool) (wait time.Duration) {
	if a.perSecond == 0 || n == 0 {
		return 0
	}
	cost := time.Duration(float64(n) * float64(time.Second) / float64(a.perSecond))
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
