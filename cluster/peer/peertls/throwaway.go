package peertls

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"time"
)

// throwawayCredentials returns a self-signed certificate whose key exists only in this process. TLS needs one on the
// listener. It proves nothing: the proof of the join token covers the connection, and so authenticates both ends.
func throwawayCredentials() (*credentials, error) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, fmt.Errorf("generate a key for other nodes: %w", err)
	}
	template := &x509.Certificate{
		Subject:  pkix.Name{CommonName: "a node whose cluster.tls.mode is off"}, // Nodes that verify it log this name.
		NotAfter: time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC),   // RFC 5280: no expiry
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return nil, fmt.Errorf("create a certificate for other nodes: %w", err)
	}
	return &credentials{pair: tls.Certificate{Certificate: [][]byte{cert}, PrivateKey: private}, roots: x509.NewCertPool()}, nil
}
