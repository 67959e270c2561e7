package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestAFailedProbeDoesNotCountAsSupport(t *testing.T) {
	for status, isFailure := range map[int]bool{204: false, 403: false, 405: false, 501: false, 429: true, 502: true, 503: true} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		defer proxy.Close()
		c, err := New(Config{URL: proxy.URL, RetryTimeout: -1})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.probeExtension(t.Context(), c.base+"any", "message-ids"); errors.Is(err, ErrUnavailable) != isFailure {
			t.Errorf("status %d: got %v, want a failure: %t", status, err, isFailure)
		}
	}
}

func TestAProbeFallsBackToHead(t *testing.T) {
	for name, c := range map[string]struct {
		options, head    int // statuses; 0 drops the connection
		extensions       string
		isMissing, fails bool
	}{
		"dropped OPTIONS":       {0, 404, "message-ids", false, false},
		"failed OPTIONS":        {502, 404, "message-ids", false, false},
		"hidden extensions":     {502, 403, "", false, false},
		"no support":            {502, 404, "labels", true, false},
		"a refusal, no support": {405, 404, "labels", true, false},
		"a refusal, an outage":  {405, 502, "", false, true},
		"an outage":             {0, 0, "", false, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			proxy := roundTripFunc(func(r *http.Request) (*http.Response, error) {
				status := map[string]int{http.MethodOptions: c.options, http.MethodHead: c.head}[r.Method]
				if status == 0 {
					return nil, errors.New("connection reset")
				}
				res := respond(status, http.NoBody)
				if r.Method == http.MethodHead {
					res.Header.Set("Stream-Extensions", c.extensions)
				}
				return res, nil
			})
			client, err := New(Config{URL: "http://node.test", RetryTimeout: time.Second, HTTPClient: &http.Client{Transport: proxy}})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			isMissing, err := client.probeExtension(t.Context(), client.base+"s", "message-ids")
			if isMissing != c.isMissing || (err != nil) != c.fails {
				t.Errorf("%s: got %t, %v; want %+v", name, isMissing, err, c)
			}
		})
	}
}
