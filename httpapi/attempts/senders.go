package attempts

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"mainstem/auth"
	"mainstem/cluster/vitals"
	"mainstem/internal/conditions"
)

const (
	quotedRunesMax = 100
	// identifyTimeout limits the wait for the key set of an issuer.
	identifyTimeout = time.Second

	// users is the owner of all requests of signed-in users. The log must not name a user, because no erase reaches it.
	users = "users"
	// unnamedTokens is the owner of all JWTs of backends that have no subject, and the name of their principals.
	unnamedTokens = "JWT"
	ofUnnamed     = "of a backend whose credential has no name"
)

// Observer passes the attempts of clients to a vitals.Monitor. It is safe for concurrent use. A nil Observer ignores them.
type Observer struct {
	Monitor *vitals.Monitor     // may be nil
	Clients *auth.Authenticator // nil if clients need no credentials, or another program checks them
	Base    string              // the base path and a slash
	Quotas  Quotas
}

// Quotas are those of the node. An Observer needs them only for Refused.
type Quotas interface {
	// IsOneOfMany reports whether a pattern with a wildcard matches a folder.
	IsOneOfMany(folder string) bool
}

// reason is why an attempt has failed.
type reason struct {
	cause, fix string
}

func (why reason) failure(who string) vitals.Failure {
	return vitals.Failure{Who: who, Cause: why.cause, Fix: why.fix}
}

// ofBackend returns the failure of a backend, which is a warning whatever its reason. No success ends it if owner is "".
func ofBackend(who, owner string, why reason) vitals.Failure {
	f := why.failure(who)
	f.Owner, f.Source, f.Secret, f.Severity = owner, owner, owner, conditions.Warning
	return f
}

// ofPrincipal returns the failure of a valid credential. One user can cause at most an advice.
func ofPrincipal(p *auth.Principal, r *http.Request, why reason) vitals.Failure {
	if auth.IsBackend(p) {
		who := "with the credential " + quote(p.Name)
		if p.ClientID == "" { // The name is that of a kind.
			who = ofUnnamed
		}
		return ofBackend(who, ownerOf(p, r), why)
	}
	f := why.failure("of users with a valid credential")
	f.Owner, f.Source, f.Severity, f.SeverityOfMany = users, sourceOf(p, r), conditions.Advice, conditions.Warning
	return f
}

// ofAddress returns the failure of an attempt that proves nothing about its sender. It is an advice if the address is in the
// own network or has been served before, and otherwise a notice.
func (o *Observer) ofAddress(remote string, why reason) vitals.Failure {
	address := addressOf(remote)
	f := why.failure("from " + address)
	f.Owner, f.Source, f.Secret, f.IsClaim, f.Severity = address, address, why.cause, true, conditions.Notice
	if isInternal(remote) || o.Monitor.HasServed(address) {
		f.Severity = conditions.Advice
	}
	return f
}

// ofAnonymous is ofAddress for a request. A sender that varies its origin or its credential repeats no claim.
func (o *Observer) ofAnonymous(r *http.Request, why reason) vitals.Failure {
	f := o.ofAddress(r.RemoteAddr, why)
	f.Secret += r.Header.Get("Origin")
	if o.Clients != nil {
		f.Secret += credentialOf(r) + guessesOf(r)
		if credentialOf(r) == "" {
			f.Target = o.targetOf(r)
		}
	}
	return f
}

// targetOf returns what a request without a credential must repeat. An address that was served before has probably lost its
// credential, and need not repeat anything.
func (o *Observer) targetOf(r *http.Request) string {
	if o.Monitor.HasServed(addressOf(r.RemoteAddr)) {
		return ""
	}
	return r.URL.RequestURI()
}

// misdirected counts a request that was refused before its authentication. place is "" for the right port and scheme.
func (o *Observer) misdirected(r *http.Request, place string, why reason) {
	var f vitals.Failure
	switch p := o.identify(r); {
	case p != nil:
		f = ofPrincipal(p, r, why)
	case o.isOfProtocol(r):
		f = o.ofAnonymous(r, why)
	case r.Method == http.MethodPut, r.Method == http.MethodPost && r.ContentLength != 0: // A scanner also sends these.
		f = o.ofAnonymous(r, why)
		f.Target = r.URL.RequestURI()
	case isProbe(r):
		o.Monitor.CountProbe(addressOf(r.RemoteAddr))
		return
	default:
		o.Monitor.CountNoise(addressOf(r.RemoteAddr))
		return
	}
	if place != "" {
		f.Who += " " + place
		if !f.IsClaim {
			f.Owner = "" // Other programs can use the same key at the right place.
		}
	}
	o.Monitor.CountFailure(f)
}

