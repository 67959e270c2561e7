package subs

import (
	"fmt"
	"slices"
	"strings"
)

// Checked is Normalised for the input of a user, and also refuses what is surely a mistake. The log has accepted such patterns
// before, so it does not use these rules.
func (p Patterns) Checked() (Patterns, error) {
	patterns, rejection := p.Normalised()
	if rejection != nil {
		return patterns, rejection
	}
	for _, text := range slices.Concat(patterns.Include, patterns.Exclude) {
		if remedy := remedyForPattern(text); remedy != "" {
			return patterns, invalid(fmt.Sprintf("the pattern %.80q %s", readablePattern.Replace(text), remedy))
		}
	}
	m := patterns.Matcher()
	for _, p := range m.Include {
		if slices.ContainsFunc(m.Exclude, func(excluded Pattern) bool { return excluded.Covers(p) }) {
			return patterns, invalid(fmt.Sprintf("an exclusion covers all streams of the pattern %.80q; remove one of the two", p))
		}
	}
	return patterns, nil
}

// readablePattern undoes the escaping of other systems' wildcards.
var readablePattern = strings.NewReplacer("%3E", ">", "%23", "#")

// remedyForPattern returns "" unless a canonical pattern is a folder, or has the syntax of NATS, MQTT or gitignore.
func remedyForPattern(text string) string {
	segments := strings.Split(text, "/")
	for i, segment := range segments {
		switch segment {
		case "%3E", "%23":
			segments[i] = "**"
		case "+":
			segments[i] = "*"
		}
	}
	switch corrected := strings.Join(segments, "/"); {
	case corrected != text:
		return fmt.Sprintf("has no wildcard of Mainstem; use %.80q", corrected)
	case strings.HasSuffix(text, ".%3E"):
		return fmt.Sprintf("has no wildcard of Mainstem; separate segments with slashes, as in %.80q", strings.TrimSuffix(text, ".%3E")+"/**")
	case strings.HasSuffix(text, "/"):
		return fmt.Sprintf("ends with a slash, but patterns match whole names; use %.80q, or %.80q to include subfolders", text+"*", text+"**")
	case strings.HasPrefix(text, "!"):
		return fmt.Sprintf("does not exclude anything; pass %.80q as an exclusion", text[1:])
	}
	return ""
}
