package server

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster/peer/peertls"
	"mainstem/internal/filewatch"
	"mainstem/internal/phase"
	"mainstem/internal/textfile"
	"mainstem/node/settings"
)

// clientTLS holds the TLS configuration for clients. It loads the certificate files again when they
// change. Invalid files are ignored, because the certificate and its key are often written one after the
// other.
type clientTLS struct {
	cfg     settings.TLS
	log     *slog.Logger
	metrics certificateMetrics
	files   *filewatch.Watcher
	current atomic.Pointer[tls.Config]
}

// openClientTLS loads the certificate files. It returns nil if clients connect without TLS.
func openClientTLS(cfg settings.TLS, log *slog.Logger, r prometheus.Registerer) (*clientTLS, error) {
	if cfg.Mode == settings.ModeHTTP {
		return nil, nil
	}
	c := &clientTLS{cfg: cfg, log: log, metrics: newCertificateMetrics(r, "clients")}
	files := []filewatch.File{
		{Name: "transport.tls.cert_path", Path: cfg.CertPath},
		{Name: "transport.tls.key_path", Path: cfg.KeyPath},
	}
	if cfg.Mode == settings.ModeMTLS {
		files = append(files, filewatch.File{Name: "transport.tls.client_ca_path", Path: cfg.ClientCAPath})
	}
	var err error
	c.files, err = filewatch.Open(filewatch.Config{Files: files, Apply: c.load, Applied: c.loaded, Rejected: c.rejected})
	if err != nil {
		return nil, certificateError(err)
	}
	return c, nil
}

// load uses the content of the files for all further handshakes.
func (c *clientTLS) load(content [][]byte) error {
	pair, err := peertls.ParseKeyPair(content[0], content[1])
	if err != nil {
		return fmt.Errorf("transport.tls.cert_path %s and key_path %s: %w", c.cfg.CertPath, c.cfg.KeyPath, err)
	}
	if old := c.current.Load(); old != nil && lostIntermediate(old.Certificates[0], pair) {
		return fmt.Errorf("transport.tls.cert_path %s: the file no longer has the intermediate certificate %q, without which clients "+
			"cannot verify the node; write the full chain to the file", c.cfg.CertPath, pair.Leaf.Issuer)
	}
	t := &tls.Config{
		Certificates: []tls.Certificate{pair},
		MinVersion:   settings.TLSVersion(c.cfg.MinVersion),
		MaxVersion:   settings.TLSVersion(c.cfg.MaxVersion),
		NextProtos:   c.cfg.ALPN,
	}
	if c.cfg.Mode == settings.ModeMTLS {
		t.ClientAuth, t.ClientCAs = tls.RequireAndVerifyClientCert, x509.NewCertPool()
		if !t.ClientCAs.AppendCertsFromPEM(content[2]) {
			err := fmt.Errorf("transport.tls.client_ca_path %s: the file has no certificate", c.cfg.ClientCAPath)
			return textfile.ExplainPEM(err, content[2])
		}
	}
	c.metrics.setExpiry(pair.Leaf.NotAfter)
	c.current.Store(t)
	return nil
}

// lostIntermediate reports whether a renewed certificate comes alone, although its issuer is an intermediate of the old chain.
// A node does not know which roots its clients trust, so it cannot check a chain in general.
func lostIntermediate(old, renewed tls.Certificate) bool {
	if len(renewed.Certificate) > 1 || len(old.Certificate) < 2 {
		return false
	}
	issuer, err := x509.ParseCertificate(old.Certificate[1])
	return err == nil && !bytes.Equal(issuer.RawIssuer, issuer.RawSubject) && renewed.Leaf.CheckSignatureFrom(issuer) == nil
}

func (c *clientTLS) loaded() {
	c.metrics.loaded.Inc()
	c.log.Info("changed certificate files loaded", "cert", c.cfg.CertPath,
		"expires", c.current.Load().Certificates[0].Leaf.NotAfter)
}

func (c *clientTLS) rejected(err error) {
	c.metrics.rejected.Inc()
	c.log.Error("changed certificate files are invalid; the previous ones stay in use", "err", err)
}

// serverConfig returns the configuration for the http.Server. Each handshake uses the newest certificate.
func (c *clientTLS) serverConfig() *tls.Config {
	return &tls.Config{
		MinVersion:         settings.TLSVersion(c.cfg.MinVersion),
		NextProtos:         c.cfg.ALPN,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return c.current.Load(), nil },
	}
}

// openPeerTLS returns the TLS between nodes, or nil for a node without a join token. expiry is nil without certificate files.
func openPeerTLS(p settings.Peers, log *slog.Logger, r *prometheus.Registry) (_ *peertls.Layer, expiry *atomic.Int64, _ error) {
	if !p.Authenticated() {
		return nil, nil, nil
	}
	c := p.TLS
	c.Log, c.Metrics = log, r
	if c.Mode == peertls.Off {
		layer, err := peertls.Open(c)
		return layer, nil, err
	}
	metrics, first := newCertificateMetrics(r, "peers"), true
	c.Loaded = func(expires time.Time) {
		metrics.setExpiry(expires)
		if !first {
			metrics.loaded.Inc()
		}
		first = false
	}
	c.Invalid = func(error) { metrics.rejected.Inc() }
	layer, err := peertls.Open(c)
	if err != nil {
		return nil, nil, certificateError(err)
	}
	return layer, metrics.expiry, nil
}

// certificateMetrics are the metrics of one certificate.
type certificateMetrics struct {
	expiry           *atomic.Int64      // Unix time
	loaded, rejected prometheus.Counter // changed files
}

// newCertificateMetrics registers the metrics. use is "clients" or "peers".
func newCertificateMetrics(r prometheus.Registerer, use string) certificateMetrics {
	labels := prometheus.Labels{"use": use}
	m := certificateMetrics{expiry: new(atomic.Int64)}
	expiry := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "mainstem_certificate_expiry_timestamp_seconds",
		Help:        "Unix time at which the certificate in use expires, by use.",
		ConstLabels: labels,
	}, func() float64 { return float64(m.expiry.Load()) })
	reloads := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name:        "mainstem_certificate_reloads_total",
		Help:        "Number of times that changed certificate files were loaded or rejected.",
		ConstLabels: labels,
	}, []string{"result"})
	r.MustRegister(expiry, reloads)
	m.loaded, m.rejected = reloads.WithLabelValues("loaded"), reloads.WithLabelValues("rejected")
	return m
}

func (m certificateMetrics) setExpiry(t time.Time) { m.expiry.Store(t.Unix()) }

// certificateError adds the phase of the start to an error of certificate files.
func certificateError(err error) error {
	if errors.As(err, new(*filewatch.ReadError)) {
		return phase.TLSFiles.In(err)
	}
	return phase.TLS.In(err)
}
