package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"
)

// jwtClaims are the claims of a token with a valid signature. A claim is decoded only if it is needed,
// because issuers and other applications use the same names for other types.
//
// Errors complete the sentence "the token …". They name the claim, but not its value.
type jwtClaims map[string]json.RawMessage

// scopeClaims can list the scopes of a token. Only one of them counts, so that no claim adds rights to
// another one: scopes if the token has it, and otherwise the first with a scope of this server. scope is the
// claim of RFC 9068, and scp that of Entra. Keycloak always sends scope, also if the rights are in roles.
var scopeClaims = []string{"scopes", "scope", "scp", "roles", "realm_access.roles"}

// scopePrefixes mark a scope as one of this server. Cognito allows only the form with a slash.
var scopePrefixes = []string{"mainstem:", "mainstem/", "mainstem."}

// parseClaims uses the JSON package of go-jose, which rejects duplicate names.
func parseClaims(payload []byte) (c jwtClaims, err error) {
	if json.Unmarshal(payload, &c) != nil {
		return nil, errors.New("has a valid signature, but its claims are not a JSON object with unique names")
	}
	return c, nil
}

// validate checks the registered claims. It returns the time until which the token is accepted.
func (c jwtClaims) validate(cfg JWTsConfig) (end time.Time, err error) {
	if !c.has("exp") {
		return end, errors.New("has no expiry; the claim exp is required")
	}
	if err := c.checkParties(cfg); err != nil {
		return end, err
	}
	now := cfg.Now()
	for _, name := range []string{"nbf", "iat"} {
		begin, err := c.date(name)
		if err != nil {
			return end, err
		}
		if now.Add(cfg.Leeway).Before(begin) {
			return end, fmt.Errorf("%w: its claim %s is in the future", errNotYetValid, name)
		}
	}
	if end, err = c.date("exp"); err != nil {
		return end, err
	}
	if end = end.Add(cfg.Leeway); now.After(end) {
		return end, errExpired
	}
	return end, nil
}

// checkParties checks the issuer and the audience.
func (c jwtClaims) checkParties(cfg JWTsConfig) error {
	switch {
	case cfg.Issuer != "" && c.text("iss") != cfg.Issuer:
		return errIssuer
	case cfg.Audience == noAudience:
		if c.has("aud") || c.audience() != nil {
			return errAudience
		}
	case cfg.Audience != "" && !slices.Contains(c.audience(), cfg.Audience):
		return errAudience
	}
	return nil
}

// audience returns the claim aud. An access token of Cognito has client_id in its place.
func (c jwtClaims) audience() []string {
	if !c.has("aud") && c.text("token_use") == "access" {
		return []string{c.text("client_id")}
	}
	list, _ := c.list("aud") // A claim of another type names no audience.
	return list
}

// principal returns the client and its permissions. The token must name its streams: a scope alone
// grants nothing, because it can be meant for another application. The grants apply only to a token that
// names no streams, so that a token for one stream opens no other one. With an error, the principal only says whose token it is.
func (c jwtClaims) principal(grants []grant, backendSubjects []string) (p *Principal, err error) {
	p = &Principal{Name: "JWT"}
	subject, err := c.subject()
	if err != nil {
		return nil, err
	}
	if subject != "" {
		p.Name, p.ClientID = subject, "subject "+subject
	}
	switch server := string(c["server"]); {
	case server == "true":
		p.permissions = onAllStreams(allActions)
	case c.has("stream") && string(c["stream"]) != `""`:
		p.permissions, err = c.onStream()
	case c.has("streams"):
		p.permissions, err = c.onPatterns()
	case len(grants) > 0:
		p.permissions, p.rates, err = c.granted(grants)
	case c.has("server") && server != "false":
		err = wrongType("server", "true or false, without quotes")
	default:
		err = errors.New("has none of these claims: server; stream and permissions; streams and scopes; " +
			"without them, it needs auth.jwt.grants")
	}
	p.isProgram = c.isOfProgram(p, subject, backendSubjects)
	p.mayBeOfPage, p.ofManyUsers = subject == "" && !c.hasRightsOfBackend(p), c.patternsOfManyUsers(p, subject)
	if subject != "" {
		// The limits that an operator sets for one user would be too small for a program, and for a person with wide rights.
		p.isUser = !p.isProgram && !c.hasRightsOfBackend(p)
		p.backend = c.backendRightsOf(p, subject, backendSubjects)
	}
	return p, err
}

// subject returns the claim sub. A number keeps all its digits.
func (c jwtClaims) subject() (string, error) {
	var subject string
	if raw := c["sub"]; c.has("sub") && json.Unmarshal(raw, &subject) != nil {
		if json.Unmarshal(raw, new(float64)) != nil {
			return "", wrongType("sub", "a string or a number")
		}
		return string(raw), nil
	}
	return subject, nil
}

