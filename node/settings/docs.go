package settings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Document returns docs/configuration.md.
func Document() string {
	var b strings.Builder
	fmt.Fprintf(&b, documentHead, documentCommonSettings(), documentProfiles())
	section, examples := "", shownExamples{}
	var tuning []setting
	for _, s := range ownSettings(new(Config)) {
		if slices.Contains(tuningSettings, s.key) {
			tuning = append(tuning, s)
			continue
		}
		if name, _, _ := strings.Cut(s.key, "."); name != section {
			section = name
			fmt.Fprintf(&b, "\n## %s\n", section)
		}
		s.document(&b, examples)
	}
	b.WriteString(tuningHead)
	for _, s := range tuning {
		fmt.Fprintf(&b, "| `%s` | %s | %s %s |\n", s.key, s.tableDefault(), s.usage, s.documentNames())
	}
	b.WriteString(otherNamesHead)
	for _, s := range otherNames() {
		fmt.Fprintf(&b, "| `%s` | %s %s |\n", s.key, s.usage, s.documentNames())
	}
	return b.String()
}

// derivedLimits describes the defaults of the limits that depend on the machine or on other settings.
var derivedLimits = map[string]string{
	"limits.max_connections":   "as many as the open files and the memory allow",
	"limits.max_user_requests": "no limit",
	"limits.max_stream_bytes":  "no limit; `10MiB` without a disk",
	"limits.max_total_bytes":   "no limit; `100MiB` without a disk",
	"storage.disk_hard_free":   "3 % of the disk, and usually at least `256MiB`",
}

// DocumentLimit returns the default of a limit for docs/errors.md. ok is false if there is no such setting.
func DocumentLimit(key string) (text string, ok bool) {
	all := ownSettings(new(Config))
	i := slices.IndexFunc(all, func(s setting) bool { return s.key == key })
	switch {
	case i < 0:
		return "", false
	case all[i].def == "" || all[i].def == "0":
		return cmp.Or(derivedLimits[key], "no limit"), true
	}
	return code(all[i].def), true
}

// document writes the section of the setting.
func (s setting) document(b *strings.Builder, examples shownExamples) {
	fmt.Fprintf(b, "\n### `%s`\n\nType: %s. Default: %s.", s.key, s.value.documentType(), s.documentDefault())
	if s.command != "" {
		fmt.Fprintf(b, " Only for `mainstem %s`.", s.command)
	}
	fmt.Fprintf(b, "\n\n%s\n\n%s\n", s.documentNames(), s.usage)
	if example := examples.next(s); example != "" {
		b.WriteString("\n" + example)
	}
	for _, c := range s.value.columns {
		def := "Default: not set"
		if c.required {
			def = "Required"
		}
		fmt.Fprintf(b, "\n#### `%s[].%s`\n\nType: %s. %s.\n\n%s\n", s.key, c.name, c.value.documentType(), def, c.usage)
	}
}

// documentNames returns the flag and the variable of the setting.
func (s setting) documentNames() string {
	if s.flag == "" {
		return fmt.Sprintf("Variable: `%s`.", s.env())
	}
	return fmt.Sprintf("Flag: `--%s`. Variable: `%s`.", s.flag, s.env())
}

func (s setting) tableDefault() string {
	if s.def == "" {
		return "derived"
	}
	return s.documentDefault()
}

func (v value) documentType() string {
	kind := code(strings.ReplaceAll(strings.TrimSuffix(v.kind, ",…"), "|", " | "))
	if v.list {
		return "list of " + kind
	}
	return kind
}

func (s setting) documentDefault() string {
	switch {
	case s.devDef != "":
		return code(s.def) + ", but " + code(s.devDef) + " for `mainstem dev`"
	case s.def != "":
		return code(s.def)
	case strings.Contains(strings.ToLower(s.usage), "default"):
		return "see below"
	}
	return "not set"
}

const tuningHead = `
## Tuning

These settings trade throughput, latency and memory against each other. Keep their defaults unless a measurement, a guide or a
runbook gives you a reason to change them.

| setting | default | meaning |
|---|---|---|
`

const otherNamesHead = `
## Names from durable-streams-server

Mainstem accepts these settings, so that the files and variables of that server work unchanged.

| setting | meaning |
|---|---|
`

const documentHead = `# Configuration

<!-- make docs generates this page from the table in package settings. -->

A node has many settings, but most installations change only the following ones. Each task links to its guide.

%s
The settings for [tuning](#tuning) are in one table at the end.

## Files, variables and flags

Each setting has a key, which is its place in a TOML file, and an environment variable ` + "`DS_SECTION__KEY`" + `. For example, the key
` + "`limits.max_body_bytes` stands for a line such as `max_body_bytes = \"20MiB\"` below `[limits]`" + `. Most settings
also have a flag. A value in a later source of this list overrides the earlier ones:

1. the defaults below
2. the built-in profile that ` + "`--profile`" + ` or ` + "`DS_PROFILE`" + ` selects
3. the files ` + "`config/default.toml`, `config/PROFILE.toml` and `config/local.toml`" + ` in the working directory, if they exist
4. the file that ` + "`--config`" + ` selects
5. environment variables
6. flags

` + "`mainstem config check`" + ` checks the settings and the files that they name, without starting a node. A relative
path begins in the working directory, also if it stands in a file.
` + "`mainstem config show --sources`" + ` prints all values and where each comes from.

If a setting is invalid or unknown, the node does not start: it prints all errors, creates no files, and ends with the exit
code 1. An empty variable counts as not set, but an empty credential, secret or data directory is an error.

The profiles have the names that ` + "`durable-streams-server`" + ` uses:

| profile | values |
|---|---|
%s
In a TOML file, write texts in quotes, and numbers, ` + "`true` and `false`" + ` without. Write a list as an array of texts, or as one text
with commas. Examples of durations are ` + "`500ms`, `30s`, `2m`, `1d` and `1w`" + `.
A size is a number of bytes, or a number with a unit:
` + "`65536`, `64KiB`, `10MB`, `1.5GiB`. `1G` and `1Gi` mean `1GiB`, and `1GB`" + ` means 1,000,000,000 bytes.
Units and words such as ` + "`INFO`" + ` can be in capitals or not. In variables and flags, ` + "`yes`, `on` and `1` mean `true`" + `, and
` + "`no`, `off` and `0` mean `false`. `~/`" + ` at the start of a path is the home directory.

A setting of the type ` + "`tables`" + ` is an array of tables. The headings with ` + "`[]`" + ` name their keys. A file has a line
` + "`[[SECTION.KEY]]`" + ` above each table, and a variable contains ` + "`[{key = \"text\"}, …]`" + ` or the same in JSON. A later source
replaces the whole array.

The examples below are parts of a TOML file. If you combine them, write each line such as ` + "`[server]`" + ` only once.
The examples for secrets set a variable from a file instead. ` + "`openssl rand -hex 32`" + ` prints a new secret for such a file.
`

func documentProfiles() string {
	var b strings.Builder
	for _, name := range profileNames() {
		values := builtInProfiles()[name]
		var list []string
		for _, key := range slices.Sorted(maps.Keys(values)) {
			list = append(list, code(key+" = "+values[key]))
		}
		fmt.Fprintf(&b, "| `%s` | %s |\n", name, strings.Join(list, ", "))
	}
	return b.String()
}

// linkTo returns a link to the section of a setting.
func linkTo(key string) string {
	return "[" + code(key) + "](#" + strings.ReplaceAll(key, ".", "") + ")"
}

// code returns text as code in Markdown.
func code(text string) string { return "`" + text + "`" }
