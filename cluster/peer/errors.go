package peer

import (
	"errors"
	"fmt"

	"mainstem/stream"
)

// ErrOutcomeUnknown means that a request was sent, and that no response shows whether the other node
// has processed it.
var ErrOutcomeUnknown = stream.ErrOutcomeUnknown

// ErrNoTLS means that a node has closed the connection during the TLS handshake, as a node without TLS does.
var ErrNoTLS = errors.New("the other node does not use TLS")

// noEffectError marks the error of a request that certainly had no effect.
type noEffectError struct{ cause error }

func (e *noEffectError) Error() string { return e.cause.Error() }
func (e *noEffectError) Unwrap() error { return e.cause }

// NoEffect marks err as the error of a request that certainly had no effect. The request can be
// repeated.
func NoEffect(err error) error { return &noEffectError{err} }

// HadNoEffect reports whether err was marked by NoEffect.
func HadNoEffect(err error) bool { return errors.As(err, new(*noEffectError)) }

// Refusal is the final answer to a request that a node will not process. A repetition would have the
// same result. The reason is written for operators.
type Refusal struct{ Reason string }

func (r *Refusal) Error() string { return r.Reason }

// Refuse returns a Refusal.
func Refuse(format string, args ...any) error { return &Refusal{fmt.Sprintf(format, args...)} }

// IsRefusal reports whether err contains a Refusal.
func IsRefusal(err error) bool { return errors.As(err, new(*Refusal)) }

// HandshakeError means that the other node refused the connection. NodeID and ClusterID are "" if the
// other node did not authenticate.
type HandshakeError struct{ NodeID, ClusterID, Reason string }

func (e *HandshakeError) Error() string {
	if e.NodeID == "" {
		return "the other node refused the connection: " + e.Reason
	}
	return fmt.Sprintf("node %q refused the connection: %s", e.NodeID, e.Reason)
}
