package auth

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// issuer serves a JWKS without a network.
type issuer struct {
	jwks    atomic.Pointer[json.RawMessage] // nil while the issuer is not reachable
	delay   time.Duration
	fetches atomic.Int64
}

func (i *issuer) RoundTrip(r *http.Request) (*http.Response, error) {
	i.fetches.Add(1)
	select {
	case <-time.After(i.delay):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	if jwks := i.jwks.Load(); jwks != nil {
		_, _ = w.Write(*jwks)
	} else {
		w.WriteHeader(http.StatusBadGateway)
	}
	return w.Result(), nil
}

func (i *issuer) authenticator(t *testing.T, v vectors) *Authenticator {
	i.jwks.Store(&v.JWKS)
	start := time.Now()
	return jwtAuthenticator(t, v, func(c *JWTsConfig) {
		c.JWKSURL, c.Client = "https://issuer.example", &http.Client{Transport: i}
		c.Now = func() time.Time { return v.now().Add(time.Since(start)) }
	})
}

func admits(ctx context.Context, a *Authenticator, token string) string {
	if _, rejection := a.Authenticate(requestWith("Bearer " + token).WithContext(ctx)); rejection != nil {
		return rejection.Reason
	}
	return "admitted"
}

// A client sends requests with invented key IDs and cancels them. The fetch must continue for
// others.
func TestCancelledRequestsDoNotStopValidTokens(t *testing.T) {
	v := readVectors(t)
	synctest.Test(t, func(t *testing.T) {
		from := &issuer{delay: 300 * time.Millisecond}
		a := from.authenticator(t, v)
		for range 600 { // 30 s
			ctx, cancel := context.WithCancel(t.Context())
			go admits(ctx, a, v.Tokens["unknown_kid"])
			synctest.Wait()
			cancel()
			if got := admits(t.Context(), a, v.Tokens["es256"]); got != "admitted" {
				t.Fatalf("after %d fetches: got %s", from.fetches.Load(), got)
			}
			time.Sleep(50 * time.Millisecond)
		}
		if n := from.fetches.Load(); n > 4 {
			t.Errorf("got %d fetches within 30 s, want at most 4", n)
		}
	})
}

func TestRequestsShareOneFetch(t *testing.T) {
	v := readVectors(t)
	synctest.Test(t, func(t *testing.T) {
		from := &issuer{delay: time.Second}
		a := from.authenticator(t, v)
		results := make(chan string, 50)
		for range cap(results) {
			go func() { results <- admits(t.Context(), a, v.Tokens["es256"]) }()
		}
		for range cap(results) {
			if got := <-results; got != "admitted" {
				t.Fatal(got)
			}
		}
		if n := from.fetches.Load(); n != 1 {
			t.Errorf("got %d fetches, want 1", n)
		}
	})
}

// Without requests, Run replaces the keys. If that fails, the keys stay valid until one hour after
// the last successful fetch.
func TestRunReplacesFetchedKeys(t *testing.T) {
	v := readVectors(t)
	synctest.Test(t, func(t *testing.T) {
		from := &issuer{}
		a := from.authenticator(t, v)
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- a.Run(ctx) }()
		// state returns the number of keys that match a token, or the error.
		state := func() string {
			keys, err := a.JWTs.keys.fetched.find(t.Context(), "ec", jose.ES256)
			if err != nil {
				return err.Error()
			}
			return fmt.Sprint(len(keys))
		}
		synctest.Wait()
		if got := state(); got != "1" || from.fetches.Load() != 1 {
			t.Fatalf("at the start: got %s after %d fetches", got, from.fetches.Load())
		}
		from.jwks.Store(nil)
		time.Sleep(fetchedAgeMax - time.Second)
		if got := state(); got != "1" {
			t.Errorf("within an hour after the last fetch: got %s", got)
		}
		time.Sleep(2 * time.Second)
		if got := state(); got != errKeysOutdated.Error() {
			t.Errorf("an hour after the last fetch: got %s", got)
		}
		from.jwks.Store(&v.JWKS)
		time.Sleep(fetchRetryPauseMax)
		if got := state(); got != "1" {
			t.Errorf("when the issuer is reachable again: got %s", got)
		}
		from.jwks.Store(&v.JWKS2) // without the key
		time.Sleep(fetchIntervalStd)
		if got := state(); got != "0" {
			t.Errorf("after the key was withdrawn: got %s", got)
		}
		stop()
		<-done
	})
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Requests with unknown keys do not shorten the pauses. The fetch number 8 succeeds.
func TestFailedFetchesBackOff(t *testing.T) {
	v := readVectors(t)
	for retryAfter, want := range map[string]string{
		"":      "[2s 4s 8s 16s 32s 1m0s 1m0s 10s 2s]",
		"20":    "[20s 20s 20s 20s 32s 1m0s 1m0s 10s 20s]",
		"86400": "[5m0s 5m0s 5m0s 5m0s 5m0s 5m0s 5m0s 10s 5m0s]",
	} {
		synctest.Test(t, func(t *testing.T) {
			fetches := make(chan time.Time, 20)
			client := &http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) {
				w := httptest.NewRecorder()
				if fetches <- time.Now(); len(fetches) != 8 {
					w.Header().Set("Retry-After", retryAfter)
					w.WriteHeader(http.StatusTooManyRequests)
				}
				_, err := w.Write(v.JWKS)
				return w.Result(), err
			})}
			a := jwtAuthenticator(t, v, func(c *JWTsConfig) { c.JWKSURL, c.Client, c.Now = "https://issuer.example", client, nil })
			go a.Run(t.Context())
			for len(fetches) < 10 {
				admits(t.Context(), a, v.Tokens["unknown_kid"])
				time.Sleep(time.Second)
			}
			var pauses []time.Duration
			for last := <-fetches; len(pauses) < 9; {
				next := <-fetches
				pauses, last = append(pauses, next.Sub(last)), next
			}
			if got := fmt.Sprint(pauses); got != want {
				t.Errorf("Retry-After %q: got %s, want %s", retryAfter, got, want)
			}
		})
	}
}

func TestKeysOfAFileDoNotHideThoseOfTheURL(t *testing.T) {
	v := readVectors(t)
	from := &issuer{}
	from.jwks.Store(&v.JWKS2)
	a := jwtAuthenticator(t, v, func(c *JWTsConfig) {
		c.KeyPath, c.JWKSURL, c.Client = write(t, "k.pem", v.PEM), "https://issuer.example", &http.Client{Transport: from}
	})
	if got := admits(t.Context(), a, v.Tokens["es256"]); got != "admitted" || from.fetches.Load() != 0 {
		t.Errorf("key of the file: got %s after %d fetches", got, from.fetches.Load())
	}
	for token, want := range map[string]string{"unknown_kid": "admitted", "changed": "BAD_CREDENTIALS"} {
		if got := admits(t.Context(), a, v.Tokens[token]); got != want {
			t.Errorf("%s: got %s, want %s", token, got, want)
		}
	}
}
