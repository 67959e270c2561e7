package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

type page struct {
	Streams []struct {
		Name, ContentType, NextOffset, CreatedAt, ExpiresAt, ForkedFrom string
		Closed                                                          bool
		TTLSeconds                                                      *int
		SizeBytes                                                       int
		LastWriteAt                                                     string
	}
	Prefixes []string
	Next     string
}

func (p page) names() (names []string) {
	for _, s := range p.Streams {
		names = append(names, s.Name)
	}
	return names
}

func listed(t *testing.T, s http.Handler, query string, headers ...string) (p page) {
	t.Helper()
	a := do(s, "GET", "/v1/streams?"+query, "", headers...)
	a.want(t, 200, "Content-Type", "application/json", "Cache-Control", "no-store")
	// The names of the members contain underscores.
	if err := json.Unmarshal([]byte(strings.ReplaceAll(a.text(), "_", "")), &p); err != nil {
		t.Fatal(err)
	}
	next := struct{ Next *string }{&p.Next} // The value must keep its underscores.
	if err := json.Unmarshal([]byte(a.text()), &next); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestListingReturnsEachStreamOnce(t *testing.T) {
	n := newNode(t)
	s := n.serve(httpapi.Config{})
	var want []string
	for i := range 25 {
		name := fmt.Sprintf("logs/%02d", i)
		do(s, "PUT", base+name, "x", "Content-Type", "text/plain").want(t, 201)
		want = append(want, name)
	}
	for _, other := range []string{"log", "logt", "a", "zz", "logs%2F00"} {
		do(s, "PUT", base+other, "").want(t, 201)
	}
	for limit := range 30 {
		var got []string
		next, pages := "", 0
		for {
			p := listed(t, s, fmt.Sprintf("prefix=logs/&limit=%d&after=%s", limit+1, next))
			got = append(got, p.names()...)
			if pages++; len(p.Streams) > limit+1 || pages > 26 {
				t.Fatalf("limit %d: page %d has %d streams", limit+1, pages, len(p.Streams))
			}
			if next = p.Next; next == "" {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("limit %d: got %v", limit+1, got)
		}
	}
	if got := listed(t, s, "").names(); len(got) != 30 {
		t.Errorf("without a prefix: %v", got)
	}
	// The prefix can have any spelling.
	if got := listed(t, s, "prefix=logs%252f").names(); !slices.Equal(got, []string{"logs%2F00"}) {
		t.Errorf("an escaped slash: %v", got)
	}
}

func TestListingDescribesStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(httpapi.Config{})
		do(s, "PUT", base+"a", "[1]", "Content-Type", "application/json", "Stream-TTL", "60", "Stream-Closed", "true").want(t, 201)
		do(s, "PUT", base+"b", "", "Stream-Expires-At", "2100-01-01T00:00:00Z").want(t, 201)
		do(s, "PUT", base+"f", "", "Stream-Forked-From", base+"a").want(t, 201)
		do(s, "DELETE", base+"a", "").want(t, 204)
		p := listed(t, s, "")
		if got := p.names(); !slices.Equal(got, []string{"b", "f"}) { // Stream a was deleted and is kept for f.
			t.Fatalf("the listing contains %v", got)
		}
		b, f := p.Streams[0], p.Streams[1]
		if b.ContentType != "application/octet-stream" ||
			b.NextOffset != strings.ReplaceAll(stream.Offset{Incarnation: 2}.String(), "_", "") ||
			b.Closed || b.CreatedAt != "2000-01-01T00:00:00Z" || b.ExpiresAt != "2100-01-01T00:00:00Z" ||
			b.TTLSeconds != nil || b.ForkedFrom != "" {
			t.Errorf("b is %+v", b)
		}
		if f.ContentType != "application/json" || f.ForkedFrom != "a" || f.TTLSeconds == nil || *f.TTLSeconds != 60 || f.Closed {
			t.Errorf("f is %+v", f)
		}
	})
}

