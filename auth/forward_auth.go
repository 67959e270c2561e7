package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"mainstem/internal/lru"
	"mainstem/internal/netfault"
)

const (
	forwardBytesMax       = 64 << 10 // of a response that the client receives
	forwardCacheBytes     = 8 << 20  // about 10,000 permitted requests
	forwardTimeoutStd     = 5 * time.Second
	forwardConcurrencyStd = 64
)

// ForwardAuthConfig configures ForwardAuth.
type ForwardAuthConfig struct {
	URL string // of the service, which receives GET requests
	// CopyHeaders are copied from a positive response into the request. Values from the client are
	// removed.
	CopyHeaders []string
	// AdminHeader grants the permission Admin if a positive response has this header with the value
	// "true". If it is "", no client gets the permission.
	AdminHeader string
	// UserHeader names the user in a positive response. Each user has own limits; see Principal.IsUser. Without a
	// name, a client counts by its address.
	UserHeader  string
	Timeout     time.Duration // of a request to the service, waiting included; 5 s if 0
	Concurrency int           // maximum number of requests to the service at a time; 64 if 0
	CacheTTL    time.Duration // how long a positive response applies to equal requests; 0 disables the cache
	Transport   http.RoundTripper
	Log         *slog.Logger     // nothing is logged if nil
	Now         func() time.Time // time.Now if nil
}

// ForwardAuth lets an authorisation service decide about each request, like forward_auth of Caddy.
// The service receives the method, the path, the query and the headers. A 2xx response permits the
// request. The client receives any other response. If the service does not respond, the request is
// rejected.
type ForwardAuth struct {
	cfg      ForwardAuthConfig
	url      *url.URL
	client   *http.Client
	slots    *semaphore.Weighted
	cache    *lru.Cache[requestHash, grantedRequest] // nil if disabled
	failing  atomic.Bool                             // the last request to the service failed
	failures failures
	// misdirected has the responses that are typical of a wrong URL. A service can also refuse a stranger with them.
	misdirected failures
}

// grantedRequest is the positive response of the service to a request.
type grantedRequest struct {
	headers   http.Header // to copy into the request
	principal *Principal
	expires   time.Time // in the cache
}

// bytes estimates the memory of a cached response. The entry, the principal and the map of headers have similar sizes.
func (g grantedRequest) bytes() int64 {
	n := 3*lru.EntryBytes + len(g.principal.ClientID)
	for name, values := range g.headers {
		for _, value := range values {
			n += len(name) + len(value)
		}
	}
	return int64(n)
}

// NewForwardAuth validates the configuration. It sends no request.
func NewForwardAuth(cfg ForwardAuthConfig) (*ForwardAuth, error) {
	u, err := url.Parse(cfg.URL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, fmt.Errorf("%q is not an http or https URL", cfg.URL)
	}
	cfg.Timeout = cmp.Or(cfg.Timeout, forwardTimeoutStd)
	cfg.Concurrency = cmp.Or(cfg.Concurrency, forwardConcurrencyStd)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	f := &ForwardAuth{cfg: cfg, url: u, slots: semaphore.NewWeighted(int64(cfg.Concurrency))}
	f.client = &http.Client{
		Transport: cfg.Transport,
		// The client receives redirects.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	if cfg.CacheTTL > 0 {
		f.cache = &lru.Cache[requestHash, grantedRequest]{BytesMax: forwardCacheBytes}
	}
	return f, nil
}

