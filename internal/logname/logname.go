// Package logname prepares the names of streams for the log of a node.
package logname

import "regexp"

// hash matches SHA-1 and all longer hashes. An ID such as a UUID is shorter.
var hash = regexp.MustCompile(`%[[:xdigit:]]{2}|[[:xdigit:]]{40,}`)

// WithoutHashes replaces each hash in a text with the word HASH. Above the level Debug, each name in the log passes
// through it. The name of an attachment has a hash of its content, and no erase reaches the log.
func WithoutHashes(text string) string {
	return hash.ReplaceAllStringFunc(text, func(found string) string {
		if found[0] == '%' { // An escaped slash can precede the hash.
			return found
		}
		return "HASH"
	})
}
