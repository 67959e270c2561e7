package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"mainstem/httpapi/connlimit"
)

// rawConn connects to addr and sends text.
func rawConn(t *testing.T, addr, text string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(readyWithin)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
	return c
}

func readResponse(t *testing.T, c net.Conn) (*http.Response, string) {
	t.Helper()
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res, string(body)
}

// TestFullConnectionsLeaveRoom fills the limit with live readers, and then the reserve with uploads that do not end.
func TestFullConnectionsLeaveRoom(t *testing.T) {
	const limit = 3
	_, base := dev(t, "--max-connections", fmt.Sprint(limit), "--read-body-timeout", "10m")
	addr, path, _ := strings.Cut(strings.TrimPrefix(base, "http://"), "/")
	path = "/" + path + "/s"
	const json = "Content-Type: application/json\r\n"
	send := func(line, headers, body string) (*http.Response, string) {
		c := rawConn(t, addr, fmt.Sprintf("%s HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\nContent-Length: %d\r\n%s\r\n%s",
			line, len(body), headers, body))
		res, text := readResponse(t, c)
		_, _ = io.Copy(io.Discard, c) // The connection does not count after its end.
		return res, text
	}
	expect := func(line, headers, body string, status int, text string) {
		t.Helper()
		if res, got := send(line, headers, body); res.StatusCode != status || !strings.Contains(got, text) {
			t.Fatalf("%s: got %s %s, want %d with %s", line, res.Status, got, status, text)
		}
	}
	diagnose := func() {
		t.Helper()
		expect("GET /readyz", "", "", 200, "")
		expect("GET /ui/", "", "", 200, "")
		expect("GET /metrics", "", "", 200, `mainstem_limit_reached{limit="limits.max_connections"} 1`)
		expect("GET /v1/cluster/status", "", "", 200, "")
	}
	expect("PUT "+path, json, "", 201, "")
	var open []net.Conn
	for len(open) < limit {
		open = append(open, follow(t, addr, path))
	}
	live := "GET " + path + "?offset=now&live=sse"
	expect(live, "", "", 503, `"cause":"LIVE_READERS"`)
	expect(live, "Accept: text/event-stream\r\nCache-Control: no-cache\r\n", "", 200, "retry: ") // An EventSource must return.
	expect("POST "+path, json, "1", 204, "")
	expect("GET "+path, "", "", 200, "[1]")
	diagnose()

	uploads := 0
	for ; ; uploads++ {
		c := rawConn(t, addr, "POST "+path+" HTTP/1.1\r\nHost: x\r\n"+json+"Expect: 100-continue\r\nContent-Length: 1\r\n\r\n")
		open = append(open, c)
		if res, _ := readResponse(t, c); res.StatusCode != http.StatusContinue {
			break
		}
	}
	if uploads != 32 {
		t.Errorf("%d uploads were accepted, want 32", uploads)
	}
	expect("GET "+path, "", "", 503, "TOO_MANY_CONNECTIONS")
	diagnose()

	for _, c := range open {
		c.Close()
	}
	eventually(t, "a live read to be accepted", func() bool {
		res, err := http.ReadResponse(bufio.NewReader(rawConn(t, addr, live+" HTTP/1.1\r\nHost: x\r\n\r\n")), nil)
		return err == nil && res.StatusCode == 200
	})
}

// TestIdleConnectionsAreReplaced checks both ports. New connections replace those that have sent no
// request, idle ones, and those whose body does not arrive.
func TestIdleConnectionsAreReplaced(t *testing.T) {
	const adminConnsMax = 256 // of node/server
	admin := freeAddresses(t, 1)[0]
	_, base := dev(t, "--max-connections", "4", "--admin-addr", admin)
	client, _, _ := strings.Cut(strings.TrimPrefix(base, "http://"), "/")
	const request = "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n"
	for addr, limit := range map[string]int{client: 4 + connlimit.Reserve(4), admin: adminConnsMax} {
		for i := range 2 * limit {
			c := rawConn(t, addr, "")
			if i%3 < 2 {
				if _, err := io.WriteString(c, []string{"",
					"GET /livez HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n"}[i%3]); err != nil {
					t.Fatal(err)
				}
				continue
			}
			if _, err := io.WriteString(c, request); err != nil {
				t.Fatal(err)
			}
			if res, body := readResponse(t, c); res.StatusCode != 200 {
				t.Fatalf("connection %d to %s: got %s %s", i, addr, res.Status, body)
			}
		}
	}
}

// TestConnectionIsClosedIfTheBodyDoesNotArrive checks both ports, with handlers that read the body and
// with others.
func TestConnectionIsClosedIfTheBodyDoesNotArrive(t *testing.T) {
	admin := freeAddresses(t, 1)[0]
	_, base := dev(t, "--admin-addr", admin, "--read-body-timeout", "200ms")
	put(t, base+"/s", "[0]")
	client, path, _ := strings.Cut(strings.TrimPrefix(base, "http://"), "/")
	for name, c := range map[string]struct{ addr, request string }{
		"append":             {client, "POST /" + path + "/s"},
		"create":             {client, "PUT /" + path + "/t"},
		"unknown path":       {client, "POST /none"},
		"read":               {client, "GET /" + path + "/s?offset=-1"},
		"change the cluster": {admin, "POST /v1/cluster/transfer"},
		"profile":            {admin, "POST /debug/pprof/symbol"},
		"unknown admin path": {admin, "POST /none"},
	} {
		t.Run(name, func(t *testing.T) {
			conn := rawConn(t, c.addr, c.request+" HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 10\r\n\r\n")
			if _, err := io.Copy(io.Discard, conn); err != nil {
				t.Fatalf("the connection is still open: %v", err)
			}
		})
	}
}

// TestClientsThatReadNoResponsesAreDisconnected sends many requests and reads nothing.
func TestClientsThatReadNoResponsesAreDisconnected(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has this socket option")
	}
	_, base := dev(t, "--idle-timeout", "1s")
	addr, _, _ := strings.Cut(strings.TrimPrefix(base, "http://"), "/")
	conn := rawConn(t, addr, "")
	requests := strings.Repeat("GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n", 1000)
	for {
		if _, err := io.WriteString(conn, requests); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("the connection is still open")
		} else if err != nil {
			return
		}
	}
}
