package previous

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"mainstem/test/harness"
)

// lineBytesMax is the length above which a digest stands for the rest of a line.
const lineBytesMax = 300

// variables are what two builds of one commit do not share: random values, times and the version. Each form is as narrow as
// possible, so that a value with another form is a difference.
var variables = []struct {
	form *regexp.Regexp
	name string
}{
	{regexp.MustCompile(`\b[1-9]\d{15}(_\d{16}|:\d+:\d+)`), "INCARNATION$1"},
	{regexp.MustCompile(`^(Stream-Incarnation: |\.incarnation = "?)[1-9]\d{15}`), "${1}INCARNATION"},
	{regexp.MustCompile(`\b20[2-9]\d-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`), "TIME"},
	{regexp.MustCompile(`^Date: \w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT$`), "Date: TIME"},
	{regexp.MustCompile(`^(Stream-Cursor: |\.streamCursor = ")\d+`), "${1}CURSOR"},
	{regexp.MustCompile(`^(Stream-Staleness: )\d+$`), "${1}TIME"},
	{regexp.MustCompile(`^(Stream-Ticket: )[\w.-]+$`), "${1}RANDOM"},
	{regexp.MustCompile(`^(X-Request-Id: |\.request_id = ")[\w-]+`), "${1}RANDOM"},
	{regexp.MustCompile(`(\.(?:wake_id|token|cluster_id) = ")[\w.-]+`), "${1}RANDOM"},
	{regexp.MustCompile(`(\.erase_id = )\d+$`), "${1}NUMBER"},
	{regexp.MustCompile(`(server_version\\":\\")\d[\w.+-]+`), "${1}VERSION"},
	{regexp.MustCompile(`(\\"ts\\":)\d{13}`), "${1}TIME"},
	{regexp.MustCompile(`;dur=\d+\.\d+`), ";dur=TIME"},
}

var outcomeForm = regexp.MustCompile(`^(status |exit code |no whole response$)`)

// listHeaders have lists whose elements are compared one by one, so that a new one removes nothing.
var listHeaders = []string{
	"Access-Control-Allow-Headers", "Access-Control-Allow-Methods", "Access-Control-Expose-Headers", "Allow",
	"Stream-Extensions", "Vary",
}

// transcript has the lines of each step by its name.
type transcript map[string][]string

// differences returns "STEP: - LINE" for each line that only the receiver has, and "STEP: + LINE" for the opposite.
// A line that has moved appears as both. Another status or exit code, or a missing response, is the only
// difference of its step.
func (previous transcript) differences(current transcript) map[string]string {
	found := map[string]string{}
	for _, step := range slices.AppendSeq(slices.Collect(maps.Keys(previous)), maps.Keys(current)) {
		before, now := previous[step], current[step]
		if len(before) > 0 && len(now) > 0 && before[0] != now[0] && outcomeForm.MatchString(before[0]) {
			before, now = before[:1], now[:1]
		}
		for _, change := range changes(before, now) {
			found[step+": "+withoutNewContent(change, before)] = ""
		}
	}
	return found
}

// withoutNewContent reduces a line within a new JSON field to the path of this field, such as "+ .limits". No program
// depends on its content, which can differ between machines.
func withoutNewContent(change string, before []string) string {
	path, _, _ := strings.Cut(change, " = ")
	path, isField := strings.CutPrefix(path, "+ .")
	if !isField {
		return change
	}
	field := ""
	for name := range strings.SplitSeq(path, ".") {
		field += "." + strings.TrimRight(name, "[]")
		hasField := func(line string) bool {
			rest, ok := strings.CutPrefix(line, field)
			return ok && strings.IndexAny(rest, " .[") == 0
		}
		if !slices.ContainsFunc(before, hasField) {
			return "+ " + field
		}
		field += name[len(strings.TrimRight(name, "[]")):]
	}
	return change
}

