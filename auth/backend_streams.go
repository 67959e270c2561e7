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
	return a != Admin && a != Delete && strings.Contains(string(name), "/"+BackendPrefix) && !p.isBackendFor(name)
}

// An authorisation service that names no user has decided about the stream itself.
func (p *Principal) isBackendFor(name stream.Name) bool {
	return IsBackend(p) && !p.mayBeOfPage || p.requestOnly && !p.isUser || p.Can(Admin, "") ||
		slices.ContainsFunc(p.ofManyUsers, func(pattern stream.Pattern) bool { return pattern.Match(name) })
}

// patternsOfManyUsers returns the patterns with which a token may create streams in a whole folder of the first level, such as
// users/**. A backend that signs its own tokens has such a pattern, and nothing else shows that it is no user. A user can have
// one for a shared folder, so each counts only for its own streams.
func (c jwtClaims) patternsOfManyUsers(p *Principal, subject string) (wide []stream.Pattern) {
	if !c.has("streams") || c.isOfLogin() {
		return nil
	}
	own, _ := stream.ParseNamePrefix(ClaimSegment(subject)) // A segment has only valid escapes.
	isOwn := func(one stream.Segment) bool { return subject != "" && one.Text == own }
	for _, pattern := range p.Patterns(Create) {
		segments := pattern.Segments()
		if len(segments) > 1 && segments[1].Kind != stream.Literal && !slices.ContainsFunc(segments, isOwn) {
			wide = append(wide, pattern)
		}
	}
	return wide
}
