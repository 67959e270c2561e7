package peertls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
)

// credentials are what one handshake uses.
type credentials struct {
	pair      tls.Certificate
	roots     *x509.CertPool
	untrusted error // why other nodes do not trust pair
}

var errNoCertificate = errors.New("it has shown no certificate; set its cluster.tls.mode to permissive or required")

// verify returns an error unless the first certificate of the chain was signed by a trusted
// authority, has not expired, and allows the usage.
func (c *credentials) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time) error {
	if len(chain) == 0 {
		return errNoCertificate
	}
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: c.roots, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return fmt.Errorf("the certificate of %s: %w", namesOf(chain[0]), err)
	}
	return nil
}

// checkNames returns an error unless the certificate is valid for the ID of a node or for one of
// its hosts. Only the subject alternative names count.
func checkNames(c *x509.Certificate, id string, hosts ...string) error {
	var names []string
	for _, name := range append([]string{id}, hosts...) {
		if name == "" || slices.Contains(names, name) {
			continue
		}
		names = append(names, name)
		if c.VerifyHostname(name) == nil {
			return nil
		}
	}
	return fmt.Errorf("the certificate of %s is for none of the names of this node: %s", namesOf(c),
		strings.Join(names, ", "))
}

// namesOf returns the names for which a certificate is valid.
func namesOf(c *x509.Certificate) string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) == 0 {
		return fmt.Sprintf("%q, which has no alternative name,", c.Subject.String())
	}
	return strings.Join(names, ", ")
}

// hostOf returns the host of HOST:PORT.
func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}
