package auth

import (
	"slices"
	"time"

	"mainstem/stream"
)

// Principal is an authenticated client with its permissions. It is immutable.
type Principal struct {
	// Name is for messages: the name of an API key or the subject of a token, never a secret.
	Name string
	// ClientID is the same for all requests of one client, and different for other clients. It is
	// "" if the credential does not distinguish clients.
	ClientID    string
	permissions []permission
	rates       Rates
	// requestOnly is set if an authorisation service has only permitted the current request.
	requestOnly bool
	isOfService bool
	isUser      bool
	isProgram   bool             // The client is known to be no person, so the refusal of its credential is no forgotten tab.
	backend     *backendRights   // nil unless the client is known to be a backend
	mayBeOfPage bool             // a token without a subject and without wide rights
	ofManyUsers []stream.Pattern // see patternsOfManyUsers
	tokenHash   uint64
	expires     time.Time   // of the credential; zero for never
	keyValid    func() bool // reports whether the key of the credential is still accepted; nil for always
}

// permission allows actions on the streams that match one of the patterns.
type permission struct {
	actions    actionSet
	streams    []stream.Pattern
	withClaims []int // the indexes of the patterns that a grant has built from claims
}

// pretendsToLimitAdmin reports whether a permission has Admin and fewer than all streams. No credential may have such a permission,
// because its holder could reach the other streams through a backup.
func (p permission) pretendsToLimitAdmin() bool {
	return p.actions.has(Admin) && !slices.ContainsFunc(p.streams, func(pattern stream.Pattern) bool { return pattern.Covers(allStreams) })
}

// allStreams is the pattern **. Its text is constant and valid.
var allStreams, _ = stream.ParsePattern("**")

// onAllStreams returns the permission for actions on all streams.
func onAllStreams(actions actionSet) []permission {
	return []permission{{actions: actions, streams: []stream.Pattern{allStreams}}}
}

// Can reports whether the principal may perform an action on a stream. Admin applies to no stream,
// so the name is ignored.
func (p *Principal) Can(a Action, name stream.Name) bool {
	return p.can(a, func(pattern stream.Pattern) bool { return a == Admin || pattern.Match(name) }) && !IsOnlyForBackends(p, a, name)
}

// CanAll reports whether the principal may perform an action on all streams that match a pattern.
// One pattern of the principal must cover all of them.
func (p *Principal) CanAll(a Action, streams stream.Pattern) bool {
	return p.can(a, func(pattern stream.Pattern) bool { return pattern.Covers(streams) })
}

// CanEverywhere reports whether Can is true for every name, including those that only backends may use.
func (p *Principal) CanEverywhere(a Action) bool {
	return p.CanAll(a, allStreams) && IsBackend(p) && !p.mayBeOfPage
}

// CanSome reports whether the principal may perform an action on at least one stream name.
func (p *Principal) CanSome(a Action) bool {
	return p.can(a, func(stream.Pattern) bool { return true })
}

// Patterns returns the patterns of the streams on which the principal may perform an action.
func (p *Principal) Patterns(a Action) (patterns []stream.Pattern) {
	for _, granted := range p.permissions {
		if granted.actions.has(a) {
			patterns = append(patterns, granted.streams...)
		}
	}
	return patterns
}

func (p *Principal) can(a Action, applies func(stream.Pattern) bool) bool {
	for _, granted := range p.permissions {
		if granted.actions.has(a) && slices.ContainsFunc(granted.streams, applies) {
			return true
		}
	}
	return false
}

// RequestOnly reports whether the permissions apply only to the stream in the URL of the
// authenticated request. To check another stream, authenticate a request with the URL of that
// stream.
func (p *Principal) RequestOnly() bool { return p.requestOnly }

// IsOfService reports whether an authorisation service has admitted the client. The service can refuse the next request, even
// that of an administrator, so Can does not prove that the client may use another stream.
func (p *Principal) IsOfService() bool { return p.isOfService }

// IsUser reports whether the client is one of the signed-in users of an application: the subject of a JWT
// that belongs to no backend, or a user whom the authorisation service names. It is a guess, so only the limits that an
// operator sets for users and IsOnlyForBackends depend on it. It adds no permission.
func (p *Principal) IsUser() bool { return p.isUser }

// IsBackend reports whether the refusal of a client stops an application, and not one person. Some clients are neither a backend
// nor a user, such as the holder of a token for one stream. Like Principal.IsUser, it is a guess that grants nothing.
func IsBackend(p *Principal) bool { return p != nil && (p.isProgram || p.ClientID != "" && !p.isUser) }

// IsVital reports whether operators should notice each refusal of a client. That is true of backends, but not of the admin
// token, and not of devices, which are so many that they would hide a backend. It grants nothing.
func IsVital(p *Principal) bool { return IsBackend(p) && p != adminTokenPrincipal && !p.isLikeDevice() }

// isLikeDevice reports whether a credential only permits the use of existing streams that it names one by one.
func (p *Principal) isLikeDevice() bool {
	isWildcard := func(s stream.Segment) bool { return s.Kind != stream.Literal }
	hasWildcard := func(pattern stream.Pattern) bool { return slices.ContainsFunc(pattern.Segments(), isWildcard) }
	return !p.isOfService && !slices.ContainsFunc(p.permissions, func(granted permission) bool {
		return granted.actions&^setOf(Read, Append, Close) != 0 || slices.ContainsFunc(granted.streams, hasWildcard)
	})
}

// Rates returns the rate limits of the API key or the grants of the client.
func (p *Principal) Rates() Rates { return p.rates }

// TokenHash tells apart the signed URLs and the JWTs that have no ClientID. It is 0 for other credentials.
func (p *Principal) TokenHash() uint64 { return p.tokenHash }

// Expires returns the time when the credential expires, or the zero time.
func (p *Principal) Expires() time.Time { return p.expires }

// Revoked reports whether the key of the credential was removed or changed after the
// authentication. The result can only change when Authenticator.Revision changes.
func (p *Principal) Revoked() bool { return p.keyValid != nil && !p.keyValid() }

// Grant describes permissions for people: actions on the streams that match one of the patterns.
type Grant struct {
	Actions []string `json:"actions"`
	Streams []string `json:"streams"`
}

// Grants describes all permissions of the principal.
func (p *Principal) Grants() []Grant {
	grants := []Grant{}
	for _, granted := range p.permissions {
		g := Grant{Actions: []string{}, Streams: []string{}}
		for a, name := range actionNames {
			if granted.actions.has(Action(a)) {
				g.Actions = append(g.Actions, name)
			}
		}
		for _, pattern := range granted.streams {
			g.Streams = append(g.Streams, pattern.String())
		}
		grants = append(grants, g)
	}
	return grants
}
