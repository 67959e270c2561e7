package peertls

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"

	"mainstem/cluster/peer"
)

// Wrap returns a network that uses n and adds TLS.
func (l *Layer) Wrap(n peer.Network) peer.Network { return &secured{inner: n, layer: l} }

type secured struct {
	inner peer.Network
	layer *Layer
}

// Listen returns a listener. Its connections detect at the first read whether the other end uses TLS, so that a caller
// without TLS can be told why it is refused.
func (n *secured) Listen() (net.Listener, error) {
	l, err := n.inner.Listen()
	if err != nil {
		return nil, err
	}
	return &listener{Listener: l, layer: n.layer}, nil
}

type listener struct {
	net.Listener
	layer *Layer
}

func (l *listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: raw, layer: l.layer, direction: incoming}
	c.handshake = sync.OnceValue(c.accept)
	return c, nil
}

// Dial connects and performs the TLS handshake.
func (n *secured) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.dialTLS(ctx, addr)
	failed, ok := errors.AsType[*handshakeError](err)
	if !ok || ctx.Err() != nil {
		return c, err
	}
	l := n.layer
	l.conns.WithLabelValues(outgoing, refused).Inc()
	switch warn := l.warnings.Allow("dial " + addr); {
	case warn && failed.unproven:
		l.cfg.Log.Warn("no connection to another node: it does not prove its identity, "+
			"and cluster.tls.mode is required on this node", "addr", addr, "err", failed.cause)
	case warn:
		l.cfg.Log.Info("no TLS connection to another node: it is stopping, has no join token, or runs an older version",
			"addr", addr, "err", failed.cause)
	}
	return nil, err
}

// completed is the handshake of a connection that needs none.
func completed() error { return nil }

func (n *secured) dialTLS(ctx context.Context, addr string) (net.Conn, error) {
	raw, err := n.inner.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: raw, layer: n.layer, direction: outgoing, handshake: completed}
	config := n.layer.tlsConfig(func(s tls.ConnectionState) error {
		if c.examine(s); n.layer.cfg.Mode == Required {
			return c.invalid // before this node sends any data
		}
		return nil
	})
	config.ServerName = hostOf(addr)
	if n.layer.cfg.Mode == Off {
		config.Certificates = nil
	}
	secure := tls.Client(raw, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, &handshakeError{addr, err, c.invalid != nil}
	}
	c.data = secure
	return c, nil
}

// handshakeError means that the other node accepted the connection, but that the TLS handshake failed.
type handshakeError struct {
	addr     string
	cause    error
	unproven bool // the other node uses TLS, but its certificate is invalid
}

func (e *handshakeError) Error() string {
	return fmt.Sprintf("TLS handshake with the node at %s: %v", e.addr, e.cause)
}
func (e *handshakeError) Unwrap() error { return e.cause }

func (e *handshakeError) Is(target error) bool {
	if target == peer.ErrNoTLS {
		return errors.Is(e.cause, io.EOF) || errors.Is(e.cause, syscall.ECONNRESET)
	}
	return target == peer.ErrTLSTimeout && errors.Is(e.cause, context.DeadlineExceeded)
}

// conn is a connection to another node. Close closes the TCP connection without a TLS close
// message, which would block if the other end does not read. Frames contain their length, so the
// other end detects a truncated one anyway.
type conn struct {
	net.Conn
	layer     *Layer
	direction string
	handshake func() error // sets the fields below; runs once, before the first read or write

	data    net.Conn          // the TLS connection, or Conn
	leaf    *x509.Certificate // of the other end; nil if it has shown none
	invalid error             // why this node does not trust the certificate
	secure  bool              // the connection uses TLS
}

func (c *conn) Read(b []byte) (int, error) {
	if err := c.handshake(); err != nil {
		return 0, err
	}
	return c.data.Read(b)
}

func (c *conn) Write(b []byte) (int, error) {
	if err := c.handshake(); err != nil {
		return 0, err
	}
	return c.data.Write(b)
}

var _ peer.SecureConn = (*conn)(nil)

// ChannelBinding returns a value that is the same on both ends of a TLS connection and different on
// each other connection. It returns nil for a connection without TLS.
func (c *conn) ChannelBinding() ([]byte, error) {
	if err := c.handshake(); err != nil {
		return nil, err
	}
	secure, ok := c.data.(*tls.Conn)
	if !ok {
		return nil, nil
	}
	state := secure.ConnectionState()
	return state.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, 32) // RFC 9266
}

// recordHandshake is the first byte of each TLS connection. The handshake of package peer begins with
// another byte.
const recordHandshake = 0x16

// accept detects whether the other end uses TLS, and performs the TLS handshake. The caller has set
// a deadline.
func (c *conn) accept() error {
	var first [1]byte
	if _, err := io.ReadFull(c.Conn, first[:]); err != nil {
		return err
	}
	peeked := &peekedConn{Conn: c.Conn, peeked: bytes.NewReader(first[:])}
	if first[0] != recordHandshake {
		c.data = peeked
		return nil
	}
	secure := tls.Server(peeked, c.layer.tlsConfig(func(s tls.ConnectionState) error {
		c.examine(s)
		return nil // Proves refuses an invalid certificate, so that the dialler receives the reason
	}))
	if err := secure.Handshake(); err != nil {
		if isTLSError(err) && c.layer.warnings.Allow("accept "+hostOf(c.RemoteAddr().String())) {
			c.layer.cfg.Log.Warn("TLS handshake with a caller on the peer port failed", "remote", c.RemoteAddr(),
				"err", err)
		}
		return fmt.Errorf("TLS handshake with the caller: %w", err)
	}
	c.data = secure
	return nil
}

// isTLSError reports whether err comes from TLS, for example an alert of the other end. It is false
// if the connection ended.
func isTLSError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && strings.HasSuffix(op.Op, " error") || errors.As(err, new(tls.RecordHeaderError))
}

// examine verifies the certificate of the other end, and stores the result in c.
func (c *conn) examine(s tls.ConnectionState) {
	usage := x509.ExtKeyUsageServerAuth
	if c.direction == incoming {
		usage = x509.ExtKeyUsageClientAuth
	}
	c.secure = true
	c.invalid = c.layer.current.Load().verify(s.PeerCertificates, usage, c.layer.cfg.Now())
	if c.invalid == nil && s.NegotiatedProtocol != Protocol {
		c.invalid = errProtocol
	}
	if len(s.PeerCertificates) > 0 {
		c.leaf = s.PeerCertificates[0]
	}
}

// peekedConn is a connection from which some bytes were already read. Read returns them again.
type peekedConn struct {
	net.Conn
	peeked *bytes.Reader
}

func (c *peekedConn) Read(b []byte) (int, error) {
	if c.peeked.Len() > 0 {
		return c.peeked.Read(b)
	}
	return c.Conn.Read(b)
}
