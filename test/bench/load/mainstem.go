package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
)

// mainstemClient sends one plain HTTP request for each append.
type mainstemClient struct {
	base      string
	transport http.RoundTripper
}

func dialMainstem(base string, isLean bool) mainstemClient {
	if isLean {
		return mainstemClient{base, &connection{}}
	}
	// With a buffer that fits the whole request, an append takes one write.
	return mainstemClient{base, &http.Transport{DisableCompression: true, WriteBufferSize: *size + 1024}}
}

func (c mainstemClient) prepare(context.Context) error { return nil }

func (c mainstemClient) create(ctx context.Context, stream int) error {
	_, _, err := c.do(ctx, http.MethodPut, stream, "", nil)
	return err
}

func (c mainstemClient) append(ctx context.Context, stream int, message []byte) error {
	header, _, err := c.do(ctx, http.MethodPost, stream, "", message)
	if err == nil && *ids && header.Get("Stream-Duplicate") != "false" {
		return errors.New("the server has not confirmed a new ID")
	}
	return err
}

// follow reconnects, because a node ends each response after a minute.
func (c mainstemClient) follow(ctx context.Context, stream int, got func([]byte)) error {
	control := struct{ StreamNextOffset string }{"-1"}
	connect := func() (*http.Response, error) {
		return c.open(c.newRequest(ctx, http.MethodGet, c.urlOf(stream)+"?live=sse&offset="+control.StreamNextOffset, nil))
	}
	res, err := connect()
	if err != nil {
		return err
	}
	go func() {
		var err error
		for err == nil {
			lines, last := bufio.NewScanner(res.Body), []byte("{}")
			lines.Buffer(nil, 16<<20)
			for lines.Scan() {
				if string(lines.Bytes()) == "event: control" && lines.Scan() {
					last = append(last[:0], bytes.TrimPrefix(lines.Bytes(), []byte("data:"))...)
				} else {
					got(lines.Bytes())
				}
			}
			if err = errors.Join(lines.Err(), res.Body.Close(), json.Unmarshal(last, &control)); err == nil {
				res, err = connect()
			}
		}
		log.Printf("the live read of stream %d has ended: %v", stream, err)
	}()
	return nil
}

func (c mainstemClient) read(ctx context.Context, streams []int, got func([]byte)) error {
	for _, stream := range streams {
		for offset, upToDate := "-1", false; !upToDate; {
			err := retry(func() error {
				header, body, err := c.do(ctx, http.MethodGet, stream, "?offset="+offset, nil)
				if err == nil {
					got(body)
					offset, upToDate = header.Get("Stream-Next-Offset"), header.Get("Stream-Up-To-Date") == "true"
				}
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func nameOf(stream int) string { return "orders/" + idOf(stream) }

func (c mainstemClient) urlOf(stream int) string { return c.base + "/" + nameOf(stream) }

func (c mainstemClient) do(ctx context.Context, method string, stream int, query string, body []byte) (http.Header, []byte, error) {
	req := c.newRequest(ctx, method, c.urlOf(stream)+query, body)
	if *ids && method == http.MethodPost {
		req.Header.Set("Stream-Message-Id", rand.Text())
	}
	if *retainBytes > 0 && method == http.MethodPut {
		req.Header.Set("Stream-Retention-Bytes", fmt.Sprint(*retainBytes))
	}
	if *retainAge > 0 && method == http.MethodPut {
		req.Header.Set("Stream-Retention-Age", fmt.Sprint(retainAge.Seconds()))
	}
	return c.exchange(req)
}

func (c mainstemClient) newRequest(ctx context.Context, method, url string, body []byte) *http.Request {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	check("build a request", err)
	req.Header.Set("Content-Type", "application/json")
	if *token != "" {
		req.Header.Set("Authorization", "Bearer "+*token)
	}
	return req
}

func (c mainstemClient) exchange(req *http.Request) (http.Header, []byte, error) {
	res, err := c.open(req)
	if err != nil {
		return nil, nil, err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	return res.Header, data, err
}

func (c mainstemClient) open(req *http.Request) (*http.Response, error) {
	res, err := c.transport.RoundTrip(req)
	if err != nil || res.StatusCode < http.StatusMultipleChoices {
		return res, err
	}
	defer res.Body.Close()
	reason, _ := io.ReadAll(res.Body)
	return nil, fmt.Errorf("%s: %s", res.Status, reason)
}
