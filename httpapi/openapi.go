package httpapi

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"mainstem/docs"
	"mainstem/httpapi/request"
)

// pathOpenAPI is the path of the OpenAPI description. No stream can have it, because /v1 is neither a valid base
// path nor a valid alias.
const pathOpenAPI = "/v1/openapi.json"

// openAPIHandler returns the handler of pathOpenAPI. It needs no credential: besides the base path and the URL of
// the request, the description has only what each release contains, and no version.
func (s *Server) openAPIHandler() request.Handler {
	load := sync.OnceValues(func() (map[string]json.RawMessage, error) { return loadOpenAPI(s.base) })
	return func(c *request.Context) error {
		members, err := load()
		if err != nil {
			return err
		}
		root := strings.TrimRight(s.cfg.PublicURL, "/")
		if root == "" { // It includes the prefix that http.StripPrefix has removed.
			root = strings.TrimSuffix(request.URL(c.Request()), pathOpenAPI)
		}
		members = maps.Clone(members)
		if members["servers"], err = json.Marshal([]map[string]string{{"url": root}}); err != nil {
			return err
		}
		return c.WriteJSON(http.StatusOK, members)
	}
}

// loadOpenAPI returns the members of the description for a base path with a final slash.
func loadOpenAPI(base string) (members map[string]json.RawMessage, err error) {
	// Generators take a body's type from its first media type, which must be JSON. json.Marshal sorts keys, so the
	// wildcard has a temporary name that sorts last.
	const wildcard, lastWildcard = "*/*", "~*/*"
	var document any
	if err := yaml.Unmarshal([]byte(strings.ReplaceAll(docs.OpenAPI, wildcard, lastWildcard)), &document); err != nil {
		return nil, err
	}
	text, err := json.Marshal(document)
	if err != nil {
		return nil, err
	}
	text = bytes.ReplaceAll(text, []byte(lastWildcard), []byte(wildcard))
	// A valid base path has no character that JSON must escape.
	err = json.Unmarshal(bytes.ReplaceAll(text, []byte("/v1/stream/"), []byte(base)), &members)
	return members, err
}
