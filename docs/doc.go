// Package docs contains the files of the manual that a node serves.
package docs

import "embed"

// Runbooks has the files runbooks/NAME.md, so that the console can show them without another host.
//
//go:embed runbooks/*.md
var Runbooks embed.FS

// OpenAPI is the description of the HTTP API in YAML, for the default base path.
//
//go:embed openapi.yaml
var OpenAPI string