// authenticate returns the decision of the service. It changes the headers in CopyHeaders.
func (f *ForwardAuth) authenticate(r *http.Request) (*Principal, *Rejection) {
	var hash requestHash
	if f.cache != nil {
		hash = hashRequest(r)
		if granted, ok := f.cache.Get(hash); ok && f.cfg.Now().Before(granted.expires) {
			return f.accept(r, granted), nil
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), f.cfg.Timeout)
	defer cancel()
	if err := f.slots.Acquire(ctx, 1); err != nil {
		return nil, serviceUnavailable(errors.New("too many requests wait for the authorisation service"))
	}
	defer f.slots.Release(1)
	res, err := f.client.Do(f.serviceRequest(ctx, r))
	if err != nil {
		return nil, f.rejectWithoutResponse(r, err)
	}
	defer res.Body.Close()
	if f.failing.CompareAndSwap(true, false) {
		f.cfg.Log.Info("authorisation service responds again")
	}
	f.recordStatus(res.StatusCode)
	if res.StatusCode < 200 || res.StatusCode > 299 {
		body, err := io.ReadAll(io.LimitReader(res.Body, forwardBytesMax))
		if err != nil {
			return nil, serviceUnavailable(err)
		}
		return nil, &Rejection{Status: res.StatusCode, Reason: "AUTH_SERVICE",
			Detail: "the authorisation service rejected the request", Response: &Response{endToEndHeaders(res.Header), body}}
	}
	granted := grantedRequest{
		headers: http.Header{}, principal: f.principalOf(r, res.Header), expires: f.cfg.Now().Add(f.cfg.CacheTTL),
	}
	for _, name := range f.cfg.CopyHeaders {
		name = http.CanonicalHeaderKey(name)
		if values := res.Header[name]; len(values) > 0 {
			granted.headers[name] = values
		}
	}
	if f.cache != nil {
		f.cache.Add(hash, granted, granted.bytes())
	}
	return f.accept(r, granted), nil
}

// recordStatus counts an error of the service. The refusal of a client is a success of the service.
func (f *ForwardAuth) recordStatus(status int) {
	if status >= 500 {
		f.failures.fail(fmt.Sprintf("auth.forward.url: it responds with the status %d", min(status, 599)), "", 1)
		return
	}
	f.failures.succeed()
	switch status {
	case http.StatusMovedPermanently, http.StatusPermanentRedirect, http.StatusBadRequest, http.StatusNotFound, http.StatusMethodNotAllowed:
		f.misdirected.fail(fmt.Sprintf("auth.forward.url: it responds with the status %d, so its path or its scheme may be wrong", status), "", 1)
	default:
		f.misdirected.succeed()
	}
}

// principalOf returns the client that a positive response describes. No response has a header with the name "".
// A backend is no user, and has the header Authorization. Without UserHeader, each client but an administrator can be a user.
func (f *ForwardAuth) principalOf(r *http.Request, response http.Header) *Principal {
	p, user := *forwardAuthClient, response.Get(f.cfg.UserHeader)
	isAdmin := slices.Equal(response.Values(f.cfg.AdminHeader), []string{"true"})
	if isAdmin {
		p = *forwardAuthAdmin
	} else if user != "" {
		p.ClientID, p.isUser = "user "+user, true
	}
	p.isOfService = true
	p.isProgram = user == "" && (isAdmin || f.cfg.UserHeader != "") && r.Header.Get("Authorization") != ""
	return &p
}

// rejectWithoutResponse returns the rejection for a failed request to the service. It logs only the
// first of several failures.
func (f *ForwardAuth) rejectWithoutResponse(r *http.Request, err error) *Rejection {
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err // The URL contains the query of the client, which may contain a token.
	}
	if r.Context().Err() != nil {
		return serviceUnavailable(err)
	}
	// Other errors can be the result of a header of the client, and repeat it.
	if fault, ok := netfault.Of(err); ok {
		f.failures.fail("auth.forward.url: "+fault.Cause, "", 1)
	}
	if f.failing.CompareAndSwap(false, true) {
		f.cfg.Log.Warn("authorisation service does not respond; requests are rejected", "err", err)
	}
	return serviceUnavailable(err)
}

func serviceUnavailable(err error) *Rejection {
	return &Rejection{Status: http.StatusServiceUnavailable, Reason: "AUTH_UNAVAILABLE", Cause: err,
		Detail: "the authorisation service does not respond; nothing was read or written; try again"}
}

// accept returns the principal of a permitted request. Of the headers in CopyHeaders, only the
// values of the service stay in the request.
func (f *ForwardAuth) accept(r *http.Request, granted grantedRequest) *Principal {
	for _, name := range f.cfg.CopyHeaders {
		name = http.CanonicalHeaderKey(name)
		r.Header.Del(name)
		if values, ok := granted.headers[name]; ok {
			r.Header[name] = slices.Clone(values)
		}
	}
	return granted.principal
}

var (
	forwardAuthAdmin = &Principal{Name: "an administrator", permissions: onAllStreams(allActions)}
	// forwardAuthClient cannot subscribe, because the service does not receive the body of the
	// request, which contains the names of the streams.
	forwardAuthClient = &Principal{Name: "this client", requestOnly: true,
		permissions: onAllStreams(setOf(Read, Append, Close, Create, Delete))}
)
