package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"syscall"

	"mainstem/client"
)

// explainConnectionError adds the solution to the error of a failed connection. It returns other errors unchanged.
func explainConnectionError(err error, to *url.URL) error {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return &refusedError{host: to.Host}
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s does not respond (%w); check the node and the network", to.Host, err)
	case isDialError(err):
		return fmt.Errorf("%w; check the address and the network", err)
	}
	return err
}

func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// explainContext adds the name of the context that has selected an unreachable node. The name may be "".
func explainContext(err error, name string) error {
	if name == "" {
		return err
	}
	if refused, ok := errors.AsType[*refusedError](err); ok { // A node for development would have another address.
		err = errors.New(refused.withoutSolution())
	}
	return fmt.Errorf("%w; the URL is from the context %s; select another server with --url or `mainstem context use`",
		err, name)
}

// explainNoLeader adds the solution to the error of a node without a leader. It returns other errors unchanged.
func explainNoLeader(err error) error {
	if rejectionOf(err).Reason == client.ReasonNoLeader {
		// phase.Report would omit the text around a wrapped list of errors.
		return errors.New(err.Error() + "; check it with `mainstem cluster status`")
	}
	return err
}

// explainTLSError adds the solution to the error of a failed TLS handshake. It returns other errors unchanged.
func explainTLSError(err error) error {
	switch {
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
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
