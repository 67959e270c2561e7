package public

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/embed"
	"mainstem/httpapi"
)

func TestClientFollowsAStreamThatAnAppendCreates(t *testing.T) {
	n := open(t, embed.Config{InMemory: true, HTTP: httpapi.Config{LongPollTimeout: time.Millisecond,
		Rules: []httpapi.StreamRule{{Pattern: "runs/*", CreateOnAppend: true, WaitForCreation: true}}}})
	server := httptest.NewServer(n)
	defer server.Close()
	c, err := client.New(client.Config{URL: server.URL + "/v1/stream"})
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range c.Follow(t.Context(), "other", client.Start) {
		if err == nil {
			t.Fatal("a stream without a rule was awaited")
		}
	}
	for chunk, err := range c.Follow(t.Context(), "runs/1", client.Start) {
		if err != nil || len(chunk.Data) > 0 {
			if string(chunk.Data) != "first" {
				t.Fatalf("got %q, %v; want the first append", chunk.Data, err)
			}
			break
		}
		ask(t, n, http.MethodPost, "/v1/stream/runs/1", "first", http.StatusNoContent)
	}
}
