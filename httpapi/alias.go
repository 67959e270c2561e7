package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"mainstem/adminapi/wire"
)

const (
	aliasesMax    = 16
	aliasBytesMax = 256
)

// validateAliases requires plain paths that overlap neither each other nor a path of the admin API.
func validateAliases(aliases []string) error {
	if len(aliases) > aliasesMax {
		return fmt.Errorf("the list has %d aliases; use at most %d", len(aliases), aliasesMax)
	}
	used := []string{
		wire.LivePath, wire.StartPath, wire.ReadyPath, wire.HealthPath, wire.MetricsPath,
		strings.TrimSuffix(wire.ProfilesPath, "/"), strings.TrimSuffix(wire.PathPrefix, "/"),
	}
	for _, alias := range aliases {
		if len(alias) > aliasBytesMax {
			return fmt.Errorf("an alias has %d bytes; use at most %d", len(alias), aliasBytesMax)
		}
		if !isPlainPath(alias) || strings.Contains(alias, "%") {
			return fmt.Errorf("%q is not a plain path; use a path such as /streams", alias)
		}
		for _, other := range used {
			if pathsOverlap(alias, other) {
				return fmt.Errorf("%q overlaps %s; use another path", alias, other)
			}
		}
		used = append(used, alias)
	}
	return nil
}

// pathsOverlap reports whether two paths are equal, or one is below the other.
func pathsOverlap(a, b string) bool {
	return strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
}

// aliasPrefixes returns the aliases, each with a final slash. It omits aliases that overlap the base
// path, so that the default aliases work with every base path and no path has two meanings.
func aliasPrefixes(cfg Config) (prefixes []string) {
	for _, alias := range cfg.Aliases {
		if !pathsOverlap(alias, cfg.BasePath) {
			prefixes = append(prefixes, alias+"/")
		}
	}
	return prefixes
}

// canonicalRequest returns r with the base path in place of aliases, in the URL and in
// Stream-Forked-From. It runs before routing and authentication, so an alias cannot bypass a rule.
// RequestURI keeps the path that the client has sent. r is copied if it needs a change.
func (s *Server) canonicalRequest(r *http.Request) *http.Request {
	u, header := s.canonicalURL(r.URL), r.Header
	changed := u != r.URL
	if sent := header[headerForkedFrom]; len(sent) == 1 { // parseFork rejects several values.
		if source := s.canonicalForkSource(strippedPrefix(r), sent[0]); source != sent[0] {
			header, changed = header.Clone(), true
			header.Set(headerForkedFrom, source)
		}
	}
	if !changed {
		return r
	}
	canonical := *r
	canonical.URL, canonical.Header = u, header
	return &canonical
}

// canonicalURL returns u, or a copy with the base path if u is below an alias. Like the router, it
// does not decode escapes before it compares paths.
func (s *Server) canonicalURL(u *url.URL) *url.URL {
	rest, ok := s.cutAlias(cmp.Or(u.RawPath, u.Path))
	if !ok {
		return u
	}
	if u.RawPath == "" {
		rest = (&url.URL{Path: rest}).EscapedPath()
	}
	canonical := *u
	canonical.RawPath = s.base + rest
	canonical.Path, _ = url.PathUnescape(canonical.RawPath) // net/http rejects malformed escapes.
	return &canonical
}

// canonicalForkSource returns the path of a stream below the base path. path may begin with mount,
// the part that http.StripPrefix removes. A path that names no stream is returned unchanged.
func (s *Server) canonicalForkSource(mount, path string) string {
	candidates := [...]string{strings.TrimPrefix(path, mount), path}
	for _, candidate := range candidates {
		if strings.HasPrefix(candidate, s.base) {
			return candidate
		}
	}
	for _, candidate := range candidates {
		if rest, ok := s.cutAlias(candidate); ok {
			return s.base + rest
		}
	}
	return path
}

// cutAlias returns the part of a path that is below an alias.
func (s *Server) cutAlias(path string) (rest string, ok bool) {
	for _, prefix := range s.aliases {
		if rest, ok := strings.CutPrefix(path, prefix); ok {
			return rest, true
		}
	}
	return "", false
}
