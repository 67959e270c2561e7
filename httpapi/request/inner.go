package request

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"mainstem/httpapi/header"
)

// readParameters are those that select what a read of a stream or of a folder returns.
var readParameters = []string{
	"offset", "live", "before", "limit", "view", "indexes", "ticket", "cursor",
	"prefix", "after", "delimiter", "label", "actions", "forked_from", "name", "usage", "erase_id",
}

// InnerReads serves GET requests on behalf of the client of another request. It is safe for concurrent use.
type InnerReads struct {
	outer  *Context
	header http.Header
}

// InnerReads returns the server for the reads that the body of c describes. They must end before c.
func (c *Context) InnerReads() InnerReads {
	h := c.request.Header.Clone()
	for name := range h {
		// These describe the body or the response of the outer request.
		if strings.HasPrefix(name, "Content-") || name == "Accept" || name == http.CanonicalHeaderKey(header.LastEventID) {
			delete(h, name)
		}
	}
	return InnerReads{outer: c, header: h}
}

// Serve leads a GET of an escaped path through all steps of a request, but does not count it as a further request. The
// credential is not verified again, but an authorisation service decides about each read. It also gets the parameters of the
// outer request that are not those of a read, because they can be the credential. Serve can change query.
func (i InnerReads) Serve(ctx context.Context, w http.ResponseWriter, path string, query url.Values, route *Route) {
	r := i.outer.request.WithContext(ctx)
	r.Method, r.Header, r.Body, r.ContentLength = http.MethodGet, i.header, http.NoBody, 0
	c := i.outer.pipeline.newContext(r, route.Operation)
	c.Principal, c.isInner = i.outer.Principal, true
	if c.Principal != nil && c.Principal.RequestOnly() {
		c.Principal, r.Header = nil, i.header.Clone() // The response of the service can change headers.
		for name, values := range r.URL.Query() {
			if !slices.Contains(readParameters, name) {
				query[name] = values
			}
		}
	}
	r.URL = &url.URL{RawPath: path, RawQuery: query.Encode()}
	r.URL.Path, _ = url.PathUnescape(path) // The caller has parsed the name.
	c.respond(w, route)
}
