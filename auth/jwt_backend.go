package auth

import "slices"

// isOfProgram reports whether a token belongs to a program that works for many users, and not to a person with wide rights.
// A token without a subject can also be that of a page, which creates no streams.
func (c jwtClaims) isOfProgram(p *Principal, subject string, backendSubjects []string) bool {
	if subject == "" {
		return c.hasRightsOfBackend(p) || p.CanSome(Create)
	}
	return slices.Contains(backendSubjects, subject) || c.isOfMachine(subject) || c.hasRightsOfBackend(p) && !c.isOfLogin()
}

// isOfLogin reports whether claims describe the login of a person (RFC 9068 §2.2.1).
func (c jwtClaims) isOfLogin() bool { return c.has("auth_time") || c.has("amr") }

// hasRightsOfBackend reports whether the rights are too wide for one user. A grant to read all streams is no sign of a
// backend, because it can apply to each user.
func (c jwtClaims) hasRightsOfBackend(p *Principal) bool {
	return p.Can(Admin, "") || p.CanAll(Append, allStreams) || c.has("streams") && p.CanAll(Read, allStreams)
}

// isOfMachine reports whether the provider has issued the token to an application for itself, by the grant
// client_credentials. A name alone is no sign of that, because users can choose names such as service-account-x
// or x@clients.
func (c jwtClaims) isOfMachine(subject string) bool {
	switch {
	case c.text("gty") == "client-credentials": // Auth0
		return true
	case c.text("idtyp") == "app": // Entra, if the API has asked for this claim
		return true
	case c.has("clientHost") && c.has("clientAddress"): // Keycloak notes them only in the session of a service account.
		return true
	case subject == c.text("cid") && !c.has("uid"): // Okta. These tokens can have auth_time.
		return true
	case c.isOfLogin():
		return false
	}
	if id := c.text("client_id"); id != "" && (subject == id || subject == id+"@clients") {
		return true // RFC 9068 §2.2, and its form at Auth0
	}
	// Entra. The users of Azure AD B2C also have their object ID as subject, but their access tokens have scp,
	// and their ID tokens name no calling application.
	return subject == c.text("oid") && !c.has("scp") && (c.has("azp") || c.has("appid"))
}
