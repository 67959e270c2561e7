package httpapi_test

import (
	"slices"
	"strings"
	"testing"

	"mainstem/httpapi"
)

const oneID, manyIDs, duplicate = "Stream-Message-Id", "Stream-Message-Ids", "Stream-Duplicate"

func TestInvalidMessageIDsStoreNothing(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	write := textWriter(s)
	write("PUT", "a", 1, oneID, "x").want(t, 400)
	write("PUT", "a", 0).want(t, 201)
	for says, headers := range map[string][]string{
		"is empty":         {oneID, ""},
		"ID is empty":      {manyIDs, "a=2,"},
		"1024 bytes":       {oneID, strings.Repeat("x", 1025)},
		"%25":              {oneID, "100%"},
		"only one":         {oneID, "a", manyIDs, "a=2"},
		"positive count":   {manyIDs, "a=2,b=0"},
		"counts 3 bytes":   {manyIDs, "a=2,b=1"},
		"more than 256":    {manyIDs, strings.Repeat("a=1,", 256) + "a=1"},
		"producer headers": {oneID, "a", "Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0"},
	} {
		if r := write("POST", "a", 2, headers...); r.status != 400 || !strings.Contains(r.text(), says) {
			t.Errorf("got %d %s, want 400 with %q", r.status, r.text(), says)
		}
	}
	write("POST", "a", 0, oneID, "a", "Stream-Closed", "true").want(t, 400)
	write("POST", "a", 1, oneID, strings.Repeat("%20", 1024)).want(t, 204, duplicate, "false", "Stream-Next-Index", "1")
}

func TestADuplicateSucceedsInAFullFolder(t *testing.T) {
	write := textWriter(newNode(t).serve(httpapi.Config{
		Quotas: []httpapi.FolderQuota{{Folders: "users/*/", BytesMax: 5000}},
		Rules:  []httpapi.StreamRule{{Pattern: "users/**", CreateOnAppend: true}},
	}))
	write("POST", "users/bob/a", 4000, oneID, "a,=").want(t, 204, duplicate, "false")
	write("POST", "users/bob/a", 4000, manyIDs, "a%2C%3D=4000").want(t, 204, duplicate, "true")
	wantQuotaExceeded(t, write("POST", "users/bob/a", 4000, oneID, "b"), "users/bob/")
}

func TestBatchedAppendsAreDeduplicated(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	write := textWriter(s)
	write("PUT", "a", 0).want(t, 201)
	ticket := write("POST", "a", 1, oneID, "1", "Stream-Ticket", "new").header.Get("Stream-Ticket")
	p := part{"stream": "a", "ticket": ticket, "content_type": "text/plain", "body": "abbc", "message_ids": "1=1,2=2,2=1"}
	got := share(t, s, []part{p, p, partWith(p, "message_ids", nil), partWith(p, "message_ids", "")})
	if want := []string{"204", "204", "400 MALFORMED", "400 MALFORMED"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := do(s, "GET", base+"a", "").text(); got != "xbb" {
		t.Errorf("got %q, want xbb", got)
	}
}
