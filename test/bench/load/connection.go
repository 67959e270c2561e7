package main

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
)

// connection is a transport for one request at a time. It needs about as little CPU time as the client of NATS.
// http.Transport passes each request through three goroutines, which would take that time from the servers.
type connection struct {
	conn    net.Conn // nil before the first request, and after a failure
	buffers *bufio.ReadWriter
}

func (c *connection) RoundTrip(req *http.Request) (*http.Response, error) {
	if c.conn == nil {
		conn, err := net.Dial("tcp", req.URL.Host)
		if err != nil {
			return nil, err
		}
		c.conn, c.buffers = conn, bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriterSize(conn, *size+1024))
	}
	res, err := c.exchange(req)
	if err != nil || res.Close {
		c.conn.Close()
		c.conn = nil
	}
	return res, err
}

func (c *connection) exchange(req *http.Request) (*http.Response, error) {
	deadline, _ := req.Context().Deadline()
	if err := c.conn.SetDeadline(deadline); err != nil {
		return nil, err
	}
	// Flush returns the errors of these writes.
	fmt.Fprintf(c.buffers, "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n", req.Method, req.URL.RequestURI(), req.Host, req.ContentLength)
	_ = req.Header.Write(c.buffers)
	_, _ = c.buffers.WriteString("\r\n")
	_, _ = c.buffers.ReadFrom(req.Body)
	if err := c.buffers.Flush(); err != nil {
		return nil, err
	}
	return http.ReadResponse(c.buffers.Reader, req)
}
