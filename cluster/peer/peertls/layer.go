package peertls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/conditions"
	"mainstem/internal/filewatch"
	"mainstem/internal/loglimit"
	"mainstem/internal/textfile"
)

// warnInterval is the time between two warnings about the same node.
const warnInterval = time.Minute

// Label values of the metric that counts connections.
const (
	incoming = "in"
	outgoing = "out"

	unverified = "unverified"
	verified   = "verified"
	refused    = "refused"
)

// Layer adds TLS to a network. It holds the last valid content of the certificate files.
type Layer struct {
	cfg      Config
	files    *filewatch.Watcher // nil in mode off
	current  atomic.Pointer[credentials]
	warnings loglimit.Limiter
	conns    *prometheus.CounterVec
}

// Open reads the files. It returns a *filewatch.ReadError if a file cannot be read, and another
// error if the content is invalid.
func Open(cfg Config) (*Layer, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	l := &Layer{cfg: cfg.withDefaults(), warnings: loglimit.Limiter{Interval: warnInterval}}
	l.conns = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mainstem_peer_connections_total",
		Help: "Connections between nodes, by direction and by security: unverified (TLS), " +
			"verified (TLS with a valid certificate) or refused.",
	}, []string{"direction", "security"})
	for _, direction := range []string{incoming, outgoing} {
		for _, security := range []string{unverified, verified, refused} {
			l.conns.WithLabelValues(direction, security)
		}
	}
	if cfg.Mode == Off {
		c, err := throwawayCredentials()
		if err != nil {
			return nil, err
		}
		l.current.Store(c)
		return l, l.cfg.Metrics.Register(l.conns)
	}
	var err error
	l.files, err = filewatch.Open(filewatch.Config{
		Files: []filewatch.File{
			{Name: "cluster.tls.cert_path", Path: cfg.CertPath},
			{Name: "cluster.tls.key_path", Path: cfg.KeyPath},
			{Name: "cluster.tls.ca_path", Path: cfg.CAPath},
		},
		Apply: l.load,
		Applied: func() {
			l.cfg.Log.Info("certificate files for other nodes reloaded", "cert", cfg.CertPath, "expires",
				l.current.Load().pair.Leaf.NotAfter)
		},
		Rejected: func(err error) {
			l.cfg.Log.Error("changed certificate files for other nodes are invalid; "+
				"the previous certificate stays in use", "err", err)
			l.cfg.Invalid(err)
		},
	})
	if err != nil {
		return nil, err
	}
	return l, l.cfg.Metrics.Register(l.conns)
}

// Run reloads the files when they change, until ctx ends. The new content applies to later handshakes.
// Existing connections stay open.
func (l *Layer) Run(ctx context.Context) {
	if l.files != nil {
		l.files.Run(ctx)
	}
}

// Watch adds rejected files and a certificate that other nodes do not trust to a list.
func (l *Layer) Watch(list *conditions.List) {
	list.Watch(conditions.CertificateRejected, func() []conditions.Fault {
		if err := l.files.Problem(); err != nil {
			return []conditions.Fault{{Subject: "peers", Cause: err.Error()}}
		}
		return nil
	})
	list.WatchError(conditions.CertificateUntrusted, func() error { return l.current.Load().untrusted })
}

// load uses the content of the files for later handshakes. In mode required it rejects a
// certificate that other nodes would refuse. In mode permissive it only logs a warning.
func (l *Layer) load(content [][]byte) error {
	pair, err := ParseKeyPair(content[0], content[1])
	if err != nil {
		return fmt.Errorf("cluster.tls.cert_path %s and key_path %s: %w", l.cfg.CertPath, l.cfg.KeyPath, err)
	}
	c := &credentials{pair: pair, roots: x509.NewCertPool()}
	if !c.roots.AppendCertsFromPEM(content[2]) {
		err := fmt.Errorf("cluster.tls.ca_path %s: the file contains no certificate", l.cfg.CAPath)
		return textfile.ExplainPEM(err, content[2])
	}
	if err := l.checkOwn(c); err != nil {
		if l.cfg.Mode == Required {
			return fmt.Errorf("cluster.tls.cert_path %s: %w", l.cfg.CertPath, err)
		}
		c.untrusted = err
		l.cfg.Log.Warn("nodes with cluster.tls.mode = required refuse the certificate of this node", "cert",
			l.cfg.CertPath, "err", err)
	}
	l.current.Store(c)
	l.cfg.Loaded(pair.Leaf.NotAfter)
	return nil
}

// checkOwn checks the certificate of this node as other nodes do.
func (l *Layer) checkOwn(c *credentials) error {
	var chain []*x509.Certificate
	for _, der := range c.pair.Certificate {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		chain = append(chain, cert)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if err := c.verify(chain, usage, l.cfg.Now()); err != nil {
			return err
		}
	}
	return checkNames(c.pair.Leaf, l.cfg.NodeID, l.cfg.Host)
}

// tlsConfig returns the configuration of one handshake. crypto/tls does not verify the certificate,
// because only mode required refuses invalid ones, and because a node may have two names. check and Proves
// verify it instead.
func (l *Layer) tlsConfig(check func(tls.ConnectionState) error) *tls.Config {
	c := l.current.Load()
	return &tls.Config{
		Certificates:           []tls.Certificate{c.pair},
		MinVersion:             tls.VersionTLS13,
		ClientAuth:             tls.RequestClientCert,
		InsecureSkipVerify:     true,
		VerifyConnection:       check,
		NextProtos:             []string{Protocol},
		SessionTicketsDisabled: true, // a resumed session contains no certificate
	}
}

// Protocol is the name in ALPN. It prevents the use of a connection for another protocol with the same certificate.
const Protocol = "mainstem-peer"

var errProtocol = errors.New("it does not support the protocol " + Protocol + " (ALPN)")
