package attack

import (
	"context"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	openConnections  = 300 // with an incomplete request
	largeConnections = 570 // 190 for each node
	largestBody      = 1 << 20
	headerKilobytes  = 60
)

// hold opens n connections, sends the start of a request on each, and keeps them open. It replaces
// connections that the server closes, at most 200 per second.
func hold(ctx context.Context, t *testing.T, n int, request func(i int) (addr string, data []byte)) {
	conns := make([]net.Conn, n)
	defer func() {
		for _, c := range conns {
			if c != nil {
				c.Close()
			}
		}
	}()
	for i := 0; ctx.Err() == nil; i = (i + 1) % n {
		if c := conns[i]; c != nil {
			if !isClosed(c) {
				pause(ctx, time.Millisecond)
				continue
			}
			c.Close()
		}
		addr, data := request(i)
		conns[i] = nil
		if c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", addr); err == nil {
			conns[i] = c
			c.SetWriteDeadline(time.Now().Add(time.Second))
			c.Write(data) // fails if the server closes the connection
		}
		pause(ctx, 5*time.Millisecond)
	}
}

// isClosed reports whether the server has closed a connection. It discards received data.
func isClosed(c net.Conn) bool {
	c.SetReadDeadline(time.Now().Add(50 * time.Microsecond))
	_, err := c.Read(make([]byte, 1024))
	timeout, ok := err.(net.Error)
	return err != nil && (!ok || !timeout.Timeout())
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// postHead returns the head of a POST request. The attacker does not send its body.
func postHead(path, key string, length int, headers string) []byte {
	if key != "" {
		headers += "Authorization: Bearer " + key + "\r\n"
	}
	return fmt.Appendf(nil, "POST /v1/stream/%s HTTP/1.1\r\nHost: a\r\nContent-Type: "+
		"application/octet-stream\r\nContent-Length: %d\r\n%s\r\n", path, length, headers)
}

func sendIncompleteRequests(ctx context.Context, t *testing.T, s *target) {
	hold(ctx, t, openConnections, func(i int) (string, []byte) {
		return s.Nodes[i%len(s.Nodes)].Addr, postHead("x", "", 10, "")
	})
}

func sendLargeHeaders(ctx context.Context, t *testing.T, s *target) {
	headers := strings.Repeat("X-Large: "+strings.Repeat("a", 1000)+"\r\n", headerKilobytes)
	hold(ctx, t, openConnections, func(i int) (string, []byte) {
		return s.Nodes[i%len(s.Nodes)].Addr, postHead("x", "", 10, headers)
	})
}

// sendIncompleteAppends sends the heads of appends with large bodies and then with smaller ones. If
// a node reserved memory for them, none would remain.
func sendIncompleteAppends(ctx context.Context, t *testing.T, s *target) {
	hold(ctx, t, largeConnections, func(i int) (string, []byte) {
		body := largestBody
		if rank := i / len(s.Nodes); rank > 100 {
			body >>= rank % 20
		}
		return s.Nodes[i%len(s.Nodes)].Addr, postHead("shared/writer", s.keys["writer"], body, "")
	})
}

// withSmallBuffer sets the receive buffer of a connection. The server then sees each few KiB that the client reads.
func withSmallBuffer(_, _ string, raw syscall.RawConn) error {
	return raw.Control(func(fd uintptr) {
		syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF,
			4096) // An error does not matter: the default also works.
	})
}

// stopReading requests large responses and live reads, and does not receive them. It opens 50
// connections per second with small receive buffers, and closes each after ten seconds.
func stopReading(ctx context.Context, t *testing.T, s *target) {
	dialer := net.Dialer{Timeout: time.Second, Control: withSmallBuffer}
	for i := 0; ctx.Err() == nil; i++ {
		pause(ctx, 20*time.Millisecond)
		c, err := dialer.DialContext(ctx, "tcp", s.Nodes[i%len(s.Nodes)].Addr)
		if err != nil {
			continue
		}
		life, cancel := context.WithTimeout(ctx, 10*time.Second)
		context.AfterFunc(life, func() { c.Close(); cancel() })
		live := ""
		if i%2 == 0 {
			live = "&live=sse"
		}
		fmt.Fprintf(c, "GET /v1/stream/shared/reader?offset=-1%s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\n\r\n",
			live, s.keys["reader"])
	}
}

// waitForFetchPause waits until the nodes may fetch keys again. They pause for ten seconds after the
// fetch at their start, and the attacks run in random order.
func waitForFetchPause(_ *testing.T, s *target) { time.Sleep(11*time.Second - time.Since(s.started)) }

// sendUnknownKeyIDs sends 20 requests per second with a JWT of an unknown key, and closes each
// connection immediately. The identity provider publishes a new key at the same time, which the
// nodes must accept.
func sendUnknownKeyIDs(ctx context.Context, t *testing.T, s *target) {
	s.provider.publish("new")
	newToken := s.provider.token(t, "new")
	accepted := false
	for i := 0; ctx.Err() == nil; i++ {
		token := s.provider.token(t, fmt.Sprintf("unknown-%d", i))
		c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", s.Nodes[0].Addr)
		if err != nil {
			continue
		}
		fmt.Fprintf(c, "GET /v1/stream/x HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\n\r\n", token)
		c.Close()
		if !accepted && i%10 == 9 {
			a, err := s.Nodes[0].Client().Get(harness.StreamPath("clients/1")+"?offset=now",
				harness.Headers("Authorization", "Bearer "+newToken))
			accepted = err == nil && a.Status == 200
		}
		pause(ctx, 50*time.Millisecond)
	}
	if !accepted {
		t.Error("no request with the new key of the provider succeeded")
	}
}
