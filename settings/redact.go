package settings

import (
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"text/tabwriter"

	"mainstem/adminapi/wire"
)

const (
	redacted = "(hidden)"
	// secretBytesMin is the length of the shortest header value that Redactor replaces. Shorter
	// ones, such as "1", occur in many texts that contain no secret.
	secretBytesMin = 6
)

// settingWithKind is a setting with the properties of its value.
type settingWithKind struct {
	wire.Setting
	value value
}

// settings returns all settings. The values of secret ones are hidden. URLs can contain credentials.
func (l Loaded) settings() (list []settingWithKind) {
	for _, s := range table(new(Config)) {
		if s.aliasOf != "" {
			continue
		}
		row := settingWithKind{wire.Setting{Key: s.key, Value: l.texts[s.key], Source: l.sources[s.key]}, s.value}
		if s.secret && row.Value != "" {
			row.Value = redacted
		}
		if row.Source == "" {
			row.Source = "not set"
		}
		list = append(list, row)
	}
	return list
}

// Redacted returns all settings without secrets and without credentials in URLs.
func (l Loaded) Redacted() (list []wire.Setting) {
	for _, row := range l.settings() {
		row.Value = redactURL(row.Value)
		list = append(list, row.Setting)
	}
	return list
}

// Redactor returns a replacer that removes all secret settings from a text, also from JSON.
func (l Loaded) Redactor() *strings.Replacer {
	var pairs []string
	add := func(secret string) {
		pairs = append(pairs, secret, redacted)
		if quoted, err := json.Marshal(secret); err == nil && string(quoted[1:len(quoted)-1]) != secret {
			pairs = append(pairs, string(quoted[1:len(quoted)-1]), redacted)
		}
	}
	for _, s := range table(new(Config)) {
		text := l.texts[s.key]
		if !s.secret || text == "" {
			continue
		}
		add(text)
		if !s.value.list {
			continue
		}
		for part := range strings.SplitSeq(text, ",") { // a header as NAME=VALUE
			if _, value, ok := strings.Cut(part, "="); ok && len(value) >= secretBytesMin {
				add(value)
			}
		}
	}
	return strings.NewReplacer(pairs...)
}

// redactURL removes the user, the password and the query from a URL. It returns other texts
// unchanged.
func redactURL(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Scheme == "" || u.Host == "" || u.User == nil && u.RawQuery == "" {
		return text
	}
	result := u.Scheme + "://"
	if u.User != nil {
		result += redacted + "@"
	}
	result += u.Host + u.EscapedPath()
	if u.RawQuery != "" {
		result += "?" + redacted
	}
	return result
}

// WriteTOML writes the settings as a TOML file. Secrets are replaced. If sources is true, a comment
// in each line names the source of the value.
func (l Loaded) WriteTOML(w io.Writer, sources bool) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range l.settings() {
		line := row.Key + " = " + row.toml()
		if sources {
			line += "\t# " + row.Source
		}
		// An empty list that was set explicitly must still override the default.
		if _, isSet := l.texts[row.Key]; row.Value == "" && (!isSet || !row.value.list) {
			line = "# " + line
		}
		fmt.Fprintln(table, line)
	}
	return table.Flush()
}

// toml returns the value as it is written in a TOML file.
func (s settingWithKind) toml() string {
	_, err := strconv.ParseFloat(s.Value, 64)
	switch {
	case s.Value == "" || s.Value == redacted:
		return strconv.Quote(s.Value)
	case s.value.list:
		return `["` + strings.Join(strings.Split(s.Value, ","), `", "`) + `"]`
	case s.value.boolean, s.value.number && err == nil:
		return s.Value
	default:
		return strconv.Quote(s.Value)
	}
}

// WriteJSON writes the settings with their sources. Secrets are replaced.
func (l Loaded) WriteJSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(map[string]any{"profile": l.Profile, "settings": l.settings()})
}
