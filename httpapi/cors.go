package httpapi

import (
	"net/http"
	"strings"

	"mainstem/internal/cors"
)

const allowedMethods = "GET, HEAD, PUT, POST, PATCH, DELETE, OPTIONS"

// Headers of the protocol that web pages of other origins may send and read.
var (
	corsRequestHeaders = strings.Join([]string{
		"Content-Type", "Authorization", "If-Match", "If-None-Match", "Last-Event-ID", "Cache-Control", "Content-Encoding",
		"Stream-TTL", "Stream-Expires-At", "Stream-Seq", "Stream-Closed", "Stream-Forked-From",
		"Stream-Fork-Offset", "Stream-Fork-Sub-Offset", "Stream-Read-Consistency",
		"Producer-Id", "Producer-Epoch", "Producer-Seq", "Traceparent", "Tracestate",
		"Stream-Retention-Bytes", "Stream-Retention-Age", "Stream-Earliest-Offset", "Stream-Erase", "Stream-Timing",
		"Stream-Lease", "Stream-Will", "Stream-Compact", "Stream-Expected-Offset", "Stream-Retention-Horizon",
		"Stream-TTL-After-Close", "Stream-Rules",
		"Stream-Checkpoint", "Stream-Incarnation", "Stream-Ticket",
	}, ", ")
	corsResponseHeaders = strings.Join([]string{
		"Content-Type", "Content-Length", "ETag", "Location", "Retry-After", "Allow",
		"Stream-Next-Offset", "Stream-Up-To-Date", "Stream-Closed", "Stream-Cursor",
		"Stream-TTL", "Stream-Expires-At", "Stream-SSE-Data-Encoding", "Stream-Staleness",
		"Producer-Epoch", "Producer-Seq", "Producer-Expected-Seq", "Producer-Received-Seq",
		"Stream-Retention-Bytes", "Stream-Retention-Age", "Stream-Earliest-Offset", "Server-Timing",
		"Stream-Lease", "Stream-Will", "Stream-Compact", "Stream-Retention-Horizon", "Stream-TTL-After-Close",
		"Stream-Index", "Stream-Next-Index", "Stream-Start-Offset", "Stream-Extensions", "Stream-Incarnation",
		"Stream-Ticket",
	}, ", ")
)

var (
	valNosniff     = []string{"nosniff"}
	valCrossOrigin = []string{"cross-origin"}

	valExposedHeaders = []string{corsResponseHeaders}
	valAllowedMethods = []string{allowedMethods}
	valOneDay         = []string{"86400"}
)

// setCommonHeaders sets the headers of all responses (§12.7 and CORS). It runs before the handler,
// so that error responses have them too.
func (c *requestContext) setCommonHeaders() {
	r, h := c.Request(), c.Response().Header()
	h["X-Content-Type-Options"] = valNosniff
	h["Cross-Origin-Resource-Policy"] = valCrossOrigin
	setCORSHeaders(r, h, c.server.origins)
	if c.server.isDraining() {
		h[headerConnection] = valClose
	}
}

// setCORSHeaders permits web pages of other origins to read a response. Responses to reads have the
// headers even if the request has no Origin header, because a cache may return them to a web page
// later.
func setCORSHeaders(r *http.Request, h http.Header, origins cors.Origins) {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions
	if (isRead || len(r.Header[headerOrigin]) > 0) && origins.Allow(h, r) {
		h["Access-Control-Expose-Headers"] = valExposedHeaders
	}
}

// preflight responds to OPTIONS. Browsers send preflight requests without credentials.
func preflight(c *requestContext) error {
	h := c.Response().Header()
	if _, ok := h["Access-Control-Allow-Origin"]; ok {
		cors.Preflight(h, c.Request(), allowedMethods, corsRequestHeaders)
		h["Access-Control-Max-Age"] = valOneDay
	}
	h[headerAllow], h[headerExtensions] = valAllowedMethods, c.server.extensions
	c.Response().WriteHeader(http.StatusNoContent)
	return nil
}
