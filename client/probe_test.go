package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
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
		if _, err := c.probeExtension(t.Context(), c.base+"any", "consumers"); errors.Is(err, ErrUnavailable) != isFailure {
			t.Errorf("status %d: got %v, want a failure: %t", status, err, isFailure)
		}
		if got := c.lacks(t.Context(), c.base+"any", "consumers"); got != isFailure {
			t.Errorf("status %d: got lacks %t, want %t", status, got, isFailure)
		}
	}
}
