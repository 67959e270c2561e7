package client

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"mainstem/internal/retryafter"
)

const (
	errorBytesMax = 64 << 10 // of the body of an error response
	needsTLS      = "the server uses TLS; use a URL that begins with https://"
)

// ReasonNoLeader is the Reason of an Error from a node without a leader.
const ReasonNoLeader = "NO_LEADER"

// ErrOutcomeUnknown matches the error of an append that ended without a definite response. The server
// may or may not have stored the data.
var ErrOutcomeUnknown = errors.New("outcome unknown")

// ErrStale is the error of a Read that has returned all data of a node without a leader.
var ErrStale = errors.New("the data may be stale: the node has no contact with a quorum, " +
	"so recent changes may be missing")

// unknownOutcomeError is the error of an append that the server may have executed.
type unknownOutcomeError struct{ cause error }

func (e *unknownOutcomeError) Error() string {
	return "outcome unknown: the server may or may not have stored the data (" + e.cause.Error() +
		"); read the stream before you repeat the append, or use a producer"
}
func (e *unknownOutcomeError) Is(target error) bool { return target == ErrOutcomeUnknown }
func (e *unknownOutcomeError) Unwrap() error        { return e.cause }

// Error is a response of the server that is not a success. Code, Reason and Detail come from the
// problem document (RFC 9457) of the response and are empty if the server sends none.
type Error struct {
	Status     int           // HTTP status code
	Code       string        // class of the error
	Reason     string        // exact cause, such as STREAM_NOT_FOUND
	Detail     string        // explanation for people
	RetryAfter time.Duration // 0 if the server sends no Retry-After
	// ProducerEpoch is the current epoch of a producer whose append had a lower one, and otherwise 0.
	ProducerEpoch uint64
	// ExpectedSeq is the next sequence number of a producer whose append had a higher one, and otherwise 0.
	ExpectedSeq uint64
}

func (e *Error) Error() string {
	text := cmp.Or(e.Detail, http.StatusText(e.Status))
	if e.Reason != "" {
		return fmt.Sprintf("%d %s: %s", e.Status, e.Reason, text)
	}
	return fmt.Sprintf("%d: %s", e.Status, text)
}

// readError returns the *Error for a response that is not a success.
func readError(res *http.Response) *Error {
	// The RetryTimeout of the client limits the wait.
	e := &Error{Status: res.StatusCode, RetryAfter: retryafter.Delay(res.Header, math.MaxInt64)}
	e.ProducerEpoch, _ = strconv.ParseUint(res.Header.Get("Producer-Epoch"), 10, 64) // 0 without the header
	e.ExpectedSeq, _ = strconv.ParseUint(res.Header.Get("Producer-Expected-Seq"), 10, 64)
	body, err := io.ReadAll(io.LimitReader(res.Body, errorBytesMax))
	if err != nil {
		return e // The status is still useful.
	}
	contentType := res.Header.Get("Content-Type")
	var problem struct{ Title, Code, Reason, Detail string }
	switch {
	case strings.Contains(contentType, "json") && json.Unmarshal(body, &problem) == nil:
		e.Code, e.Reason, e.Detail = problem.Code, problem.Reason, cmp.Or(problem.Detail, problem.Title)
		if e.Reason == ReasonNoLeader { // The server recommends a header, which a caller cannot set.
			e.Detail = "no leader responds; the cluster may have lost its quorum"
		}
	case bytes.Contains(body, []byte("HTTP request to an HTTPS server")): // the response of package net/http
		e.Detail = needsTLS
	case strings.HasPrefix(contentType, "text/plain"):
		e.Detail = strings.TrimSpace(string(body))
	}
	return e
}

// responseIn returns the response of the server in an error, or the zero value if there is none.
func responseIn(err error) Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return *e
	}
	return Error{}
}

// notExecuted reports whether it is certain that the server has not executed the request: the
// connection failed, or the server rejected the request.
func notExecuted(err error) bool {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status < http.StatusInternalServerError || e.Status == http.StatusInsufficientStorage ||
			e.Status == http.StatusServiceUnavailable && e.Reason != "" && e.Reason != "OUTCOME_UNKNOWN"
	}
	return isDialError(err) || isHandshakeError(err)
}

func isNoLeader(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Status == http.StatusServiceUnavailable && e.Reason == ReasonNoLeader
}

func isDialError(err error) bool {
	var op *net.OpError
	return errors.Is(err, syscall.ECONNREFUSED) || errors.As(err, &op) && op.Op == "dial"
}

// isHandshakeError reports whether TLS has failed for a reason that a repetition does not change.
func isHandshakeError(err error) bool {
	return errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, new(*tls.CertificateVerificationError))
}

// isNodeFailure reports whether another node could have a different result.
func isNodeFailure(err error) bool {
	var e *Error
	return !errors.As(err, &e) || e.Status >= http.StatusInternalServerError
}
