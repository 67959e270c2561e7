package httpapi_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// sseEvent is an event of an event stream.
type sseEvent struct{ kind, data string }

// controlEvent is the data of a control event.
type controlEvent struct {
	StreamNextOffset string
	StreamNextIndex  uint64
	StreamCursor     string
	UpToDate         bool
	StreamClosed     bool
}

// parseEvents parses an event stream according to the HTML standard.
func parseEvents(s string) (events []sseEvent) {
	s = strings.ReplaceAll(strings.ReplaceAll(s, "\r\n", "\n"), "\r", "\n")
	var e sseEvent
	var data []string
	for _, line := range strings.Split(s, "\n") {
		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case line == "":
			if data != nil {
				e.data = strings.Join(data, "\n")
				events = append(events, e)
			}
			e, data = sseEvent{}, nil
		case field == "event":
			e.kind = value
		case field == "data":
			data = append(data, value)
		case line == "retry: 500", field == "id" && len(value) == len(stream.Offset{}.String()):
		case field != "":
			events = append(events, sseEvent{"unexpected field", line})
		}
	}
	return events
}

// parseSSE returns the data events and the control events of a body. It checks that exactly one
// control event follows each data event. Only the event that reports the end of the stream may
// follow another control event.
func parseSSE(t testing.TB, body string) (data []string, controls []controlEvent) {
	t.Helper()
	before := ""
	for _, e := range parseEvents(body) {
		switch e.kind {
		case "data":
			if before == "data" {
				t.Fatalf("two data events in a row: %.300q", body)
			}
			data = append(data, e.data)
		case "control":
			var c controlEvent
			decoder := json.NewDecoder(strings.NewReader(e.data))
			decoder.DisallowUnknownFields()
			if err := decoder.Decode(&c); err != nil {
				t.Fatalf("control event %q: %v", e.data, err)
			}
			if before == "control" && !c.StreamClosed {
				t.Fatalf("two control events in a row: %.300q", body)
			}
			controls = append(controls, c)
		default:
			t.Fatalf("event %+v", e)
		}
		before = e.kind
	}
	if before == "data" {
		t.Fatalf("the last data event has no control event: %.300q", body)
	}
	return data, controls
}

func TestSSESendsAStreamToItsEnd(t *testing.T) { withAllEventWriters(t, testSSESendsAStreamToItsEnd) }

func testSSESendsAStreamToItsEnd(t *testing.T, newNode newNodeFunc) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		at := n.apply(true, create("s", "application/json", `[{"a":1},{"b":2}]`))
		s := n.serve(httpapi.Config{})
		a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
		defer leave()
		synctest.Wait()
		a.want(t, 200, "Content-Type", "text/event-stream", "Cache-Control", "no-cache, no-transform", "X-Accel-Buffering", "no",
			"Content-Length", "", "Stream-Sse-Data-Encoding", "", "X-Content-Type-Options", "nosniff",
			"Stream-Next-Offset", "0000000000000001_0000000000000000")
		data, controls := parseSSE(t, a.text())
		if want := []string{`[{"a":1},{"b":2}]`}; !reflect.DeepEqual(data, want) {
			t.Fatalf("got %q, want %q", data, want)
		}
		if want := (controlEvent{at.String(), 2, "0", true, false}); controls[0] != want {
			t.Fatalf("got %+v, want %+v", controls[0], want)
		}

		n.apply(true, appendTo("s", "application/json", `"c"`))
		synctest.Wait()
		last := appendTo("s", "application/json", "{\n \"d\": 4\r\n}")
		last.Close = true
		end := n.apply(true, last)
		synctest.Wait()
		data, controls = parseSSE(t, a.text())
		if want := []string{`[{"a":1},{"b":2}]`, `["c"]`, "[{\n \"d\": 4\n}]"}; !reflect.DeepEqual(data, want) {
			t.Fatalf("got %q, want %q", data, want)
		}
		if got, want := controls[2], (controlEvent{end.String(), 4, "", true, true}); got != want {
			t.Fatalf("got %+v, want %+v", got, want)
		}
		if !a.ended() {
			t.Fatal("the connection did not end")
		}
	})
}