func TestListingContainsOnlyReadableStreams(t *testing.T) {
	n := newNode(t)
	all := n.serve(httpapi.Config{})
	for _, name := range []string{"a/1", "a/2", "b/1", "c"} {
		do(all, "PUT", base+name, "").want(t, 201)
	}
	authenticator, key := authenticatorWith(t, []string{"read"}, "a/*", "c")
	s := n.serve(httpapi.Config{Authenticator: authenticator})
	if got := listed(t, s, "", "Authorization", key).names(); !slices.Equal(got, []string{"a/1", "a/2", "c"}) {
		t.Errorf("the listing contains %v", got)
	}
	if p := listed(t, s, "prefix=b", "Authorization", key); len(p.Streams) != 0 || p.Next != "" {
		t.Errorf("the listing of unreadable streams is %+v", p)
	}
	do(s, "GET", "/v1/streams", "").want(t, 401)
	for scope, want := range map[string]int{"append": 403, "create": 403, "delete": 403, "admin": 200} {
		authenticator, key := authenticatorWith(t, []string{scope}, "**")
		do(n.serve(httpapi.Config{Authenticator: authenticator}), "GET", "/v1/streams", "", "Authorization", key).want(t, want)
	}
}

// Behind a wildcard, streams that the client cannot read are scanned too, so a page may be empty.
func TestListingScansALimitedNumberOfStreams(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n := newNode(t)
	for i := range 10_005 {
		n.apply(true, create(stream.Name(fmt.Sprintf("a/%05d", i)), text, ""))
	}
	n.apply(true, create("b", text, ""))
	authenticator, key := authenticatorWith(t, []string{"read"}, "**/b")
	s := n.serve(httpapi.Config{Authenticator: authenticator})
	first := listed(t, s, "", "Authorization", key)
	if len(first.Streams) != 0 || first.Next == "" || strings.Contains(first.Next, "a/") {
		t.Fatalf("the first page is %+v", first)
	}
	got := listed(t, s, "after="+url.QueryEscape(first.Next), "Authorization", key)
	if !slices.Equal(got.names(), []string{"b"}) || got.Next != "" {
		t.Fatalf("the second page is %+v", got)
	}
	do(s, "GET", "/v1/streams?after="+url.QueryEscape(first.Next+"A"), "", "Authorization", key).want(t, 400)
	withOtherSecret := n.serve(httpapi.Config{Authenticator: authenticator})
	do(withOtherSecret, "GET", "/v1/streams?after="+url.QueryEscape(first.Next), "", "Authorization", key).want(t, 400)
	secret := func() string { return "shared" }
	cfg := httpapi.Config{Authenticator: authenticator, ListingSecret: secret}
	one, other := n.serve(cfg), n.serve(cfg)
	first = listed(t, one, "", "Authorization", key)
	if got := listed(t, other, "after="+url.QueryEscape(first.Next), "Authorization", key); !slices.Equal(got.names(),
		[]string{"b"}) {
		t.Fatalf("the second page of another node is %+v", got)
	}
}

func TestListingHidesUnreadableForkSources(t *testing.T) {
	n := newNode(t)
	all := n.serve(httpapi.Config{})
	do(all, "PUT", base+"secret", "").want(t, 201)
	do(all, "PUT", base+"a/open", "").want(t, 201)
	do(all, "PUT", base+"a/1", "", "Stream-Forked-From", base+"secret").want(t, 201)
	do(all, "PUT", base+"a/2", "", "Stream-Forked-From", base+"a/open").want(t, 201)
	authenticator, key := authenticatorWith(t, []string{"read"}, "a/*")
	got := listed(t, n.serve(httpapi.Config{Authenticator: authenticator}), "", "Authorization", key)
	if len(got.Streams) != 3 || got.Streams[0].ForkedFrom != "" || got.Streams[1].ForkedFrom != "a/open" {
		t.Errorf("got %+v", got.Streams)
	}
}

func TestListingIsCurrentByDefault(t *testing.T) {
	n := newLaggingNode(t)
	n.apply(false, create("a", text, ""))
	s := n.serve(httpapi.Config{})
	local := do(s, "GET", "/v1/streams", "", "Stream-Read-Consistency", "local")
	local.want(t, 200)
	if strings.Contains(local.text(), `"a"`) || local.Header().Get("Stream-Staleness") == "" {
		t.Fatalf("the local listing is %s, %v", local.text(), local.Header())
	}
	if got := listed(t, s, "").names(); !slices.Equal(got, []string{"a"}) {
		t.Fatalf("the listing contains %v", got)
	}
}

