// Package shell writes the commands that messages offer for copying into a POSIX shell.
package shell

import (
	"regexp"
	"slices"
	"strings"
)

var plain = regexp.MustCompile(`^[\w%+,./:@-][\w%+,./:=@-]*$`)

// Quote returns text as one word.
func Quote(text string) string {
	if plain.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Command appends arguments to the beginning of a command, which must include all its flags.
func Command(beginning string, arguments ...string) string {
	if slices.ContainsFunc(arguments, func(argument string) bool { return strings.HasPrefix(argument, "-") }) {
		beginning += " --"
	}
	for _, argument := range arguments {
		beginning += " " + Quote(argument)
	}
	return beginning
}
