package e2e

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/cluster/peer/peertls"
	"mainstem/test/harness"
)

// What a peerRelay does with a TLS connection. It forwards each plain one.
const (
	forwardTLS = iota
	closeTLS   // as a node without TLS does
	endTLS     // with its own certificate, and a second TLS connection to the listener
)

// peerRelay is between the nodes of a test, and records all that it can read.
type peerRelay struct {
	config *tls.Config
	mode   atomic.Int32
	seen   harness.LogBuffer

	tried, plain atomic.Int64 // connections with and without TLS
}

func (r *peerRelay) forward(near, far net.Conn) {
	defer near.Close()
	defer far.Close()
	in := bufio.NewReader(near)
	first, err := in.Peek(1)
	if err != nil {
		return
	}
	var dialler, listener net.Conn = bufferedConn{near, in}, far
	switch mode := r.mode.Load(); {
	case first[0] != 0x16:
		r.plain.Add(1)
	case mode == closeTLS:
		r.tried.Add(1)
		return
	case mode == endTLS:
		defer r.tried.Add(1)
		dialler, listener = tls.Server(dialler, r.config), tls.Client(far, r.config)
	}
	go func() {
		io.Copy(dialler, io.TeeReader(listener, &r.seen))
		near.Close()
	}()
	io.Copy(listener, io.TeeReader(dialler, &r.seen))
}

type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

// TestARelayBetweenNodesReadsNoMessage gives two nodes a join token and no other setting for their connections.
func TestARelayBetweenNodesReadsNoMessage(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	pair, err := tls.X509KeyPair(harness.NewAuthority(t).Issue(nil, "relay"))
	if err != nil {
		t.Fatal(err)
	}
	r := &peerRelay{config: &tls.Config{Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true, NextProtos: []string{peertls.Protocol}}}
	c, token := harness.NewCluster(t, 2), []string{"--join-token-file", harness.JoinTokenIn(t, harness.Dir(t))}
	c.Relay(r.forward)
	args := c.Nodes[0].Args
	restart := func(mode int32, more ...string) {
		for _, n := range c.Nodes {
			n.End()
			n.Args = slices.Concat(args, more)
		}
		r.mode.Store(mode)
		c.Start()
	}
	isReadable := func() bool {
		c.WaitReady()
		message := rand.Text()
		if a, err := c.Followers()[0].Client().Create(message[:8], nil, message); err != nil || a.Status != http.StatusCreated {
			t.Fatalf("create: %s, %v", a, err)
		}
		return strings.Contains(r.seen.String(), message)
	}
	await := func(what string, isTrue func() bool) {
		harness.Eventually(t, 30*time.Second, what, func() error {
			if !isTrue() {
				return fmt.Errorf("%d attempts with TLS, %d plain connections", r.tried.Load(), r.plain.Load())
			}
			return nil
		})
	}

	restart(forwardTLS)
	if !isReadable() {
		t.Fatal("without a token, the connections are plain, so the relay must find a message")
	}

	restart(forwardTLS, token...)
	if isReadable() {
		t.Fatal("the relay has read a message")
	}

	for _, n := range c.Nodes {
		n.Stop()
	}
	for _, mode := range []int32{closeTLS, endTLS} {
		tried, plain := r.tried.Load(), r.plain.Load()
		restart(mode, token...)
		await("the nodes try to connect", func() bool { return r.tried.Load() > tried+20 })
		for _, n := range c.Nodes {
			if s, err := n.Status(); err != nil || s.Leader != "" || r.plain.Load() != plain {
				t.Fatalf("mode %d: got %+v, %v, and %d plain connections; want no connection", mode, s, err, r.plain.Load()-plain)
			}
		}
	}
	if log := c.Nodes[0].Log(); !strings.Contains(log, "no join token in common") {
		t.Fatalf("the proofs have not failed at the relay:\n%s", log)
	}
}