// changes returns the lines outside the longest common subsequence.
func changes(a, b []string) (lines []string) {
	common := make([][]int, len(a)+1) // length of the subsequence of a[i:] and b[j:]
	for i := len(a); i >= 0; i-- {
		common[i] = make([]int, len(b)+1)
		for j := len(b) - 1; j >= 0 && i < len(a); j-- {
			common[i][j] = max(common[i+1][j], common[i][j+1])
			if a[i] == b[j] {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}
	for i, j := 0, 0; i < len(a) || j < len(b); {
		switch {
		case i < len(a) && j < len(b) && a[i] == b[j]:
			i, j = i+1, j+1
		case j == len(b) || i < len(a) && common[i+1][j] >= common[i][j+1]:
			lines, i = append(lines, "- "+a[i]), i+1
		default:
			lines, j = append(lines, "+ "+b[j]), j+1
		}
	}
	return lines
}

func normalise(line string) string {
	if len(line) < 1<<16 { // Longer lines are data.
		for _, v := range variables {
			line = v.form.ReplaceAllString(line, v.name)
		}
	}
	if len(line) > lineBytesMax {
		line = fmt.Sprintf("%s… %d bytes, %.6x", strings.ToValidUTF8(line[:60], ""), len(line), sha256.Sum256([]byte(line)))
	}
	return strings.TrimSpace(line)
}

// lines describes a response.
func (r response) lines() []string {
	if r.err != nil {
		return []string{"no whole response"}
	}
	return append(headLines(r.Answer), r.contentLines()...)
}

// contentLines describes the body. Compressed data counts as its content.
func (r response) contentLines() []string {
	body, err := r.Body, error(nil)
	var reader io.Reader
	switch r.Header.Get("Content-Encoding") {
	case "gzip":
		reader, err = gzip.NewReader(bytes.NewReader(body))
	case "zstd":
		reader, err = zstd.NewReader(bytes.NewReader(body), zstd.WithDecoderConcurrency(1))
	}
	if reader != nil && err == nil {
		body, err = io.ReadAll(reader)
	}
	if err != nil {
		return []string{"invalid compression"}
	}
	return bodyLines(body)
}

func headLines(a harness.Answer) []string {
	lines := []string{fmt.Sprint("status ", a.Status)}
	if a.Last {
		lines = append(lines, "Connection: close")
	}
	for _, name := range slices.Sorted(maps.Keys(a.Header)) {
		for _, value := range a.Header[name] {
			switch {
			case name == "Content-Length": // net/http has checked it.
				lines = append(lines, name+": that of the body")
			case slices.Contains(listHeaders, name):
				for element := range strings.SplitSeq(value, ",") {
					lines = append(lines, name+" has "+strings.TrimSpace(element))
				}
			default:
				lines = append(lines, name+": "+value)
			}
		}
	}
	return lines
}

// bodyLines returns a line for each field of a JSON object with one of the usual layouts, so that a new field removes
// nothing. Other bytes appear exactly.
func bodyLines(body []byte) (lines []string) {
	text := bytes.TrimSuffix(body, []byte("\n"))
	var compact, indented bytes.Buffer
	if bytes.HasPrefix(text, []byte("{")) && json.Compact(&compact, text) == nil {
		_ = json.Indent(&indented, text, "", "  ")
		if isCompact := bytes.Equal(text, compact.Bytes()); isCompact || bytes.Equal(text, indented.Bytes()) {
			layout := fmt.Sprintf("JSON, indented: %t, ends with %q", !isCompact, body[len(text):])
			return append(fieldLines("", text), layout)
		}
	}
	if len(body) > 1<<16 {
		return []string{fmt.Sprintf("%d bytes, %.6x", len(body), sha256.Sum256(body))}
	}
	for line := range bytes.Lines(body) {
		lines = append(lines, fmt.Sprintf("%q", line))
	}
	return lines
}

// fieldLines returns the values of valid JSON in their order, such as .streams[].name = "a".
func fieldLines(path string, value json.RawMessage) (lines []string) {
	if value[0] != '{' && value[0] != '[' || len(value) == 2 {
		return []string{path + " = " + string(value)}
	}
	decoder := json.NewDecoder(bytes.NewReader(value))
	for _, _ = decoder.Token(); decoder.More(); {
		step := "[]"
		if value[0] == '{' {
			key, _ := decoder.Token()
			step = fmt.Sprint(".", key)
		}
		var member json.RawMessage
		_ = decoder.Decode(&member)
		lines = append(lines, fieldLines(path+step, member)...)
	}
	return lines
}

// eventLines describes a body with server-sent events. The time decides how many keep-alives it has, and where. Each
// form of a keep-alive therefore appears once, with its place in a block. All other lines appear in their order.
func eventLines(body string) []string {
	var lines, keepAlives, block []string
	all, hasEvent := strings.SplitAfter(body, "\n"), false
	for i, line := range all {
		data, isData := strings.CutPrefix(line, "data:")
		object := strings.TrimPrefix(data, " ")
		switch {
		case line == "" || line == "\n" && len(block) > 0 && !hasEvent:
		case line[0] == ':' || i > 0 && strings.HasPrefix(line, "retry:"):
			if !slices.Contains(block, line) {
				keepAlives = append(keepAlives, describeKeepAlive(line, len(block) == 0, all[min(i+1, len(all)-1)] == "\n"))
			}
		case isData && strings.HasPrefix(object, "{"):
			lines = append(append(lines, fmt.Sprintf("%q", line[:len(line)-len(object)])), bodyLines([]byte(object))...)
			hasEvent = true
		default:
			lines, hasEvent = append(lines, fmt.Sprintf("%q", line)), true
		}
		block = append(block, line)
		if line == "\n" {
			block, hasEvent = nil, false
		}
	}
	slices.Sort(keepAlives)
	return append(lines, slices.Compact(keepAlives)...)
}

func describeKeepAlive(line string, isFirst, isLast bool) string {
	kind, place := "the field", "follows another line of its block"
	if line[0] == ':' {
		kind = "the comment"
	}
	if isFirst && isLast {
		place = "has its own block"
	} else if isFirst {
		place = "shares its block"
	}
	return fmt.Sprintf("%s %q %s", kind, line, place)
}

func TestTranscriptsShowEachChange(t *testing.T) {
	const event = "event: data\ndata:[1]\n\n"
	body := func(body string) []string { return bodyLines([]byte(body)) }
	for name, c := range map[string]struct{ previous, current, want []string }{
		"new field":      {body(`{"a":[{"b":1}]}`), body(`{"a":[{"b":1,"c":{"d":[1,2]}}]}`), []string{"+ .a[].c"}},
		"other status":   {[]string{"status 404", "a"}, []string{"status 200", "b"}, []string{"+ status 200", "- status 404"}},
		"other type":     {body(`{"a":1}`), body(`{"a":"1"}`), []string{`+ .a = "1"`, "- .a = 1"}},
		"other order":    {body(`{"a":[1,2]}`), body(`{"a":[2,1]}`), []string{"+ .a[] = 1", "- .a[] = 1"}},
		"other spaces":   {body(`[1,2]`), body(`[1, 2]`), []string{`+ "[1, 2]"`, `- "[1,2]"`}},
		"more comments":  {eventLines(":\n\n" + event), eventLines(event + ":\n\n:\n\n"), nil},
		"joined comment": {eventLines(event), eventLines(":\n" + event), []string{`+ the comment ":\n" shares its block`}},
		"comment in an event": {eventLines(":\n\n" + event), eventLines(":\n\nevent: data\ndata:[1]\n:\n\n"),
			[]string{`+ the comment ":\n" follows another line of its block`}},
		"unfinished event": {eventLines(event), eventLines(event[:len(event)-1]), []string{`- "\n"`}},
	} {
		var got []string
		for _, difference := range keys(transcript{"step": c.previous}.differences(transcript{"step": c.current})) {
			got = append(got, strings.TrimPrefix(difference, "step: "))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