// onStream returns the permissions of the claims stream and permissions. It ignores unknown
// permissions, because Auth0 lists those of the whole API in this claim.
func (c jwtClaims) onStream() ([]permission, error) {
	name := c.text("stream")
	if name == "" {
		return nil, wrongType("stream", "a string; streams can be a list")
	}
	words, err := c.words("permissions")
	if err != nil {
		return nil, err
	}
	words = slices.DeleteFunc(words, func(word string) bool {
		_, err := parseStreamPermissions([]string{word})
		return err != nil
	})
	if len(words) == 0 {
		return nil, errors.New("has the claim stream, but neither read nor write in the claim permissions")
	}
	p, err := streamPrincipal("", name, words)
	if err != nil {
		return nil, fmt.Errorf("%w in the claim stream", err)
	}
	return p.permissions, nil
}

// onPatterns returns the permissions of the claim streams and of the scopes.
func (c jwtClaims) onPatterns() ([]permission, error) {
	texts, err := c.list("streams") // A string is one pattern, because a name can contain spaces.
	if err != nil {
		return nil, err
	}
	if len(texts) == 0 {
		return nil, errors.New("has no pattern in the claim streams")
	}
	patterns, err := parsePatterns(texts)
	if err != nil {
		return nil, fmt.Errorf("has an invalid stream pattern in the claim streams: %w", err)
	}
	granted := permission{streams: patterns}
	if granted.actions, err = c.actions(); granted.pretendsToLimitAdmin() {
		return nil, errors.New(`has the scope admin, which the claim streams cannot limit; give it the other scopes instead, or the pattern "**"`)
	}
	return []permission{granted}, err
}

// actions returns the actions that scopeClaims permit.
func (c jwtClaims) actions() (actionSet, error) {
	var searched []string
	for _, name := range scopeClaims {
		claim := jwtClaims{name: c.find(name)}
		if !claim.has(name) {
			continue
		}
		scopes, err := claim.words(name)
		if actions := actionsOfScopes(name, scopes); actions != 0 || err != nil {
			return actions, err
		}
		searched = append(searched, name)
		if name == "scopes" {
			break
		}
	}
	if searched == nil {
		return 0, errors.New("has the claim streams, but none of the claims " + strings.Join(scopeClaims, ", "))
	}
	return 0, fmt.Errorf("has no scope of this server in the claim %s; the scopes are %s, separated by "+
		"spaces; roles, and admin among the scopes of other applications, need the prefix %q",
		strings.Join(searched, " or "), ScopeNames, scopePrefixes[0])
}

// actionsOfScopes ignores the scopes of other applications.
//
// Many applications have a scope admin, and no pattern limits it here. Without a prefix, it therefore
// counts only in a claim scopes that has no foreign scope. Roles always need the prefix.
func actionsOfScopes(claim string, scopes []string) (actions actionSet) {
	shared, admin := claim != "scopes", false
	for _, scope := range scopes {
		name := scope
		for _, prefix := range scopePrefixes {
			if rest, ok := strings.CutPrefix(scope, prefix); ok {
				name = rest
			}
		}
		switch granted, known := scopeActions[name]; {
		case !known, name == scope && strings.HasSuffix(claim, "roles"):
			shared = true
		case name == scope && granted.has(Admin):
			admin = true
		default:
			actions |= granted
		}
	}
	if admin && !shared {
		return allActions
	}
	return actions
}

// has reports whether a claim exists and is not null.
func (c jwtClaims) has(name string) bool { return len(c[name]) > 0 && string(c[name]) != "null" }

// text returns a claim that is a string, and "" otherwise.
func (c jwtClaims) text(name string) (text string) {
	if json.Unmarshal(c[name], &text) != nil {
		return ""
	}
	return text
}

// list returns a list of strings. A string is a list with one element.
func (c jwtClaims) list(name string) (list []string, err error) {
	var one string
	switch {
	case !c.has(name):
		return nil, nil
	case json.Unmarshal(c[name], &one) == nil:
		return []string{one}, nil
	case json.Unmarshal(c[name], &list) == nil:
		return list, nil
	}
	return nil, wrongType(name, "a string or a list of strings")
}

// words is like list, but splits a string at its spaces (RFC 6749 §3.3).
func (c jwtClaims) words(name string) ([]string, error) {
	if text := c.text(name); text != "" {
		return strings.FieldsFunc(text, func(r rune) bool { return r == ' ' }), nil
	}
	return c.list(name)
}

// date returns the zero time if the claim is missing.
func (c jwtClaims) date(name string) (time.Time, error) {
	var date *jwt.NumericDate
	if c.has(name) && json.Unmarshal(c[name], &date) != nil {
		return time.Time{}, wrongType(name, "a number of seconds since 1970")
	}
	return date.Time(), nil
}

func wrongType(claim, want string) error {
	return fmt.Errorf("has a claim %s of the wrong type; it must be %s", claim, want)
}
