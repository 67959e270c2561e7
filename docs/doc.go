// Package docs contains the manual, so that the program can print it and a node can serve it.
//
// The files decide which pages exist, and README.md decides their order in the index. No code lists them.
package docs

import "embed"

// files also has ARCHITECTURE.md, which a pattern cannot omit. Read hides it.
//
//go:embed *.md openapi.yaml guides runbooks
var files embed.FS

// OpenAPI is the description of the HTTP API in YAML, for the default base path.
//
//go:embed openapi.yaml
var OpenAPI string
