package httpapi

import (
	"net/http"

	"mainstem/auth"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/header"
	"mainstem/httpapi/request"
)

// public is for routes that need no authentication.
var public request.Needs = nil

// needsCredential accepts each valid credential.
func needsCredential(*request.Context) ([]request.Permission, error) { return nil, nil }

func needsRead(c *request.Context) ([]request.Permission, error)   { return c.OnStream(auth.Read) }
func needsDelete(c *request.Context) ([]request.Permission, error) { return c.OnStream(auth.Delete) }

// needsPatch also requires the permission to create for a change of the policy, which can keep data longer than
// its creator has chosen. Trims and erases only remove data. Labels are data, like an append.
func needsPatch(c *request.Context) ([]request.Permission, error) {
	if c.Request().Header[header.Labels] != nil {
		return c.OnStream(auth.Append)
	}
	if changesPolicy(c.Request().Header) {
		return c.OnStream(auth.Delete, auth.Create)
	}
	return needsDelete(c)
}

func needsAppend(c *request.Context) ([]request.Permission, error) {
	closes, err := parseClosed(c.Fields())
	if err != nil {
		return nil, err
	}
	if closes {
		return c.OnStream(auth.Append, auth.Close)
	}
	return c.OnStream(auth.Append)
}

func needsAnyAppend(*request.Context) ([]request.Permission, error) {
	return []request.Permission{{Action: auth.Append, Any: true}}, nil
}

func needsAnyRead(*request.Context) ([]request.Permission, error) {
	return []request.Permission{{Action: auth.Read, Any: true}}, nil
}

// needsCreate also requires the permission to read the source of a fork, because the fork contains
// its data. Labels need the permission to append. A client that may append to the stream but not close it
// cannot create it closed either.
func (s *Server) needsCreate(c *request.Context) ([]request.Permission, error) {
	actions := []auth.Action{auth.Create}
	if c.Request().Header[header.Labels] != nil {
		actions = append(actions, auth.Append)
	}
	name, err := c.StreamName()
	if err != nil {
		return nil, err
	}
	closes, err := parseClosed(c.Fields())
	if err != nil {
		return nil, err
	}
	if closes && c.Principal.Can(auth.Append, name) { // The scope create alone permits a closed stream.
		actions = append(actions, auth.Close)
	}
	list, err := c.OnStream(actions...)
	if err != nil {
		return nil, err
	}
	fork, err := s.forkOf(c)
	if err != nil || fork == nil {
		return list, err
	}
	return append(list, request.Permission{Action: auth.Read, Stream: fork.Source, Target: "the source of the fork"}), nil
}

// accessBody is the response of __ds/access.
type accessBody struct {
	auth.Description
	Node admit.Description `json:"node"`
}

// describeAccess responds to GET of __ds/access with the permissions and the limits of the client.
func describeAccess(c *request.Context) error {
	return c.WriteJSON(http.StatusOK, accessBody{auth.Describe(c.Principal), c.Permit.Describe()})
}
