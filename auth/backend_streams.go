package auth

import (
	"slices"
	"strings"

	"mainstem/stream"
)

// BackendPrefix begins a segment of each stream that only backends may use. Such a stream can lie in the folder of a user, so
// that the quota and the erase of this folder cover it.
const BackendPrefix = "__ds-backend."

// IsOnlyForBackends reports whether a client must not perform an action on a stream, whatever its patterns say. Each client that may
// delete a folder must be able to delete all of it.
func IsOnlyForBackends(p *Principal, a Action, name stream.Name) bool {
	return a != Admin && a != Delete && strings.Contains(string(name), "/"+BackendPrefix) && !p.mayUseBackendStreams()
}

// An authorisation service that names no user has decided about the stream itself.
func (p *Principal) mayUseBackendStreams() bool {
	return IsBackend(p) || p.servesManyUsers || p.requestOnly && !p.isUser || p.Can(Admin, "")
}

// servesManyUsers reports whether a token may create streams in a whole folder of the first level, such as users/**. A backend
// that signs its own tokens has such a pattern, and nothing else shows that its subject is no user.
func (c jwtClaims) servesManyUsers(p *Principal, subject string) bool {
	own, _ := stream.ParseNamePrefix(ClaimSegment(subject)) // A segment has only valid escapes.
	return c.has("streams") && !c.isOfLogin() && slices.ContainsFunc(p.Patterns(Create), func(pattern stream.Pattern) bool {
		segments := pattern.Segments()
		isWide := len(segments) > 1 && segments[1].Kind != stream.Literal
		return isWide && !slices.ContainsFunc(segments, func(one stream.Segment) bool { return one.Text == own })
	})
}