func TestSSEOfAClosedStreamEndsAtOnce(t *testing.T) {
	withAllEventWriters(t, testSSEOfAClosedStreamEndsAtOnce)
}

func testSSEOfAClosedStreamEndsAtOnce(t *testing.T, newNode newNodeFunc) {
	n := newNode(t)
	c := create("s", text, "all")
	c.Closed = true
	end := n.apply(true, c)
	s := n.serve(httpapi.Config{})
	for _, offset := range []string{end.String(), "now"} {
		a := do(s, http.MethodGet, "/v1/stream/s?live=sse&offset="+offset, "")
		a.want(t, 200, "Stream-Closed", "true", "Stream-Up-To-Date", "true")
		data, controls := parseSSE(t, a.text())
		if want := []controlEvent{{end.String(), 1, "", true, true}}; data != nil || !reflect.DeepEqual(controls, want) {
			t.Fatalf("got %q and %+v, want %+v", data, controls, want)
		}
	}
}

func TestSSECatchesUpInChunksAndGoesLive(t *testing.T) {
	withAllEventWriters(t, testSSECatchesUpInChunksAndGoesLive)
}

func testSSECatchesUpInChunksAndGoesLive(t *testing.T, newNode newNodeFunc) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, stream.Create{Name: "s", ContentType: "application/octet-stream"})
		var want []byte
		for i := range 50 {
			piece := []byte{byte(i), byte(i >> 3), '\n'}
			want = append(want, piece...)
			n.apply(true, stream.Append{Name: "s", ContentType: "application/octet-stream", Body: stream.Payload{Data: piece}})
		}
		s := n.serve(httpapi.Config{ChunkBytes: 10})
		a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse&cursor=70")
		defer leave()
		synctest.Wait()
		a.want(t, 200, "Stream-Sse-Data-Encoding", "base64")
		data, controls := parseSSE(t, a.text())
		var got []byte
		for i, d := range data {
			piece, err := base64.StdEncoding.DecodeString(d)
			if err != nil || len(piece) > 10 {
				t.Fatalf("event %q: %v", d, err)
			}
			got = append(got, piece...)
			// A reader that disconnects here continues with this offset.
			at := fmt.Sprintf("_%016d", len(got))
			if next := controls[i].StreamNextOffset; !strings.HasSuffix(next, at) {
				t.Fatalf("after %d bytes: got the offset %s, want …%s", len(got), next, at)
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
		for i, c := range controls {
			if c.UpToDate != (i == len(controls)-1) || c.StreamCursor != "71" || c.StreamClosed {
				t.Fatalf("control %d of %d: %+v", i, len(controls), c)
			}
		}
	})
}

func TestSSEClientsReconnectWithoutLosingData(t *testing.T) {
	withAllEventWriters(t, testSSEClientsReconnectWithoutLosingData)
}

func testSSEClientsReconnectWithoutLosingData(t *testing.T, newNode newNodeFunc) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, stream.Create{Name: "s", ContentType: text})
		s := n.serve(httpapi.Config{SSEReconnectInterval: time.Minute, Jitter: func(max int) int { return max / 2 }})
		begin := time.Now()
		var got []string
		offset := "-1"
		for connection := range 5 {
			a, leave := start(s, http.MethodGet, "/v1/stream/s?live=sse&offset="+offset)
			for range 4 {
				time.Sleep(13 * time.Second)
				n.apply(true, appendTo("s", text, fmt.Sprint(len(got), "+", connection, ";")))
			}
			time.Sleep(5*time.Second + 1)
			if !a.ended() {
				t.Fatalf("the connection is still open after %v", time.Since(begin))
			}
			leave()
			n.apply(true, appendTo("s", text, "between;"))
			data, controls := parseSSE(t, a.text())
			got = append(got, data...)
			offset = controls[len(controls)-1].StreamNextOffset
		}
		whole := do(s, http.MethodGet, "/v1/stream/s", "").text()
		rest := do(s, http.MethodGet, "/v1/stream/s?offset="+offset, "").text()
		if read := strings.Join(got, "") + rest; read != whole || len(whole) == 0 {
			t.Fatalf("got %q, want %q", read, whole)
		}
	})
}

