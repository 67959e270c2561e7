// Package mainstem holds the files to which the manual links, so that a node can serve them. It is no interface for
// other programs: use the packages client and embed.
//
// This file is at the top of the repository, because Go embeds only the files below a package.
package mainstem

import "embed"

// Linked has the files by their paths in the repository. A test of httpapi/manual names each file that is missing.
// .dockerignore must not exclude them.
//
//go:embed CHANGELOG.md docs/chat/*.webp docs/console/stream-light.webp
//go:embed deploy/compose/compose.yaml
//go:embed deploy/grafana/mainstem.json deploy/prometheus/mainstem.rules.yml deploy/helm/mainstem/README.md
//go:embed examples/*.md examples/*.mjs examples/*.py examples/*/*.md examples/*/*.mjs examples/*/*.py examples/*/*.html
//go:embed examples/dead-letters/resize.go
//go:embed examples/load-balancer/*.cfg examples/load-balancer/*.conf examples/load-balancer/*.yml
//go:embed examples/chat/page/*.tsx examples/chat/server/*.ts examples/database/*.ts examples/database/*.sql
var Linked embed.FS
