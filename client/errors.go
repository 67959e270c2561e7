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
	"net/url"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"mainstem/internal/retryafter"
)

const errorBytesMax = 64 << 10 // of the body of an error response

// ReasonNoLeader is the Reason of an Error from a node without a leader.
const ReasonNoLeader = "NO_LEADER"

// These errors are for errors.Is. They match the responses of all servers of the protocol.
var (
	// ErrNotFound means that the stream does not exist, has expired or was deleted.
	ErrNotFound = errors.New("the stream does not exist")
	// ErrGone means that the stream does not have the offset: the data was removed, or the offset belongs to
	// another stream. Read again from Start.
	ErrGone = errors.New("the stream does not have this offset")
	// ErrClosed means that the stream is closed.
	ErrClosed = errors.New("the stream is closed")
	// ErrLeaseExpired means that the stream of a Writer was closed with ClosedByLease: the server has appended the will, or
	// another client has reported a failure. Its errors also match ErrClosed.
	ErrLeaseExpired = errors.New("the lease of the writer has expired")
	// ErrWriterFailed means that a reader has reached the end of a stream whose writer has failed or died, and has left no
	// will to say so. A retry has the same result.
	ErrWriterFailed = errors.New("the writer has failed or died, so the stream is incomplete")
	// ErrConflict means that an open stream has other properties, another tail or a newer producer, or was replaced.
	ErrConflict = errors.New("the stream is not in the expected state")
	// ErrUnauthenticated means that the credential is missing, invalid or expired.
	ErrUnauthenticated = errors.New("the credential is missing or invalid")
	// ErrTokenExpired means that the token has expired; see Config.Token. Its errors also match ErrUnauthenticated.
	ErrTokenExpired = errors.New("the token has expired")
	// ErrPermission means that the credential lacks the right for the request.
	ErrPermission = errors.New("the credential does not allow the request")
	// ErrInvalid means that a request was rejected because it is invalid or exceeds a size limit.
	ErrInvalid = errors.New("the request is invalid or too large")
	// ErrUnavailable means that no node could serve the request in time, also because of a limit (429). A write may
	// have been stored, so test for ErrOutcomeUnknown first.
	ErrUnavailable = errors.New("no node is available")
)

// ErrOutcomeUnknown matches the error of an append that ended without a definite response. The server
// may or may not have stored the data.
var ErrOutcomeUnknown = errors.New("outcome unknown")

// ErrStale is the error of a Read that has returned all data of a node without a leader.
var ErrStale = errors.New("the data may be stale: the node has no contact with a quorum, " +
	"so recent changes may be missing")

// unknownOutcomeError is the error of an append that the server may have executed.
type unknownOutcomeError struct {
	cause       error
	hasProducer bool
}

func (e *unknownOutcomeError) Error() string {
	remedy := "read the stream before you repeat the append, or use a producer"
	if e.hasProducer {
		remedy = "read the stream, or repeat the append with the same producer, epoch and sequence number, or with the same ID"
	}
	return "outcome unknown: the server may or may not have stored the data (" + e.cause.Error() + "); " + remedy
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

	Cause   string // exact case, if Reason has several
	Setting string // key of the limit that has refused the request, if there is one

	isClosed bool // The response has Stream-Closed.
	needsTLS bool
}

func (e *Error) Error() string {
	text := cmp.Or(e.Detail, http.StatusText(e.Status))
	if e.Reason != "" {
		return fmt.Sprintf("%d %s: %s", e.Status, e.Reason, text)
	}
	return fmt.Sprintf("%d: %s", e.Status, text)
}

// Is reports whether the response has the meaning of an error of this package, such as ErrNotFound.
func (e *Error) Is(target error) bool {
	return target == e.meaning() || target == ErrTokenExpired && e.Reason == "CREDENTIALS_EXPIRED"
}

// meaning returns nil if the URL is wrong.
func (e *Error) meaning() error {
	switch e.Reason {
	case "NO_ROUTE", "UNKNOWN_HOST":
		return nil
	case "STREAM_GONE":
		return ErrNotFound
	case "STREAM_CLOSED":
		return ErrClosed
	case "PRODUCER_FENCED":
		return ErrConflict
	case "TOO_MANY_SUBSCRIPTIONS":
		return ErrInvalid
	}
	switch status := e.Status; {
	case status == http.StatusNotFound:
		return ErrNotFound
	case status == http.StatusGone:
		return ErrGone
	case status == http.StatusConflict && (e.isClosed || e.Cause == "CLOSED"):
		return ErrClosed
	case status == http.StatusConflict || status == http.StatusPreconditionFailed,
		status == http.StatusForbidden && e.ProducerEpoch > 0:
		return ErrConflict
	case status == http.StatusUnauthorized:
		return ErrUnauthenticated
	case status == http.StatusForbidden:
		return ErrPermission
	case status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= http.StatusInternalServerError:
		return ErrUnavailable
	case status >= http.StatusBadRequest && !e.needsTLS:
		return ErrInvalid
	}
	return nil
}

