package httpapi_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/internal/namewatch"
	"mainstem/stream"
)

// folderView applies the events of a folder like a client.
type folderView struct {
	t        *testing.T
	response *response
	read     int
	entries  map[string]string // JSON by name
}

func followFolder(t *testing.T, s *httpapi.Server, query string, headers ...string) *folderView {
	t.Helper()
	r, cancel := start(s, "GET", "/v1/streams?live=sse&"+query, headers...)
	t.Cleanup(cancel)
	synctest.Wait()
	r.want(t, 200, "Content-Type", "text/event-stream")
	return &folderView{t: t, response: r}
}

func entryName(entry []byte) string {
	var e struct{ Name string }
	_ = json.Unmarshal(entry, &e)
	return e.Name
}

func entriesOf(t *testing.T, listing string) map[string]string {
	t.Helper()
	var p struct {
		Streams  []json.RawMessage
		Prefixes []string
	}
	if err := json.Unmarshal([]byte(listing), &p); err != nil {
		t.Fatal(err)
	}
	entries := map[string]string{}
	for _, entry := range p.Streams {
		entries[entryName(entry)] = string(entry)
	}
	for _, folder := range p.Prefixes {
		entries[folder] = `{"name":"` + folder + `"}`
	}
	return entries
}

// update waits for the next events, applies them, and returns their types and names.
func (v *folderView) update() (events []string) {
	time.Sleep(1100 * time.Millisecond)
	synctest.Wait()
	all, kind := v.response.text(), ""
	for line := range strings.SplitSeq(all[v.read:], "\n") {
		switch field, value, _ := strings.Cut(line, ": "); {
		case field == "event":
			kind = value
		case field != "data":
		case kind == "listing":
			v.entries, events = entriesOf(v.t, value), append(events, kind)
		default:
			name := entryName([]byte(value))
			if v.entries[name], events = value, append(events, kind+" "+name); kind == "deleted" {
				delete(v.entries, name)
			}
		}
	}
	v.read = len(all)
	return events
}

func (v *folderView) want(events ...string) {
	v.t.Helper()
	if got := v.update(); !slices.Equal(got, events) {
		v.t.Fatalf("got the events %q, want %q", got, events)
	}
}

func TestFolderEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, create("users/42/a", text, "x"), withTTL(create("users/42/ttl", text, ""), 10))
		v := followFolder(t, n.serve(httpapi.Config{}), "prefix=users/42/")
		n.apply(true, create("users/42/first", text, ""))
		synctest.Wait()
		if !strings.Contains(v.response.text(), "users/42/first") {
			t.Fatal("the first change has waited for a pause")
		}
		for range 50 { // within the pause after its event
			n.apply(true, appendTo("users/42/a", text, "y"))
		}
		v.want("listing", "stream users/42/first", "stream users/42/a")
		if entry := v.entries["users/42/a"]; !strings.Contains(entry, `"size_bytes":51`) {
			t.Errorf("the merged entry is %s", entry)
		}
		n.apply(true, stream.Touch{Name: "users/42/ttl"}, create("users/4/a", text, ""), create("users/421/a", text, ""))
		v.want()
		n.apply(true, stream.Append{Name: "users/42/a", Close: true})
		v.want("stream users/42/a")
		n.apply(true, stream.Create{Name: "fork", Fork: &stream.Fork{Source: "users/42/a"}}, stream.Delete{Name: "users/42/a"})
		v.want("deleted users/42/a")
		time.Sleep(10 * time.Second)
		n.log.submit(stream.Expire{Name: "users/42/ttl"}, n.now())
		v.want("deleted users/42/ttl")
		if time.Sleep(time.Minute); !v.response.ended() || !strings.Contains(v.response.text(), "\n:") {
			t.Errorf("the connection has not ended, or has no keep-alive: %q", v.response.text())
		}
	})
}

func TestFolderEventsLeadToTheListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, random := newNode(t), rand.New(rand.NewPCG(1, 2))
		authenticator, key := authenticatorWith(t, []string{"read"}, "u/*", "u/*/0", "u/1/**")
		s := n.serve(httpapi.Config{Authenticator: authenticator, SSEReconnectInterval: time.Hour})
		views := map[string]*folderView{}
		for round := range 30 {
			for range 8 {
				name := stream.Name(fmt.Sprintf([]string{"u/%[1]d", "u/%d/%d", "v/%d/%d"}[random.IntN(3)], random.IntN(3), random.IntN(2)))
				n.log.submit([]stream.Command{
					create(name, text, "x"), appendTo(name, text, "y"), stream.Append{Name: name, Close: true}, stream.Delete{Name: name},
				}[random.IntN(4)], n.now())
			}
			queries := []string{
				"prefix=u/", "prefix=u/&delimiter=/", "actions=true", "prefix=u/1",
				"closed_or_label=a", "prefix=u/&delimiter=/&closed_or_label=a",
			}
			if round < len(queries) {
				views[queries[round]] = followFolder(t, s, queries[round], "Authorization", key)
			}
			for query, v := range views {
				v.update()
				if want := entriesOf(t, do(s, "GET", "/v1/streams?"+query, "", "Authorization", key).text()); !maps.Equal(v.entries, want) {
					t.Fatalf("round %d, %s: the events give\n%v\nand the listing is\n%v", round, query, v.entries, want)
				}
				if all := v.response.text(); strings.Contains(all, "v/") || strings.Contains(all, "u/2/1") {
					t.Fatalf("%s: the events name an unreadable stream: %s", query, all)
				}
			}
		}
	})
}

func TestFolderEventsOmitOpenStreamsWithoutTheLabel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(httpapi.Config{})
		defer run(s)()
		n.apply(true, create("held", text, ""), create("left", text, ""), stream.Append{Name: "left", Close: true},
			stream.Create{Name: "paused", Labels: "paused=true"})
		if got := listed(t, s, "closed_or_label=paused").names(); !slices.Equal(got, []string{"left", "paused"}) {
			t.Fatalf("got %q, want left and paused", got)
		}
		v, firstPage := followFolder(t, s, "closed_or_label=paused"), followFolder(t, s, "closed_or_label=paused&limit=1")
		v.want("listing")
		firstPage.want("listing")
		n.apply(true, create("brief", text, ""), appendTo("held", text, "x"))
		v.want()
		n.apply(true, stream.Delete{Name: "brief"})
		v.want()
		n.apply(true, stream.Append{Name: "held", Close: true})
		v.want("stream held")
		n.apply(true, stream.Delete{Name: "held"}, create("held", text, ""))
		v.want("deleted held")
		n.apply(true, appendTo("held", text, "x"))
		v.want()
		do(s, "PATCH", base+"paused", "", labelsHeader, "paused=").want(t, 204)
		v.want("deleted paused")
		firstPage.want("stream held", "deleted held", "deleted paused") // The client has paused from its second page.
	})
}

func TestFolderEventsReportDeletionsOfMoreStreamsThanTheNodeRemembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(httpapi.Config{})
		early := followFolder(t, s, "closed_or_label=a")
		var creates, deletes []stream.Command
		for i := range 1025 {
			name := stream.Name(fmt.Sprint("s", i))
			creates, deletes = append(creates, stream.Create{Name: name, Labels: "a=b"}), append(deletes, stream.Delete{Name: name})
		}
		n.apply(true, creates...)
		early.update()
		late := followFolder(t, s, "closed_or_label=a")
		n.apply(true, deletes...)
		for _, v := range []*folderView{early, late} {
			if v.update(); len(v.entries) != 0 {
				t.Errorf("the client still has %d streams", len(v.entries))
			}
		}
	})
}

func TestTooManyChangesOfAFolderCauseAListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		v := followFolder(t, n.serve(httpapi.Config{}), "prefix=a/")
		n.apply(true, create("a/first", text, ""))
		synctest.Wait()
		for i := range namewatch.NamesMax + 1 { // within the pause after the first event
			n.apply(true, create(stream.Name(fmt.Sprint("a/", i)), text, ""))
		}
		if v.want("listing", "stream a/first", "listing"); len(v.entries) != namewatch.NamesMax+2 {
			t.Errorf("the client has %d streams", len(v.entries))
		}
	})
}

func TestLimitsOfFolderReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := n.serve(httpapi.Config{FolderReadersMax: 1})
		for _, query := range []string{"live=long-poll", "live=sse&after=a", "live=sse&name=a", "live=sse&usage=true", "live=sse&limit=10001"} {
			do(s, "GET", "/v1/streams?"+query, "").want(t, 400)
		}
		do(s, "HEAD", "/v1/streams?live=sse", "").want(t, 200)
		v := followFolder(t, s, "prefix=a/")
		do(s, "GET", "/v1/streams?live=sse", "").want(t, 429)
		v.response.mu.Lock()
		v.response.blocked = true
		v.response.mu.Unlock()
		n.apply(true, create("a/1", text, ""))
		if v.update(); !v.response.ended() {
			t.Fatal("the connection of a blocked client remains")
		}
		v = followFolder(t, s, "prefix=a/")
		s.Drain(0)
		if v.update(); !v.response.ended() {
			t.Error("the connection remains on a server that drains")
		}
	})
}
