package auth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
)

// ownHeaders are headers of the request to the authorisation service that the client cannot set.
var ownHeaders = []string{
	"Content-Length", "Forwarded", "X-Forwarded-Method", "X-Forwarded-Uri", "X-Forwarded-Host", "X-Forwarded-Proto",
	"X-Forwarded-For",
	"Accept-Encoding", // http.Transport adds it and decodes the response.
}

// serviceRequest returns the request to the authorisation service about r.
func (f *ForwardAuth) serviceRequest(ctx context.Context, r *http.Request) *http.Request {
	u := *f.url
	if r.URL.RawQuery != "" {
		u.RawQuery = strings.TrimPrefix(u.RawQuery+"&"+r.URL.RawQuery, "&")
	}
	h := endToEndHeaders(r.Header)
	maps.DeleteFunc(h, func(name string, _ []string) bool { return slices.Contains(ownHeaders, CGIHeader(name)) })
	h.Set("X-Forwarded-Method", r.Method)
	h.Set("X-Forwarded-Uri", r.URL.RequestURI()) // The caller has made the path canonical.
	h.Set("X-Forwarded-Host", r.Host)
	h.Set("X-Forwarded-Proto", schemeOf(r))
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		h.Set("X-Forwarded-For", host)
	}
	request := &http.Request{
		Method: http.MethodGet, URL: &u, Host: r.Host, Header: h, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
	}
	return request.WithContext(ctx)
}

// isProtocolHeader reports whether a header changes what a request does with a stream.
func isProtocolHeader(name string) bool {
	return strings.HasPrefix(name, "Stream-") || strings.HasPrefix(name, "Producer-") ||
		name == "Last-Event-Id" || name == "Content-Type" || name == "If-Match" || name == "If-None-Match"
}

type schemeKey struct{}

// WithScheme returns a copy of r with the scheme that the client used to reach a trusted proxy: http or
// https. The authorisation service receives it. X-Forwarded-Proto is not used, because clients can set it.
func WithScheme(r *http.Request, scheme string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), schemeKey{}, scheme))
}

func schemeOf(r *http.Request) string {
	if scheme, ok := r.Context().Value(schemeKey{}).(string); ok {
		return scheme
	}
	if r.TLS != nil {
		return "https"
	}
	return "http"
}

// endToEndHeaders returns a copy without hop-by-hop headers (RFC 9110 §7.6.1). It keeps the headers
// of the protocol, so that a client cannot hide them from the service by listing them in Connection.
func endToEndHeaders(h http.Header) http.Header {
	result := h.Clone()
	for _, line := range h["Connection"] {
		for name := range strings.SplitSeq(line, ",") {
			if name = http.CanonicalHeaderKey(strings.TrimSpace(name)); !isProtocolHeader(name) {
				delete(result, name)
			}
		}
	}
	for _, name := range []string{
		"Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Proxy-Connection", "Te", "Trailer",
		"Transfer-Encoding", "Upgrade",
	} {
		result.Del(name)
	}
	return result
}

// uncachedHeaders change with every request of a client and do not affect the decision of the
// service.
var uncachedHeaders = []string{
	"Accept", "Accept-Encoding", "Accept-Language", "Cache-Control", "Connection", "Content-Length", "Content-Type",
	"If-None-Match", "Last-Event-Id", "Pragma", "Producer-Epoch", "Producer-Seq", "Stream-Seq", "Traceparent", "Tracestate",
	"User-Agent", "Stream-Message-Id", "Stream-Message-Ids",
}

// requestHash identifies requests for which the service must return the same decision.
type requestHash = [sha256.Size]byte

// hashRequest returns the cache key of a request. It covers everything on which the decision of the
// service may depend: the method, the address, the host, the path, the query without the position
// in the stream, and all headers except uncachedHeaders.
func hashRequest(r *http.Request) requestHash {
	hash := sha256.New()
	add := func(s string) { fmt.Fprintf(hash, "%d:%s", len(s), s) }
	add(r.Method)
	add(r.Host)
	add(schemeOf(r))
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	add(host)
	add(r.URL.EscapedPath())
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		if name, _, _ := strings.Cut(pair, "="); name != "offset" && name != "cursor" {
			add(pair)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		if slices.Contains(uncachedHeaders, name) {
			continue
		}
		add(name)
		for _, value := range r.Header[name] {
			add(value)
		}
		add("")
	}
	return requestHash(hash.Sum(nil))
}
