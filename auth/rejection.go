package auth

import (
	"errors"
	"fmt"
	"net/http"
)

// Rejection explains why a request was not authenticated.
type Rejection struct {
	// Status is 401, 403 or 503, or the status of Response.
	Status int
	Reason string
	Detail string
	// Response is the response of the authorisation service. If it is set, the client receives it
	// unchanged.
	Response *Response
	Cause    error // for the log; contains no data of the request; may be nil
}

// Response is the header and the body of a response.
type Response struct {
	Header http.Header
	Body   []byte
}

func (r *Rejection) Error() string { return r.Detail }
func (r *Rejection) Unwrap() error { return r.Cause }

func unauthorized(reason, detail string) *Rejection {
	return &Rejection{Status: http.StatusUnauthorized, Reason: reason, Detail: detail}
}

// unknownCredential returns the rejection of a credential that no method of authentication could examine.
func unknownCredential(detail string) *Rejection {
	return &Rejection{Status: http.StatusUnauthorized, Reason: "BAD_CREDENTIALS", Detail: detail}
}

// FormerKeyError is the Cause of the Rejection of an API key that has expired, or that was removed recently.
type FormerKeyError struct {
	Client *Principal // as it was while the key was valid; only for messages
	err    error
}

func (e *FormerKeyError) Error() string { return e.err.Error() }
func (e *FormerKeyError) Unwrap() error { return e.err }

// refusedToken is the refusal of a JWT whose client is known, because its signature is valid.
type refusedToken struct {
	error
	client *Principal // may be nil
}

func (e refusedToken) Unwrap() error { return e.error }

var (
	errRemoved = errors.New("was removed from auth.api_keys_path or replaced")
	// errOtherKind is returned for a credential that another verifier may accept.
	errOtherKind = errors.New("credential of another kind")
	errExpired   = errors.New("has expired")
	errSignature = errors.New("is not signed with a key of this server")
	// errKeyID is errSignature for a token whose key ID no key has. The client does not learn the difference.
	errKeyID       = fmt.Errorf("%w", errSignature)
	errAlgorithm   = errors.New("auth.jwt.algorithms does not list")
	errIssuer      = errors.New("has another issuer: its claim iss differs from auth.jwt.issuer")
	errAudience    = errors.New("has another audience: its claim aud does not match auth.jwt.audience")
	errNotYetValid = errors.New("is not valid yet")
)

// notCheckedError means that the server could not check a credential. The credential may be valid.
type notCheckedError struct{ err error }

func (e *notCheckedError) Error() string { return e.err.Error() }
func (e *notCheckedError) Unwrap() error { return e.err }

// rejectionOf returns the rejection for a credential that could not be verified. If the server
// could not check the credential, the status is 503, because clients discard a credential after
// 401.
func rejectionOf(c credential, err error) *Rejection {
	if errors.As(err, new(*notCheckedError)) {
		return &Rejection{Status: http.StatusServiceUnavailable, Reason: "AUTH_UNAVAILABLE", Cause: err,
			Detail: "this server cannot check " + c.source + " now; nothing was read or written; try again"}
	}
	reason := "BAD_CREDENTIALS"
	if errors.Is(err, errExpired) {
		reason = "CREDENTIALS_EXPIRED"
	}
	rejection := unauthorized(reason, c.source+" "+err.Error()+"; request a new one")
	if key, ok := errors.AsType[*FormerKeyError](err); ok {
		rejection.Cause = key
	} else if token := tokenErrorOf(err); token != nil {
		if refused, _ := errors.AsType[refusedToken](err); refused.client != nil && refused.client.isProgram {
			token.Backend = refused.client
		}
		rejection.Cause = token
	}
	return rejection
}
