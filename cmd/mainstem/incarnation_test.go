package main

import (
	"net/http"
	"testing"
)

func TestHeadOfACurrentNodeHasTheIncarnation(t *testing.T) {
	_, base := dev(t)
	if _, errs, code := runWith(t, []string{"STREAM_URL=" + base}, "stream", "create", "s"); code != 0 {
		t.Fatal(errs)
	}
	res, err := http.Head(base + "/s")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.Header.Get("Stream-Incarnation") == "" {
		t.Fatalf("got %s with %v", res.Status, res.Header)
	}
}
