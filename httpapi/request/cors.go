package request

import (
	"net/http"

	"mainstem/auth"
	"mainstem/httpapi/header"
	"mainstem/internal/cors"
)

const allowedMethods = "GET, HEAD, PUT, POST, PATCH, DELETE, OPTIONS"

var (
	valNosniff     = []string{"nosniff"}
	valCrossOrigin = []string{"cross-origin"}
	valSameOrigin  = []string{"same-origin"}

	valExposedHeaders = []string{header.CORSResponse}
	valAllowedMethods = []string{allowedMethods}
	valOneDay         = []string{"86400"}
)

// setCommonHeaders sets the headers of all responses (§12.7 and CORS). It runs before the handler,
// so that error responses have them too.
func (c *Context) setCommonHeaders() {
	c.response.setConstant("X-Content-Type-Options", valNosniff)
	c.response.setConstant("Cross-Origin-Resource-Policy", c.resourcePolicy())
	c.setCORSHeaders()
	if c.pipeline.isDraining.Load() {
		c.response.Header()[header.Connection] = header.Close
	}
}

// resourcePolicy keeps foreign pages from loading a stream of an open node as an image or a script. Over plain HTTP,
// checkOrigin cannot recognise such a request.
func (c *Context) resourcePolicy() []string {
	cfg := &c.pipeline.cfg
	if c.request.Method == http.MethodGet && cfg.Authenticator == nil && !cfg.Origins.PermitsReferrer(c.request) {
		return valSameOrigin
	}
	return valCrossOrigin
}

// setCORSHeaders permits web pages of other origins to read a response. Responses to reads have the
// headers even if the request has no Origin header, because a cache may return them to a web page
// later.
func (c *Context) setCORSHeaders() {
	r := c.request
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions
	if (isRead || len(r.Header[header.Origin]) > 0) && c.pipeline.cfg.Origins.Allow(c.response.Header(), r) {
		c.response.Header()["Access-Control-Expose-Headers"] = valExposedHeaders
	}
}

// checkOrigin refuses the request of a foreign web page. If clients need a credential, such a page may still send a read,
// because its browser hides the response, and the URL of an image can have a token.
func (c *Context) checkOrigin() error {
	r, cfg := c.request, &c.pipeline.cfg
	if c.isInner || r.Method == http.MethodOptions || cfg.Origins.Admits(r) {
		return nil
	}
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead || !c.Operation.isWrite() && !c.Operation.isAuxiliary()
	if isRead && cfg.Authenticator != nil {
		return nil
	}
	return auth.ForeignOrigin("web pages of this origin cannot send this request")
}

// Preflight responds to OPTIONS. Browsers send preflight requests without credentials.
func (c *Context) Preflight() {
	h := c.response.Header()
	cors.Preflight(h, c.request, allowedMethods, header.CORSRequest)
	h["Access-Control-Max-Age"] = valOneDay
	h[header.Allow] = valAllowedMethods
	c.response.WriteHeader(http.StatusNoContent)
}
