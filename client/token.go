package client

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// forbiddenPause is the time between the new tokens for forbidden requests, once two of them have not helped. Providers
// limit and bill tokens.
const forbiddenPause = 5 * time.Second

// tokenSource keeps the result of Config.Token until the server rejects it.
type tokenSource struct {
	fetch    func(context.Context) (string, error)
	fetching chan struct{} // has a value while a request calls fetch
	last     atomic.Pointer[token]
	// hasWorked is set after the first successful request.
	hasWorked atomic.Bool

	mu sync.Mutex // guards owedUntil
	// owedUntil advances by forbiddenPause with each token that was fetched for a forbidden request and has not helped.
	owedUntil time.Time
}

// token is one result of Config.Token. Its address tells results with the same text apart.
type token struct {
	authorization string
	isRejected    atomic.Bool
}

// tokenError is a failure of Config.Token. The server has not executed the request.
type tokenError struct {
	cause error
	// isTemporary is set if the function has worked before. An outage of the issuer must not end readers and writers.
	isTemporary bool
}

func (e *tokenError) Error() string { return "get a token: " + e.cause.Error() }
func (e *tokenError) Unwrap() error { return e.cause }

// current returns the token for a request. Concurrent requests share one call of the function.
func (s *tokenSource) current(ctx context.Context) (*token, error) {
	if last := s.last.Load(); last != nil && !last.isRejected.Load() {
		return last, nil
	}
	select {
	case s.fetching <- struct{}{}:
		defer func() { <-s.fetching }()
	case <-ctx.Done():
		return nil, &tokenError{cause: context.Cause(ctx)}
	}
	last := s.last.Load()
	if last != nil && !last.isRejected.Load() {
		return last, nil
	}
	ctx, cancel := context.WithTimeout(ctx, silenceMax)
	defer cancel()
	text, err := s.fetch(ctx)
	if err != nil {
		return nil, &tokenError{cause: err, isTemporary: last != nil}
	}
	text = strings.TrimSpace(text)
	if text == "" || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, &tokenError{cause: errors.New(`the result of Config.Token is not one word; return it without "Bearer"`)}
	}
	next := &token{authorization: "Bearer " + text}
	s.last.Store(next)
	return next, nil
}

// rejectForbidden rejects the token of a forbidden request, unless new tokens have not helped of late. It reports
// whether the request gets another token, and whether this call has caused that.
func (s *tokenSource) rejectForbidden(t *token) (isRejected, isCause bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	owed := max(0, time.Until(s.owedUntil))
	if t.isRejected.Load() || owed > forbiddenPause {
		return t.isRejected.Load(), false
	}
	s.owedUntil = time.Now().Add(owed + forbiddenPause)
	t.isRejected.Store(true)
	return true, true
}

// helped takes back the pause of rejectForbidden.
func (s *tokenSource) helped() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owedUntil = s.owedUntil.Add(-forbiddenPause)
}

// sendWithToken is send with the credential of the client. If the server rejects a token, it sends the request once
// more with a new one. That is always safe, because the server has not executed the request.
func (c *Client) sendWithToken(ctx context.Context, r request, choice uint64, moves *watch) (*http.Response, error) {
	if c.tokens == nil {
		return c.send(ctx, r, choice, moves, c.authorization)
	}
	isOwed := false
	for isFirst := !r.keepsToken; ; isFirst = false {
		t, err := c.tokens.current(ctx)
		if err != nil {
			return nil, err
		}
		res, err := c.send(ctx, r, choice, moves, t.authorization)
		if err == nil {
			c.tokens.hasWorked.Store(true)
		}
		if isOwed && !errors.Is(err, ErrPermission) {
			c.tokens.helped()
		}
		again := false
		switch {
		case !isFirst && errors.Is(err, ErrTokenExpired) && c.tokens.hasWorked.Load():
			// A source with a cache, such as a file that another process renews, can return the old token for a while.
			t.isRejected.Store(true)
			return nil, &tokenError{cause: err, isTemporary: true}
		case isFirst && errors.Is(err, ErrUnauthenticated):
			t.isRejected.Store(true)
			again = true
		case isFirst && errors.Is(err, ErrPermission):
			// A new token can have new rights, for example for a stream that the user has just got.
			again, isOwed = c.tokens.rejectForbidden(t)
		}
		if !again {
			return res, err
		}
	}
}
