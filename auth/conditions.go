package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mainstem/internal/conditions"
	"mainstem/internal/netfault"
)

// Watch adds what is wrong with the access control of a to the list of a node. Call it once.
func Watch(list *conditions.List, a *Authenticator) {
	if keys := a.APIKeys; keys != nil {
		list.Watch(conditions.KeyFileRejected, func() []conditions.Fault { return faultOf("API keys", keys.file.Problem()) })
		list.Watch(conditions.KeysMissing, keys.missing)
		list.Watch(conditions.APIKeyExpired, keys.expiredInUse)
	}
	if a.JWTs != nil {
		keys := a.JWTs.keys
		list.Watch(conditions.KeyFileRejected, func() []conditions.Fault { return faultOf("JWT keys", keys.files.Problem()) })
		list.Watch(conditions.KeysMissing, keys.missing)
		if keys.fetched != nil {
			list.Watch(conditions.KeySetUnavailable, keys.fetched.failure)
		}
	}
	watch := func(k *conditions.Kind, f *failures, what string, lasting conditions.Severity) {
		list.Watch(k, func() []conditions.Fault { return f.faults(what, lasting) })
	}
	// What a stranger or an ordinary client can cause is at most an advice, which fires no alert.
	for what, tokens := range map[string]*tokenFailures{"requests with JWTs": &a.jwts, "requests with signed URLs": &a.urls} {
		watch(conditions.TokensRefused, &tokens.refused, what, conditions.Warning)
		watch(conditions.TokensRefused, &tokens.expired, what, conditions.Advice)
		watch(conditions.CredentialsUnknown, &tokens.unknown, what, conditions.Advice)
	}
	// A guesser causes only a notice.
	watch(conditions.CredentialsUnknown, &a.unknownKeys, "requests with API keys", conditions.Notice)
	if f := a.ForwardAuth; f != nil {
		watch(conditions.AuthServiceFailing, &f.failures, "requests", conditions.Critical)
		watch(conditions.AuthServiceFailing, &f.misdirected, "refusals", conditions.Advice)
	}
}

func faultOf(subject string, err error) []conditions.Fault {
	if err == nil {
		return nil
	}
	return []conditions.Fault{{Subject: subject, Cause: err.Error()}}
}

func (k *APIKeys) missing() []conditions.Fault {
	if !k.isEmptied.Load() {
		return nil
	}
	return faultOf("API keys", fmt.Errorf("%s has lost its last API key", k.cfg.Path))
}

// expiredInUse names the expired keys that clients still send. Only the file supplies the names.
func (k *APIKeys) expiredInUse() []conditions.Fault {
	at := k.expiredUsedAt.Load()
	if at == nil || time.Since(*at) >= failureMemory {
		return nil
	}
	var names []string
	severity := conditions.Notice
	for _, key := range *k.keys.Load() {
		if at := key.refusedAt.Load(); at != nil && time.Since(*at) < failureMemory {
			names = append(names, fmt.Sprintf("%q at %s", key.entry.Name, key.entry.Expires.UTC().Format(time.RFC3339)))
			if at.Sub(*key.refusedSince.Load()) >= lastingTime {
				severity = conditions.Advice
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []conditions.Fault{{Cause: strings.Join(names, ", "), Severity: severity}}
}

func (s *jwtKeys) missing() (faults []conditions.Fault) {
	if paths := s.emptyFiles.Load(); paths != nil && len(*paths) > 0 {
		faults = faultOf("JWT keys", errors.New("there is no JWT key in "+strings.Join(*paths, " and ")))
	}
	if s.fetched == nil {
		return faults
	}
	if latest := s.fetched.latest.Load(); !latest.succeeded.IsZero() && len(latest.keys) == 0 {
		faults = append(faults, faultOf("JWKS", errors.New("the JWKS at auth.jwt.jwks_url has no usable key"))...)
	}
	return faults
}

// failure is a warning for as long as the node still accepts the keys of an earlier fetch.
func (f *fetchedKeys) failure() []conditions.Fault {
	latest := f.latest.Load()
	if latest.err == nil {
		return nil
	}
	cause := "auth.jwt.jwks_url: " + netfault.Describe(latest.err)
	if len(latest.validKeys(f.now())) == 0 {
		return []conditions.Fault{{Cause: cause + "; the node refuses all tokens of this issuer"}}
	}
	end := latest.succeeded.Add(fetchedAgeMax).UTC().Format(time.RFC3339)
	return []conditions.Fault{{Severity: conditions.Warning, Cause: cause + "; the previous keys stay valid until " + end}}
}
