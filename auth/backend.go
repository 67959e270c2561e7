package auth

import (
	"slices"
	"strings"

	"mainstem/stream"
)

// backendRights are the rights that a backend has over the folders of other clients. Principal.IsUser is a guess for
// limits, and grants none of them.
type backendRights struct {
	// streams are the patterns with the action Delete that do not depend on a claim.
	streams []stream.Pattern
	// The other fields describe the folders of the token itself, which are excepted.
	ownStreams []stream.Pattern // all folders within them
	ownRoots   []string         // of the patterns in the claim streams; not the folders within them
	ownSegment string
}

// MayUnblock reports whether a client may lift the block of a canonical folder for the streams that match a pattern.
// The credential of a deleted user can outlast the deletion, so no right that is derived from a claim counts.
func MayUnblock(p *Principal, folder string, streams stream.Pattern) bool {
	if p == nil || p.Can(Admin, "") {
		return true
	}
	b, covers := p.backend, func(pattern stream.Pattern) bool { return pattern.Covers(streams) }
	return b != nil && slices.ContainsFunc(b.streams, covers) && !slices.ContainsFunc(b.ownStreams, covers) &&
		!slices.Contains(b.ownRoots, rootOf(streams)) && !isNamed(folder, b.ownSegment)
}

// rootOf returns a pattern without the wildcards at its end.
func rootOf(pattern stream.Pattern) string { return strings.TrimRight(pattern.String(), "*/") }

// isNamed reports whether the last segment of a folder is the given one. A slash can be escaped.
func isNamed(folder, segment string) bool {
	unescape := strings.NewReplacer("%2F", "/").Replace
	return segment != "" && strings.HasSuffix("/"+unescape(folder), "/"+unescape(segment)+"/")
}

// backendRightsOf returns nil unless a token with a subject belongs to a backend: the operator lists the subject, the
// provider marks a service account, or the token has wide rights that include the deletion of every stream.
func (c jwtClaims) backendRightsOf(p *Principal, subject string, backendSubjects []string) *backendRights {
	b := &backendRights{}
	for _, granted := range p.permissions {
		for i, pattern := range granted.streams {
			switch {
			case slices.Contains(granted.withClaims, i):
				b.ownStreams = append(b.ownStreams, pattern)
			case granted.actions.has(Delete):
				b.streams = append(b.streams, pattern)
			}
		}
	}
	deletesAll := slices.ContainsFunc(b.streams, func(pattern stream.Pattern) bool { return pattern.Covers(allStreams) })
	switch {
	case slices.Contains(backendSubjects, subject):
		return &backendRights{streams: b.streams}
	case c.isOfMachine(subject), deletesAll && c.hasRightsOfBackend(p):
		b.ownSegment, _ = stream.ParseNamePrefix(ClaimSegment(subject)) // A segment has only valid escapes.
		if c.has("streams") && !deletesAll {
			for _, pattern := range b.streams {
				b.ownRoots = append(b.ownRoots, rootOf(pattern))
			}
		}
		return b
	}
	return nil
}
