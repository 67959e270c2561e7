package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// The next five functions return positions, which Read, Follow and ReadPage accept in place of an offset. A
// position rounds down to the start of its append. Other servers than Mainstem reject positions.

// Last returns the position of the last n messages of a stream.
func Last(n uint64) string { return "tail:" + strconv.FormatUint(n, 10) }

// AtIndex returns the position of the message with an index. The first message has the index 0.
func AtIndex(n uint64) string { return "index:" + strconv.FormatUint(n, 10) }

// AtKey returns the position of the message with this MessageInfo.Key. Unlike an index, a key is never reused for
// another message. If the message no longer exists, the read fails with ErrNotFound, ErrGone or ErrConflict.
func AtKey(key string) string { return "key:" + key }

// Since returns the position of the first append at or after t, by the server's clock.
func Since(t time.Time) string { return "time:" + t.UTC().Format(time.RFC3339Nano) }

// AtCheckpoint returns the position of the last append with this AppendOptions.Checkpoint, or the start of
// the stream if there was none.
func AtCheckpoint(name string) string { return "checkpoint:" + name }

// Through returns a position for Trim that removes the message with this MessageInfo.Key, and all earlier ones.
// Unlike an index, a key removes nothing if the stream has since been deleted and recreated.
func Through(key string) string { return "through:" + key }

// Page is a chunk that ends at a given offset.
type Page struct {
	Chunk
	Start string // offset before the page. The page is empty if Start equals Next
}

// ReadPage returns the last limit messages before an offset, oldest first. A page consists of whole appends, so it
// can contain more, and it contains fewer if they do not fit into one chunk. To page backwards, begin with before
// set to Now, and then pass each page's Start until a page is empty.
func (c *Client) ReadPage(ctx context.Context, name, before string, limit int) (Page, error) {
	target, err := c.urlOf(name)
	if err != nil {
		return Page{}, err
	}
	target += "?before=" + url.QueryEscape(before) + "&limit=" + strconv.Itoa(limit)
	h, data, err := c.getWhole(ctx, target)
	if err != nil {
		return Page{}, err
	}
	page := Page{Chunk: chunkFromHeader(h, data), Start: h.Get("Stream-Start-Offset")}
	if page.Start == "" { // The server has ignored the parameters.
		return Page{}, errNoPages
	}
	return page, nil
}

// AppendInfo describes one append without its data.
type AppendInfo struct {
	Start    string    `json:"offset"`
	Next     string    `json:"nextOffset"`
	Index    uint64    `json:"index"` // index of its first message
	Messages uint64    `json:"messages"`
	Time     time.Time `json:"time"`
}

// PageAppends describes the appends that ReadPage returns. limit is at most 1,000.
func (c *Client) PageAppends(ctx context.Context, name, before string, limit int) (appends []AppendInfo, err error) {
	target, err := c.urlOf(name)
	if err != nil {
		return nil, err
	}
	h, data, err := c.getWhole(ctx, target+"?view=appends&before="+url.QueryEscape(before)+"&limit="+strconv.Itoa(limit))
	if err != nil {
		return nil, err
	}
	if h.Get("Stream-Next-Offset") != "" { // The server has ignored the parameters, and has sent data.
		return nil, errNoPages
	}
	if err := json.Unmarshal(data, &appends); err != nil {
		return nil, fmt.Errorf("decode the appends of %s: %w", name, err)
	}
	return appends, nil
}

var errNoPages = errors.New("the server does not support pages; use Mainstem, or read the stream forwards")

// getWhole returns a complete response. It repeats the request if the transfer is interrupted.
func (c *Client) getWhole(ctx context.Context, target string) (h http.Header, data []byte, err error) {
	err = c.repeatInterrupted(ctx, func() (err error) {
		h, data, err = c.readBody(ctx, request{method: http.MethodGet, url: target, idempotent: true, canReadLocally: true})
		return err
	})
	return h, data, err
}

// indexFromHeader returns nil if the stream has no numbers.
func indexFromHeader(h http.Header, name string) *uint64 {
	n, err := strconv.ParseUint(h.Get(name), 10, 64)
	if err != nil {
		return nil
	}
	return &n
}
