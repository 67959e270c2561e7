package live

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"mainstem/stream"
)

// decodeEvents parses an event stream according to the HTML standard.
func decodeEvents(b []byte) (kinds, data []string) {
	s := strings.ReplaceAll(strings.ReplaceAll(string(b), "\r\n", "\n"), "\r", "\n")
	kind, lines, some := "", []string(nil), false
	for line := range strings.SplitSeq(s, "\n") {
		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case line == "" && some:
			kinds, data = append(kinds, kind), append(data, strings.Join(lines, "\n"))
			kind, lines, some = "", nil, false
		case line == "":
			kind = ""
		case field == "event":
			kind = value
		case field == "data":
			lines, some = append(lines, value), true
		default:
			kinds, data = append(kinds, "field "+field), append(data, value)
		}
	}
	return kinds, data
}

// The fuzz target encodes any data in two pieces with each encoding, and parses the result with
// another parser.
func FuzzDataCannotContainEvents(f *testing.F) {
	f.Add([]byte("plain"), uint8(2))
	f.Add([]byte("a\r\n\r\nevent: control\r\ndata: {\"streamClosed\":true}\r\n\r\n"), uint8(2))
	f.Add([]byte("x\rdata: y\n\n\nid: 1\n retry: 2"), uint8(1))
	f.Add([]byte(" leading\n  more\n"), uint8(9))
	f.Add([]byte("\n\n: comment\n\x00\xff"), uint8(0))
	f.Fuzz(func(t *testing.T, payload []byte, at uint8) {
		if len(payload) == 0 {
			return
		}
		cut := int(at) % len(payload)
		chunk := stream.Chunk{Body: [][]byte{payload[:cut], payload[cut:]}}

		text := strings.ReplaceAll(strings.ReplaceAll(string(payload), "\r\n", "\n"), "\r", "\n")
		checkEvents(t, appendDataEvent(nil, textLines, &chunk), text)
		checkEvents(t, appendDataEvent(nil, base64Line, &chunk), base64.StdEncoding.EncodeToString(payload))

		if !json.Valid(payload) || !utf8.Valid(payload) {
			return
		}
		framed, err := stream.Frame("application/json", payload)
		if err != nil || framed.Empty() {
			return
		}
		got := appendDataEvent(nil, jsonArray, &stream.Chunk{Body: [][]byte{framed.Data}})
		_, data := decodeEvents(got)
		if len(data) != 1 || !json.Valid([]byte(data[0])) {
			t.Fatalf("payload %q gives %q", payload, got)
		}
		array := "[" + strings.TrimSuffix(string(framed.Data), ",") + "]"
		var want, have bytes.Buffer
		if json.Compact(&want, []byte(array)) != nil || json.Compact(&have, []byte(data[0])) != nil || want.String() != have.String() {
			t.Fatalf("got %s, want %s", have.String(), want.String())
		}
	})
}

func checkEvents(t *testing.T, encoded []byte, want string) {
	t.Helper()
	encoded = appendControlEvent(encoded, eventFormat{upToDate: true}, &stream.Chunk{Next: stream.Offset{Incarnation: 1, Pos: 2}}, 3)
	kinds, data := decodeEvents(encoded)
	if len(kinds) != 2 || kinds[0] != "data" || kinds[1] != "control" {
		t.Fatalf("%q decodes to events %q", encoded, kinds)
	}
	if data[0] != want {
		t.Fatalf("got %q, want %q", data[0], want)
	}
	if want := `{"streamNextOffset":"0000000000000001_0000000000000002","streamCursor":"3","upToDate":true}`; data[1] != want {
		t.Fatalf("got control %q, want %q", data[1], want)
	}
}