func keepAlives(early, idle int) string {
	return strings.Repeat("retry: 500\n", early) + strings.Repeat("retry: 500\n:\n", idle)
}

// Many parsers cut the text at empty lines. Some skip each block that begins with a colon, and others expect data in each block.
func TestEachBlockOfSSEIsOneEvent(t *testing.T) {
	withAllEventWriters(t, func(t *testing.T, newNode newNodeFunc) {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			n.apply(true, stream.Create{Name: "s", ContentType: text})
			s := n.serve(httpapi.Config{})
			single, leave := start(s, http.MethodGet, "/v1/stream/s?offset=now&live=sse")
			defer leave()
			folder, leaveFolder := start(s, http.MethodGet, "/v1/streams?live=sse")
			defer leaveFolder()
			shared := startSharedRead(t, s, []part{streamPart(t, s, "s")})
			for _, pause := range []time.Duration{300 * time.Millisecond, time.Second, 31 * time.Second} {
				time.Sleep(pause)
				n.apply(true, appendTo("s", text, "token"))
			}
			time.Sleep(time.Second)
			for name, body := range map[string]string{"stream": single.text(), "folder": folder.text(), "shared read": shared.text()} {
				if strings.Count(body, "event: data\n")+strings.Count(body, "event: stream\n") != 3 || !strings.Contains(body, "\n:\n") {
					t.Fatalf("%s: got %q, want three changes and a comment", name, body)
				}
				for block := range strings.SplitSeq(body[:strings.LastIndex(body, "\n\n")], "\n\n") {
					if strings.HasPrefix(block, ":") || !strings.Contains(block, "\ndata:") {
						t.Errorf("%s: got the block %q, want data and no colon at its start", name, block)
					}
				}
			}
		})
	})
}

func TestSSESendsKeepAliveComments(t *testing.T) {
	withAllEventWriters(t, testSSESendsKeepAliveComments)
}

func testSSESendsKeepAliveComments(t *testing.T, newNode newNodeFunc) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, stream.Create{Name: "s", ContentType: text})
		s := n.serve(httpapi.Config{SSEKeepAlive: 15 * time.Second})
		a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=now&live=sse")
		defer leave()
		synctest.Wait()
		before := len(a.text())
		folder, leaveFolder := start(s, http.MethodGet, "/v1/streams?live=sse")
		defer leaveFolder()
		for _, step := range []struct {
			pause       time.Duration
			early, idle int // The early ones release what Varnish holds.
		}{{100 * time.Millisecond, 1, 0}, {time.Second, 2, 0}, {46 * time.Second, 2, 3}} {
			time.Sleep(step.pause)
			want := keepAlives(step.early, step.idle)
			if got := a.text()[before:]; got != want || !strings.HasSuffix(folder.text(), "\n\n"+want) {
				t.Fatalf("got %q and %q, want %q", got, folder.text(), want)
			}
		}
		n.apply(true, appendTo("s", text, "data"))
		synctest.Wait()
		if data, controls := parseSSE(t, a.text()); len(data) != 1 || len(controls) != 2 {
			t.Fatalf("got %q and %+v", data, controls)
		}
	})
}

func TestSSEDisconnectsSlowReaders(t *testing.T) {
	withAllEventWriters(t, testSSEDisconnectsSlowReaders)
}

func testSSEDisconnectsSlowReaders(t *testing.T, newNode newNodeFunc) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, stream.Create{Name: "s", ContentType: text})
		s := n.serve(httpapi.Config{})
		a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=now&live=sse")
		defer leave()
		synctest.Wait()
		a.mu.Lock()
		a.blocked = true
		a.mu.Unlock()
		time.Sleep(15*time.Second + 30*time.Second + 1) // a comment that cannot be written
		if !a.ended() {
			t.Fatal("the connection did not end")
		}
	})
}