func TestInvalidListingQueriesAreRejected(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	for _, query := range []string{
		"limit=0", "limit=1001", "limit=x", "limit=", "limit=1&limit=2", "prefix=a&prefix=b", "prefix=%25", "after=%zz",
		"prefix=" + strings.Repeat("x", 1025),
	} {
		if a := do(s, "GET", "/v1/streams?"+query, ""); a.status != 400 && a.status != 414 {
			t.Errorf("%.40s: got %d", query, a.status)
		}
	}
	do(s, "POST", "/v1/streams", "").want(t, 405)
}

// The path of the listing does not depend on the base path.
func TestTheListingPathIsNotAStream(t *testing.T) {
	n := newNode(t)
	mounted := http.StripPrefix("/outer", n.serve(httpapi.Config{BasePath: "/v1/stream"}))
	do(mounted, "PUT", "/outer/v1/stream/s", "").want(t, 201)
	do(mounted, "PUT", "/outer/v1/streams/s", "").want(t, 200) // an alias of the same stream
	do(mounted, "PUT", "/outer/v1/streams", "").want(t, 405)
	if got := do(mounted, "GET", "/outer/v1/streams", ""); got.status != 200 || !strings.Contains(got.text(), `"name":"s"`) {
		t.Fatalf("got %d %s", got.status, got.text())
	}
	for _, path := range []string{"/v1/streams", "/v1"} {
		if _, err := httpapi.New(httpapi.Config{BasePath: path}, n, n, n); err == nil {
			t.Errorf("the base path %s hides the listing", path)
		}
	}
}

func TestListingHasSizesAndLastWrites(t *testing.T) {
	n, now := newNode(t), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	n.now = func() time.Time { return now }
	s := n.serve(httpapi.Config{})
	first := do(s, "PUT", base+"a", "12", "Content-Type", "text/plain")
	now = now.Add(time.Minute)
	do(s, "POST", base+"a", "345", "Content-Type", "text/plain").want(t, 204)
	now = now.Add(time.Minute)
	do(s, "PUT", base+"empty", "").want(t, 201)
	do(s, "PUT", base+"fork", "", "Stream-Forked-From", base+"a").want(t, 201)
	do(s, "PATCH", base+"a", "", "Stream-Earliest-Offset", first.Header().Get("Stream-Next-Offset")).want(t, 204)
	streams := listed(t, s, "").Streams
	for i, want := range []string{"3 2030-01-01T00:01:00Z", "0 ", "5 "} {
		if got := fmt.Sprint(streams[i].SizeBytes, " ", streams[i].LastWriteAt); got != want {
			t.Errorf("%s: got %q, want %q", streams[i].Name, got, want)
		}
	}
}

func TestListingCountsTheRowsOfACompactedStream(t *testing.T) {
	n := newNode(t)
	s := n.serve(httpapi.Config{})
	do(s, "PUT", compactedPath, rowChange("a", "insert"), compactHeaders...).want(t, 201)
	do(s, "POST", compactedPath, rowChange("a", "update"), compactHeaders...).want(t, 204)
	n.apply(true, stream.Compact{Name: "a"})
	if got, want := listed(t, s, "").Streams[0].SizeBytes, len(rowChange("a", "update"))+1; got != want {
		t.Fatalf("got %d, want %d", got, want)
	}
}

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
	tiers.Require(t, tiers.CI)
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

func TestAListingHasTheTimeOfALargeAppend(t *testing.T) {
	n := newNode(t)
	n.now = func() time.Time { return time.UnixMilli(1_900_000_000_500) }
	n.apply(true, create("s", text, largeText))
	s, err := httpapi.New(httpapi.Config{}, n, n, n)
	if err != nil {
		t.Fatal(err)
	}
	if got := do(s, http.MethodGet, "/v1/streams", "").text(); !strings.Contains(got,
		`"last_write_at":"2030-03-17T17:46:40.5Z"`) {
		t.Fatalf("got %s", got)
	}
}
