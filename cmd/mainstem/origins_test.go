package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"mainstem/test/harness"
)

func TestOnlyWritesOfForeignPagesAreRefusedWithAKey(t *testing.T) {
	harness.InDirWith(t, map[string]string{"origins.toml": "[http]\ncors_origins = []\n"})
	_, base := devWith(t, []string{keyVariable + oneKey}, "--storage-mode=memory", "--config=origins.toml")
	root := strings.TrimSuffix(base, "/v1/stream")
	send := func(method, path, body string, headers ...string) (*http.Response, string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, root+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header = harness.Headers(append(headers, "Content-Type", "application/json", "Authorization", "Bearer "+oneKey)...)
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		return res, string(text)
	}
	send("PUT", "/v1/stream/news", "[1]", "Stream-Closed", "true")
	page := []string{"Origin", "https://blog.example", "Sec-Fetch-Site", "cross-site"}
	single, _ := send("GET", "/v1/stream/news?ticket=new", "", page...)
	parts := `[{"stream":"news","offset":"-1","ticket":"` + single.Header.Get("Stream-Ticket") + `"}]`
	res, text := send("POST", "/v1/reads", parts, page...)
	if res.Header.Get("Access-Control-Allow-Origin") != "" || !strings.Contains(text, "data:[1]") {
		t.Fatalf("got %s: %s", res.Status, text)
	}
	for _, path := range []string{"/v1/appends", "/v1/stream/v1/reads", "/v1/%72eads", "/v1/cluster/transfer"} {
		if res, text := send("POST", path, parts, page...); !strings.Contains(text, "FOREIGN_ORIGIN") {
			t.Errorf("%s: got %s: %s", path, res.Status, text)
		}
	}
}
