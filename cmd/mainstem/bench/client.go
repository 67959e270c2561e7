package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httputil"
	"strconv"
	"time"
)

// client sends requests to one node over one connection. It connects again after an error. It
// replaces net/http, because the CPU time of the client is missing from a server on the same
// machine.
type client struct {
	target      target
	headers     string // lines for each request
	roots       *x509.CertPool
	timeout     time.Duration
	bufferBytes int // of the connection; 16 KiB

	conn net.Conn
	in   *bufio.Reader
	out  []byte
	body []byte // of the last response
}

// response is the head of a response.
type response struct {
	status   int
	next     string // Stream-Next-Offset
	cursor   string // Stream-Cursor
	upToDate bool   // Stream-Up-To-Date
	closed   bool   // Stream-Closed
	length   int64  // of the body; -1 if unknown
	chunked  bool
	last     bool // The server closes the connection after this response.
}

func (c *client) close() {
	if c.conn != nil {
		_ = c.conn.Close()
		c.conn = nil
	}
}

func (c *client) connect() (err error) {
	if c.conn, err = net.DialTimeout("tcp", c.target.addr, c.timeout); err != nil {
		c.conn = nil
		return err
	}
	if c.target.tls {
		host, _, _ := net.SplitHostPort(c.target.addr)
		c.conn = tls.Client(c.conn, &tls.Config{ServerName: host, RootCAs: c.roots, NextProtos: []string{"http/1.1"}})
	}
	c.in = bufio.NewReaderSize(c.conn, cmp.Or(c.bufferBytes, 16<<10))
	return nil
}

// start sends a request and reads the head of the response.
func (c *client) start(method, stream, query, headers string, body []byte) (res response, err error) {
	if c.conn == nil {
		if err := c.connect(); err != nil {
			return res, err
		}
	}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	if err := c.conn.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return res, err
	}
	b := append(c.out[:0], method...)
	b = append(append(append(b, ' '), c.target.basePath...), '/')
	b = append(b, stream...)
	if query != "" {
		b = append(append(b, '?'), query...)
	}
	b = append(append(b, " HTTP/1.1\r\nHost: "...), c.target.host...)
	b = append(append(append(b, "\r\n"...), c.headers...), headers...)
	if method == "POST" || method == "PUT" {
		b = strconv.AppendInt(append(b, "Content-Length: "...), int64(len(body)), 10)
		b = append(b, "\r\n"...)
	}
	b = append(append(b, "\r\n"...), body...)
	c.out = b
	if _, err := c.conn.Write(b); err != nil {
		return res, err
	}
	for res.status < 200 { // skips informational responses
		if res, err = c.readHead(); err != nil {
			return res, err
		}
	}
	return res, nil
}

var errNotHTTP = errors.New("the response is not HTTP/1.1")

func (c *client) readHead() (res response, err error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return res, err
	}
	if len(line) < 12 || string(line[:7]) != "HTTP/1." {
		return res, errNotHTTP
	}
	status, ok := parseDigits(line[9:12])
	if !ok {
		return res, errNotHTTP
	}
	res = response{status: int(status), length: -1, last: line[7] == '0'}
	for {
		line, err := c.in.ReadSlice('\n')
		if err != nil {
			return res, err
		}
		name, value, ok := bytes.Cut(bytes.TrimRight(line, "\r\n"), []byte(":"))
		if !ok {
			if len(name) > 0 {
				return res, errNotHTTP
			}
			return res, nil
		}
		if err := res.setHeader(name, bytes.TrimSpace(value)); err != nil {
			return res, err
		}
	}
}

func (r *response) setHeader(name, value []byte) (err error) {
	is := func(s string) bool { return len(name) == len(s) && bytes.EqualFold(name, []byte(s)) }
	hasValue := func(s string) bool { return bytes.EqualFold(value, []byte(s)) }
	switch {
	case is("Stream-Next-Offset"):
		r.next = string(value)
	case is("Stream-Cursor"):
		r.cursor = string(value)
	case is("Stream-Up-To-Date"):
		r.upToDate = hasValue("true")
	case is("Stream-Closed"):
		r.closed = hasValue("true")
	case is("Content-Length"):
		r.length, err = strconv.ParseInt(string(value), 10, 64)
	case is("Transfer-Encoding"):
		r.chunked = hasValue("chunked")
	case is("Connection"):
		r.last = hasValue("close")
	}
	return err
}

// do sends a request and reads the complete response. Its content is in c.body until the next
// request.
func (c *client) do(method, stream, query, headers string, body []byte) (res response, err error) {
	if res, err = c.start(method, stream, query, headers, body); err != nil {
		return res, err
	}
	if err = c.readBody(method, &res); err != nil || res.last {
		c.close()
	}
	return res, err
}

func (c *client) readBody(method string, res *response) (err error) {
	c.body = c.body[:0]
	switch {
	case method == "HEAD" || res.status == 204 || res.status == 304:
		return nil
	case res.chunked:
		w := bytes.NewBuffer(c.body)
		if _, err = w.ReadFrom(httputil.NewChunkedReader(c.in)); err == nil {
			_, err = c.in.Discard(2) // the empty line at the end; trailers are not supported
		}
		c.body = w.Bytes()
	case res.length >= 0:
		if int64(cap(c.body)) < res.length {
			c.body = make([]byte, 0, res.length)
		}
		c.body = c.body[:res.length]
		_, err = io.ReadFull(c.in, c.body)
	default:
		res.last = true
		c.body, err = io.ReadAll(c.in)
	}
	return err
}

func (c *client) create(stream, headers string) error {
	res, err := c.do("PUT", stream, "", headers, nil)
	if err != nil {
		return fmt.Errorf("create stream: %w", err)
	}
	if res.status != 200 && res.status != 201 {
		return fmt.Errorf("create stream: status %d: %.200s", res.status, c.body)
	}
	return nil
}
