package settings

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"mainstem/internal/phase"
	"mainstem/internal/resources"
	"mainstem/internal/textfile"
)

// Loaded is a valid Config with the origin of each value.
type Loaded struct {
	Config
	Profile string
	Notes   []string // advice about settings that are deprecated, unsafe or without effect

	texts   map[string]string // values by key, as they were written
	sources map[string]string // by key: a file, a variable, a flag, a profile, or "default"
	emptyIn map[string]string // by key: the last source with an empty value
	ranks   map[string]int    // by key: the position of the source among the layers
}

// Load reads the settings for a command, Dev or Serve. Flags override environment variables, and
// these override files, the profile and the defaults. environ has the form of os.Environ. The error
// contains all problems, with the phase of the start in which they occurred.
func Load(command string, flags *pflag.FlagSet, environ []string) (Loaded, error) {
	l, problems := read(command, flags, environ)
	var errs []error
	for _, p := range problems {
		errs = append(errs, phase.Load.In(p))
	}
	for _, p := range slices.Concat(l.validate(command), l.validateDataDir(), l.validateAccess(command)) {
		if !followsFrom(p, problems) {
			errs = append(errs, phase.Validate.In(p))
		}
	}
	if len(errs) > 0 {
		return *l, errors.Join(errs...)
	}
	l.derive(command)
	l.Notes = append(l.Notes, l.warnings(environ)...)
	if l.Tracing.Endpoint != "" && strings.EqualFold(strings.TrimSpace(Variable(environ, "OTEL_SDK_DISABLED")), "true") {
		l.Tracing.Endpoint = ""
		l.Notes = append(l.Notes, "OTEL_SDK_DISABLED is true, so no traces are sent to observability.otlp_endpoint")
	}
	return *l, nil
}

// anyKey is the key of a rejection of a whole file.
const anyKey = "*"

// rejection is a problem because of which a setting does not have the value that the operator wants.
type rejection struct {
	key string // "" if it is unknown
	error
}

func (r rejection) Unwrap() error { return r.error }

// followsFrom reports whether an error of validate may be only the result of an earlier problem. Such an error
// would send the operator to a setting that is correct.
func followsFrom(err error, problems []error) bool {
	c, ok := errors.AsType[conflict](err)
	return ok && slices.ContainsFunc(problems, func(p error) bool {
		r, ok := errors.AsType[rejection](p)
		return ok && (r.key == anyKey || slices.ContainsFunc(c.keys, func(key string) bool { return strings.HasPrefix(r.key, key) }))
	})
}

// read returns the settings of all layers, before validate and derive.
func read(command string, flags *pflag.FlagSet, environ []string) (*Loaded, []error) {
	l := &Loaded{texts: map[string]string{}, sources: map[string]string{}, emptyIn: map[string]string{},
		ranks: map[string]int{}}
	rows := table(&l.Config)
	files, profile, problems := readFiles(rows, flags, environ)
	l.Profile = profile
	layers := []layer{defaults(rows, command), profileLayer(profile)}
	layers = append(layers, files...)
	layers = append(layers, rustLogLayer(environ), variableLayer(environ, maxLevelVariable, maxLevelKey),
		readEnv(rows, environ), changedFlags(rows, flags))
	olderTLS := false
	for rank, from := range layers {
		olderTLS = olderTLS || from.texts["tls.cert_path"] != "" || from.texts["tls.key_path"] != ""
		from.replaceOtherValues()
		problems = append(problems, from.problems...)
		problems = append(problems, from.replaceAliases(rows)...)
		l.Notes = append(l.Notes, from.notes(rows)...)
		if command == Dev && from.isFile {
			l.Notes = append(l.Notes, from.keepOnLoopback(rows)...)
		}
		problems = append(problems, l.apply(rows, from, environ)...)
		for key := range from.texts {
			l.ranks[key] = rank
		}
	}
	problems = append(problems, l.apply(rows, l.containerLayer(resources.ContainerBytes()), environ)...)
	problems = append(problems, l.apply(rows, l.dependentLayer(), environ)...)
	return l, append(problems, l.apply(rows, l.impliedLayer(olderTLS), environ)...)
}

// apply stores the values of a layer. An invalid value is a problem, also if a later layer
// overrides it. The value of the earlier layers remains, so that validate can check it.
func (l *Loaded) apply(rows []setting, from layer, environ []string) (problems []error) {
	for _, s := range rows {
		text, found := from.texts[s.key]
		if found && text == "" && !s.value.list || slices.Contains(from.empty, s.key) {
			l.emptyIn[s.key] = from.source(s)
		}
		if !found || s.aliasOf != "" {
			continue
		}
		text, err := l.normalize(s, text, environ)
		if err == nil {
			err = textfile.Explain(s.value.set(text), []byte(text))
		}
		if err != nil {
			problems = append(problems, rejection{s.key, fmt.Errorf("%s (%s): %w", s.key, from.source(s), err)})
			continue
		}
		l.texts[s.key], l.sources[s.key] = text, from.source(s)
	}
	return problems
}

// normalize returns the text of a setting in the spelling that its parser and `config show` use.
func (l *Loaded) normalize(s setting, text string, environ []string) (string, error) {
	if s.key != signedURLSecretKey { // URLs may be signed with the mark.
		text = strings.TrimPrefix(text, textfile.Mark) // of a variable that comes from a file
	}
	if !s.isPath() {
		return s.value.usualSpelling(text), nil
	}
	path, err := ExpandHome(text, environ)
	if err == nil && beginsWithHome(path) {
		l.Notes = append(l.Notes, fmt.Sprintf("%s: %s exists in a folder named ~ in the working directory, and the node "+
			"uses it; write ./%[2]s to keep it, or stop the node and move it to the home directory", s.key, path))
	}
	if forShell.MatchString(path) {
		l.Notes = append(l.Notes, fmt.Sprintf("%s: the node uses the path %q literally; only a shell replaces variables "+
			"and ~NAME, and removes quotation marks and spaces", s.key, path))
	}
	return path, err
}

// forShell matches a path that was probably written for a shell. Files with variables often have such paths.
var forShell = regexp.MustCompile(`^([$%"' ]|~[^/])| $`)

// defaults returns the lowest layer.
func defaults(rows []setting, command string) layer {
	l := layer{texts: map[string]string{}, name: func(setting) string { return "default" }}
	for _, s := range rows {
		if text := s.defaultFor(command); text != "" {
			l.texts[s.key] = text
		}
	}
	return l
}

// impliedLayer returns the modes that durable-streams-server derives from other settings. olderTLS
// reports whether a layer has used the section [tls].
func (l *Loaded) impliedLayer(olderTLS bool) layer {
	causes := map[string]string{transportModeKey: "tls.cert_path", storageModeKey: acidBackendKey}
	implied := layer{texts: map[string]string{}, name: func(s setting) string { return causes[s.key] }}
	if olderTLS && l.sources[transportModeKey] == "default" {
		implied.texts[transportModeKey] = ModeTLS
	}
	if l.Storage.Mode == ModeACID && l.texts[acidBackendKey] == acidInMemory {
		implied.texts[storageModeKey] = ModeMemory
	}
	return implied
}
