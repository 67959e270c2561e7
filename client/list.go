package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// List returns the streams whose names begin with a prefix, sorted by name. It requests them in
// pages of pageSize streams; 0 selects the default of the server. If a request fails, the sequence
// ends with the error.
//
// Other servers than Mainstem do not support it: the error is then an *Error with status 404.
func (c *Client) List(ctx context.Context, prefix string, pageSize int) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		after := ""
		for {
			page, err := c.listPage(ctx, prefix, after, pageSize)
			if err != nil {
				yield(Info{}, err)
				return
			}
			for _, info := range page.Streams {
				if !yield(info, nil) {
					return
				}
			}
			if page.Next == "" {
				return
			}
			after = page.Next
		}
	}
}

// page is one response of the list endpoint. Next is "" on the last page.
type page struct {
	Streams []Info `json:"streams"`
	Next    string `json:"next"`
}

func (c *Client) listPage(ctx context.Context, prefix, after string, limit int) (page, error) {
	query := url.Values{}
	if prefix != "" {
		query.Set("prefix", prefix)
	}
	if after != "" {
		query.Set("after", after)
	}
	if limit > 0 {
		query.Set("limit", strconv.Itoa(limit))
	}
	targets, err := c.listURLs()
	if err != nil {
		return page{}, err
	}
	var p page
	for _, target := range targets {
		if p, err = c.getPage(ctx, target+"?"+query.Encode(), after); !isStatus(err, http.StatusNotFound) {
			return p, err
		}
	}
	return page{}, fmt.Errorf("%s does not list streams; only Mainstem does: %w", targets[0], err)
}

func (c *Client) getPage(ctx context.Context, target, after string) (page, error) {
	res, err := c.do(ctx, request{method: http.MethodGet, url: target, idempotent: true, staleOK: true})
	if err != nil {
		return page{}, err
	}
	defer res.Body.Close()
	var p page
	if err := json.NewDecoder(res.Body).Decode(&p); err != nil {
		return page{}, fmt.Errorf("read the list of streams: %w", err)
	}
	if p.Next != "" && p.Next == after {
		return page{}, fmt.Errorf("the list of streams does not continue after %q", after)
	}
	return p, nil
}

// listURLs returns the possible URLs of the list endpoint, /v1/streams. If the base URL ends with the
// default path or a default alias, the endpoint is below the same mount point. Otherwise it is at the
// root. A path such as /api/streams can be a mounted alias or a base path, so it has both URLs.
func (c *Client) listURLs() ([]string, error) {
	u, err := url.Parse(c.base)
	if err != nil {
		return nil, err
	}
	below := func(mount string) string { return u.Scheme + "://" + u.Host + mount + "/v1/streams" }
	if mount, ok := strings.CutSuffix(u.EscapedPath(), "/v1/stream/"); ok {
		return []string{below(mount)}, nil
	}
	mount, isAlias := strings.CutSuffix(u.EscapedPath(), "/streams/")
	if mount = strings.TrimSuffix(mount, "/v1"); isAlias && mount != "" {
		return []string{below(mount), below("")}, nil
	}
	return []string{below("")}, nil
}
