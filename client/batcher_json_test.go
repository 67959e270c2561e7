package client

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/go-faster/jx"

	"mainstem/internal/jsonfields"
)

func TestAPartHasTheValuesOfItsHeaders(t *testing.T) {
	const body = "\"\\\x00\n<ä😀\u2028"
	options := AppendOptions{ContentType: `text/plain; a="b"`, ID: `a "b"`, Create: true, TTL: time.Minute,
		Producer: &Producer{ID: `p"\`, Epoch: 3}}
	var w jx.Writer
	(&part{stream: "a%2Fb", ticket: "*t", options: &options, body: []byte(body)}).encode(&w)
	var got map[string]any
	if err := json.Unmarshal(w.Buf, &got); err != nil {
		t.Fatal(err)
	}
	h := options.header()
	want := map[string]any{"stream": "a%2Fb", "ticket": "*t", "body": body, "content_type": h.Get("Content-Type"),
		"message_id": h.Get("Stream-Message-Id"), "create": h.Get("Stream-Create"), "producer_id": h.Get("Producer-Id"),
		"producer_epoch": 3.0, "producer_seq": 0.0}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestPartResultsCanHaveUnknownFields(t *testing.T) {
	var got partResults
	err := jsonfields.Parse([]byte(`{"new":[],"results":[{"status":200,"next_offset":"o","next_index":0,"duplicate":"true","new":{}},`+
		`{"status":409,"problem":{"status":409,"reason":"R","detail":"d"}}]}`), &got)
	want := partResults{{Status: 200, NextOffset: "o", NextIndex: new(uint64), Duplicate: "true"},
		{Status: 409, Problem: partProblem{Reason: "R", Detail: "d"}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v and %v, want %+v", got, err, want)
	}
}
