package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

// Head returns a stream's properties.
//
// Caches such as nginx and Varnish turn a HEAD request into a GET. The tail is then still correct, but the request
// renews the TTL, and the result lacks an ETag. Head looks up the remaining properties in Mainstem's stream
// listing, and sets Info.Incomplete if that is unavailable.
func (c *Client) Head(ctx context.Context, name string) (Info, error) {
	target, err := c.urlOf(name)
	if err != nil {
		return Info{}, err
	}
	r := headRequest(target, Now) // Without the offset, a GET would describe the first chunk.
	res, err := c.do(ctx, r)
	if err != nil {
		return Info{}, c.explainHead(ctx, r, err)
	}
	info, h := infoFromHeader(name, res.Header), res.Header
	mayBeRead := h.Get("Stream-Up-To-Date") != "" || h.Get("Stream-Index") != ""
	if err := res.Body.Close(); err != nil || !mayBeRead {
		return info, err
	}
	return c.completeHead(ctx, target, info)
}

func headRequest(target, offset string) request {
	return request{method: http.MethodHead, url: target + "?offset=" + url.QueryEscape(offset), header: noRules(),
		idempotent: true, canReadLocally: true}
}

// completeHead adds the properties that the response to a GET lacks.
func (c *Client) completeHead(ctx context.Context, target string, info Info) (Info, error) {
	var listed Info
	err := c.getListing(ctx, url.Values{"name": {info.Name}}, &listed)
	if errors.Is(err, ErrUnavailable) {
		return Info{}, err
	}
	if err != nil || listed.Name == "" {
		// A server can also add the headers of a read to a real HEAD. Only a read rejects an invalid offset.
		res, err := c.do(ctx, headRequest(target, "a,b"))
		if err == nil {
			return info, res.Body.Close()
		}
		info.Incomplete = true
		return info, context.Cause(ctx)
	}
	info.TTLSeconds, info.ExpiresAt, info.TTLAfterCloseSeconds = listed.TTLSeconds, listed.ExpiresAt, listed.TTLAfterCloseSeconds
	info.Compact, info.RetentionBytes, info.RetentionAgeSeconds = listed.Compact, listed.RetentionBytes, listed.RetentionAgeSeconds
	info.LeaseSeconds = listed.LeaseSeconds
	return info, nil
}

// explainHead returns the error of a GET request in place of the error of a HEAD request, because
// only the response to a GET request contains a reason.
func (c *Client) explainHead(ctx context.Context, r request, err error) error {
	var e *Error
	if !errors.As(err, &e) || e.Detail != "" {
		return err
	}
	ctx, cancel := c.requests.bind(ctx)
	defer cancel(nil)
	r.method, r.canReadLocally, r.keepsToken = http.MethodGet, false, true
	res, getErr := c.sendWithToken(ctx, r, c.choice.Load(), new(watch))
	if responseIn(getErr).Status == e.Status { // Another status, such as that of a rate limit, explains nothing.
		return getErr
	}
	if getErr == nil {
		res.Body.Close()
	}
	return err
}
