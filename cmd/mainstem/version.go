package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// release equals the file VERSION. A package cannot embed a file above its folder, so a test compares them.
const release = "0.9.0"

// version is set by the linker: -ldflags "-X main.version=1.2.3".
var version string

// buildVersion returns the version from the linker. A plain go install sets none; see sourceVersion.
func buildVersion() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		return sourceVersion(info.Settings)
	}
	return release
}

// sourceVersion returns the release and the commit that the go tool has recorded, in the form that make
// build uses: 1.2.3+468ac20e, with -dirty if the sources have changed.
func sourceVersion(settings []debug.BuildSetting) string {
	var commit, dirty string
	for _, s := range settings {
		switch {
		case s.Key == "vcs.revision":
			commit = fmt.Sprintf("+%.8s", s.Value)
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = "-dirty"
		}
	}
	if commit == "" {
		return release
	}
	return release + commit + dirty
}

func versionLine() string {
	return fmt.Sprintf("mainstem %s %s %s/%s", buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
