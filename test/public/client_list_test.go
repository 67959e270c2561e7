package public

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"mainstem/client"
)

func TestListFindsTheMountPoint(t *testing.T) {
	for base, mount := range map[string]string{
		"/v1/stream": "", "/streams": "", "/v1/streams": "", "/custom": "", "/custom/streams": "",
		"/app/v1/stream": "/app", "/app/streams": "/app", "/app/v1/streams/": "/app",
	} {
		mux := http.NewServeMux()
		mux.HandleFunc(mount+"/v1/streams", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"streams":[{}]}`)
		})
		server := httptest.NewServer(mux)
		t.Cleanup(server.Close)
		c, err := client.New(client.Config{URL: server.URL + base})
		if err != nil {
			t.Fatal(err)
		}
		for _, err := range c.List(t.Context(), "", 0) {
			if err != nil {
				t.Fatalf("%s: %v", base, err)
			}
		}
	}
}
