package fastpath

import (
	"bufio"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"mainstem/httpapi/header"
)

// examples returns simple requests, and requests that differ from a simple one in one detail.
func examples() []string {
	plain := post("/a", "", "body")
	all := []string{"", "PO", "\r\n", "\r\n\r\n\r\n", plain[:20], plain[:len(plain)-1], post("/a", "", ""),
		post("/unread", "", plain), post("/a", "", strings.Repeat("x", requestBytesMax)), "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: h\r\n\r\n" + warmUp, "POST HTTP/1.1\r\n\r\n"}
	for _, path := range strings.Fields("/204 /empty /close /inject /403 /panic /other //a/../b /a:b@c /a?b /%61 /a#b " +
		"* a http://b/a /ä") {
		all = append(all, post(path, "", "body"))
	}
	for _, field := range []string{"a-b_c:\t d \t", "A:", "A: \xff", "A: 1\r\na: 2", "A: 1\r\n 2", "A : 1", ": 1", "A",
		"A: 1\nB: 2", "stream-seq: 2", "Stream-Seq: 1", "A: 1", "A: 1\r", "A: \x00", "Host: other", "Content-Length: 1", "Content-Length: 5", "Pragma: no-cache",
		"transfer-encoding: chunked", "Expect: 100-continue", "Expect: x", "Connection: close", "Trailer: A",
		"Connection: keep-alive", "Connection: keep-alive, close", "Upgrade: h2c", "Pragma: x",
		"Pragma: no-cache\r\nCache-Control: no-store", "Cache-Control:\r\nPragma: no-cache"} {
		all = append(all, post("/a", field+"\r\n", "0\r\n\r\n"))
	}
	for _, edit := range [][2]string{{": 4", ": +4"}, {": 4", ": 04"}, {": 4", ": -4"}, {": 4", ": 4, 4"},
		{": 4", ": 65540"}, {"1.1", "1.0"}, {"1.1", "1.2"}, {"Host: h\r\n", ""}, {": h", ": h/"}, {": h", ":"},
		{"\r\n", "\n"}, {"POST", "post"}, {"POST", "POST "}} {
		all = append(all, strings.ReplaceAll(plain, edit[0], edit[1]))
	}
	many := ""
	for i := range fieldsMax {
		many += strings.Repeat("a", i+1) + ": b\r\n"
	}
	return append(all, post("/a", many, "body"))
}

// net/http must accept each simple request, and must find the same content and the same end.
func FuzzParserEqualsNetHTTP(f *testing.F) {
	for _, text := range examples() {
		f.Add(text + "next")
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := request{header: http.Header{}, fields: new(header.Fields)}
		got.Method, got.Proto, got.ProtoMajor, got.ProtoMinor = "POST", "HTTP/1.1", 1, 1
		got.parse([]byte(post("/a", "Stream-Seq: 1\r\nA: 1\r\n", "body")), requestBytesMax) // Its lines must have no effect.
		result := got.parse([]byte(text), requestBytesMax)
		if result == incomplete && len(text) >= requestBytesMax {
			t.Fatal("the parser waits for input with a full buffer")
		} else if result != simple {
			return
		}
		in := bufio.NewReader(strings.NewReader(text))
		want, err := http.ReadRequest(in)
		if err != nil {
			t.Fatal(err)
		}
		gotBody, _ := io.ReadAll(got.Body)
		wantBody, _ := io.ReadAll(want.Body)
		rest, _ := io.ReadAll(in)
		var fields header.Fields
		if fields.Set(want.Header); !reflect.DeepEqual(*got.fields, fields) {
			t.Fatalf("got the fields %q, want %q", *got.fields, fields)
		}
		got.Body, want.Body = nil, nil
		if !reflect.DeepEqual(&got.Request, want) || string(gotBody) != string(wantBody) || text[got.size:] != string(rest) {
			t.Fatalf("got %+v with %q, want %+v with %q before %q", got.Request, gotBody, *want, wantBody, rest)
		}
	})
}

// A server with the fast path must respond to any input like a server without it.
func FuzzServerEqualsNetHTTP(f *testing.F) {
	for i, text := range examples() {
		f.Add(text, uint(0))
		f.Add(text+post("/next", "", "x"), uint(i))
	}
	standard := &http.Server{Handler: http.HandlerFunc(describeRequest)}
	without := listen(f, &http.Server{Handler: standard.Handler}, nil)
	fast := install(standard)
	with := listen(f, standard, fast)
	f.Fuzz(func(t *testing.T, text string, cut uint) {
		if len(text) > 4*requestBytesMax || strings.Contains(text, "HEAD") { // The client expects a body.
			t.Skip()
		}
		cut %= uint(len(text) + 1)
		exchange := func(addr string) string {
			c := dial(t, addr).send(warmUp, TakeOverAfter).send(post("/a", "", "x")+text[:cut], 1).send(text[cut:], 0)
			c.CloseWrite()
			return c.rest()
		}
		before := fast.Requests()
		if got, want := exchange(with), exchange(without); got != want {
			t.Fatalf("for %q got\n%s\nwant\n%s", text, got, want)
		}
		if fast.Requests() == before {
			t.Fatal("the connection has not used the fast path")
		}
	})
}
