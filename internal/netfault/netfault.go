// Package netfault explains to an operator why a connection or a request has failed.
//
// Its texts contain nothing that a client or the other end has chosen, and no URL, whose query can be secret.
package netfault

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"
)

// Fault is a reason why this process cannot use an address.
type Fault struct {
	Cause  string // a sentence about the other end, such as "its port is closed"
	Remedy string
}

// Describe returns the cause of a failed contact, or the text of the error if the network does not explain it.
func Describe(err error) string {
	if fault, ok := Of(err); ok {
		return fault.Cause
	}
	return err.Error()
}

// Of returns the fault that an error shows. ok is false if the network and TLS do not explain the error.
func Of(err error) (f Fault, ok bool) {
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return ofLookup(lookup), true
	}
	if f, ok := ofCertificate(err); ok {
		return f, true
	}
	operation, _ := errors.AsType[*net.OpError](err)
	timeout, _ := errors.AsType[net.Error](err)
	timedOut := timeout != nil && timeout.Timeout()
	switch {
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return Fault{"the connecting node has too many open files", "raise its limit of open files"}, true
	case errors.Is(err, syscall.ECONNREFUSED):
		return Fault{"its port is closed (connection refused)",
			"start the process; if it runs, check its address and the firewall"}, true
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return Fault{"there is no route to its host", checkNetwork}, true
	case errors.Is(err, syscall.EPERM), errors.Is(err, syscall.EACCES):
		return Fault{"a firewall of the connecting machine forbids the connection", "allow the port in this firewall"}, true
	case timedOut && operation != nil && operation.Op == "dial":
		return Fault{"its host does not respond to connections (timeout)", checkNetwork}, true
	case timedOut:
		return Fault{"it does not respond in time",
			"check whether the process is frozen or lacks CPU time or memory, " +
				"and whether the network is slow (bandwidth, latency), loses packets or drops large ones (MTU)"}, true
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET):
		return Fault{"it closes the connection without a response",
			"read its log, and check that the address is right and that both ends agree on TLS"}, true
	}
	return Fault{}, false
}

// IsOfTLS reports whether one end has refused the TLS of the other, which shows that both run.
func IsOfTLS(err error) bool {
	operation, _ := errors.AsType[*net.OpError](err)
	_, isOfCertificate := ofCertificate(err)
	return isOfCertificate || operation != nil && operation.Op == "remote error"
}

const checkNetwork = "check that the machine runs, that the address is right, and that no firewall blocks the port"

func ofLookup(err *net.DNSError) Fault {
	if err.IsNotFound {
		return Fault{"DNS does not know its host name", "correct the name, or add its DNS record"}
	}
	return Fault{"the DNS lookup of its host name fails", "check the DNS servers of the connecting machine"}
}

func ofCertificate(err error) (f Fault, ok bool) {
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case isInvalid && invalid.Reason == x509.Expired:
		return Fault{"its certificate has expired or is not valid yet", "renew the certificate, or correct the clocks"}, true
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return Fault{"its certificate is from an unknown authority",
			"use a certificate of a trusted authority, or trust its authority on the connecting node"}, true
	case errors.As(err, new(x509.HostnameError)):
		return Fault{"its certificate is for another name", "correct the address or the certificate"}, true
	case isInvalid, errors.As(err, new(*tls.CertificateVerificationError)):
		return Fault{"its certificate is invalid", "replace the certificate"}, true
	case errors.As(err, new(tls.RecordHeaderError)), errors.Is(err, http.ErrSchemeMismatch):
		return Fault{"it does not use TLS", "use TLS at both ends, or at neither"}, true
	}
	return Fault{}, false
}
