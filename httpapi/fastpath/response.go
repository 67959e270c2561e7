package fastpath

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"mainstem/httpapi/header"
)

// response is an http.ResponseWriter that collects a response in memory. It supports neither informational responses
// nor trailers, and it does not guess a content type.
type response struct {
	direct     header.Direct
	header     http.Header
	status     int    // 0 before WriteHeader
	closesConn bool   // The handler wants to close the connection.
	encoded    []byte // the status line and the header
	body       []byte

	date       string // value of the Date field
	dateSecond int64
}

func (w *response) reset() {
	clear(w.header)
	w.status, w.body, w.direct.Response = 0, nil, w.direct.Response[:0]
}

// Header implements http.ResponseWriter.
func (w *response) Header() http.Header {
	w.direct.Response.MoveTo(w.header)
	return w.header
}

// Direct lets a handler read and write headers without maps.
func (w *response) Direct() *header.Direct { return &w.direct }

// WriteHeader implements http.ResponseWriter.
func (w *response) WriteHeader(status int) {
	if w.status != 0 {
		return
	}
	w.status, w.closesConn = status, false
	w.encoded = strconv.AppendInt(append(w.encoded[:0], "HTTP/1.1 "...), int64(status), 10)
	w.add(" ", http.StatusText(status))
	w.encoded = append(w.encoded, w.direct.Response...)
	if len(w.header) > 0 {
		w.addMap()
	}
}

func (w *response) addMap() {
	w.closesConn = w.header.Get("Connection") == "close"
	for name, values := range w.header {
		if name == "Content-Length" || name == "Date" || !httpguts.ValidHeaderFieldName(name) { // finish adds these two.
			continue
		}
		for _, value := range values {
			w.add("\r\n", name, ": ", lineEndsToSpaces.Replace(value))
		}
	}
}

// lineEndsToSpaces prevents a value from adding a field.
var lineEndsToSpaces = strings.NewReplacer("\r", " ", "\n", " ")

func (w *response) add(parts ...string) {
	for _, part := range parts {
		w.encoded = append(w.encoded, part...)
	}
}

// Write implements http.ResponseWriter.
func (w *response) Write(b []byte) (int, error) {
	if w.WriteHeader(http.StatusOK); !w.allowsBody() {
		return 0, http.ErrBodyNotAllowed
	}
	w.body = append(w.body, b...)
	return len(b), nil
}

func (w *response) allowsBody() bool {
	return w.status != http.StatusNoContent && w.status != http.StatusNotModified
}

// finish returns the encoded response. It is valid until reset.
func (w *response) finish(now time.Time) []byte {
	w.WriteHeader(http.StatusOK)
	if now.Unix() != w.dateSecond {
		w.date, w.dateSecond = now.UTC().Format(http.TimeFormat), now.Unix()
	}
	w.add("\r\nDate: ", w.date)
	if w.allowsBody() {
		w.add("\r\nContent-Length: ", strconv.Itoa(len(w.body)))
	}
	w.add(headerEnd)
	return append(w.encoded, w.body...)
}