func TestSSEEndsWhenTheStreamIsDeleted(t *testing.T) {
	withAllEventWriters(t, testSSEEndsWhenTheStreamIsDeleted)
}

func testSSEEndsWhenTheStreamIsDeleted(t *testing.T, newNode newNodeFunc) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, create("s", text, "x"))
		s := n.serve(httpapi.Config{})
		a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
		defer leave()
		synctest.Wait()
		n.apply(true, stream.Delete{Name: "s"})
		synctest.Wait()
		if !a.ended() {
			t.Fatal("the connection did not end")
		}
		parseSSE(t, a.text())
		do(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse", "").want(t, 404)
	})
}

// A text is appended in pieces that end within characters. Each event must be valid UTF-8, and no
// data may be missing.
func TestSSEDoesNotSplitCharacters(t *testing.T) {
	tiers.Require(t, tiers.CI)
	withAllEventWriters(t, testSSEDoesNotSplitCharacters)
}

func testSSEDoesNotSplitCharacters(t *testing.T, newNode newNodeFunc) {
	const line = "häß €uro 漢字 🙂🙃 end\n"
	for size := 1; size <= 7; size++ {
		for name, live := range map[string]bool{"stored": false, "live": true} {
			t.Run(fmt.Sprint(name, " in pieces of ", size), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newNode(t)
					n.apply(true, stream.Create{Name: "s", ContentType: "text/plain; charset=utf-8"})
					whole := strings.Repeat(line, 20)
					write := func() {
						for rest := whole; rest != ""; {
							k := min(size, len(rest))
							n.apply(true, appendTo("s", text, rest[:k]))
							rest = rest[k:]
							if live {
								time.Sleep(10 * time.Millisecond)
							}
						}
						n.apply(true, stream.Append{Name: "s", Close: true})
					}
					if !live {
						write()
					}
					s := n.serve(httpapi.Config{ChunkBytes: 20})
					a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
					defer leave()
					if live {
						synctest.Wait()
						write()
					}
					time.Sleep(time.Second)
					data, _ := parseSSE(t, a.text())
					for _, d := range data {
						if !utf8.ValidString(d) {
							t.Fatalf("event %q is not UTF-8", d)
						}
					}
					if got := strings.Join(data, ""); got != whole || !a.ended() {
						t.Fatalf("got %.300q, want %.300q", got, whole)
					}
				})
			})
		}
	}
}

// Text that is not UTF-8, or that stays incomplete, must be delivered too.
func TestSSESendsIncompleteCharactersAfterASecond(t *testing.T) {
	withAllEventWriters(t, testSSESendsIncompleteCharactersAfterASecond)
}

func testSSESendsIncompleteCharactersAfterASecond(t *testing.T, newNode newNodeFunc) {
	for name, contentType := range map[string]stream.ContentType{
		"unlabelled": "text/plain", "latin-1": "text/plain; charset=iso-8859-1",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.apply(true, create("s", contentType, "whole"), appendTo("s", contentType, "caf\xe9"))
				tail := n.apply(true, appendTo("s", contentType, "caf\xe9"))
				s := n.serve(httpapi.Config{})
				a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
				defer leave()
				synctest.Wait()
				if held := !strings.HasSuffix(strings.TrimSpace(a.text()), `"upToDate":true}`); held != (name == "unlabelled") {
					t.Fatalf("held back: %v: %q", held, a.text())
				}
				time.Sleep(1100 * time.Millisecond)
				data, controls := parseSSE(t, a.text())
				if got, want := strings.Join(data, ""), "wholecaf\xe9caf\xe9"; got != want {
					t.Fatalf("got %q, want %q", got, want)
				}
				last := controls[len(controls)-1]
				if !last.UpToDate || last.StreamNextOffset != tail.String() {
					t.Fatalf("got %+v, want the tail %v", last, tail)
				}
			})
		})
	}
}