// identify returns nil unless the request has a valid credential.
func (o *Observer) identify(r *http.Request) *auth.Principal {
	if o.Clients == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), identifyTimeout)
	defer cancel()
	return auth.Identify(ctx, o.Clients, r)
}

// isOfProtocol reports whether a request looks like one for streams, even if its path is wrong.
func (o *Observer) isOfProtocol(r *http.Request) bool {
	isOwn := func(part string) bool { return part != "/" && strings.Contains(r.URL.Path, part) }
	return slices.ContainsFunc([]string{o.Base, "/v1/stream", "/v1/appends", "/v1/reads", "/stream/", "/streams/"}, isOwn) ||
		strings.Contains(r.URL.RawQuery, "offset=")
}

// isProbe reports whether a request looks like the check of a load balancer, whose address can also be that of all clients.
func isProbe(r *http.Request) bool {
	path := r.URL.Path
	return path == "/" || path == "/metrics" || strings.Contains(path, "health") || strings.Contains(path, "ready") ||
		strings.Contains(path, "live")
}

// ownerOf returns a name that stays the same when a client renews its token.
func ownerOf(p *auth.Principal, r *http.Request) string {
	switch {
	case !auth.IsBackend(p):
		return users
	case p.ClientID != "":
		return p.ClientID
	case p.Name == unnamedTokens:
		return unnamedTokens
	}
	return ownerAtService(r)
}

// ownerAtService returns the owner of a backend that only the authorisation service knows.
func ownerAtService(r *http.Request) string { return "backend " + r.Header.Get("Authorization") }

func sourceOf(p *auth.Principal, r *http.Request) string {
	switch {
	case p.ClientID != "":
		return p.ClientID
	case p.TokenHash() != 0:
		return strconv.FormatUint(p.TokenHash(), 16)
	}
	return addressOf(r.RemoteAddr)
}

// credentialOf returns all that can be the credential of a request. It is "" if there is none.
func credentialOf(r *http.Request) string {
	credential := r.Header.Get("Authorization")
	if strings.Contains(r.URL.RawQuery, "token=") {
		credential += r.URL.Query().Get("token")
	}
	if credential == "" {
		return r.Header.Get("Cookie")
	}
	return credential
}

// credentialName matches the headers and the parameters in which other servers accept a credential.
var credentialName = regexp.MustCompile(`(?i)^(x-)?key$|(api|access).?key|token|auth|secret|pass`)

// guessesOf returns the values in which a stranger tries credentials without knowing where they belong.
func guessesOf(r *http.Request) string {
	var guesses []string
	for _, fields := range []map[string][]string{r.Header, r.URL.Query()} {
		for name, values := range fields {
			if credentialName.MatchString(name) || slices.ContainsFunc(values, auth.ContainsAPIKey) {
				guesses = append(guesses, values...)
			}
		}
	}
	slices.Sort(guesses)
	return strings.Join(guesses, " ")
}

// addressOf removes the port without an allocation.
func addressOf(remote string) string {
	if i := strings.LastIndexByte(remote, ':'); i > 0 {
		return remote[:i]
	}
	return remote
}

// sharedRange has the addresses of RFC 6598, which clouds and VPNs use for their own networks.
var sharedRange = netip.MustParsePrefix("100.64.0.0/10")

func isInternal(remote string) bool {
	at, err := netip.ParseAddrPort(remote)
	addr := at.Addr().Unmap()
	return err != nil || addr.IsLoopback() || addr.IsPrivate() || addr.IsLinkLocalUnicast() || sharedRange.Contains(addr)
}

// quote returns a short text in ASCII, so that it cannot control a terminal or look like another name.
func quote(text string) string { return fmt.Sprintf("%+.*q", quotedRunesMax, text) }
