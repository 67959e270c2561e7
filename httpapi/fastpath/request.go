package fastpath

import (
	"bytes"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

const (
	// requestBytesMax limits the header and the body of a simple request together.
	requestBytesMax = 8 << 10
	fieldsMax       = 32 // of the header

	linePrefix = "POST "
	lineSuffix = " HTTP/1.1"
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
	size int // in the input

	path   string
	url    url.URL
	header http.Header
	values [fieldsMax]string
	body   body
}

type body struct{ bytes.Reader }

func (*body) Close() error { return nil }

// parse parses the first request in the input. The body refers to the input. parse does not change the fields that
// are equal for all requests of a connection.
func (r *request) parse(input []byte, headerBytesMax int) parseResult {
	if !strings.HasPrefix(linePrefix, string(input[:min(len(input), len(linePrefix))])) {
		return unsupported
	}
	head, rest, found := bytes.Cut(input, []byte(headerEnd))
	switch {
	case len(head) >= min(headerBytesMax, requestBytesMax):
		return unsupported
	case !found:
		return incomplete
	}
	line, fields, _ := strings.Cut(string(head), "\r\n")
	if !r.parseLine(line) || !r.parseFields(fields) {
		return unsupported
	}
	length, err := strconv.ParseUint(r.header.Get("Content-Length"), 10, 16)
	r.size = len(head) + len(headerEnd) + int(length)
	switch {
	case err != nil || length == 0 || r.size > requestBytesMax:
		return unsupported
	case r.size > len(input):
		return incomplete
	}
	r.body.Reset(rest[:length])
	r.URL, r.Header, r.Body, r.ContentLength = &r.url, r.header, &r.body, int64(length)
	return simple
}

func (r *request) parseLine(line string) bool {
	path, ok := strings.CutSuffix(line[len(linePrefix):], lineSuffix)
	if path != r.path {
		r.path = strings.Clone(path) // A handler that keeps the path must not keep the memory of the whole header.
	}
	r.RequestURI, r.url = r.path, url.URL{Path: r.path}
	return ok && isPlainPath(path)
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

// parseFields returns false for fields that are invalid, repeated or folded, or that net/http interprets.
func (r *request) parseFields(fields string) bool {
	clear(r.header)
	for i := 0; fields != ""; i++ {
		var line string
		line, fields, _ = strings.Cut(fields, "\r\n")
		name, value, ok := strings.Cut(line, ":")
		if !ok || i == fieldsMax || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return false
		}
		name, r.values[i] = http.CanonicalHeaderKey(name), strings.Trim(value, " \t")
		r.header[name] = r.values[i : i+1 : i+1]
		if isRepeated := len(r.header) == i; isRepeated || needsNetHTTP(name, r.values[i]) {
			return false
		}
	}
	if r.header.Get("Pragma") == "no-cache" && r.header["Cache-Control"] == nil {
		r.header["Cache-Control"] = []string{"no-cache"} // as net/http does
	}
	r.Host = r.header.Get("Host")
	delete(r.header, "Host")
	return r.Host != "" && httpguts.ValidHostHeader(r.Host)
}

func needsNetHTTP(name, value string) bool {
	switch name {
	case "Transfer-Encoding", "Trailer", "Expect", "Upgrade":
		return true
	case "Connection":
		return value != "keep-alive" && value != "Keep-Alive"
	}
	return false
}
