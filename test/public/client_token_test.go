package public

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/client"
)

func TestRequestsShareATokenUntilTheServerRejectsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var valid, calls, stored atomic.Int64
		c := transportFunc(func(r *http.Request) (int, error) {
			time.Sleep(time.Millisecond)
			if r.Header.Get("Authorization") != fmt.Sprint("Bearer t", valid.Load()) {
				return http.StatusUnauthorized, nil
			}
			stored.Add(1)
			return http.StatusNoContent, nil
		}).client(t, client.Config{Token: func(context.Context) (string, error) {
			if calls.Add(1) == 2 {
				return "", errors.New("the issuer is down")
			}
			return fmt.Sprint("t", valid.Load(), "\n"), nil
		}})
		for range 3 {
			valid.Add(1)
			var appends sync.WaitGroup
			for range 20 {
				appends.Go(func() {
					if _, err := c.Append(t.Context(), "s", []byte("x"), client.AppendOptions{}); err != nil {
						t.Error(err)
					}
				})
			}
			appends.Wait()
		}
		if calls.Load() != 4 || stored.Load() != 60 {
			t.Fatalf("got %d calls and %d appends, want 4 and 60", calls.Load(), stored.Load())
		}
	})
}

func TestABadTokenFailsAtOnce(t *testing.T) {
	signedOut := errors.New("signed out")
	for name, c := range map[string]struct {
		token    string
		err      error
		requests int
		want     error
	}{
		"rejected": {"t", nil, 2, client.ErrUnauthenticated}, "no token": {"", signedOut, 0, signedOut}, "two words": {"Bearer t", nil, 0, nil},
	} {
		requests, calls := 0, 0
		writer := transportFunc(func(*http.Request) (int, error) { requests++; return http.StatusUnauthorized, nil }).
			client(t, client.Config{Token: func(context.Context) (string, error) { calls++; return c.token, c.err }})
		_, err := writer.Append(t.Context(), "s", []byte("x"), client.AppendOptions{})
		if err == nil || c.want != nil && !errors.Is(err, c.want) || errors.Is(err, client.ErrOutcomeUnknown) ||
			requests != c.requests || calls != max(1, requests) {
			t.Errorf("%s: got %v after %d requests and %d calls", name, err, requests, calls)
		}
	}
}

func TestRequestsWaitForASourceThatRenewsItsTokenLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		valid, cached, stored := "first", "expired", 0
		var renewAt time.Time
		c := transportFunc(func(r *http.Request) (int, error) {
			if r.Header.Get("Authorization") != "Bearer "+valid {
				return 0, &client.Error{Status: http.StatusUnauthorized, Reason: "CREDENTIALS_EXPIRED"}
			}
			stored++
			return http.StatusNoContent, nil
		}).client(t, client.Config{Token: func(context.Context) (string, error) {
			if !time.Now().Before(renewAt) {
				cached = valid
			}
			return cached, nil
		}})
		for _, step := range []struct {
			valid   string
			delay   time.Duration
			want    error
			atOnce  bool
			appends int
		}{
			{"first", time.Hour, client.ErrTokenExpired, true, 0}, {"first", 0, nil, true, 1},
			{"second", 3 * time.Second, nil, false, 2}, {"third", time.Hour, client.ErrTokenExpired, false, 2},
		} {
			start := time.Now()
			valid, renewAt = step.valid, start.Add(step.delay)
			_, err := c.Append(t.Context(), "s", []byte("x"), client.AppendOptions{})
			if !errors.Is(err, step.want) || errors.Is(err, client.ErrOutcomeUnknown) || stored != step.appends ||
				step.atOnce != (time.Since(start) == 0) {
				t.Fatalf("%+v: got %v and %d appends after %s", step, err, stored, time.Since(start))
			}
		}
	})
}

func TestForbiddenCallsShareFewTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		granted, calls := "a", 0
		c := transportFunc(func(r *http.Request) (int, error) {
			if r.Header.Get("Authorization") != "Bearer "+path.Base(r.URL.Path) {
				return http.StatusForbidden, nil
			}
			return http.StatusOK, nil
		}).client(t, client.Config{Token: func(context.Context) (string, error) { calls++; return granted, nil }})
		head := func(name string, want error, wantCalls int) {
			t.Helper()
			if _, err := c.Head(t.Context(), name); !errors.Is(err, want) || calls != wantCalls {
				t.Fatalf("%s: got %v and %d calls, want %v and %d", name, err, calls, want, wantCalls)
			}
		}
		for i, name := range []string{"a", "b", "c", "d"} { // A token that helps is free.
			granted = name
			head(name, nil, i+1)
		}
		head("e", client.ErrPermission, 5)
		granted = "e"
		head("e", nil, 6)
		for range 20 {
			head("f", client.ErrPermission, 7)
		}
		granted = "f"
		time.Sleep(5 * time.Second)
		head("f", nil, 8)
	})
}
