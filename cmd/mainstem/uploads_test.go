package main

import (
	"bytes"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"mainstem/test/tiers"
)

// The bodies need ten times the memory, and share the window of one connection.
func TestUploadsOverHTTP2WaitForEachOther(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--storage-mode=memory", "--http-versions=http1,h2c", "--max-body-bytes=2MiB", "--max-in-flight-bytes=4MiB")
	transport := &http.Transport{Protocols: new(http.Protocols), MaxConnsPerHost: 1}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	data := make([]byte, 1<<20)
	var uploads sync.WaitGroup
	for i := range 40 {
		uploads.Go(func() {
			r, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, fmt.Sprint(base, "/", i), bytes.NewReader(data))
			res, err := transport.RoundTrip(r)
			if err != nil {
				t.Error(err)
				return
			}
			defer res.Body.Close()
			if res.StatusCode != http.StatusCreated || res.ProtoMajor != 2 {
				t.Errorf("upload %d: got %s %s", i, res.Proto, res.Status)
			}
		})
	}
	uploads.Wait()
}
