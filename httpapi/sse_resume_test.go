package httpapi_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/httpapi"
)

func TestLastEventIDOverridesTheOffset(t *testing.T) {
	n := newNode(t)
	first := n.apply(true, create("s", text, "one")).String()
	last := appendTo("s", text, "two")
	last.Close = true
	end := n.apply(true, last).String()
	s := n.serve(httpapi.Config{})
	for _, offset := range []string{"-1", "now", end} {
		url := "/v1/stream/s?live=sse&offset=" + offset
		got := do(s, http.MethodGet, url, "", "Last-Event-ID", first).text()
		if want := "retry: 500\nid: " + end + "\nevent: data\ndata:two\n\n"; !strings.HasPrefix(got, want) {
			t.Fatalf("got %q, want the prefix %q", got, want)
		}
		do(s, http.MethodGet, url, "", "Last-Event-ID", end).want(t, 204, "Cache-Control", "no-store")
		for _, invalid := range []string{"-1", "now", first + "0", strings.Repeat("9", 10000)} {
			do(s, http.MethodGet, url, "", "Last-Event-ID", invalid).want(t, 400)
		}
	}
	if got := do(s, http.MethodGet, "/v1/stream/s?offset=-1", "", "Last-Event-ID", first).text(); got != "onetwo" {
		t.Fatalf("a catch-up read returned %q, want all data", got)
	}
}

func TestSSEOverTLSHasSmallEventsAndNoChunks(t *testing.T) {
	n := newNode(t)
	web := httptest.NewTLSServer(n.serve(httpapi.Config{}))
	defer web.Close()
	lines := strings.Repeat("\n", 1000)
	n.apply(true, create("text", text, lines), create("binary", "image/png", lines))
	for i := range 100 {
		a, b := appendTo("text", text, lines), appendTo("binary", "image/png", lines)
		a.Close, b.Close = i == 99, i == 99
		n.apply(true, a, b)
	}
	for _, name := range []string{"text", "binary"} {
		res, err := web.Client().Get(web.URL + "/v1/stream/" + name + "?live=sse&offset=-1")
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.TransferEncoding != nil || !res.Close || len(body) < 101*len(lines) {
			t.Fatalf("%s: %d bytes, %v, encoding %q, close %v", name, len(body), err, res.TransferEncoding, res.Close)
		}
		for events := range strings.SplitAfterSeq(string(body), "}\n\n") {
			if len(events) >= 64<<10 {
				t.Fatalf("%s: got events of %d bytes, want less than 64 KiB", name, len(events))
			}
		}
	}
}
