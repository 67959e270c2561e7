package auth

import (
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/internal/conditions"
)

const (
	// failureMemory is the time for which a failure counts if nothing follows it.
	failureMemory = 2 * time.Minute
	// lastingTime is the time between the first and the last failure from which they are more than one event.
	lastingTime = 10 * time.Second
	// lastingFailures is the number of failures that this also needs. A quiet node can have two in a row by chance.
	lastingFailures = 5
	// burstFailures is the number of failures that deserve an advice even if they came within a moment.
	burstFailures = 10
	// expiredTokensMin is the number of different expired tokens that point to a clock. A forgotten tab repeats one.
	expiredTokensMin = 3
)

// failures has the reasons for which a method of authentication has failed since its last success. A method that works
// for some clients thus has no lasting failure. The zero value is empty.
type failures struct {
	hasAny atomic.Bool // lets a success skip mu

	mu   sync.Mutex          // guards the fields below
	runs map[string]*failure // by reason
	seed maphash.Seed
}

// failure is the repetition of one reason.
type failure struct {
	count       int
	first, last time.Time
	tokens      map[uint64]bool // hashes, until there are enough
	needs       int             // number of different tokens
}

func (f *failures) succeed() {
	if !f.hasAny.Load() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.runs)
	f.hasAny.Store(false)
}

// fail counts a failure. The reason must be one of few texts, and contain nothing from the request. It counts only
// after that many different tokens.
func (f *failures) fail(reason, token string, tokens int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.runs == nil {
		f.runs, f.seed = map[string]*failure{}, maphash.MakeSeed()
	}
	run := f.runs[reason]
	if run == nil || time.Since(run.last) >= failureMemory {
		run = &failure{first: time.Now(), tokens: map[uint64]bool{}, needs: tokens}
		f.runs[reason] = run
	}
	run.count++
	run.last = time.Now()
	if len(run.tokens) < run.needs {
		run.tokens[maphash.String(f.seed, token)] = true
	}
	f.hasAny.Store(true)
}

// faults describes the recent failures. what names the things that have failed. They have the severity lasting once a
// reason has been repeated for lastingTime. Few failures are a notice, because on a quiet node no success follows them.
func (f *failures) faults(what string, lasting conditions.Severity) []conditions.Fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	cause, severity := "", conditions.Notice
	for _, reason := range slices.Sorted(maps.Keys(f.runs)) {
		if run := f.runs[reason]; len(run.tokens) >= run.needs && time.Since(run.last) < failureMemory {
			cause += fmt.Sprintf("; %s (%s: %d)", reason, what, run.count)
			switch {
			case run.count >= lastingFailures && run.last.Sub(run.first) >= lastingTime:
				severity = lasting
			case severity == conditions.Notice && lasting != conditions.Notice && run.count >= burstFailures && time.Since(run.first) >= lastingTime:
				severity = conditions.Advice
			}
		}
	}
	if cause == "" {
		return nil
	}
	return []conditions.Fault{{Subject: what, Cause: cause[len("; "):], Severity: severity}}
}

// tokenFailures has the failures of JWTs or of signed URLs.
type tokenFailures struct {
	refused failures // with a valid signature; they show that the issuer and this node disagree
	expired failures // the same, but tabs that wake up also send these
	unknown failures // anyone can make them up
}

// signedError is the refusal of a token whose signature is valid.
type signedError struct{ error }

func (e signedError) Unwrap() error { return e.error }

// record records the result of the verification of a JWT or a signed URL.
func (f *tokenFailures) record(token string, err error) {
	switch e := tokenErrorOf(err); {
	case err == nil:
		f.succeed()
	case errors.Is(err, errExpired):
		f.expired.fail(e.text, token, expiredTokensMin)
	case e == nil:
	case e.IsSigned:
		f.refused.fail(e.text, token, 1)
	default:
		f.unknown.fail(e.text, token, 1)
	}
}

func (f *tokenFailures) succeed() {
	f.refused.succeed()
	f.expired.succeed()
	f.unknown.succeed()
}

// TokenError is the Cause of the Rejection of a JWT or a signed URL. Its text describes several tokens, and contains
// nothing of them.
type TokenError struct {
	IsSigned bool       // with a key of this node
	Backend  *Principal // whose token it is; nil unless that is known to be a backend
	text     string
}

func (e *TokenError) Error() string { return e.text }

// tokenErrorOf returns nil for other errors than those of a signature or of claims.
func tokenErrorOf(err error) *TokenError {
	switch {
	case err == nil:
	case errors.Is(err, errExpired):
		return &TokenError{IsSigned: true, text: "they have expired by the clock of this node"}
	case errors.Is(err, errNotYetValid):
		return &TokenError{IsSigned: true, text: "they are not valid yet by the clock of this node"}
	case errors.Is(err, errIssuer):
		return &TokenError{IsSigned: true, text: "their issuer (iss) differs from auth.jwt.issuer"}
	case errors.Is(err, errAudience):
		return &TokenError{IsSigned: true, text: "their audience (aud) does not contain auth.jwt.audience"}
	case errors.As(err, new(signedError)):
		return &TokenError{IsSigned: true, text: "their claims are missing or invalid, as the response to the client explains"}
	case errors.Is(err, errKeyID):
		return &TokenError{text: "they name an unknown key ID (kid)"}
	case errors.Is(err, errSignature):
		return &TokenError{text: "they are signed with another key or secret"}
	case errors.Is(err, errAlgorithm):
		return &TokenError{text: "they name an algorithm that auth.jwt.algorithms does not list"}
	}
	return nil
}
