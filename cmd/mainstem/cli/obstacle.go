package cli

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"

	"mainstem/cluster/doctor"
)

// obstacleOf classifies the error of a request for the status of a node.
func obstacleOf(err error) doctor.Obstacle {
	if errors.Is(err, errCutOff) {
		return doctor.CutOff
	}
	if errors.Is(err, errRelayBusy) {
		return doctor.RelayBusy
	}
	if response, ok := errors.AsType[*statusError](err); ok {
		if response.isOfOtherProgram() {
			return doctor.OtherServer
		}
		switch response.status {
		case http.StatusBadRequest: // net/http answers so to a request without TLS
			return doctor.TLSFails
		case http.StatusTooManyRequests:
			return doctor.Throttled
		case http.StatusServiceUnavailable:
			return doctor.Unavailable
		}
		if response.status < http.StatusInternalServerError {
			return doctor.Denied
		}
		return doctor.ServerError
	}
	operation, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.As(err, new(*json.SyntaxError)), errors.As(err, new(*json.UnmarshalTypeError)):
		return doctor.OtherServer
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)),
		errors.As(err, new(*tls.CertificateVerificationError)), operation != nil && operation.Op == "remote error":
		return doctor.TLSFails
	case errors.As(err, new(*refusedError)):
		return doctor.NotListening
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return doctor.Disconnected
	}
	return doctor.Silent
}

// isOfOtherProgram reports whether no node can have sent this refusal, because a node sends problem documents. A proxy in front
// of a node that runs can demand a login, limit requests or respond with 5xx, and an empty body shows nothing.
func (e *statusError) isOfOtherProgram() bool {
	switch e.status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired, http.StatusTooManyRequests:
		return false
	}
	if e.status >= http.StatusInternalServerError || len(e.body) == 0 || bytes.Contains(e.body, []byte(plainToTLS)) {
		return false
	}
	return detailOf(e.body) == ""
}
