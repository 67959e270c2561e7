package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/sync/singleflight"

	"mainstem/internal/backoff"
	"mainstem/internal/retryafter"
	"mainstem/internal/tasks"
)

const (
	fetchTimeout      = 5 * time.Second
	fetchIntervalStd  = 5 * time.Minute
	fetchRedirectsMax = 10
	// fetchPauseMin is the minimum time between two fetches, because a client can cause a fetch
	// with an unknown key ID.
	fetchPauseMin = 10 * time.Second
	// The pause after a failed fetch doubles from fetchRetryPauseMin to fetchRetryPauseMax. The issuer can
	// extend it with Retry-After, up to fetchRetryAfterMax.
	fetchRetryPauseMin = 2 * time.Second
	fetchRetryPauseMax = time.Minute
	fetchRetryAfterMax = 5 * time.Minute
	// fetchedAgeMax is how long keys stay valid after the last successful fetch.
	fetchedAgeMax = time.Hour
)

// fetchedKeys holds the keys of a JWKS that is fetched from a URL.
type fetchedKeys struct {
	url      string
	interval time.Duration
	client   *http.Client
	now      func() time.Time
	log      *slog.Logger

	flight singleflight.Group         // runs one fetch at a time
	latest atomic.Pointer[keyFetches] // written only by fetch

	revision *atomic.Uint64 // incremented after the keys in latest have changed
}

// keyFetches is the result of all fetches so far. It is immutable.
type keyFetches struct {
	keys      []jwtKey
	succeeded time.Time // last successful fetch
	next      time.Time // earliest time of the next fetch
	failures  int       // since the last successful fetch
	err       error     // of the last fetch
}

func newFetchedKeys(cfg JWTsConfig, revision *atomic.Uint64) *fetchedKeys {
	f := &fetchedKeys{
		url: cfg.JWKSURL, interval: cmp.Or(cfg.MaxAge, fetchIntervalStd), client: cfg.Client, now: cfg.Now, log: cfg.Log,
		revision: revision,
	}
	if f.client == nil {
		f.client = &http.Client{CheckRedirect: checkKeyRedirect}
	}
	f.latest.Store(&keyFetches{})
	return f
}

// isSecure reports whether the network can neither read nor change the response from a URL.
func isSecure(u *url.URL) bool {
	addr, _ := netip.ParseAddr(u.Hostname()) // The address of a name is not loopback.
	return u.Scheme == "https" || addr.IsLoopback() || u.Hostname() == "localhost"
}

// checkKeyRedirect refuses an insecure target, and keeps the query of the configured URL from all others.
func checkKeyRedirect(req *http.Request, via []*http.Request) error {
	if !isSecure(req.URL) {
		return errors.New("the issuer redirects to a URL without https")
	}
	if len(via) >= fetchRedirectsMax {
		return fmt.Errorf("stopped after %d redirects", len(via))
	}
	req.Header.Del("Referer")
	return nil
}

// run fetches the keys periodically until ctx ends, so that withdrawn keys become invalid.
func (f *fetchedKeys) run(ctx context.Context) {
	for ctx.Err() == nil {
		latest := f.refresh(ctx)
		due := latest.succeeded.Add(f.interval)
		if latest.err != nil || due.Before(latest.next) {
			due = latest.next
		}
		_ = tasks.Sleep(ctx, due.Sub(f.now()))
	}
}

// find returns the keys that may verify a token. If it has none, it waits for a new fetch.
func (f *fetchedKeys) find(ctx context.Context, id string, algorithm jose.SignatureAlgorithm) ([]any, error) {
	if keys := selectKeys(f.latest.Load().validKeys(f.now()), id, algorithm); len(keys) > 0 {
		return keys, nil
	}
	latest, now := f.refresh(ctx), f.now()
	keys := selectKeys(latest.validKeys(now), id, algorithm)
	if len(keys) == 0 && now.Sub(latest.succeeded) > f.interval {
		return nil, &notCheckedError{errKeysOutdated} // The key may be newer than the last successful fetch.
	}
	return keys, nil
}

var errKeysOutdated = errors.New("the JWKS could not be fetched")

// validKeys returns no keys if the last successful fetch is too long ago.
func (r *keyFetches) validKeys(now time.Time) []jwtKey {
	if now.Sub(r.succeeded) > fetchedAgeMax {
		return nil
	}
	return r.keys
}

// refresh fetches the keys, unless the last fetch was too recent, and returns the latest result.
// The fetch continues if ctx ends, because other requests may wait for it.
func (f *fetchedKeys) refresh(ctx context.Context) *keyFetches {
	done := f.flight.DoChan("", func() (any, error) {
		if !f.now().Before(f.latest.Load().next) {
			f.fetch()
		}
		return nil, nil
	})
	select {
	case <-done:
	case <-ctx.Done():
	}
	return f.latest.Load()
}

// fetch replaces the keys. If the fetch fails, the previous keys stay.
func (f *fetchedKeys) fetch() {
	last := f.latest.Load()
	next := &keyFetches{keys: last.keys, succeeded: last.succeeded}
	keys, retryAfter, err := f.download()
	now := f.now()
	if errors.Is(err, errNoKeys) {
		if len(last.keys) > 0 || last.succeeded.IsZero() {
			f.log.Warn("JWKS has no usable key; all its tokens are rejected", "err", err)
		}
		err = nil
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // The query of the URL can be secret.
	}
	switch {
	case err == nil:
		next.keys, next.succeeded, next.next = keys, now, now.Add(fetchPauseMin)
		if last.err != nil {
			f.log.Info("JWKS fetched again after failures", "keys", len(keys))
		}
	case last.err == nil:
		f.log.Warn("JWKS fetch failed", "err", err, "keys", len(last.keys), "last_success", last.succeeded)
	}
	next.err = err
	if err != nil {
		next.failures = last.failures + 1
		pause := backoff.Policy{Min: fetchRetryPauseMin, Max: fetchRetryPauseMax}.After(next.failures)
		next.next = now.Add(max(pause, retryAfter))
	}
	f.latest.Store(next)
	if !reflect.DeepEqual(next.keys, last.keys) {
		f.revision.Add(1)
	}
}

func (f *fetchedKeys) download() (keys []jwtKey, retryAfter time.Duration, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, f.url, nil)
	if err != nil {
		return nil, 0, err
	}
	res, err := f.client.Do(req)
	if err != nil {
		return nil, 0, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, retryafter.Delay(res.Header, fetchRetryAfterMax), fmt.Errorf("the issuer returned %s", res.Status)
	}
	content, err := io.ReadAll(io.LimitReader(res.Body, keySetBytesMax+1))
	if err != nil {
		return nil, 0, err
	}
	if len(content) > keySetBytesMax {
		return nil, 0, fmt.Errorf("the issuer returned more than %d bytes", keySetBytesMax)
	}
	keys, err = parseJWKS(content)
	return keys, 0, err
}