func TestReadersOfSharedEventsKeepTheirCursors(t *testing.T) {
	withAllEventWriters(t, testReadersOfSharedEventsKeepTheirCursors)
}

func testReadersOfSharedEventsKeepTheirCursors(t *testing.T, newNode newNodeFunc) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, stream.Create{Name: "s", ContentType: "application/octet-stream"})
		s := n.serve(httpapi.Config{})
		responses := map[string]*response{}
		for _, cursor := range []string{"", "70", "123456", "0"} {
			a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=now&live=sse&cursor="+cursor)
			defer leave()
			responses[cursor] = a
		}
		synctest.Wait()
		want := []string(nil)
		for i := range 5 {
			payload := []byte{0xff, byte(i)}
			n.apply(true, stream.Append{Name: "s", ContentType: "application/octet-stream", Close: i == 4,
				Body: stream.Payload{Data: payload}})
			want = append(want, base64.StdEncoding.EncodeToString(payload))
			synctest.Wait()
		}
		for cursor, next := range map[string]string{"": "0", "70": "71", "123456": "123457", "0": "1"} {
			data, controls := parseSSE(t, responses[cursor].text())
			if !reflect.DeepEqual(data, want) || !responses[cursor].ended() {
				t.Errorf("cursor %q: got %q, want %q", cursor, data, want)
			}
			for i, c := range controls[:len(controls)-1] {
				if c.StreamCursor != next || !c.UpToDate {
					t.Errorf("cursor %q, control %d: %+v, want %s", cursor, i, c, next)
				}
			}
		}
	})
}

func TestLastEventIDOverridesTheOffset(t *testing.T) {
	n := newNode(t)
	first := n.apply(true, create("s", text, "one")).String()
	last := appendTo("s", text, "two")
	last.Close = true
	end := n.apply(true, last).String()
	s := n.serve(httpapi.Config{})
	for _, offset := range []string{"-1", "now", end} {
		url := "/v1/stream/s?live=sse&offset=" + offset
		got := do(s, http.MethodGet, url, "", "Last-Event-ID", first).text()
		if want := "retry: 500\nid: " + end + "\nevent: data\ndata:two\n\n"; !strings.HasPrefix(got, want) {
			t.Fatalf("got %q, want the prefix %q", got, want)
		}
		do(s, http.MethodGet, url, "", "Last-Event-ID", end).want(t, 204, "Cache-Control", "no-store")
		for _, invalid := range []string{"-1", "now", first + "0", strings.Repeat("9", 10000)} {
			do(s, http.MethodGet, url, "", "Last-Event-ID", invalid).want(t, 400)
		}
	}
	if got := do(s, http.MethodGet, "/v1/stream/s?offset=-1", "", "Last-Event-ID", first).text(); got != "onetwo" {
		t.Fatalf("a catch-up read returned %q, want all data", got)
	}
}

func TestSSEOverTLSHasSmallEventsAndNoChunks(t *testing.T) {
	n := newNode(t)
	web := httptest.NewTLSServer(n.serve(httpapi.Config{}))
	defer web.Close()
	lines := strings.Repeat("\n", 1000)
	n.apply(true, create("text", text, lines), create("binary", "image/png", lines))
	for i := range 100 {
		a, b := appendTo("text", text, lines), appendTo("binary", "image/png", lines)
		a.Close, b.Close = i == 99, i == 99
		n.apply(true, a, b)
	}
	for _, name := range []string{"text", "binary"} {
		res, err := web.Client().Get(web.URL + "/v1/stream/" + name + "?live=sse&offset=-1")
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.TransferEncoding != nil || !res.Close || len(body) < 101*len(lines) {
			t.Fatalf("%s: %d bytes, %v, encoding %q, close %v", name, len(body), err, res.TransferEncoding, res.Close)
		}
		for events := range strings.SplitAfterSeq(string(body), "}\n\n") {
			if len(events) >= 64<<10 {
				t.Fatalf("%s: got events of %d bytes, want less than 64 KiB", name, len(events))
			}
		}
	}
}
