package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"mainstem/httpapi"
	"mainstem/stream"
)

// entries returns the streams and folders of all pages, and the positions between the pages.
func entries(t *testing.T, s http.Handler, query string, headers ...string) (names string, positions []string) {
	t.Helper()
	var all []string
	for next := ""; len(positions) < 20; positions = append(positions, next) {
		p := listed(t, s, query+"&after="+url.QueryEscape(next), headers...)
		if all, next = slices.Concat(all, p.names(), p.Prefixes), p.Next; next == "" {
			break
		}
	}
	slices.Sort(all)
	return strings.Join(all, " "), positions
}

func TestListingReturnsEachFolderOnce(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	for _, name := range []string{"a", "a/", "a/1", "a/b/1", "a/b/~", "a/~~", "a0", "b%2Fc", "c//d", "gone/1"} {
		do(s, "PUT", base+name, "").want(t, 201)
	}
	do(s, "PUT", base+"fork", "", "Stream-Forked-From", base+"gone/1").want(t, 201)
	do(s, "DELETE", base+"gone/1", "").want(t, 204)
	for prefix, want := range map[string]string{
		"": "a a/ a0 b%2Fc c/ fork", "a": "a a/ a0", "a/": "a/ a/1 a/b/ a/~~", "c/": "c//", "x": "",
	} {
		for limit := 1; limit < 8; limit++ {
			if got, _ := entries(t, s, fmt.Sprintf("delimiter=/&prefix=%s&limit=%d", prefix, limit)); got != want {
				t.Fatalf("prefix %q, limit %d: got %q, want %q", prefix, limit, got, want)
			}
		}
	}
	for _, query := range []string{"delimiter=", "delimiter=-", "delimiter=/&delimiter=/", "actions=1", "name=",
		"name=a/../b", "name=a&name=b", "name=a&prefix=b", "forked_from=", "name=" + strings.Repeat("a", 1025)} {
		if a := do(s, "GET", "/v1/streams?"+query, ""); a.status != 400 && a.status != 414 {
			t.Fatalf("%s: got %d, want a rejection", query, a.status)
		}
	}
}

func TestListingHidesFoldersAndSourcesWithoutPermission(t *testing.T) {
	n := newNode(t)
	commands := []stream.Command{create("hidden/1", "text/plain", "")}
	for i := range 10_010 { // more than one request reads
		commands = append(commands, create(stream.Name(fmt.Sprintf("big/hidden-%d", i)), "text/plain", ""))
	}
	n.apply(true, commands...)
	open := n.serve(httpapi.Config{})
	do(open, "PUT", base+"big/own", "", "Stream-Forked-From", base+"hidden/1").want(t, 201)
	if got, positions := entries(t, open, "delimiter=/"); got != "big/ hidden/" || len(positions) > 0 {
		t.Fatalf("got %q with the positions %q, want both folders on one page", got, positions)
	}
	if got, _ := entries(t, open, "forked_from=hidden/1"); got != "big/own" {
		t.Fatalf("got the forks %q, want big/own", got)
	}
	clients, key := authenticatorWith(t, []string{"read"}, "*/own")
	s := n.serve(httpapi.Config{Authenticator: clients})
	for query, want := range map[string]string{
		"delimiter=/&limit=1": "big/", "delimiter=/&prefix=hid": "", "forked_from=hidden/1": "",
	} {
		got, positions := entries(t, s, query, "Authorization", key)
		if got != want || strings.Contains(fmt.Sprint(positions), "hidden") {
			t.Fatalf("%s: got %q with the positions %q, want %q", query, got, positions, want)
		}
	}
	do(s, "GET", "/v1/streams?name=big/own", "").want(t, 401)
	do(s, "GET", "/v1/streams?name=hidden/1", "", "Authorization", key).want(t, 404)
	do(s, "POST", base+"__ds/subscriptions/s/wake", "", "Authorization", key).want(t, 403)
	got := do(s, "GET", "/v1/streams?name=big/own", "", "Authorization", key).text()
	if !strings.Contains(got, `"producers":null,"subscriptions":null`) || strings.Contains(got, "hidden") {
		t.Fatalf("a reader got %s", got)
	}
}

func TestDetailsHaveARecentOffsetAndLimitedProducers(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	do(s, "PUT", base+"source", "", "Content-Type", "text/plain").want(t, 201)
	for i := range 1001 {
		do(s, "POST", base+"source", strings.Repeat("x", 100), "Content-Type", "text/plain",
			"Producer-Id", fmt.Sprint(i), "Producer-Epoch", "0", "Producer-Seq", "0").want(t, 200)
	}
	do(s, "PUT", base+"fork", "", "Stream-Forked-From", base+"source").want(t, 201)
	do(s, "GET", "/v1/streams?name=sou", "").want(t, 404)
	for name, want := range map[string]int{"source": 1000, "fork": 0} {
		var d struct {
			Producers []any
			More      bool   `json:"more_producers"`
			Recent    string `json:"recent_offset"`
		}
		err := json.Unmarshal([]byte(do(s, "GET", "/v1/streams?name="+name, "").text()), &d)
		if err != nil || len(d.Producers) != want || d.More != (want > 0) {
			t.Fatalf("%s: got %d producers, more: %v, %v; want %d", name, len(d.Producers), d.More, err, want)
		}
		if got := len(do(s, "GET", base+name+"?offset="+d.Recent, "").text()); got != 65_600 {
			t.Fatalf("%s: got %d bytes after the recent offset, want 65600", name, got)
		}
	}
}
