package httpapi_test

import (
	"net/http"
	"testing"

	"mainstem/httpapi"
)

func TestAReadReturnsOnlyTheRequestedIndexes(t *testing.T) {
	_, s, offsets := newChat(t, httpapi.Config{})
	path := chatPath + "?offset=" + offsets[1]
	for indexes, want := range map[string]struct{ body, index, next, upToDate string }{
		"2-3":  {"[2]", "2", offsets[1], ""},
		"3-5":  {"[3,4]", "3", offsets[1], ""},
		"0-2":  {"[1]", "1", offsets[1], ""},
		"0-1":  {"[]", "1", offsets[1], ""},
		"2-99": {"[2,3,4,5]", "2", offsets[4], "true"},
		"8-9":  {"[]", "6", offsets[4], "true"},
	} {
		r := do(s, "GET", path+"&indexes="+indexes, "", "If-None-Match", "*")
		r.want(t, http.StatusOK, "Stream-Index", want.index, "Stream-Next-Offset", want.next, "Stream-Up-To-Date", want.upToDate,
			"Cache-Control", "no-store", "Etag", "")
		wantText(t, r, want.body)
	}
	wantText(t, do(s, "GET", path, ""), "[1,2,3,4,5]")
	for _, indexes := range []string{"", "2", "2-2", "-1-2", "1-x", "1-2&live=sse"} {
		do(s, "GET", path+"&indexes="+indexes, "").want(t, http.StatusBadRequest)
	}
}
