package settings

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/pflag"

	"mainstem/internal/textfile"
)

const (
	configFlag = "config"
	configDir  = "config" // in the working directory; contains optional files
)

// readFiles returns the layers of the TOML files, the lowest first: for all nodes, for the profile,
// for this machine, and the file of --config. Only the last one must exist.
func readFiles(rows []setting, flags *pflag.FlagSet, environ []string) (layers []layer, profile string, problems []error) {
	profile, source := selectedProfile(flags, environ)
	profilePath := filepath.Join(configDir, profile+".toml")
	if filepath.Base(profilePath) != profile+".toml" {
		problems = append(problems, fmt.Errorf("profile (%s): %q is not the name of a file in ./%s", source, profile, configDir))
		profile, profilePath = defaultProfile, ""
	}
	paths := []string{filepath.Join(configDir, "default.toml"), profilePath, filepath.Join(configDir, "local.toml")}
	for i, path := range paths {
		if path == "" || slices.Contains(paths[:i], path) { // the profile can be "default" or "local"
			continue
		}
		l, err := readFile(rows, path)
		switch {
		case err == nil:
			layers = append(layers, l)
		case !errors.Is(err, fs.ErrNotExist):
			problems = append(problems, rejection{anyKey, err})
		case path == profilePath && !isBuiltIn(profile):
			problems = append(problems, unknownProfile(profile, source, path))
		}
	}
	if f := flags.Lookup(configFlag); f != nil && f.Changed {
		var l layer
		path, err := ExpandHome(f.Value.String(), environ)
		if err == nil {
			l, err = readFile(rows, path)
		}
		if err != nil {
			problems = append(problems, rejection{anyKey, fmt.Errorf("--%s: %w", configFlag, err)})
		} else {
			layers = append(layers, l)
		}
	}
	return layers, profile, problems
}

func readFile(rows []setting, path string) (layer, error) {
	content, err := textfile.Read(path)
	if err != nil {
		return layer{}, err
	}
	var tables map[string]any
	if err := toml.Unmarshal(content, &tables); err != nil {
		return layer{}, textfile.ExplainTOML(err, path, content)
	}
	values := map[string]any{}
	flatten(values, "", tables)
	return fileLayer(rows, path, values), nil
}

// flatten adds the values of a table and of its inner tables to values, under keys with dots. An empty
// table counts as a value.
func flatten(values map[string]any, prefix string, table map[string]any) {
	for name, v := range table {
		if inner, ok := v.(map[string]any); ok && len(inner) > 0 {
			flatten(values, prefix+name+".", inner)
		} else {
			values[prefix+name] = v
		}
	}
}

func fileLayer(rows []setting, path string, values map[string]any) layer {
	l := layer{texts: map[string]string{}, name: func(setting) string { return path }, isFile: true}
	byKey, keys := map[string]setting{}, make([]string, 0, len(rows))
	for _, s := range rows {
		byKey[s.key] = s
		keys = append(keys, s.key)
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		s, known := byKey[key]
		if _, table := values[key].(map[string]any); table && slices.ContainsFunc(keys, func(k string) bool {
			return strings.HasPrefix(k, key+".")
		}) {
			continue // The section has only comments.
		}
		if array := enclosingTables(rows, key); array != "" {
			l.problems = append(l.problems, rejection{array,
				fmt.Errorf("%s (%s): write [[%s]] with double brackets above each table", key, path, array)})
			continue
		}
		if !known {
			err := fmt.Errorf("%s (%s): unknown setting; %s", key, path, suggest(key, keys))
			l.problems = append(l.problems, rejection{mostSimilar(key, keys), textfile.Explain(err, []byte(key))})
			continue
		}
		text, err := s.value.fromFile(values[key])
		if err != nil && s.secret {
			err = fmt.Errorf("the value has the wrong type; use %s", s.value.fileType())
		}
		if err != nil {
			l.problems = append(l.problems, rejection{key, fmt.Errorf("%s (%s): %w", key, path, err)})
			continue
		}
		if text != "" || s.value.list { // An empty list overrides other layers, and an empty text does not.
			l.texts[key] = text
		} else {
			l.empty = append(l.empty, key)
		}
	}
	return l
}

// fromFile returns the text of a value in a TOML file. It rejects values of the wrong type, for
// example `"false"`, or 30 for a duration.
func (v value) fromFile(given any) (string, error) {
	switch g := given.(type) {
	case string:
		if v.boolean || v.number && v.kind != "bytes" {
			return "", fmt.Errorf("%q is a text; write %s without quotes", g, v.kind)
		}
		return g, nil
	case int64:
		if v.number {
			return strconv.FormatInt(g, 10), nil
		}
	case float64:
		if v.number {
			return strconv.FormatFloat(g, 'f', -1, 64), nil
		}
	case bool:
		if v.boolean {
			return strconv.FormatBool(g), nil
		}
	case []any:
		if v.list {
			return joinElements(g)
		}
		if v.kind == tablesKind {
			return tablesText(g)
		}
	}
	return "", fmt.Errorf("%v has the wrong type; use %s", given, v.fileType())
}

// fileType describes the type of the value in a file.
func (v value) fileType() string {
	switch {
	case v.boolean, v.number && v.kind != "bytes":
		return v.kind
	case v.number:
		return `a number of bytes, or a text such as "64KiB"`
	case v.kind == tablesKind:
		return "an array of tables, each below a line [[SECTION.KEY]]"
	case v.list:
		return "an array of texts (" + v.kind + ")"
	default:
		return "a text in quotes (" + v.kind + ")"
	}
}

func joinElements(array []any) (string, error) {
	texts := make([]string, 0, len(array))
	for _, element := range array {
		text, ok := element.(string)
		if !ok {
			return "", fmt.Errorf("%v in the array has the wrong type; use texts in quotes", element)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ","), nil
}
