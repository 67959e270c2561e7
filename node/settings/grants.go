package settings

import (
	"fmt"

	"mainstem/auth"
)

// grants accepts the tables of auth.jwt.grants. JWTGrant.Validate checks the elements of the lists.
func grants(field *[]auth.JWTGrant) value {
	return tables(field, func(g *auth.JWTGrant) []column {
		return []column{
			{name: "streams", value: list(&g.Streams, "pattern", asIs), required: true,
				usage: "Patterns of the streams, such as `users/{sub}/**`. A segment in braces stands for the value of " +
					"this claim. If the claim is missing or empty, the pattern grants nothing."},
			{name: "scopes", value: list(&g.Scopes, "scope", asIs), required: true,
				usage: "Permissions for these streams: read, append, append-only, create, delete, subscribe."},
			{name: "requests_per_second", value: count(&g.Rates.RequestsPerSecond, 1, auth.RequestsPerSecondMax),
				usage: "Replaces limits.max_client_requests for each token that gets this grant. If several of its " +
					"grants state a rate, the highest applies."},
			{name: "bytes_per_second", value: size(&g.Rates.BytesPerSecond, 1, auth.BytesPerSecondMax),
				usage: "Replaces limits.max_client_bytes in the same way."},
		}
	}, (*auth.JWTGrant).Validate)
}

func (a Auth) validateGrants() (problems []error) {
	if len(a.JWTs.Grants) == 0 {
		return nil
	}
	check := checkInto(&problems, "auth.jwt.")
	check(a.UsesJWTs(), "auth.jwt.grants: the node has no keys for JWTs, so the grants would restrict nobody; "+
		"set auth.jwt.jwks_url, auth.jwt.jwks_path or auth.jwt.key_path")
	return problems
}

func (a Auth) grantNotes() (notes []string) {
	for i, g := range a.JWTs.Grants {
		for _, warning := range g.Warnings() {
			notes = append(notes, fmt.Sprintf("auth.jwt.grants: table %d: %s", i+1, warning))
		}
	}
	return notes
}
