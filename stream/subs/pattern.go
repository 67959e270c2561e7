package subs

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"mainstem/stream"
)

// A subscription is in memory, and each Fetch writes it, so its patterns and exclusions together have these limits.
const patternsMax, patternsBytesMax = 64, 8 << 10

// Pattern is a set of stream names.
type Pattern = stream.Pattern

// ParsePattern parses the pattern of a subscription, with or without a leading slash.
func ParsePattern(s string) (Pattern, *Rejection) {
	p, err := stream.ParsePattern(strings.TrimLeft(s, "/"))
	if err != nil {
		return Pattern{}, invalid(err.Error())
	}
	if first := p.Segments()[0]; first.Kind == stream.Literal && first.Text == reserved {
		return Pattern{}, invalid("the pattern begins with __ds, which is reserved for subscriptions")
	}
	return p, nil
}

// Patterns selects the streams that match an element of Include, and none of Exclude.
type Patterns struct {
	Include []string `json:",omitempty"`
	Exclude []string `json:",omitempty"`
}

// Normalised validates the patterns, and returns their canonical forms, sorted and without duplicates.
func (p Patterns) Normalised() (Patterns, *Rejection) {
	tooLong := invalid("there are more than 64 patterns and exclusions, or they exceed 8 KiB; use fewer and wider ones")
	if len(p.Include)+len(p.Exclude) > patternsMax {
		return Patterns{}, tooLong
	}
	for _, list := range []*[]string{&p.Include, &p.Exclude} {
		var canonical []string
		for _, text := range *list {
			parsed, rej := ParsePattern(text)
			if rej != nil {
				return Patterns{}, rej
			}
			canonical = append(canonical, parsed.String())
		}
		slices.Sort(canonical)
		*list = slices.Compact(canonical)
	}
	switch {
	case p.bytes() > patternsBytesMax:
		return Patterns{}, tooLong
	case len(p.Include) == 0 && len(p.Exclude) > 0:
		return Patterns{}, invalid("there are exclusions, but no patterns; add a pattern, such as ** for all streams")
	}
	return p, nil
}

// Equal compares normalised patterns.
func (p Patterns) Equal(o Patterns) bool {
	return slices.Equal(p.Include, o.Include) && slices.Equal(p.Exclude, o.Exclude)
}

// Covers reports whether normalised patterns surely select every stream that o selects. It compares single patterns, so
// it misses a list that covers a pattern only as a whole.
func (p Patterns) Covers(o Patterns) bool {
	coversAll := func(wide, narrow []Pattern) bool {
		return !slices.ContainsFunc(narrow, func(n Pattern) bool {
			return !slices.ContainsFunc(wide, func(w Pattern) bool { return w.Covers(n) })
		})
	}
	own, other := p.Matcher(), o.Matcher()
	return coversAll(own.Include, other.Include) && coversAll(other.Exclude, own.Exclude)
}

func (p Patterns) bytes() (n int) {
	for _, text := range slices.Concat(p.Include, p.Exclude) {
		n += len(text)
	}
	return n
}

// hash identifies normalised patterns, which contain no spaces.
func (p Patterns) hash() string {
	sum := sha256.Sum256(fmt.Append(nil, p.Include, p.Exclude))
	return hex.EncodeToString(sum[:8])
}

// Matcher is the parsed form of Patterns.
type Matcher struct{ Include, Exclude []Pattern }

// Matcher parses normalised patterns.
func (p Patterns) Matcher() Matcher {
	parse := func(texts []string) (patterns []Pattern) {
		for _, text := range texts {
			parsed, _ := ParsePattern(text) // Normalised has checked it.
			patterns = append(patterns, parsed)
		}
		return patterns
	}
	return Matcher{parse(p.Include), parse(p.Exclude)}
}

// Match reports whether the patterns select a stream.
func (m Matcher) Match(name stream.Name) bool {
	return matchesAny(m.Include, name) && !matchesAny(m.Exclude, name)
}

func matchesAny(patterns []Pattern, name stream.Name) bool {
	return slices.ContainsFunc(patterns, func(p Pattern) bool { return p.Match(name) })
}

// Prefixes returns sorted prefixes that cover all matches, and do not overlap.
func (m Matcher) Prefixes() (disjoint []string) {
	var all []string
	for _, p := range m.Include {
		all = append(all, p.Prefix())
	}
	slices.Sort(all)
	for _, prefix := range all {
		if len(disjoint) == 0 || !strings.HasPrefix(prefix, disjoint[len(disjoint)-1]) {
			disjoint = append(disjoint, prefix)
		}
	}
	return disjoint
}
