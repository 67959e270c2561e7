package settings

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

const (
	profileFlag    = "profile"
	defaultProfile = "default"
)

// builtInProfiles returns the values of each built-in profile by key. The profiles are those of
// durable-streams-server. An operator can define other profiles as files in ./config.
func builtInProfiles() map[string]map[string]string {
	return map[string]map[string]string{
		defaultProfile: {},
		"dev":          {addrKey: "127.0.0.1:4437", logLevelKey: "debug"},
		"prod":         {"storage.data_dir": "/var/lib/mainstem"},
		"prod-tls":     {"storage.data_dir": "/var/lib/mainstem", "transport.mode": ModeTLS},
		"prod-mtls":    {"storage.data_dir": "/var/lib/mainstem", "transport.mode": ModeMTLS},
	}
}

func profileNames() []string { return slices.Sorted(maps.Keys(builtInProfiles())) }

func isBuiltIn(profile string) bool { return slices.Contains(profileNames(), profile) }

// profileLayer returns the layer of a built-in profile. It is empty for other profiles.
func profileLayer(profile string) layer {
	l := layer{texts: map[string]string{}, name: func(setting) string { return "profile " + profile }}
	maps.Copy(l.texts, builtInProfiles()[profile])
	return l
}

// selectedProfile returns the profile, and the flag or the variable that selects it.
func selectedProfile(flags *pflag.FlagSet, environ []string) (profile, source string) {
	if f := flags.Lookup(profileFlag); f != nil && f.Changed && f.Value.String() != "" {
		return f.Value.String(), "--" + profileFlag
	}
	if name := Variable(environ, profileVariable); name != "" {
		return name, profileVariable
	}
	return defaultProfile, ""
}

// unknownProfile returns the error for a profile that is neither built in nor a file.
func unknownProfile(profile, source, path string) error {
	advice := "use one of " + strings.Join(profileNames(), ", ")
	if similar := mostSimilar(profile, profileNames()); similar != "" {
		advice = "did you mean " + similar + "?"
	}
	return fmt.Errorf("profile (%s): %q is not built in, and the file %s does not exist; %s", source, profile, path, advice)
}
