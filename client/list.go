package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

var errNoListing = errors.New("the response is no list of streams; use the URL of a node, or check each proxy")

// List yields the streams whose names begin with a prefix, sorted by name. It fetches pageSize streams per
// request, or the server's default if pageSize is 0. If a request fails, the sequence ends with the error.
//
// Only Mainstem supports it. Other servers cause an *Error with status 404.
func (c *Client) List(ctx context.Context, prefix string, pageSize int) iter.Seq2[Info, error] {
	return c.list(ctx, prefix, pageSize, nil)
}

func (c *Client) list(ctx context.Context, prefix string, pageSize int, filters []string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		query := url.Values{"label": filters}
		if prefix != "" {
			query.Set("prefix", prefix)
		}
		if pageSize > 0 {
			query.Set("limit", strconv.Itoa(pageSize))
		}
		for {
			var page struct {
				Streams []Info `json:"streams"`
				Next    string `json:"next"` // "" on the last page
			}
			err := c.getListing(ctx, query, &page)
			switch {
			case err == nil && page.Streams == nil:
				err = errNoListing
			case err == nil && page.Next != "":
				err = continueAfter(query, page.Next)
			}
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
		}
	}
}

// ProducerList has the first producers of a stream, sorted by ID.
type ProducerList struct {
	Producers []struct {
		ID      string `json:"id"`
		Epoch   uint64 `json:"epoch"`
		LastSeq uint64 `json:"last_seq"`
	} `json:"producers"`
	More bool `json:"more_producers"`
}

// Producers returns the producers of a stream. Only Mainstem supports it.
func (c *Client) Producers(ctx context.Context, name string) (list ProducerList, err error) {
	if err = c.getListing(ctx, url.Values{"name": {name}}, &list); err == nil && list.Producers == nil {
		err = fmt.Errorf("the server does not show the producers of %s; use a key with the scope append", name)
	}
	return list, err
}

// HasForks reports whether any fork inherits data from a stream. If you delete such a stream, its name stays
// reserved. Only Mainstem supports it.
func (c *Client) HasForks(ctx context.Context, name string) (bool, error) {
	var details struct {
		HasForks bool `json:"has_forks"`
	}
	err := c.getListing(ctx, url.Values{"name": {name}}, &details)
	return details.HasForks, err
}

// getListing decodes a response of the list endpoint.
func (c *Client) getListing(ctx context.Context, query url.Values, into any) error {
	return c.callListing(ctx, http.MethodGet, query, into)
}

func (c *Client) callListing(ctx context.Context, method string, query url.Values, into any) error {
	targets, err := c.listURLs()
	if err != nil {
		return err
	}
	for _, target := range targets {
		err = c.callJSON(ctx, method, target+"?"+query.Encode(), into)
		if e := responseIn(err); e.Status != http.StatusNotFound ||
			(query.Has("name") || query.Has("erase_id")) && e.Reason != "NO_ROUTE" {
			return err
		}
	}
	return fmt.Errorf("%s does not list streams; only Mainstem does: %w", targets[0], err)
}

func (c *Client) callJSON(ctx context.Context, method, target string, into any) error {
	r := request{method: method, url: target, idempotent: true, canReadLocally: method == http.MethodGet}
	var body []byte
	err := c.repeatInterrupted(ctx, func() (err error) {
		_, body, err = c.readBody(ctx, r)
		return err
	})
	if err != nil {
		return err
	}
	if err := json.NewDecoder(bytes.NewReader(body)).Decode(into); err != nil {
		return fmt.Errorf("read the list of streams: %w", err)
	}
	return nil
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
