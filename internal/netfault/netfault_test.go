package netfault

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestEachFaultHasItsCauseAndARemedy(t *testing.T) {
	dial := func(err error) error { return &net.OpError{Op: "dial", Err: err} }
	for want, err := range map[string]error{
		"does not know":          dial(&net.DNSError{IsNotFound: true}),
		"lookup":                 dial(&net.DNSError{IsTimeout: true}),
		"port is closed":         dial(syscall.ECONNREFUSED),
		"no route":               dial(syscall.EHOSTUNREACH),
		"forbids":                dial(syscall.EPERM),
		"open files":             dial(syscall.EMFILE),
		"respond to connections": dial(os.ErrDeadlineExceeded),
		"respond in time":        &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded},
		"in time":                context.DeadlineExceeded,
		"closes the connection":  io.EOF,
		"has expired":            x509.CertificateInvalidError{Reason: x509.Expired},
		"unknown authority":      &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}},
		"does not use TLS":       tls.RecordHeaderError{},
	} {
		if got, ok := Of(fmt.Errorf("connect: %w", err)); !ok || !strings.Contains(got.Cause, want) || got.Remedy == "" {
			t.Errorf("got %+v, %v, want %q", got, ok, want)
		}
	}
	if got, ok := Of(errors.New("other")); ok {
		t.Errorf("got %+v for an error of another kind", got)
	}
}
