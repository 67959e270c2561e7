// Package docs contains the runbooks, so that the console can show them without another host.
package docs

import "embed"

// Runbooks has the files runbooks/NAME.md.
//
//go:embed runbooks/*.md
var Runbooks embed.FS
