package peertls

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Mode determines how a node uses certificates. Nodes with the same mode or with adjacent modes can
// connect, so a cluster changes the mode by restarting its nodes one after the other.
type Mode string

const (
	// Off uses TLS without certificate files. Only the join token authenticates the nodes.
	Off Mode = "off"
	// Permissive shows and verifies certificates. It also accepts those that Required would refuse,
	// and logs a warning.
	Permissive Mode = "permissive"
	// Required accepts only TLS connections with nodes that have proved their identity.
	Required Mode = "required"
)

// Config configures a Layer. All files are in PEM format.
type Config struct {
	Mode     Mode   // Off ignores the files and the names.
	CertPath string // certificate of this node and its chain, for servers and clients
	KeyPath  string // private key of the certificate
	CAPath   string // certificate authorities that sign the certificates of nodes, and of nothing else

	// NodeID and Host are the names of this node. The certificate must be valid for one of them.
	NodeID, Host string

	// Loaded is called with the expiry time each time a certificate is loaded. Invalid is called
	// once when changed files are invalid. Both may be nil.
	Loaded  func(expires time.Time)
	Invalid func(error)

	Now     func() time.Time      // default: time.Now
	Log     *slog.Logger          // default: no log
	Metrics prometheus.Registerer // default: no metrics
}

// Validate returns an error that names the missing setting.
func (c Config) Validate() error {
	switch {
	case c.Mode == Off:
	case c.Mode != Permissive && c.Mode != Required:
		return fmt.Errorf("mode %q is none of %s, %s and %s", c.Mode, Off, Permissive, Required)
	case c.CertPath == "" || c.KeyPath == "" || c.CAPath == "":
		return errors.New("a certificate, its key and the certificate authorities are required")
	case c.NodeID == "" && c.Host == "":
		return errors.New("a node ID or a host name is required")
	}
	return nil
}

func (c Config) withDefaults() Config {
	if c.Loaded == nil {
		c.Loaded = func(time.Time) {}
	}
	if c.Invalid == nil {
		c.Invalid = func(error) {}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	if c.Metrics == nil {
		c.Metrics = prometheus.NewRegistry()
	}
	return c
}
