package httpapi

import (
	"net/http"

	"mainstem/auth"
)

// needsCredential accepts each valid credential.
func needsCredential(*requestContext) ([]requirement, error) { return nil, nil }

// describeAccess responds to GET of __ds/access with the permissions of the client.
func describeAccess(c *requestContext) error {
	return c.writeJSON(http.StatusOK, auth.Describe(c.principal))
}
