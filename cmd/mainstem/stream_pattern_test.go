package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestAPatternWithSinceReadsNoIdleStream(t *testing.T) {
	_, base := dev(t, "--storage-mode=memory")
	must(t, base, "", "appended", "append", "a/idle", "--create", "--content-type=json", "9")
	timedStreams(t, base)
	must(t, base, "", "", "fork", "a/json", "a/fork") // It has no append of its own.
	last := strings.Split(must(t, base, "", "", "read", "a/json", "--long", "-n", "1"), "\t")[2]
	if _, err := time.Parse(time.RFC3339, last); err != nil {
		t.Fatal(err)
	}

	node, err := url.Parse(base)
	if err != nil {
		t.Fatal(err)
	}
	var idleReads atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: node.Scheme, Host: node.Host})
	counter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/a/idle") {
			idleReads.Add(1)
		}
		proxy.ServeHTTP(w, r)
	}))
	defer counter.Close()

	got := must(t, counter.URL+node.Path, "", "", "read", "--pattern=a/*", "--since", last)
	if strings.Count(got, "a/json\t") != 2 || strings.Count(got, "a/fork\t") != 2 || idleReads.Load() != 0 {
		t.Errorf("got %q after %d reads of the idle stream, want the last append twice, and no such read", got, idleReads.Load())
	}
	if got := must(t, counter.URL+node.Path, "", "", "read", "--pattern=a/*"); !strings.Contains(got, "a/idle\t") || idleReads.Load() == 0 {
		t.Errorf("without --since, got %q after %d reads of the idle stream", got, idleReads.Load())
	}
}
