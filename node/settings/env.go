package settings

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	envPrefix       = "DS_" // of all variables of Mainstem
	profileVariable = envPrefix + "PROFILE"

	// These variables select the server of a command. They are not settings of a node.
	URLName     = envPrefix + "URL"
	TokenName   = envPrefix + "TOKEN"
	ContextName = envPrefix + "CONTEXT"
)

// env returns the environment variable of the setting, DS_SECTION__KEY.
func (s setting) env() string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(s.key, ".", "__"))
}

// serviceLink matches the variables that Kubernetes adds to each pod for a Service whose name
// begins with "ds".
var serviceLink = regexp.MustCompile(
	`^DS(_[A-Z0-9]+)*_(SERVICE_(HOST|PORT(_[A-Z0-9_]+)?)|PORT(_[0-9]+_(TCP|UDP|SCTP)(_(ADDR|PORT|PROTO))?)?)$`)

// readEnv returns the layer of the environment variables. An empty variable counts as not set,
// because templates often produce one.
func readEnv(rows []setting, environ []string) layer {
	keys := make(map[string]string, len(rows))
	names := []string{profileVariable}
	for _, s := range rows {
		keys[s.env()] = s.key
		names = append(names, s.env())
	}
	l := layer{texts: map[string]string{}, name: setting.env}
	for _, pair := range environ {
		name, text, _ := strings.Cut(pair, "=")
		if !strings.HasPrefix(name, envPrefix) || serviceLink.MatchString(name) ||
			slices.Contains([]string{URLName, TokenName, ContextName, profileVariable}, name) {
			continue
		}
		if key, known := keys[name]; !known {
			l.problems = append(l.problems, rejection{keys[mostSimilar(name, names)],
				fmt.Errorf("%s: unknown variable; %s", name, suggest(name, names))})
		} else if text != "" {
			l.texts[key] = text
		} else {
			l.empty = append(l.empty, key)
		}
	}
	slices.SortFunc(l.problems, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return l
}

// variableLayer returns the layer of a variable without envPrefix.
func variableLayer(environ []string, name, key string) layer {
	l := layer{texts: map[string]string{}, name: func(setting) string { return name }}
	if text := Variable(environ, name); text != "" {
		l.texts[key] = text
	}
	return l
}

// Variable returns the value of an environment variable, or "".
func Variable(environ []string, name string) string {
	for _, v := range environ {
		if value, ok := strings.CutPrefix(v, name+"="); ok {
			return value
		}
	}
	return ""
}
