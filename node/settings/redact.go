package settings

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"mainstem/httpapi/adminapi/wire"
)

const (
	redacted   = "(hidden)"
	tierURLKey = "tier.url"
	// secretBytesMin is the length of the shortest header value that Redactor replaces. Shorter
	// ones, such as "1", occur in many texts that contain no secret.
	secretBytesMin = 6
)

// settingWithKind is a setting with the properties of its value.
type settingWithKind struct {
	wire.Setting
	value value
}

// settings returns all settings. The values of secret ones and credentials in URLs are hidden.
func (l Loaded) settings() (list []settingWithKind) {
	for _, s := range table(new(Config)) {
		if s.aliasOf != "" {
			continue
		}
		row := settingWithKind{wire.Setting{Key: s.key, Value: l.texts[s.key], Source: l.sources[s.key]}, s.value}
		if s.secret && row.Value != "" {
			row.Value = redacted
		} else if s.key != tierURLKey { // Its parameters are known, and contain no secret.
			row.Value = redactURL(row.Value)
		}
		row.Source = cmp.Or(row.Source, "not set")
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

// Redactor returns a replacer that removes all secret settings and the queries of URL settings from a text,
// also from JSON.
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
		if i := strings.IndexAny(text, "?#"); i >= 0 && i+1 < len(text) && s.value.kind == "URL" && s.key != tierURLKey {
			add(text[i:])
		}
		if !s.secret || text == "" {
			continue
		}
		add(text)
		if !s.value.list {
			continue
		}
		for part := range strings.SplitSeq(text, ",") { // a header as NAME=VALUE
			_, value, _ := strings.Cut(part, "=")
			value = strings.TrimSpace(value)
			for _, secret := range []string{value, value[strings.LastIndex(value, " ")+1:]} { // also without "Bearer"
				if len(secret) >= secretBytesMin {
					add(secret)
				}
			}
		}
	}
	return strings.NewReplacer(pairs...)
}

// redactURL removes the user, the password, the query and the fragment from a URL. It returns other
// texts unchanged.
func redactURL(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Scheme == "" || u.Host == "" || u.User == nil && u.RawQuery == "" && u.Fragment == "" {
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

// FlagsOf returns the settings whose keys begin with one of the prefixes as flags of the form --NAME=VALUE. It
// omits defaults, and secrets, which have no flag.
func (l Loaded) FlagsOf(prefixes ...string) (flags []string) {
	for _, s := range table(new(Config)) {
		text := l.texts[s.key]
		selected := slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(s.key, prefix) })
		if selected && s.flag != "" && text != "" && l.sources[s.key] != "default" {
			flags = append(flags, "--"+s.flag+"="+redactURL(text))
		}
	}
	return flags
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
	case s.value.kind == tablesKind:
		return tablesAsTOML(s.Value)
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