// isBodyTooLarge reports whether a smaller request could succeed. A proxy sends no reason.
func (e Error) isBodyTooLarge() bool {
	return e.Status == http.StatusRequestEntityTooLarge && (e.Reason == "" || e.Reason == "BODY_TOO_LARGE")
}

// connectionError is the failure of a request without a response.
type connectionError struct{ error }

func (e connectionError) Is(target error) bool { return target == ErrUnavailable }
func (e connectionError) Unwrap() error        { return e.error }

// Timeout lets url.Error.Timeout see the cause.
func (e connectionError) Timeout() bool { return os.IsTimeout(e.error) }

// markUnavailable lets the failure of a connection match ErrUnavailable. A *url.Error keeps its type.
func markUnavailable(err error) error {
	if errors.As(err, new(*Error)) || errors.As(err, new(*tokenError)) || isHandshakeError(err) {
		return err
	}
	if u, ok := err.(*url.Error); ok {
		return &url.Error{Op: u.Op, URL: u.URL, Err: connectionError{u.Err}}
	}
	return connectionError{err}
}

// readError returns the *Error for a response that is not a success.
func readError(res *http.Response) *Error {
	// The RetryTimeout of the client limits the wait.
	e := &Error{Status: res.StatusCode, RetryAfter: retryafter.Delay(res.Header, math.MaxInt64)}
	e.ProducerEpoch, _ = strconv.ParseUint(res.Header.Get("Producer-Epoch"), 10, 64) // 0 without the header
	e.ExpectedSeq, _ = strconv.ParseUint(res.Header.Get("Producer-Expected-Seq"), 10, 64)
	e.isClosed = isTrue(res.Header.Get("Stream-Closed"))
	body, err := io.ReadAll(io.LimitReader(res.Body, errorBytesMax))
	if err != nil {
		return e // The status is still useful.
	}
	contentType := res.Header.Get("Content-Type")
	var problem struct{ Title, Code, Reason, Detail, Cause, Setting string }
	switch {
	case strings.Contains(contentType, "json") && json.Unmarshal(body, &problem) == nil:
		e.Code, e.Reason, e.Detail = problem.Code, problem.Reason, cmp.Or(problem.Detail, problem.Title)
		e.Cause, e.Setting = problem.Cause, problem.Setting
		if e.Reason == ReasonNoLeader { // The server recommends a header, which a caller cannot set.
			e.Detail = "no leader responds; the cluster may have lost its quorum"
		}
	case bytes.Contains(body, []byte("HTTP request to an HTTPS server")): // the response of package net/http
		e.Detail, e.needsTLS = "the server uses TLS; use a URL that begins with https://", true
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
// connection failed, the body has not left completely, or the server rejected the request.
func notExecuted(err error) bool {
	if errors.As(err, new(*tokenError)) || errors.As(err, new(unfinishedError)) {
		return true
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status < http.StatusInternalServerError || e.Status == http.StatusInsufficientStorage ||
			e.Status == http.StatusServiceUnavailable && e.Reason != "" && e.Reason != "OUTCOME_UNKNOWN"
	}
	return isDialError(err) || isHandshakeError(err)
}

// refutesEarlierAttempts reports whether the error of a repeated append with a producer shows that no attempt is stored.
// The server recognizes a duplicate before it checks a condition, but not after a higher epoch (403).
func refutesEarlierAttempts(err error) bool {
	return errors.Is(err, ErrConflict) && responseIn(err).Status != http.StatusForbidden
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
	return !errors.As(err, new(*tokenError)) &&
		(!errors.As(err, &e) || e.Status >= http.StatusInternalServerError || e.isNodeFull())
}

// isNodeFull reports whether the node has no room for the live reader of any client.
func (e Error) isNodeFull() bool {
	return e.Reason == "TOO_MANY_LIVE_READERS" && e.Cause == "NODE"
}
