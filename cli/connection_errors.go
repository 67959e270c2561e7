package cli

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"syscall"
)

// explainConnectionError adds the solution to the error of a failed connection. It returns other errors unchanged.
func explainConnectionError(err error, to *url.URL) error {
	var op *net.OpError
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return &refusedError{host: to.Host}
	case errors.As(err, &op) && op.Op == "dial":
		return fmt.Errorf("%w; check the address and the network", err)
	}
	return err
}

// explainTLSError adds the solution to the error of a failed TLS handshake. It returns other errors unchanged.
func explainTLSError(err error) error {
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w; this port does not use TLS, so use a URL that begins with http://", err)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%w; use a host name of the certificate, and set SSL_CERT_FILE if its authority is private",
			err)
	}
	return err
}

// refusedError is the error of a refused connection.
type refusedError struct{ host string }

func (e *refusedError) Error() string {
	return e.withoutSolution() + "; start a node with `mainstem dev`, or name another node with --url"
}

func (e *refusedError) withoutSolution() string { return "nothing listens on " + e.host }
