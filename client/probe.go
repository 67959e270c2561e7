package client

import (
	"context"
	"net/http"
	"slices"
	"strings"
)

// probeExtension reports whether the server names its extensions, and one of them is missing. target is the URL of a
// stream, which need not exist. An outage is an error, but a proxy that hides the extensions is none.
//
// A proxy can fail each OPTIONS request, so only HEAD is retried. HEAD names the extensions if the caller may read the
// stream. Otherwise it shows that the outage is over, and OPTIONS gets another try.
func (c *Client) probeExtension(ctx context.Context, target, extension string) (isMissing bool, err error) {
	options := request{method: http.MethodOptions, url: target, idempotent: true, isOnce: true}
	names, err := c.extensionsOf(ctx, options)
	if err != nil {
		names, err = c.extensionsOf(ctx, headRequest(target, Now))
		status := responseIn(err).Status
		if err != nil && (status == 0 || isOutage(err) && status != http.StatusNotImplemented) {
			return false, err
		}
		if names == "" {
			names, _ = c.extensionsOf(ctx, options)
		}
	}
	return names != "" && !slices.Contains(strings.Split(names, ", "), extension), nil
}

// extensionsOf returns Stream-Extensions, also together with an error such as ErrNotFound.
func (c *Client) extensionsOf(ctx context.Context, r request) (names string, err error) {
	r.onHeader = func(h http.Header) { names = h.Get("Stream-Extensions") }
	res, err := c.do(ctx, r)
	if err != nil {
		return names, err
	}
	return names, res.Body.Close()
}
