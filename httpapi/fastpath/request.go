package fastpath

import (
	"bytes"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"mainstem/httpapi/body"
	"mainstem/httpapi/header"
)

const (
	// requestBytesMax limits the header and the body of a simple request together.
	requestBytesMax = 8 << 10
	fieldsMax       = 32 // of the header

	linePrefix = "POST "
	lineSuffix = " HTTP/1.1" + lineEnd
	lineEnd    = "\r\n"
	headerEnd  = "\r\n\r\n"
)

// parseResult describes the first request in the input.
type parseResult int

const (
	simple      parseResult = iota // It is complete, and the fast path understands every part of it.
	incomplete                     // It can become simple with more input.
	unsupported                    // net/http must parse it.
)

// request is a parsed request and the memory for its parts.
type request struct {
	http.Request
	size   int            // in the input
	fields *header.Fields // those of Header that an append can have

	path   string
	url    url.URL
	header http.Header
	// lines are those of the previous header. A line that repeats at its position needs neither a check nor memory.
	lines []line
	body  body.Received
}

// line is a valid line of a header that net/http does not interpret, or the line Host.
type line struct {
	text        string
	name, value string // parts of text, unless the name was not canonical
	field       header.Field
	isField     bool
	values      [1]string // for the handler, which can change it
}

// parse parses the first request in the input. The body refers to the input. parse does not change the fields that
// are equal for all requests of a connection.
func (r *request) parse(input []byte, headerBytesMax int) parseResult {
	if !strings.HasPrefix(linePrefix, string(input[:min(len(input), len(linePrefix))])) {
		return unsupported
	}
	head, _, found := bytes.Cut(input, []byte(headerEnd))
	switch {
	case len(head) >= min(headerBytesMax, requestBytesMax):
		return unsupported
	case !found:
		return incomplete
	}
	first, lines := cutLine(input[:len(head)+len(lineEnd)])
	if !r.parseTarget(first) {
		return unsupported
	}
	length, ok := r.parseHeader(lines)
	start := len(head) + len(headerEnd)
	r.size = start + length
	switch {
	case !ok || length == 0 || r.size > requestBytesMax:
		return unsupported
	case r.size > len(input):
		return incomplete
	case r.size < len(input): // The handler must not use the memory of the next request.
		input = input[:r.size:r.size]
	}
	r.body.Reset(input[start:])
	r.URL, r.Header, r.Body, r.ContentLength = &r.url, r.header, &r.body, int64(length)
	return simple
}

// cutLine cuts text after its first line feed. A valid line ends with lineEnd.
func cutLine(text []byte) (line, rest []byte) {
	end := bytes.IndexByte(text, '\n') + 1
	return text[:end], text[end:]
}

func (r *request) parseTarget(line []byte) bool {
	path, ok := bytes.CutSuffix(line[len(linePrefix):], []byte(lineSuffix))
	if string(path) != r.path || r.path == "" {
		text := string(path)
		if !isPlainPath(text) {
			return false
		}
		r.path = text
	}
	r.RequestURI, r.url = r.path, url.URL{Path: r.path}
	return ok
}

// isPlainPath reports whether a request target is a path that needs no escaping and has no query.
func isPlainPath(target string) bool {
	for _, c := range []byte(target) {
		isAlphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		if !isAlphanumeric && strings.IndexByte("/-_.~:@", c) < 0 {
			return false
		}
	}
	return strings.HasPrefix(target, "/")
}

// parseHeader returns the length of the body. It returns false for lines that are invalid, repeated or folded, or that
// net/http interprets.
func (r *request) parseHeader(text []byte) (length int, ok bool) {
	clear(r.header)
	clear(r.fields[:])
	r.Host = ""
	hasPragma, count := false, 0
	for ; len(text) > 0; count++ {
		var next []byte
		next, text = cutLine(text)
		l := r.lineAt(count, next)
		switch {
		case l == nil || l.name == "Host" && r.Host != "":
			return 0, false
		case l.name == "Host":
			r.Host = l.value
			continue
		case l.name == header.ContentLength:
			n, err := strconv.ParseUint(l.value, 10, 16)
			length, ok = int(n), err == nil
		case l.name == "Pragma":
			hasPragma = l.value == "no-cache"
		}
		l.values[0] = l.value
		values, before := l.values[:], len(r.header)
		r.header[l.name] = values
		if isRepeated := len(r.header) == before; isRepeated {
			return 0, false
		}
		if l.isField {
			r.fields[l.field] = values
		}
	}
	r.lines = slices.Delete(r.lines, count, len(r.lines)) // A connection keeps the text of only one header.
	if hasPragma && r.header[header.CacheControl] == nil {
		r.header[header.CacheControl] = []string{"no-cache"} // as net/http does
	}
	return length, ok && r.Host != ""
}

// lineAt parses the line at a position of the header. It returns nil if net/http must parse it.
func (r *request) lineAt(i int, text []byte) *line {
	if i < len(r.lines) && r.lines[i].text == string(text) {
		return &r.lines[i]
	}
	l, ok := parseLine(string(text))
	if !ok || i == fieldsMax {
		return nil
	}
	if i == len(r.lines) {
		r.lines = append(r.lines, l)
	}
	r.lines[i] = l
	return &r.lines[i]
}

func parseLine(text string) (l line, ok bool) {
	content, hasEnd := strings.CutSuffix(text, lineEnd)
	name, value, hasColon := strings.Cut(content, ":")
	if !hasEnd || !hasColon || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
		return l, false
	}
	l = line{text: text, name: http.CanonicalHeaderKey(name), value: strings.Trim(value, " \t")}
	l.field, l.isField = header.FieldNamed(l.name)
	return l, !needsNetHTTP(l.name, l.value)
}

func needsNetHTTP(name, value string) bool {
	switch name {
	case "Transfer-Encoding", "Trailer", "Expect", "Upgrade":
		return true
	case "Host":
		return value == "" || !httpguts.ValidHostHeader(value)
	case "Connection":
		return value != "keep-alive" && value != "Keep-Alive"
	}
	return false
}
