package client

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/pipenet"
	"mainstem/internal/tasks"
)

// lossyConn drops all that it is given once isDead is set.
type lossyConn struct {
	net.Conn
	isDead *atomic.Bool
}

func (c lossyConn) Write(p []byte) (int, error) {
	if c.isDead.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// HTTP/2 sends a repeated request over the same connection, so only a ping reveals that the connection is dead.
func TestALiveReadLeavesADeadHTTP2Connection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var protocols http.Protocols
		protocols.SetUnencryptedHTTP2(true)
		var isDead atomic.Bool
		listener := pipenet.Listen()
		server := &http.Server{Protocols: &protocols, ReadHeaderTimeout: time.Hour}
		server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Stream-Next-Offset", "1")
			w.Header().Set("Stream-Up-To-Date", "true")
			switch {
			case !r.URL.Query().Has("live"):
			case isDead.Swap(true):
				w.Header().Set("Stream-Closed", "true")
			default:
				_ = tasks.Sleep(r.Context(), time.Second)
			}
		})
		go func() { _ = server.Serve(listener) }() // ends with Close
		defer server.Close()

		c, err := New(Config{URL: "http://node/v1/stream"})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		transport := c.http.Transport.(*http.Transport)
		transport.Protocols, transport.Proxy = &protocols, nil
		transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			if !isDead.Load() {
				far = lossyConn{far, &isDead}
			}
			listener.Offer(far)
			return near, nil
		}
		start := time.Now()
		for _, err = range c.Follow(t.Context(), "s", Start) {
		}
		if waited := time.Since(start); err != nil || waited > liveSilenceMax+time.Second {
			t.Fatalf("got %v after %v, want the end of the stream after %v", err, waited, liveSilenceMax)
		}
	})
}
