package auth

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4/json"

	"mainstem/stream"
)

// literalClaimBytesMax is the longest subject that OpenID Connect permits. Escaped, it has up to 765 bytes.
const literalClaimBytesMax = 255

// JWTGrant gives permissions to each valid JWT that has none of the claims server, stream and streams.
type JWTGrant struct {
	// Streams are patterns. A segment {name} stands for the ClaimSegment of this claim.
	Streams []string
	Scopes  []string // all except admin
	// Rates apply to all requests of a token to which the grant gives a permission.
	Rates Rates
}

// grant is a parsed JWTGrant.
type grant struct {
	actions actionSet
	streams []template
	rates   Rates
}

// template is a pattern with claims. The segment of claims[i] follows texts[i].
type template struct{ texts, claims []string }

// placeholder matches a claim in a template. The name can be a URL, as Auth0 recommends.
var placeholder = regexp.MustCompile(`\{[^{}]*\}`)

// ClaimSegment returns the segment of stream names that stands for the value of a claim in a JWTGrant.
// Different values have different segments. It is the value with percent escapes, which include slashes
// and stars. A value that no segment can contain becomes ~ and its SHA-256, and so does each value that
// could look like such a hash.
func ClaimSegment(value string) string {
	if value == "." || value == ".." || len(value) > literalClaimBytesMax || strings.HasPrefix(value, "~") {
		sum := sha256.Sum256([]byte(value))
		return "~" + hex.EncodeToString(sum[:])
	}
	return url.PathEscape(value)
}

// Validate returns an error if the grant is invalid.
func (g JWTGrant) Validate() error {
	_, err := g.parse()
	return err
}

func (g JWTGrant) parse() (parsed grant, err error) {
	const scopes = "read, append, append-only, create, delete or subscribe"
	for _, scope := range g.Scopes {
		switch actions, known := scopeActions[scope]; {
		case !known:
			return grant{}, fmt.Errorf("the scope %.40q is unknown; use %s", scope, scopes)
		case actions.has(Admin):
			return grant{}, errors.New("the scope admin would give every user all streams, because no pattern limits it; use " + scopes)
		default:
			parsed.actions |= actions
		}
	}
	parsed.rates = g.Rates
	switch {
	case g.Rates.RequestsPerSecond < 0 || g.Rates.BytesPerSecond < 0:
		return grant{}, errors.New("a rate is negative; omit it for the node's default")
	case len(g.Scopes) == 0:
		return grant{}, errors.New("scopes is missing or empty; use " + scopes)
	case len(g.Streams) == 0:
		return grant{}, errors.New("streams is missing or empty; use a pattern such as users/{sub}/**")
	}
	for _, text := range g.Streams {
		t, err := parseTemplate(text)
		if err != nil {
			return grant{}, fmt.Errorf("streams has the pattern %.80q: %w", text, err)
		}
		parsed.streams = append(parsed.streams, t)
	}
	return parsed, nil
}

// Warnings returns a PatternWarning for each doubtful pattern.
func (g JWTGrant) Warnings() (warnings []string) {
	for _, text := range g.Streams {
		if warning := PatternWarning(placeholder.ReplaceAllString(text, "CLAIM")); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

func parseGrants(cfg JWTsConfig) (grants []grant, err error) {
	for i, g := range cfg.Grants {
		parsed, err := g.parse()
		if err != nil {
			return nil, fmt.Errorf("grant %d: %w", i+1, err)
		}
		grants = append(grants, parsed)
	}
	return grants, nil
}

func parseTemplate(text string) (template, error) {
	t := template{texts: placeholder.Split(text, -1)}
	if slices.ContainsFunc(t.texts, func(s string) bool { return strings.ContainsAny(s, "{}") }) {
		return t, errors.New("it has a single or double brace; write a claim as {sub}, and a literal brace as %7B or %7D")
	}
	for _, at := range placeholder.FindAllStringIndex(text, -1) {
		before, name, after := text[:at[0]], text[at[0]+1:at[1]-1], text[at[1]:]
		switch {
		case name == "" || name != strings.TrimSpace(name):
			return t, errors.New("the name of a claim is empty, or has spaces around it; write a claim as {sub}")
		case before != "" && !strings.HasSuffix(before, "/"), after != "" && !strings.HasPrefix(after, "/"):
			return t, errors.New("a claim must be a whole segment between slashes, as in users/{sub}/**")
		case strings.Contains(before, "**") && strings.Contains(after, "**"):
			return t, errors.New("with ** before and after it, a claim also matches segments in the streams of other users; remove one **")
		}
		t.claims = append(t.claims, name)
	}
	_, err := stream.ParseCredentialPattern(strings.Join(t.texts, "x"))
	return t, err
}

// pattern returns the pattern for a token. The error completes the sentence "the token …".
func (t template) pattern(c jwtClaims) (stream.Pattern, error) {
	text := t.texts[0]
	for i, name := range t.claims {
		value, err := c.scalar(name)
		if err != nil {
			return stream.Pattern{}, err
		}
		text += ClaimSegment(value) + t.texts[i+1]
	}
	p, err := stream.ParseCredentialPattern(text)
	if err != nil { // Only the length depends on the claims.
		return p, errors.New("has claims that are too long for the name of a stream")
	}
	return p, nil
}

// granted returns the permissions and rates that the grants give to a token. A pattern with an unusable claim is
// omitted. If no pattern remains, the error is that of the first one.
func (c jwtClaims) granted(grants []grant) (permissions []permission, rates Rates, err error) {
	for _, g := range grants {
		p := permission{actions: g.actions}
		for _, t := range g.streams {
			if pattern, problem := t.pattern(c); problem == nil {
				if len(t.claims) > 0 {
					p.withClaims = append(p.withClaims, len(p.streams))
				}
				p.streams = append(p.streams, pattern)
			} else if err == nil {
				err = problem
			}
		}
		if len(p.streams) > 0 {
			permissions = append(permissions, p)
			rates = rates.highest(g.rates)
		}
	}
	if len(permissions) == 0 {
		return nil, rates, fmt.Errorf("%w, so auth.jwt.grants gives it no permission", err)
	}
	return permissions, rates, nil
}

// scalar returns a claim that is a string, or the text of one that is a number. A float64 would merge large
// numbers.
func (c jwtClaims) scalar(name string) (value string, err error) {
	raw := c.find(name)
	switch {
	case len(raw) == 0 || string(raw) == "null":
		return "", fmt.Errorf("has no claim %s", name)
	case raw[0] == '-' || '0' <= raw[0] && raw[0] <= '9':
		return string(raw), nil
	case json.Unmarshal(raw, &value) != nil:
		return "", fmt.Errorf("has a claim %s that is neither a string nor a number", name)
	case value == "":
		return "", fmt.Errorf("has an empty claim %s", name)
	case strings.ContainsRune(value, utf8.RuneError): // The decoder merges all invalid characters into this one.
		return "", fmt.Errorf("has a claim %s that is not valid Unicode", name)
	}
	return value, nil
}

// find returns the claim with a name. If there is none, a.b names the member b of the claim a.
func (c jwtClaims) find(name string) json.RawMessage {
	if raw, exists := c[name]; exists {
		return raw
	}
	var members jwtClaims
	if first, rest, nested := strings.Cut(name, "."); nested && json.Unmarshal(c[first], &members) == nil {
		return members.find(rest)
	}
	return nil
}
